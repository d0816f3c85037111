//! The import of an authority's certificate.

use serde_json::json;
use strongroom_aws_pki::{AuthorityType, Chain};
use strongroom_crypto::x509::{PemKind, from_pem};

use crate::authority::{Authority, extensions, issuer_and_subject, refused};
use crate::encoding::*;
use crate::templates::key_id;

/// A subordinate that waits for its import, and the certificates of it, its parent and its root.
fn three_levels() -> (Authority, [String; 3]) {
    let (authority, basic) = (Authority::pending(AuthorityType::Subordinate), of_authority(None));
    let root = Outside::root(&[&basic]);
    let parent = root.below("CN=parent", &[&basic]);
    let own = parent.issue(&name("CN=own"), &authority.signer.info, &[&basic]);
    (authority, [own, parent.chain.replace(&root.chain, ""), root.chain])
}

#[test]
fn imported_pem_is_kept_and_issued_chain_is_normalized() {
    let (authority, [own, parent, root]) = three_levels();
    let (saved, chain) = (own.replace('\n', "\r\n"), format!("\n{parent}\n{root}\n\n"));
    let wide: Vec<u8> = format!("\u{feff}{saved}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let imported = authority.import(wide, Some(&chain)).unwrap();
    for read in [&Chain::restore(imported.certificate_text(), imported.chain_text()).unwrap(), &imported] {
        assert_eq!((read.certificate_text(), read.chain_text()), (&*saved, Some(&*chain)));
        assert_eq!(read.for_issued(), format!("{own}{parent}{root}").trim_end());
        assert_eq!(
            (&*read.serial(), read.not_before(), read.not_after()),
            ("4116", NOW - 10 * DAY, NOW + 5000 * DAY)
        );
    }
    let root = Authority::root();
    assert_eq!(root.import(root.chain().certificate_text(), Some(" \n")).unwrap().chain_text(), None);
    assert_eq!(root.chain().serial(), u128::from_be_bytes([0xe8; 16]).to_string());
}

#[test]
fn irregular_pem_is_encoded_again_when_imported_or_restored() {
    let (authority, [own, parent, root]) = three_levels();
    let forms: [fn(&str) -> String; 9] = [
        |text| text.replace('\n', ""),
        |text| text.replace('\n', " "),
        |text| text.replace('\n', "\r"),
        |text| text.replace('\n', "\n\n"),
        |text| text.replace('\n', "\n  "),
        |text| text.replacen('\n', "\nComment: a\n", 1),
        |text| format!("{text}\u{feff}"),
        |text| format!("{}%", text.trim_end()),
        |text| format!("subject=CN = a\n{text}"),
    ];
    let expected = format!("{parent}{root}");
    for form in forms {
        let (certificate, chain) = (form(&own), form(&parent) + &form(&root));
        for read in [authority.import(&certificate, Some(&chain)), Chain::restore(&certificate, Some(&chain))]
        {
            let read = read.unwrap();
            assert_eq!(
                (read.certificate_text(), read.chain_text()),
                (own.trim_end(), Some(expected.trim_end()))
            );
        }
    }
}

#[test]
fn only_certificates_in_pem_are_read() {
    let (authority, [own, parent, root]) = three_levels();
    let chain = format!("{parent}{root}");
    for (wrong, why) in [
        (Vec::new(), "empty"),
        (format!("{own}{chain}").into(), "several PEM blocks"),
        (from_pem(PemKind::Certificate, &own).unwrap(), "DER"),
        (authority.csr(), "\"CERTIFICATE REQUEST\""),
        ("subject=CN = own".into(), "isn't PEM"),
        (pem(&seq(&[NULL])).into(), "X.509"),
        (own.replace('M', "?").into(), "Base64"),
    ] {
        refused(authority.import(wrong, Some(&chain)), "MalformedCertificate", &["Certificate ", why]);
    }
    for (wrong, why) in [
        ("# the root".to_owned(), "isn't PEM"),
        (chain[1..].to_owned(), "must begin with"),
        (chain[..chain.len() - 10].to_owned(), "truncated"),
        (format!("{}{root}", &parent[..100]), "truncated"),
        (format!("{parent}{}", pem(NULL)), "Certificate 2 in"),
        (parent.repeat(17), "more than 16"),
    ] {
        refused(authority.import(&own, Some(&wrong)), "MalformedCertificate", &["CertificateChain", why]);
    }
}

#[test]
fn a_chain_leads_from_the_issuer_to_the_root() {
    let (authority, [own, parent, root]) = three_levels();
    // These have the same names, and other keys.
    let (_, [other_own, other_parent, other_root]) = three_levels();
    for (chain, why) in [
        (format!("{root}{parent}"), "wrong order"),
        (parent.clone(), "lacks \"CN=root\""),
        (root.clone(), "lacks \"CN=parent\""),
        (format!("{own}{parent}{root}"), "repeats Certificate"),
        (format!("{parent}{root}{root}"), "isn't the last"),
        (format!("{other_parent}{other_root}"), "the key of \"CN=parent\""),
        (format!("{parent}{other_root}"), "the key of \"CN=root\""),
    ] {
        refused(authority.import(&own, Some(&chain)), "CertificateMismatch", &["CertificateChain", why]);
    }
    let imported = authority.import(other_own, Some(&format!("{other_parent}{other_root}")));
    refused(imported, "CertificateMismatch", &["Certificate isn't for the CA's key"]);
}

#[test]
fn only_root_is_self_signed_and_without_chain() {
    let (mut authority, [own, parent, root]) = three_levels();
    let self_signed = Outside::root_with(authority.signer.clone(), &[&of_authority(None)]).chain;
    refused(authority.import(&own, None), "InvalidRequest", &["CertificateChain is missing"]);
    refused(authority.import(&self_signed, Some(&root)), "CertificateMismatch", &["is self-signed"]);
    authority.kind = AuthorityType::Root;
    authority.import(&self_signed, None).unwrap();
    refused(
        authority.import(&self_signed, Some(&root)),
        "InvalidRequest",
        &["CertificateChain must be absent"],
    );
    refused(authority.import(&own, Some(&(parent + &root))), "CertificateMismatch", &["isn't self-signed"]);
    let same_name =
        Outside::root(&[]).issue(&name("CN=root"), &authority.signer.info, &[&of_authority(None)]);
    refused(authority.import(same_name, None), "CertificateMismatch", &["isn't self-signed"]);
}

#[test]
fn each_certificate_of_a_chain_is_one_of_an_authority() {
    let basic = of_authority(None);
    let root = Outside::root(&[&basic]);
    let critical = |kind, value: &[u8]| [basic.clone(), extension(kind, true, value)].concat();
    for (wrong, exception, why) in [
        (san(&dns("a")), "Validation", "CA:TRUE"),
        (extension(BASIC, true, &seq(&[])), "Validation", "CA:TRUE"),
        (extension(BASIC, false, &seq(&[TRUE])), "Validation", "critical"),
        (basic.repeat(2), "MalformedCertificate", "twice"),
        (critical(CDP, &points("http://a")), "MalformedCertificate", CDP),
        (critical(AIA, &responder("http://a")), "MalformedCertificate", AIA),
        (critical("2.5.29.36", &seq(&[&[0x80, 1, 0]])), "MalformedCertificate", "2.5.29.36"),
        (critical("1.2.3.4", NULL), "MalformedCertificate", "1.2.3.4"),
        (critical(SAN, NULL), "MalformedCertificate", "SubjectAltName"),
    ] {
        refused(Authority::under(&root, "CN=own", &[&wrong]), exception, &[why]);
        let below = Authority::under(&root.below("CN=parent", &[&wrong]), "CN=own", &[&basic]);
        refused(below, exception, &["Certificate 1 in CertificateChain", why]);
    }
    let parent = root.below("CN=parent", &[&critical(KEY_USAGE, &[3, 2, 7, 0x80])]);
    refused(Authority::under(&parent, "CN=own", &[&basic]), "Validation", &["keyCertSign"]);
    refused(Authority::under(&root, "", &[&basic]), "MalformedCertificate", &["no subject"]);
    Authority::under(
        &root,
        "CN=own",
        &[&critical("2.5.29.54", &[2, 1, 0]), &extension("1.2.3.4", false, b"any")],
    )
    .unwrap();
}

#[test]
fn an_expired_certificate_is_refused_but_stays_readable() {
    let basic = of_authority(None);
    let mut root = Outside { until: NOW - 1, ..Outside::root(&[&basic]) };
    refused(
        Authority::under(&root, "CN=own", &[&basic]),
        "Validation",
        &["Certificate has expired at 2027-01-31T11:59:59Z"],
    );
    let parent = Outside { until: NOW, ..root.below("CN=parent", &[&basic]) };
    refused(
        Authority::under(&parent, "CN=own", &[&basic]),
        "Validation",
        &["in CertificateChain has expired"],
    );
    assert_eq!(
        Chain::restore(&root.issue(&name("CN=own"), &root.signer.info, &[&basic]), None).unwrap().not_after(),
        NOW - 1
    );
    root.until = NOW;
    Authority::under(&root, "CN=own", &[&basic]).unwrap();
}

#[test]
fn certificates_name_the_imported_subject_and_key_identifier() {
    let (basic, csr) = (of_authority(None), Signer::new().csr(&name("CN=leaf"), &[]));
    // The issuer of what it signs differs from its subject in the case and in the type of text.
    let root = Outside {
        subject: seq(&[&tlv(0x31, attribute("2.5.4.3", 0x13, "ROOT"))]),
        ..Outside::root(&[&basic])
    };
    let named =
        Authority::under(&root, "CN=renamed/O=Other", &[&basic, &extension(SKI, false, &tlv(4, "id"))])
            .unwrap();
    let certificate = named.issue(&csr, &json!({})).unwrap();
    assert_eq!(issuer_and_subject(&certificate).0, name("CN=renamed/O=Other"));
    assert_eq!(extensions(&certificate)[AKI].1, seq(&[&tlv(0x80, "id")]));
    let unnamed = Authority::under(&root, "CN=own", &[&basic]).unwrap();
    let expected = seq(&[&tlv(0x80, key_id(&unnamed.signer.info))]);
    assert_eq!(extensions(&unnamed.issue(&csr, &json!({})).unwrap())[AKI].1, expected);
}
