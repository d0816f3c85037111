//! The CSRs of clients, and that of an authority.

use der::{Decode, Encode};
use serde_json::{Value, json};
use strongroom_aws_pki::{AuthorityType, Configuration, Serial, Summary};
use strongroom_crypto::x509::{PemKind, from_pem};

use crate::authority::{Authority, extensions, issuer_and_subject, parts, read, refused};
use crate::encoding::*;

#[test]
fn a_csr_is_read_as_editors_and_other_programs_save_it() {
    let (root, signer) = (Authority::root(), Signer::new());
    let text = String::from_utf8(signer.csr(&name("CN=www"), &[])).unwrap();
    for file in [
        text.trim_end().into(),
        text.replace('\n', "\r\n").into(),
        text.replace("CERTIFICATE REQUEST", "NEW CERTIFICATE REQUEST").into(),
        format!("Certificate Request:\n  Data:\n{text}sent by mail").into(),
        format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>(),
        csr_pem(&signer.signed(&seq(&[&[2, 1, 0], &name("CN=www"), &signer.info]))),
        signer.csr(&name("CN=www"), &[&extension(SAN, false, &seq(&[]))]),
    ] {
        let certificate = root.issue(&file, &json!({})).unwrap();
        assert_eq!(Summary::of(&certificate).unwrap().subject, "CN=www");
        assert!(!extensions(&certificate).contains_key(SAN));
    }
}

#[test]
fn a_damaged_or_contradictory_csr_is_refused_by_its_reason() {
    let (root, signer, subject) = (Authority::root(), Signer::new(), name("CN=www"));
    let (good, info) = (signer.csr(&subject, &[]), signer.request_info(&subject, &[]));
    let with = |extensions: &[&[u8]]| signer.csr(&subject, extensions);
    // BasicConstraints, whose last arc has a leading zero.
    let disguised = seq(&[&[6, 4, 0x55, 0x1d, 0x80, 0x13], &tlv(4, seq(&[TRUE]))]);
    for (file, why) in [
        (Vec::new(), "empty"),
        (b"\xff\x00".to_vec(), "UTF-8"),
        (signer.signed(&info), "DER"),
        (good.repeat(2), "2 PEM blocks"),
        (good[..good.len() - 20].to_vec(), "truncated"),
        (root.chain().certificate_text().into(), "\"CERTIFICATE\""),
        (csr_pem(&info), "PKCS #10"),
        (csr_pem(&[signer.signed(&info), vec![0]].concat()), "PKCS #10"),
        (csr_pem(&Signer::new().signed(&info)), "signature"),
        (csr_pem(&signer.signed(&seq(&[&[2, 1, 2], &subject, &signer.info]))), "version"),
        (signer.csr(&name(""), &[]), "neither a subject"),
        (signer.csr(&name(""), &[&extension(SAN, false, &seq(&[]))]), "neither a subject"),
        (signer.csr(&seq(&[&tlv(0x31, [])]), &[]), "PKCS #10"),
        (signer.csr(&seq(&[&tlv(0x31, attribute("2.5.4.3", 0x0c, [0xe4]))]), &[]), "PKCS #10"),
        (with(&[&san(&dns("a")), &san(&dns("b"))]), "2.5.29.17 twice"),
        (with(&[&san(&dns("bücher.example"))]), "ASCII"),
        (with(&[&san(&tlv(0x87, [1, 2, 3]))]), "IP addresses"),
        (with(&[&extension(SAN, false, NULL)]), "alternative name"),
        (with(&[&extension(KEY_USAGE, false, NULL)]), "KeyUsage"),
        (with(&[&disguised]), "PKCS #10"),
    ] {
        let order = json!({"Template": "BlankEndEntityCertificate_CSRPassthrough"});
        refused(root.issue(&file, &order), "MalformedCSR", &["Csr ", why]);
    }
}

#[test]
fn without_a_subject_the_names_are_critical_and_no_authority_results() {
    let (root, names) = (Authority::root(), seq(&[&tlv(0x86, "spiffe://example/a")]));
    let [csr, not_critical] =
        [true, false].map(|critical| Signer::new().csr(&name(""), &[&extension(SAN, critical, &names)]));
    refused(root.issue(&not_critical, &json!({})), "MalformedCSR", &["Csr", "critical"]);
    assert!(extensions(&root.issue(&csr, &json!({})).unwrap())[SAN].0);
    let order = json!({"Template": "SubordinateCACertificate_PathLen0"});
    refused(root.issue(&csr, &order), "MalformedCSR", &["Csr", "no subject"]);
}

#[test]
fn microsoft_extension_request_counts_after_the_standard_one() {
    let (root, signer) = (Authority::root(), Signer::new());
    let request = |kind, host| seq(&[&oid(kind), &tlv(0x31, seq(&[&san(&dns(host))]))]);
    let (older, standard) =
        (request("1.3.6.1.4.1.311.2.1.14", "older"), request("1.2.840.113549.1.9.14", "standard"));
    for (attributes, host) in [(older.clone(), "older"), ([older, standard].concat(), "standard")] {
        let info = seq(&[&[2, 1, 0], &name("CN=www"), &signer.info, &tlv(0xa0, attributes)]);
        let certificate = root.issue(&csr_pem(&signer.signed(&info)), &json!({})).unwrap();
        assert_eq!(extensions(&certificate)[SAN].1, seq(&[&dns(host)]));
    }
}

#[test]
fn a_subject_keeps_its_bytes_and_reports_show_it_by_rfc_4514() {
    // The set isn't sorted, and has a BMPString. The last identifier is 2.999.1.
    let unsorted = [
        attribute("2.5.4.10", 0x1e, [0, b'K', 0, 0xe4, 0, b's', 0, b'e']),
        attribute("2.5.4.3", 0x14, "#a, b "),
    ];
    let rare =
        [attribute("1.2.840.113549.1.9.1", 0x16, "a@b"), seq(&[&[6, 3, 0x88, 0x37, 1], &tlv(0x0c, "x")])];
    let subject = seq(&[&tlv(0x31, unsorted.concat()), &tlv(0x31, &rare[0]), &tlv(0x31, &rare[1])]);
    let certificate = Authority::root().issue(&Signer::new().csr(&subject, &[]), &json!({})).unwrap();
    assert_eq!(issuer_and_subject(&certificate).1, subject);
    let shown = Summary::of(&certificate).unwrap().subject;
    assert_eq!(shown, r"2.999.1=#0c0178,1.2.840.113549.1.9.1=#1603614062,O=Käse+CN=\#a\, b\ ");
}

#[test]
fn serial_numbers_are_positive_and_read_in_any_spelling() {
    let root = Authority::root();
    for (text, encoded) in [
        ("0:0:7F", vec![2, 1, 0x7f]),
        ("80", vec![2, 2, 0, 0x80]),
        (&"fF".repeat(16), tlv(2, [&[0][..], &[0xff; 16]].concat())),
    ] {
        let certificate = root.issue(&root.csr(), &json!({"Serial": text})).unwrap();
        assert_eq!(parts(&parts(&certificate)[0])[1], encoded);
    }
    let serial = Serial::read("00:00:0A:0b:0c:0d:0e:0f:10:11:12:13:14:15:16:17:18:19").unwrap();
    assert_eq!(json!(serial), "0a0b0c0d0e0f10111213141516171819");
    assert_eq!(serial.with_colons(), "0a:0b:0c:0d:0e:0f:10:11:12:13:14:15:16:17:18:19");
    for wrong in ["", ":", "+1", "0x1", "1 2", "é", &"1".repeat(33)] {
        assert_eq!(Serial::read(wrong), None, "{wrong}");
    }
}

fn configuration(subject: Value, extensions: Value) -> Value {
    json!({"KeyAlgorithm": "EC_prime256v1", "SigningAlgorithm": "SHA256WITHECDSA", "Subject": subject, "CsrExtensions": extensions})
}

#[test]
fn an_authoritys_csr_has_its_configuration_which_stays_as_it_came() {
    let subject = json!({
        "Country": "US", "Organization": "Example", "OrganizationalUnit": "Sales", "State": "WA", "CommonName": "www",
        "Locality": "Seattle", "SerialNumber": "7", "Title": "",
    });
    let place = json!({
        "AccessMethod": {"AccessMethodType": "CA_REPOSITORY"},
        "AccessLocation": {"UniformResourceIdentifier": "http://ca.example"},
    });
    let wanted =
        json!({"KeyUsage": {"CRLSign": true, "KeyCertSign": false}, "SubjectInformationAccess": [place]});
    let given = configuration(subject, wanted);
    let authority = Authority::configured(AuthorityType::Subordinate, given.clone());
    assert_eq!(json!(authority.configuration), given);

    let der = from_pem(PemKind::Request, str::from_utf8(&authority.csr()).unwrap()).unwrap();
    let parts = [
        ("6", 0x13, "US"),
        ("10", 12, "Example"),
        ("11", 12, "Sales"),
        ("8", 12, "WA"),
        ("3", 12, "www"),
        ("5", 0x13, "7"),
        ("7", 12, "Seattle"),
    ];
    let subject = tlv(
        0x30,
        parts.map(|(arc, tag, text)| tlv(0x31, attribute(&format!("2.5.4.{arc}"), tag, text))).concat(),
    );
    let access = seq(&[&seq(&[&oid("1.3.6.1.5.5.7.48.5"), &tlv(0x86, "http://ca.example")])]);
    let extensions = [
        of_authority(None),
        extension(KEY_USAGE, true, &[3, 2, 1, 2]),
        extension("1.3.6.1.5.5.7.1.11", false, &access),
    ];
    let expected = authority.signer.request_info(&subject, &extensions.each_ref().map(Vec::as_slice));
    assert_eq!(x509_cert::request::CertReq::from_der(&der).unwrap().info.to_der().unwrap(), expected);
}

#[test]
fn a_configuration_that_gives_no_csr_is_refused_before_it_has_a_key() {
    let check = |subject, extensions| read::<Configuration>(configuration(subject, extensions)).check();
    refused(
        check(json!({"CommonName": ""}), json!({})),
        "InvalidArgs",
        &["CertificateAuthorityConfiguration.Subject", "empty"],
    );
    for method in [json!({}), json!({"AccessMethodType": "CA_REPOSITORY", "CustomObjectIdentifier": "1.2.3"})]
    {
        let wanted = json!({"SubjectInformationAccess": [{"AccessMethod": method, "AccessLocation": {"DnsName": "a"}}]});
        refused(
            check(json!({"Country": "US"}), wanted),
            "InvalidArgs",
            &["SubjectInformationAccess[0].AccessMethod"],
        );
    }
}
