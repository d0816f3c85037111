//! CRLs and OCSP.

use der::{Any, Decode, Encode};
use strongroom_aws_pki::{
    Crl, OcspRequest, OcspResponseStatus, RevocationReason, Revoked, Serial, key_hashes,
};
use strongroom_crypto::digest::digest;
use strongroom_model::Hash;
use x509_cert::crl::CertificateList;
use x509_cert::spki::SubjectPublicKeyInfoRef;

use crate::authority::{Authority, SERIAL, by_identifier, parts};
use crate::encoding::*;
use crate::signatures::assert_signed;
use crate::templates::key_id;

const SHA1: (&str, Hash) = ("1.3.14.3.2.26", Hash::Sha1);

fn subordinate() -> Authority {
    let identifiers =
        [extension(SKI, false, &tlv(4, "own")), extension(AKI, false, &seq(&[&tlv(0x80, "parent")]))];
    Authority::with(&identifiers.concat()).unwrap()
}

fn crl(authority: &Authority, partition_url: Option<&str>, revoked: &[Revoked]) -> Vec<u8> {
    let crl =
        Crl { number: u64::MAX, this_update: NOW, next_update: NOW + 9000 * DAY, partition_url, revoked };
    authority.sign(authority.issuer().crl(&crl).unwrap())
}

/// Returns the CertID of a certificate by an authority with a name.
fn certificate_id(
    authority: &Authority,
    subject: &str,
    (algorithm, hash): (&str, Hash),
    serial: &[u8],
) -> Vec<u8> {
    let key =
        SubjectPublicKeyInfoRef::from_der(&authority.signer.info).unwrap().subject_public_key.raw_bytes();
    let hashes = [tlv(4, digest(hash, &[&name(subject)])), tlv(4, digest(hash, &[key]))];
    seq(&[&seq(&[&oid(algorithm), NULL]), &hashes.concat(), &tlv(2, serial)])
}

fn request(id: &[u8]) -> Option<OcspRequest> {
    OcspRequest::read(&seq(&[&seq(&[&seq(&[&seq(&[id])])])]))
}

fn content(value: &[u8]) -> Vec<u8> {
    Any::from_der(value).unwrap().value().to_vec()
}

#[test]
fn a_crl_names_the_authoritys_own_key_and_has_each_reason() {
    let authority = subordinate();
    let revoked = RevocationReason::ALL.iter().zip(0..).map(|(reason, at)| Revoked {
        serial: Serial([0x7c + at; 16]),
        time: NOW - i64::from(at),
        reason: *reason,
    });
    let revoked: Vec<_> = revoked.collect();
    let der = crl(&authority, None, &revoked);
    assert_signed(&der, &authority.signer);
    let list = <CertificateList>::from_der(&der).unwrap().tbs_cert_list;
    assert_eq!((list.version, list.issuer.to_der().unwrap()), (x509_cert::Version::V2, name("CN=issuing")));
    let times = [list.this_update, list.next_update.unwrap()].map(|time| time.to_der().unwrap());
    assert_eq!(times, [tlv(0x17, "270131120000Z"), tlv(0x18, "20510922120000Z")]);
    let expected = [("2.5.29.20", u64::MAX.to_der().unwrap()), (AKI, seq(&[&tlv(0x80, "own")]))];
    let expected = expected.map(|(kind, value)| (kind.to_owned(), (false, value)));
    assert_eq!(by_identifier(&list.crl_extensions.unwrap()), expected.into());

    let entries = list.revoked_certificates.unwrap();
    assert_eq!(entries.len(), 8);
    for (entry, given) in entries.iter().zip(&revoked) {
        let codes = [
            ("KEY_COMPROMISE", 1),
            ("CERTIFICATE_AUTHORITY_COMPROMISE", 2),
            ("AFFILIATION_CHANGED", 3),
            ("SUPERSEDED", 4),
            ("CESSATION_OF_OPERATION", 5),
            ("PRIVILEGE_WITHDRAWN", 9),
            ("A_A_COMPROMISE", 10),
        ];
        let code = codes.iter().find(|(reason, _)| *reason == given.reason.as_str());
        let reason = code.map(|(_, code)| seq(&[&extension("2.5.29.21", false, &[0x0a, 1, *code])]));
        let sign: &[u8] = if given.serial.0[0] < 0x80 { &[] } else { &[0] };
        let serial = tlv(2, [sign, &given.serial.0].concat());
        assert_eq!(entry.to_der().unwrap(), seq(&[&serial, &time(given.time), &reason.unwrap_or_default()]));
    }
}

#[test]
fn a_partition_names_its_url_and_an_empty_crl_has_no_list() {
    let der = crl(&subordinate(), Some("http://ca.example/1.crl"), &[]);
    let list = <CertificateList>::from_der(&der).unwrap().tbs_cert_list;
    assert!(list.revoked_certificates.is_none());
    let point = seq(&[&tlv(0xa0, tlv(0xa0, tlv(0x86, "http://ca.example/1.crl")))]);
    assert_eq!(by_identifier(&list.crl_extensions.unwrap())["2.5.29.28"], (true, point));
}

#[test]
fn ocsp_response_has_cert_id_and_status() {
    let authority = subordinate();
    let id = certificate_id(&authority, "CN=issuing", SHA1, &[&[0][..], &SERIAL.0].concat());
    let request = request(&id).unwrap();
    assert_eq!(request.serial(), Some(SERIAL));
    let at = |clock: &str| tlv(0x18, format!("20270131{clock}Z"));
    let revoked = |reason| Some(Revoked { serial: SERIAL, time: NOW - 1, reason });
    for (revoked, status) in [
        (None, vec![0x80, 0]),
        (revoked(RevocationReason::Unspecified), tlv(0xa1, at("115959"))),
        (revoked(RevocationReason::Superseded), tlv(0xa1, [at("115959"), tlv(0xa0, [0x0a, 1, 4])].concat())),
    ] {
        let response =
            authority.sign(authority.issuer().ocsp(&request, revoked, NOW - 60, NOW + 60, NOW).unwrap());
        let basic = content(&parts(&content(&parts(&response)[1]))[1]);
        assert_eq!(response, seq(&[&[0x0a, 1, 0], &tlv(0xa0, attribute("1.3.6.1.5.5.7.48.1.1", 4, &basic))]));
        assert_signed(&basic, &authority.signer);
        let answer = seq(&[&id, &status, &at("115900"), &tlv(0xa0, at("120100"))]);
        let responder = tlv(0xa2, tlv(4, key_id(&authority.signer.info)));
        assert_eq!(parts(&basic)[0], seq(&[&responder, &at("120000"), &seq(&[&answer])]));
    }
    let failures = [
        OcspResponseStatus::MalformedRequest,
        OcspResponseStatus::TryLater,
        OcspResponseStatus::Unauthorized,
    ];
    assert_eq!(failures.map(OcspResponseStatus::der), [1, 3, 6].map(|status| seq(&[&[0x0a, 1, status]])));
}

#[test]
fn an_ocsp_request_names_the_issuer_by_both_hashes() {
    let (authority, other) = (subordinate(), subordinate());
    for hash in [
        SHA1,
        ("2.16.840.1.101.3.4.2.1", Hash::Sha256),
        ("2.16.840.1.101.3.4.2.2", Hash::Sha384),
        ("2.16.840.1.101.3.4.2.3", Hash::Sha512),
    ] {
        let ask = |subject, hash| request(&certificate_id(&authority, subject, hash, &[1])).unwrap();
        let right = ask("CN=issuing", hash);
        assert!(right.names_issuer(authority.chain()) && !right.names_issuer(other.chain()));
        assert!(key_hashes(&authority.signer.info).contains(&right.issuer_key_hash().to_vec()));
        assert!(!ask("CN=other", hash).names_issuer(authority.chain()));
        assert!(!ask("CN=issuing", ("1.2.3.4", hash.1)).names_issuer(authority.chain()));
    }
}

#[test]
fn ocsp_request_ignores_nonce_and_signature() {
    let authority = subordinate();
    let with_serial = |serial: &[u8]| certificate_id(&authority, "CN=issuing", SHA1, serial);
    let (id, nonce) = (with_serial(&[7]), extension("1.3.6.1.5.5.7.48.1.2", false, &tlv(4, "nonce")));
    let question = seq(&[&id]);
    let full = seq(&[
        &tlv(0xa0, [2, 1, 0]),
        &tlv(0xa1, dns("client")),
        &seq(&[&question]),
        &tlv(0xa2, seq(&[&nonce])),
    ]);
    let signature = tlv(0xa0, seq(&[&authority.signer.algorithm, &[3, 1, 0]]));
    assert_eq!(OcspRequest::read(&seq(&[&full, &signature])).unwrap(), request(&id).unwrap());
    for count in [0, 2] {
        assert_eq!(OcspRequest::read(&seq(&[&seq(&[&seq(&[&question.repeat(count)])])])), None);
    }
    assert_eq!(request(&seq(&[&seq(&[&oid(SHA1.0), TRUE]), &parts(&id)[1..].concat()])), None);
    assert_eq!(request(&id).unwrap().serial(), Serial::read("7"));
    for foreign in [&SERIAL.0[..], &[1; 17]] {
        assert_eq!(request(&with_serial(foreign)).unwrap().serial(), None);
    }
}
