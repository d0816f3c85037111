//! Path lengths and name constraints.

use serde_json::json;
use strongroom_aws_pki::Result;

use crate::authority::{Authority, refused};
use crate::encoding::*;

fn constraints(permitted: &[Vec<u8>], excluded: &[Vec<u8>]) -> Vec<u8> {
    let subtrees = |tag, bases: &[Vec<u8>]| match bases {
        [] => Vec::new(),
        _ => tlv(tag, bases.iter().flat_map(|base| seq(&[base])).collect::<Vec<_>>()),
    };
    extension(NAME_CONSTRAINTS, true, &seq(&[&subtrees(0xa0, permitted), &subtrees(0xa1, excluded)]))
}

fn issue(authority: &Authority, subject: &str, names: &[u8]) -> Result<Vec<u8>> {
    let names = extension(SAN, subject.is_empty(), &seq(&[names]));
    authority.issue(&authority.signer.csr(&name(subject), &[&names]), &json!({}))
}

/// Checks which names are in a subtree, by permitting it and by excluding it.
#[track_caller]
fn assert_subtree(base: Vec<u8>, inside: &[Vec<u8>], outside: &[Vec<u8>]) {
    let base = [base];
    for (extension, allowed, others) in
        [(constraints(&base, &[]), inside, outside), (constraints(&[], &base), outside, inside)]
    {
        let authority = Authority::with(&extension).unwrap();
        for name in allowed {
            issue(&authority, "", name).unwrap();
        }
        for name in others {
            refused(
                issue(&authority, "", name),
                "Validation",
                &["Csr has", "name constraints of \"CN=issuing\""],
            );
        }
    }
}

#[test]
fn a_path_length_is_below_that_of_the_issuer() {
    let template = |length: u8| format!("SubordinateCACertificate_PathLen{length}");
    let mut authority = Authority::root();
    for length in (0..=3).rev() {
        authority = authority.subordinate(&template(length)).unwrap();
        refused(authority.subordinate(&template(length)), "Validation", &["TemplateArn", "path length"]);
    }
    issue(&authority, "CN=leaf", &dns("a")).unwrap();
    assert_eq!(authority.chain().for_issued().matches("BEGIN").count(), 5);
}

#[test]
fn the_path_lengths_of_the_whole_chain_hold() {
    let (root, unlimited) = (Outside::root(&[&of_authority(Some(2))]), of_authority(None));
    let authority = Authority::under(&root, "CN=own", &[&unlimited]).unwrap();
    authority.subordinate("BlankSubordinateCACertificate_PathLen0_CSRPassthrough").unwrap();
    refused(
        authority.subordinate("SubordinateCACertificate_PathLen1"),
        "Validation",
        &["\"CN=root\"", "at most PathLen0"],
    );
    refused(
        Authority::under(&root, "CN=own", &[&of_authority(Some(2))]),
        "Validation",
        &["Certificate breaks", "at most 1"],
    );

    let second = root.below("CN=first", &[&of_authority(Some(9))]).below("CN=second", &[&unlimited]);
    refused(
        Authority::under(&second, "CN=own", &[&unlimited]),
        "Validation",
        &["path length of \"CN=root\""],
    );
    // A certificate that only renews a key doesn't count.
    let renewed = root.below("CN=first", &[&unlimited]).below("CN=first", &[&unlimited]);
    Authority::under(&renewed, "CN=own", &[&unlimited]).unwrap();
}

#[test]
fn dns_names_are_constrained_by_whole_labels() {
    let inside = ["example.com", "a.b.EXAMPLE.com", "*.example.com", "example.com."].map(dns);
    assert_subtree(
        dns("Example.com"),
        &inside,
        &["com", "anexample.com", "example.com.org", "examples.com", ""].map(dns),
    );
    assert_subtree(dns(".example.com"), &[dns("a.example.com")], &[dns("example.com")]);
    assert_subtree(dns(""), &[dns("any")], &[]);
}

#[test]
fn e_mail_addresses_are_constrained_by_mailbox_host_or_domain() {
    let email = |text: &str| tlv(0x81, text);
    assert_subtree(
        email("ann@example.com"),
        &[email("ann@EXAMPLE.com")],
        &["Ann@example.com", "anna@example.com"].map(email),
    );
    assert_subtree(
        email("example.com"),
        &[email("ann@example.com")],
        &["ann@a.example.com", "example.com@org"].map(email),
    );
    assert_subtree(email(".example.com"), &[email("ann@a.example.com")], &[email("ann@example.com")]);
    let authority = Authority::with(&constraints(&[email("example.com")], &[])).unwrap();
    issue(&authority, "E=ann@example.com", &dns("a")).unwrap();
    refused(
        issue(&authority, "E=ann@example.org", &dns("a")),
        "Validation",
        &["e-mail address \"ann@example.org\""],
    );
}

#[test]
fn uris_are_constrained_by_their_hosts() {
    let uri = |text: &str| tlv(0x86, text);
    let inside =
        ["spiffe://example.com/a", "https://ann:x@example.com:8443", "https://example.com?a@b"].map(uri);
    let outside = ["https://a.example.com", "https://example.com@org/", "https://org/example.com"].map(uri);
    assert_subtree(uri("example.com"), &inside, &outside);
    assert_subtree(uri(".example.com"), &[uri("https://a.example.com")], &[uri("https://example.com")]);
    let authority = Authority::with(&constraints(&[], &[uri("example.com")])).unwrap();
    for hostless in ["urn:a", "urn:a://b", "https://192.0.2.1/", "https://[::1]/", "https://%65xample.com"] {
        refused(issue(&authority, "", &uri(hostless)), "Validation", &[hostless]);
    }
}

#[test]
fn ip_addresses_are_constrained_by_networks() {
    let ip = |bytes: &[u8]| tlv(0x87, bytes);
    let (inside, outside) =
        ([ip(&[10, 16, 0, 0]), ip(&[10, 31, 255, 255])], [ip(&[10, 32, 0, 0]), ip(&[10, 15, 255, 255])]);
    assert_subtree(ip(&[10, 16, 0, 9, 255, 240, 0, 0]), &inside, &outside);
    assert_subtree(ip(&[0; 8]), &inside, &[ip(&[0; 16])]);
    let network = [[0x20; 16], (u128::MAX << 1).to_be_bytes()].concat();
    assert_subtree(ip(&network), &[ip(&[0x20; 16])], &[ip(&[0x21; 16]), ip(&[0x20; 4])]);
}

#[test]
fn directory_names_are_constrained_by_prefix() {
    let directory = |text: &str| tlv(0xa4, name(text));
    let inside = ["O=Example Corp", "O= EXAMPLE  corp/CN=a"].map(directory);
    assert_subtree(
        directory("O=Example Corp"),
        &inside,
        &["O=Example Corps", "CN=a/O=Example Corp"].map(directory),
    );
    let authority = Authority::with(&constraints(&[directory("O=Example")], &[])).unwrap();
    issue(&authority, "O=Example/CN=a", &dns("a")).unwrap();
    refused(issue(&authority, "CN=a", &dns("a")), "Validation", &["Csr has the subject \"CN=a\""]);
}

#[test]
fn name_constraints_of_whole_chain_apply_to_final_names() {
    let basic = of_authority(None);
    let root = Outside::root(&[
        &basic,
        &constraints(&[dns("com"), tlv(0xa4, name("O=Example"))], &[dns("secret.example.com")]),
    ]);
    let own = constraints(&["example.com", "a.example.com", "example.org"].map(dns), &[]);
    let authority = Authority::under(&root, "O=Example/CN=own", &[&basic, &own]).unwrap();
    issue(&authority, "", &[dns("b.example.com"), tlv(0x87, [192, 0, 2, 1])].concat()).unwrap();
    for (wrong, by) in
        [("example.org", "CN=root"), ("a.secret.example.com", "CN=root"), ("other.com", "CN=own")]
    {
        refused(
            issue(&authority, "", &[dns("example.com"), dns(wrong)].concat()),
            "Validation",
            &[wrong, by],
        );
    }
    let csr = Signer::new().csr(&name("O=Other"), &[&san(&dns("other.com"))]);
    let passing = |organization, host| {
        let given = json!({"Subject": {"Organization": organization}, "Extensions": {"SubjectAlternativeNames": [{"DnsName": host}]}});
        authority
            .issue(&csr, &json!({"Template": "EndEntityCertificate_APIPassthrough", "ApiPassthrough": given}))
    };
    passing("Example", "example.com").unwrap();
    refused(passing("Other", "example.com"), "Validation", &["ApiPassthrough.Subject"]);
    refused(passing("Example", "example.org"), "Validation", &["ApiPassthrough.Extensions"]);
    refused(Authority::under(&root, "O=Other", &[&basic]), "Validation", &["Certificate has the subject"]);
    refused(
        Authority::under(&root, "O=Example", &[&basic, &san(&dns("org"))]),
        "Validation",
        &["Certificate has the DNS name"],
    );
}

#[test]
fn constraints_that_cant_be_enforced_arent_imported() {
    let with_maximum = [dns("a"), vec![0x81, 1, 1]].concat();
    for base in [
        tlv(0x88, [0x2a, 3]),
        tlv(0x87, [10, 0, 0, 0]),
        tlv(0x87, [10, 0, 0, 0, 255, 0, 255, 0]),
        with_maximum,
    ] {
        refused(Authority::with(&constraints(&[], &[base])), "MalformedCertificate", &["name constraints"]);
    }
}

#[test]
fn each_of_thousands_of_names_finds_its_own_subtree() {
    let names: Vec<_> = (0..2000).map(|number| dns(&format!("{number}.a"))).collect();
    let authority = Authority::with(&constraints(&names, &[])).unwrap();
    issue(&authority, "", &names.concat()).unwrap();
    refused(issue(&authority, "", &[names.concat(), dns("2000.a")].concat()), "Validation", &["2000.a"]);
}
