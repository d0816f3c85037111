//! The members of `ApiPassthrough`.

use serde_json::{Value, json};
use strongroom_aws::Shape;
use strongroom_aws_pki::{Result, Summary, model};

use crate::authority::{Authority, extensions, issuer_and_subject, refused};
use crate::encoding::*;

fn issue(root: &Authority, passthrough: &Value) -> Result<Vec<u8>> {
    root.issue(
        &root.csr(),
        &json!({"Template": "BlankEndEntityCertificate_APIPassthrough", "ApiPassthrough": passthrough}),
    )
}

#[test]
fn each_form_of_name_is_encoded() {
    let names = json!([
        {"OtherName": {"TypeId": "1.3.6.1.4.1.311.20.2.3", "Value": "ä@example"}},
        {"Rfc822Name": "a@example"},
        {"DnsName": "*.example"},
        {"DirectoryName": {"CommonName": "a"}},
        {"EdiPartyName": {"PartyName": "p", "NameAssigner": "n"}},
        {"UniformResourceIdentifier": "urn:a"},
        {"IpAddress": "192.0.2.1"},
        {"IpAddress": "::1"},
        {"RegisteredId": "1.2.16384"},
    ]);
    let certificate =
        issue(&Authority::root(), &json!({"Extensions": {"SubjectAlternativeNames": names}})).unwrap();
    let expected = seq(&[
        &tlv(0xa0, [oid("1.3.6.1.4.1.311.20.2.3"), tlv(0xa0, tlv(0x0c, "ä@example"))].concat()),
        &tlv(0x81, "a@example"),
        &dns("*.example"),
        &tlv(0xa4, name("CN=a")),
        &tlv(0xa5, [tlv(0xa0, tlv(0x0c, "n")), tlv(0xa1, tlv(0x0c, "p"))].concat()),
        &tlv(0x86, "urn:a"),
        &tlv(0x87, [192, 0, 2, 1]),
        &tlv(0x87, 1_u128.to_be_bytes()),
        &tlv(0x88, [0x2a, 0x81, 0x80, 0]),
    ]);
    assert_eq!(extensions(&certificate)[SAN], (false, expected));
}

#[test]
fn usages_and_policies_are_encoded() {
    let root = Authority::root();
    let qualifier = json!({"PolicyQualifierId": "CPS", "Qualifier": {"CpsUri": "http://cps.example"}});
    let given = json!({"Extensions": {
        "KeyUsage": {"DigitalSignature": true, "NonRepudiation": true, "DataEncipherment": true, "DecipherOnly": true},
        "ExtendedKeyUsage": [{"ExtendedKeyUsageType": "SMART_CARD_LOGIN"}, {"ExtendedKeyUsageObjectIdentifier": "1.0.18013.5.1.2"}],
        "CertificatePolicies": [{"CertPolicyId": "2.5.29.32.0"}, {"CertPolicyId": "1.2.3.4", "PolicyQualifiers": [qualifier]}],
    }});
    let found = extensions(&issue(&root, &given).unwrap());
    assert_eq!(found[KEY_USAGE], (true, vec![3, 3, 7, 0xd0, 0x80]));
    assert_eq!(found[EKU], (false, seq(&[&oid("1.3.6.1.4.1.311.20.2.2"), &oid("1.0.18013.5.1.2")])));
    let statement = seq(&[&attribute("1.3.6.1.5.5.7.2.1", 0x16, "http://cps.example")]);
    assert_eq!(
        found["2.5.29.32"],
        (false, seq(&[&seq(&[&oid("2.5.29.32.0")]), &seq(&[&oid("1.2.3.4"), &statement])]))
    );

    let given = json!({"KeyUsage": {"CRLSign": false}, "ExtendedKeyUsage": [{"ExtendedKeyUsageType": "TIME_STAMPING"}]});
    let found = extensions(&issue(&root, &json!({"Extensions": given})).unwrap());
    assert!(found[EKU].0 && !found.contains_key(KEY_USAGE));
}

#[test]
fn custom_attributes_keep_order_and_accept_uuid_oids() {
    // The example of ITU-T X.667.
    let uuid = "2.25.329800735698586629295641978511506172918";
    let attributes = [("2.5.4.3", "a"), ("2.5.4.6", "US"), (uuid, "b")];
    let attributes = attributes.map(|(kind, value)| json!({"ObjectIdentifier": kind, "Value": value}));
    let certificate =
        issue(&Authority::root(), &json!({"Subject": {"CustomAttributes": attributes}})).unwrap();
    let arc = b"\x69\x83\xf0\x9d\xa7\xeb\xcf\xde\xe0\xc7\xa1\xa7\xb2\xc0\x94\x8c\xc8\xf9\xd7\x76";
    let parts = [
        attribute("2.5.4.3", 0x0c, "a"),
        attribute("2.5.4.6", 0x13, "US"),
        seq(&[&tlv(6, arc), &tlv(0x0c, "b")]),
    ];
    assert_eq!(issuer_and_subject(&certificate).1, tlv(0x30, parts.map(|part| tlv(0x31, part)).concat()));
    assert_eq!(Summary::of(&certificate).unwrap().subject, format!("{uuid}=#0c0162,C=US,CN=a"));
}

#[test]
fn a_wrong_member_is_named() {
    let root = Authority::root();
    let name = |name: Value| json!({"SubjectAlternativeNames": [{"DnsName": "a"}, name]});
    let custom = |kind: &str, value: &str| json!({"ObjectIdentifier": kind, "Value": value});
    let one = |kind, value| json!({"CustomExtensions": [custom(kind, value)]});
    for (wrong, member) in [
        (name(json!({})), "SubjectAlternativeNames[1] must have exactly one"),
        (
            name(json!({"DnsName": "a", "IpAddress": "::1"})),
            "SubjectAlternativeNames[1] must have exactly one",
        ),
        (name(json!({"DnsName": "bücher.example"})), "SubjectAlternativeNames[1].DnsName"),
        (name(json!({"DnsName": "a\0.example"})), "SubjectAlternativeNames[1].DnsName"),
        (name(json!({"Rfc822Name": ""})), "SubjectAlternativeNames[1].Rfc822Name"),
        (name(json!({"IpAddress": "192.0.2.0/24"})), "SubjectAlternativeNames[1].IpAddress"),
        (name(json!({"DirectoryName": {}})), "SubjectAlternativeNames[1].DirectoryName"),
        (name(json!({"RegisteredId": "1.2.03"})), "SubjectAlternativeNames[1].RegisteredId"),
        (json!({"ExtendedKeyUsage": [{}]}), "ExtendedKeyUsage[0]"),
        (
            json!({"CertificatePolicies": [{"CertPolicyId": "1.2.3"}, {"CertPolicyId": "1.2.3"}]}),
            "CertificatePolicies[1]",
        ),
        (one("2.5.29.019", "MAMBAf8="), "CustomExtensions[0].ObjectIdentifier"),
        (one("1.40.1", "BQA="), "CustomExtensions[0].ObjectIdentifier"),
        (one("1.2.3", "aGVsbG8="), "CustomExtensions[0].Value"),
        (one("1.2.3", "BQAFAA=="), "CustomExtensions[0].Value"),
        (one(SAN, "MAA="), "CustomExtensions[0].Value"),
        (one(NAME_CONSTRAINTS, "BQA="), "CustomExtensions[0].Value"),
        (
            json!({"CustomExtensions": [custom("1.2.3", "BQA="), custom("1.2.3", "BQA=")]}),
            "CustomExtensions[1] repeats",
        ),
        (
            json!({"KeyUsage": {"CRLSign": true}, "CustomExtensions": [custom(KEY_USAGE, "AwIHgA==")]}),
            "CustomExtensions[0] repeats",
        ),
    ] {
        let passthrough = json!({"Extensions": wrong});
        refused(issue(&root, &passthrough), "InvalidArgs", &[format!("ApiPassthrough.Extensions.{member}")]);
        root.issue(&root.csr(), &json!({"ApiPassthrough": passthrough}))
            .expect("a base template ignores the member");
    }
    for wrong in [
        json!({"CommonName": "a", "CustomAttributes": [custom("2.5.4.10", "b")]}),
        json!({"CustomAttributes": [custom("2.5.4.6", "Ü")]}),
    ] {
        refused(
            issue(&root, &json!({"Subject": wrong})),
            "InvalidArgs",
            &["ApiPassthrough.Subject", "CustomAttributes"],
        );
    }
}

/// A pattern is compiled at its first use, and a wrong one panics then.
#[test]
fn each_pattern_of_the_model_compiles() {
    fn count_patterns(shape: &Shape) -> usize {
        match shape {
            Shape::Text(text) => usize::from(text.violation("**").is_some()),
            Shape::List(of, ..) => count_patterns(of),
            Shape::Structure(members) => members.iter().map(|member| count_patterns(&member.shape)).sum(),
            _ => 0,
        }
    }
    assert_eq!([model::CONFIGURATION, model::API_PASSTHROUGH].each_ref().map(count_patterns), [11, 14]);
}
