//! The templates, against the tables of AWS's guide.

use base64ct::{Base64, Encoding};
use der::Decode;
use serde_json::{Value, json};
use strongroom_aws_pki::{AuthorityType, Template};
use strongroom_crypto::digest::digest;
use strongroom_model::Hash;
use x509_cert::spki::SubjectPublicKeyInfoRef;

use crate::authority::{Authority, Extensions, arn, extensions, issuer_and_subject, refused};
use crate::encoding::*;

const ONLY_IN_CSR: &str = "1.3.6.1.4.1.32473.1";
const ONLY_IN_API: &str = "1.3.6.1.4.1.32473.2";
const IN_BOTH: &str = "1.3.6.1.4.1.32473.3";

/// The names of all templates.
fn all() -> Vec<String> {
    let passing = ["_CSRPassthrough", "_APIPassthrough", "_APICSRPassthrough"];
    let mut bases: Vec<_> =
        ["EndEntity", "EndEntityClientAuth", "EndEntityServerAuth", "CodeSigning", "OCSPSigning"]
            .map(|kind| format!("{kind}Certificate"))
            .into();
    let mut blanks = vec![
        "BlankEndEntityCertificate".to_owned(),
        "BlankEndEntityCertificate_CriticalBasicConstraints".to_owned(),
    ];
    let mut all: Vec<_> =
        ["RootCACertificate", "RootCACertificate_APIPassthrough", "BlankRootCACertificate_APIPassthrough"]
            .map(String::from)
            .into();
    for length in 0..=3 {
        bases.push(format!("SubordinateCACertificate_PathLen{length}"));
        blanks.push(format!("BlankSubordinateCACertificate_PathLen{length}"));
        all.push(format!("BlankRootCACertificate_PathLen{length}_APIPassthrough"));
    }
    all.extend(
        bases.iter().chain(&blanks).flat_map(|family| passing.map(|variety| format!("{family}{variety}"))),
    );
    all.extend(bases);
    all
}

pub(crate) fn key_id(public_key_info: &[u8]) -> Vec<u8> {
    digest(
        Hash::Sha1,
        &[SubjectPublicKeyInfoRef::from_der(public_key_info).unwrap().subject_public_key.raw_bytes()],
    )
}

fn purposes(numbers: &[u8]) -> Vec<u8> {
    tlv(0x30, numbers.iter().flat_map(|number| oid(&format!("1.3.6.1.5.5.7.3.{number}"))).collect::<Vec<_>>())
}

fn table(rows: impl IntoIterator<Item = (&'static str, bool, Vec<u8>)>) -> Extensions {
    rows.into_iter().map(|(kind, critical, value)| (kind.to_owned(), (critical, value))).collect()
}

/// The extensions by which a source contradicts every template, and the other source.
fn wishes(source: &str, own: &'static str, usage: u8, purpose: u8) -> Extensions {
    table([
        (SAN, false, seq(&[&dns(&format!("{source}.example"))])),
        (BASIC, true, seq(&[TRUE, &[2, 1, 9]])),
        (KEY_USAGE, true, tlv(3, [usage.trailing_zeros() as u8, usage])),
        (EKU, false, purposes(&[purpose])),
        (SKI, false, tlv(4, source)),
        (AKI, false, seq(&[&tlv(0x80, source)])),
        (CDP, false, points(&format!("http://{source}.example/crl"))),
        (AIA, false, responder(&format!("http://{source}.example/ocsp"))),
        (IN_BOTH, false, tlv(0x0c, source)),
        (own, true, NULL.to_vec()),
    ])
}

fn passthrough(wishes: &Extensions) -> Value {
    let custom = wishes.iter().filter(|(kind, _)| ![SAN, KEY_USAGE, EKU].contains(&kind.as_str()));
    let custom = custom.map(|(kind, (critical, value))| {
        json!({"ObjectIdentifier": kind, "Critical": critical, "Value": Base64::encode_string(value)})
    });
    json!({
        "Subject": {"CommonName": "api"},
        "Extensions": {
            "SubjectAlternativeNames": [{"DnsName": "api.example"}],
            "KeyUsage": {"KeyAgreement": true, "CRLSign": false},
            "ExtendedKeyUsage": [{"ExtendedKeyUsageType": "EMAIL_PROTECTION"}],
            "CustomExtensions": custom.collect::<Vec<_>>(),
        },
    })
}

/// The extensions that the guide's table of a template fixes, apart from the key identifiers and the
/// revocation.
fn fixed(template: &str) -> Extensions {
    let length = template.split_once("PathLen").map(|(_, rest)| tlv(2, [rest.as_bytes()[0] - b'0']));
    let basic = match template.contains("CACertificate") {
        true => (BASIC, true, seq(&[TRUE, &length.unwrap_or_default()])),
        false => (BASIC, template.contains("Critical"), seq(&[])),
    };
    let usage = |unused: u8, bits: u8| (KEY_USAGE, true, vec![3, 2, unused, bits]);
    let others = match template.split('_').next().unwrap() {
        "EndEntityCertificate" => vec![usage(5, 0xa0), (EKU, false, purposes(&[1, 2]))],
        "EndEntityServerAuthCertificate" => vec![usage(5, 0xa0), (EKU, false, purposes(&[1]))],
        "EndEntityClientAuthCertificate" => vec![usage(5, 0xa0), (EKU, false, purposes(&[2]))],
        "CodeSigningCertificate" => vec![usage(7, 0x80), (EKU, true, purposes(&[3]))],
        "OCSPSigningCertificate" => vec![usage(7, 0x80), (EKU, true, purposes(&[9]))],
        "RootCACertificate" | "SubordinateCACertificate" => vec![usage(1, 0x86)],
        _ => Vec::new(),
    };
    table(others.into_iter().chain([basic]))
}

#[test]
fn the_template_wins_over_the_api_and_the_api_over_the_csr() {
    let root = Authority::root();
    let (in_csr, in_api) = (wishes("csr", ONLY_IN_CSR, 0x40, 8), wishes("api", ONLY_IN_API, 0x08, 4));
    let requested: Vec<_> =
        in_csr.iter().map(|(kind, (critical, value))| extension(kind, *critical, value)).collect();
    let requested: Vec<_> = requested.iter().map(Vec::as_slice).collect();
    let other = Signer::new();
    assert_eq!(all().len(), 61);
    for (template, has_revocation) in all().iter().flat_map(|template| [(template, false), (template, true)])
    {
        let (is_root, passes_api) = (template.contains("Root"), template.contains("_API"));
        let owner = if is_root { &root.signer } else { &other };
        let mut order = json!({"Template": template, "ApiPassthrough": passthrough(&in_api)});
        if has_revocation {
            (order["Crl"], order["Ocsp"]) = (json!("http://ca.example/crl"), json!("http://ca.example/ocsp"));
        }
        let certificate = root.issue(&owner.csr(&name("CN=csr"), &requested), &order).unwrap();

        let mut expected = in_csr.clone();
        expected.retain(|kind, _| kind == SAN || template.contains("CSRPassthrough"));
        expected.extend(in_api.clone().into_iter().filter(|_| passes_api));
        expected.extend(fixed(template));
        expected.extend(table([(SKI, false, tlv(4, key_id(&owner.info)))]));
        if !is_root {
            expected.extend(table([(AKI, false, seq(&[&tlv(0x80, key_id(&root.signer.info))]))]));
        }
        if !is_root && has_revocation {
            let (crl, ocsp) = (points("http://ca.example/crl"), responder("http://ca.example/ocsp"));
            expected.extend(table([(CDP, false, crl), (AIA, false, ocsp)]));
        }
        if template.starts_with("Root") {
            expected.remove(CDP);
        }
        assert_eq!(extensions(&certificate), expected, "{template}");
        let subject = name(if passes_api { "CN=api" } else { "CN=csr" });
        let issuer = if is_root { subject.clone() } else { name("CN=ROOT") };
        assert_eq!(issuer_and_subject(&certificate), (issuer, subject), "{template}");
    }
}

#[test]
fn plain_template_copies_only_subject_and_sans_from_csr() {
    let names = san(&dns("csr.example"));
    let csr = Signer::new().csr(&name("CN=csr"), &[&names, &extension(ONLY_IN_CSR, false, NULL)]);
    let order =
        json!({"Template": "BlankEndEntityCertificate_APIPassthrough", "ApiPassthrough": {"Subject": {}}});
    let certificate = Authority::root().issue(&csr, &order).unwrap();
    assert_eq!(Vec::from_iter(extensions(&certificate).into_keys()), [SKI, SAN, BASIC, AKI]);
    assert_eq!(issuer_and_subject(&certificate).1, name("CN=csr"));
}

#[test]
fn templates_are_known_by_their_exact_arns() {
    let templates: Vec<_> =
        all().iter().map(|name| (name.clone(), Template::read(&arn(name), "aws").unwrap())).collect();
    for (name, template) in &templates {
        assert_eq!((template.arn("aws"), template.is_root()), (arn(name), name.contains("Root")));
        assert_eq!(Template::read(&template.arn("aws-cn"), "aws-cn").unwrap(), *template);
    }
    assert_eq!(templates.iter().filter(|(_, template)| template.is_for_other_accounts()).count(), 6);
    assert_eq!(Template::default().arn("aws"), arn("EndEntityCertificate"));
    for wrong in [
        arn("BlankEndEntityCertificate"),
        arn("SubordinateCACertificate"),
        arn("SubordinateCACertificate_PathLen4"),
        arn("RootCACertificate_CSRPassthrough"),
        arn("endentitycertificate"),
        arn(&"x\n".repeat(9000)),
        arn("EndEntityCertificate").replace("V1", "V2"),
        Template::default().arn("aws-cn"),
        String::new(),
    ] {
        refused(Template::read(&wrong, "aws"), "InvalidArgs", &["TemplateArn"]);
    }
}

#[test]
fn only_a_root_uses_the_root_templates_and_only_for_its_own_key() {
    let (root, order) = (Authority::root(), json!({"Template": "RootCACertificate"}));
    refused(
        root.issue(&Signer::new().csr(&name("CN=ROOT"), &[]), &order),
        "InvalidArgs",
        &["Csr", "isn't for the CA's key"],
    );
    let subordinate = Authority::pending(AuthorityType::Subordinate);
    refused(subordinate.issue(&subordinate.csr(), &order), "InvalidArgs", &["TemplateArn", "subordinate"]);
    refused(subordinate.issue(&root.csr(), &json!({})), "InvalidRequest", &["no certificate"]);
}
