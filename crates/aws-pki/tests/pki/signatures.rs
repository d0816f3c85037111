//! The algorithms of authorities, of CSRs and of imported chains.

use der::{Decode, Encode};
use serde_json::json;
use strongroom_aws_pki::{AuthorityType, Configuration, KeyAlgorithm};
use strongroom_crypto::x509::ecdsa_der_to_raw;
use strongroom_crypto::{Input, Key, from_public_key_info, verify};
use strongroom_model::{AttributeType, Attributes, Hash, Mechanism, MechanismType as M, ObjectClass, Params};

use crate::authority::{Authority, parts, read, refused};
use crate::encoding::*;

const PSS: &str = "1.2.840.113549.1.1.10";

/// Checks the signature of a certificate, a CRL or a BasicOCSPResponse.
pub(crate) fn assert_signed(signed: &[u8], by: &Signer) {
    let [content, algorithm, signature] = &parts(signed)[..] else {
        panic!("a signed object has three parts")
    };
    assert_eq!(*algorithm, by.algorithm);
    let (key_type, attributes) = from_public_key_info(&by.info).unwrap();
    let key = Key::from_attributes(ObjectClass::PublicKey, key_type, &attributes).unwrap();
    let signature = der::asn1::BitStringRef::from_der(signature).unwrap().raw_bytes();
    let signature = match &key {
        Key::EcPublic(key) => ecdsa_der_to_raw(signature, key.curve().bits).unwrap().to_vec(),
        _ => signature.to_vec(),
    };
    verify(&key, &by.mechanism, Input::Message(content), &signature).unwrap();
}

/// Returns the parameters of PSS and its mechanism, for the hash with a number below 2.16.840.1.101.3.4.2.
fn pss(kind: M, hash: Hash, number: u8, salt: u8) -> (Vec<u8>, Mechanism) {
    let named = seq(&[&oid(&format!("2.16.840.1.101.3.4.2.{number}")), NULL]);
    let mask = seq(&[&oid("1.2.840.113549.1.1.8"), &named]);
    let parameters = seq(&[&tlv(0xa0, named), &tlv(0xa1, mask), &tlv(0xa2, salt.to_der().unwrap())]);
    (parameters, Mechanism { kind, params: Params::Pss { hash, mgf: hash, salt: salt.into() } })
}

#[test]
fn an_authority_signs_with_each_algorithm_of_its_key() {
    let plain = |parameters: &[u8], kind| (parameters.to_vec(), Mechanism::plain(kind));
    let rsa = [
        ("SHA256WITHRSA", "1.2.840.113549.1.1.11", plain(NULL, M::SHA256_RSA_PKCS)),
        ("SHA384WITHRSA", "1.2.840.113549.1.1.12", plain(NULL, M::SHA384_RSA_PKCS)),
        ("SHA512WITHRSA", "1.2.840.113549.1.1.13", plain(NULL, M::SHA512_RSA_PKCS)),
        ("SHA256WITHRSA_PSS", PSS, pss(M::SHA256_RSA_PKCS_PSS, Hash::Sha256, 1, 32)),
        ("SHA384WITHRSA_PSS", PSS, pss(M::SHA384_RSA_PKCS_PSS, Hash::Sha384, 2, 48)),
        ("SHA512WITHRSA_PSS", PSS, pss(M::SHA512_RSA_PKCS_PSS, Hash::Sha512, 3, 64)),
    ];
    let ec = [
        ("SHA256WITHECDSA", "1.2.840.10045.4.3.2", plain(&[], M::ECDSA_SHA256)),
        ("SHA384WITHECDSA", "1.2.840.10045.4.3.3", plain(&[], M::ECDSA_SHA384)),
        ("SHA512WITHECDSA", "1.2.840.10045.4.3.4", plain(&[], M::ECDSA_SHA512)),
    ];
    for (key, algorithms) in [
        ("RSA_2048", &rsa[..]),
        ("EC_prime256v1", &ec),
        ("EC_secp384r1", &ec),
        ("EC_secp521r1", &ec),
        ("ML_DSA_44", &[("ML_DSA_44", "2.16.840.1.101.3.4.3.17", plain(&[], M::ML_DSA))]),
        ("ML_DSA_65", &[("ML_DSA_65", "2.16.840.1.101.3.4.3.18", plain(&[], M::ML_DSA))]),
        ("ML_DSA_87", &[("ML_DSA_87", "2.16.840.1.101.3.4.3.19", plain(&[], M::ML_DSA))]),
    ] {
        let own = algorithms.last().unwrap().0;
        let configuration =
            json!({"KeyAlgorithm": key, "SigningAlgorithm": own, "Subject": {"CommonName": key}});
        let root = Authority::configured(AuthorityType::Root, configuration).self_signed();
        for (algorithm, identifier, (parameters, mechanism)) in algorithms {
            let certificate = root.issue(&root.csr(), &json!({"SigningAlgorithm": algorithm})).unwrap();
            assert_signed(&certificate, &root.signer.with(identifier, parameters, mechanism.clone()));
            assert_eq!(parts(&parts(&certificate)[0])[2], parts(&certificate)[1]);
        }
    }
}

#[test]
fn an_algorithm_of_another_key_is_refused() {
    let root = Authority::root();
    let issued = root.issue(&root.csr(), &json!({"SigningAlgorithm": "SHA256WITHRSA"}));
    refused(issued, "InvalidArgs", &["SigningAlgorithm SHA256WITHRSA", "SHA256WITHECDSA"]);
    let check = |key, algorithm| {
        read::<Configuration>(
            json!({"KeyAlgorithm": key, "SigningAlgorithm": algorithm, "Subject": {"Country": "US"}}),
        )
        .check()
    };
    for (key, algorithm) in
        [("RSA_4096", "SHA512WITHECDSA"), ("ML_DSA_44", "ML_DSA_65"), ("EC_prime256v1", "SM3WITHSM2")]
    {
        refused(
            check(key, algorithm),
            "InvalidArgs",
            &["CertificateAuthorityConfiguration.SigningAlgorithm"],
        );
    }
    check("SM2", "SM3WITHSM2").unwrap();
    assert!(KeyAlgorithm::Sm2.generation().is_none());
}

#[test]
fn csrs_and_chains_can_have_other_algorithms_and_each_is_verified() {
    let generate = |algorithm: KeyAlgorithm| Signer::generate(algorithm.generation().unwrap());
    let edwards = |curve| {
        let attributes = Attributes::new().with(AttributeType::EC_PARAMS, &oid(curve)[..]);
        Signer::generate((Mechanism::plain(M::EC_EDWARDS_KEY_PAIR_GEN), attributes)).with(
            curve,
            &[],
            Mechanism::plain(M::EDDSA),
        )
    };
    let (root, rsa) = (Authority::root(), generate(KeyAlgorithm::Rsa2048));
    let (parameters, mechanism) = pss(M::SHA256_RSA_PKCS_PSS, Hash::Sha256, 1, 222);
    let longest_salt = rsa.with(PSS, &parameters, mechanism);
    let only_for_pss =
        Signer { info: seq(&[&seq(&[&oid(PSS)]), &parts(&rsa.info)[1]]), ..longest_salt.clone() };
    let defaults = Params::Pss { hash: Hash::Sha1, mgf: Hash::Sha1, salt: 20 };
    for signer in [
        rsa.with("1.2.840.113549.1.1.5", NULL, Mechanism::plain(M::SHA1_RSA_PKCS)),
        rsa.with(PSS, &seq(&[]), Mechanism { kind: M::SHA1_RSA_PKCS_PSS, params: defaults }),
        longest_salt,
        only_for_pss,
        Signer::new().with("1.2.840.10045.4.3.1", &[], Mechanism::plain(M::ECDSA_SHA224)),
        edwards("1.3.101.112"),
        edwards("1.3.101.113"),
        generate(KeyAlgorithm::MlDsa44).with("2.16.840.1.101.3.4.3.17", &[], Mechanism::plain(M::ML_DSA)),
    ] {
        let signed = parts(&signer.signed(&signer.request_info(&name("CN=a"), &[])));
        let with_content =
            |content: &[u8]| root.issue(&csr_pem(&seq(&[content, &signed[1], &signed[2]])), &json!({}));
        assert_eq!(parts(&parts(&with_content(&signed[0]).unwrap())[0])[6], signer.info);
        refused(with_content(&signer.request_info(&name("CN=b"), &[])), "MalformedCSR", &["signature"]);
        Authority::under(&Outside::root_with(signer, &[&of_authority(None)]), "CN=a", &[&of_authority(None)])
            .unwrap();
    }
    for (algorithm, why) in
        [("1.2.840.113549.1.1.4", "accept (1.2.840.113549.1.1.4)"), ("1.3.101.112", "signature")]
    {
        let csr = rsa.with(algorithm, &[], Mechanism::plain(M::SHA256_RSA_PKCS)).csr(&name("CN=a"), &[]);
        refused(root.issue(&csr, &json!({})), "MalformedCSR", &[why]);
    }
}
