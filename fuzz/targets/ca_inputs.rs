//! Reads what clients give to Private CA: CSRs, certificates and OCSP requests in DER, and `ApiPassthrough` in JSON.
//! `crates/aws-pki/tests/pki/mutations.rs` runs this without a fuzzer.

use std::sync::LazyLock;

use serde_json::{from_value, json};
use strongroom_aws_pki::{
    ApiPassthrough, AuthorityType, Chain, Configuration, Issuer, OcspRequest, Order, PkiError, Result,
    Serial, Summary, Template, Unsigned, Validity, certificate_pem,
};
use strongroom_crypto::x509::{PemKind, to_pem};
use strongroom_crypto::{Input, generate_pair, sign};

/// The longest explanation of what is wrong, in bytes.
const LONGEST: usize = 4000;
/// A time before the end of each certificate in the corpus.
const NOW: i64 = 1_700_000_000;

static ROOT: LazyLock<Root> = LazyLock::new(Root::new);

struct Root {
    configuration: Configuration,
    public_key_info: Vec<u8>,
    csr: String,
    chain: Option<Chain>,
    /// A name of each form that constraints can have.
    names: ApiPassthrough,
    validity: Validity,
}

/// Reads the input as each kind of object, and uses what it finds. Returns whether it was one of them.
///
/// # Panics
///
/// If a refusal blames the service, or its explanation is too long.
pub(crate) fn read(input: &[u8]) -> bool {
    let root = &*ROOT;
    let (issuer, template) = (root.issuer(), "BlankEndEntityCertificate_APICSRPassthrough");
    if let Ok(passthrough) = serde_json::from_slice(input) {
        return judged(
            issuer.certificate(&Order { passthrough: Some(&passthrough), ..root.order(template) }),
        );
    }
    if let Some(request) = OcspRequest::read(input) {
        let _ = (request.serial(), issuer.chain.map(|chain| request.names_issuer(chain)));
        return judged(issuer.ocsp(&request, None, NOW, NOW, NOW));
    }
    let certificate = certificate_pem(input);
    judged(Chain::import(
        input,
        Some(certificate.as_bytes()),
        AuthorityType::Root,
        &root.public_key_info,
        NOW,
    ));
    // Without the check of its signature, a changed certificate reaches the checks of names and path lengths.
    if let Ok(chain) = Chain::restore(&certificate, None) {
        Summary::of(input).expect("a certificate");
        let order = root.order("SubordinateCACertificate_PathLen0_APIPassthrough");
        judged(
            Issuer { chain: Some(&chain), ..issuer }
                .certificate(&Order { passthrough: Some(&root.names), ..order }),
        );
        return !chain.serial().is_empty();
    }
    let csr = to_pem(PemKind::Request, input);
    judged(issuer.certificate(&Order { csr: csr.as_bytes(), ..root.order(template) }))
}

impl Root {
    fn new() -> Self {
        let configuration = json!({
            "KeyAlgorithm": "EC_prime256v1",
            "SigningAlgorithm": "SHA256WITHECDSA",
            "Subject": {"Organization": "Example"},
        });
        let names = json!({"Extensions": {"SubjectAlternativeNames": [
            {"DnsName": "www.example.com"},
            {"Rfc822Name": "ann@example.com"},
            {"UniformResourceIdentifier": "https://www.example.com/"},
            {"IpAddress": "192.0.2.1"},
        ]}});
        let configuration: Configuration = from_value(configuration).expect("a configuration");
        let (mechanism, attributes) = configuration.key_algorithm.generation().expect("a known algorithm");
        let key = generate_pair(&mechanism, &attributes).expect("a key").key;
        let signed = |unsigned: Result<Unsigned>| {
            let unsigned = unsigned.expect("a valid order");
            let job = unsigned.to_sign();
            let signature = sign(&key, &job.mechanism, Input::Digest(&job.data)).expect("a signature");
            unsigned.finish(&signature).expect("a signed object")
        };
        let public_key_info = key.public_key_info().expect("a public key");
        let mut root = Self {
            csr: to_pem(PemKind::Request, &signed(configuration.request(&public_key_info))),
            configuration,
            public_key_info,
            chain: None,
            names: from_value(names).expect("names"),
            validity: from_value(json!({"Type": "DAYS", "Value": 1})).expect("a validity"),
        };
        let certificate =
            certificate_pem(&signed(root.issuer().certificate(&root.order("RootCACertificate"))));
        root.chain = Some(Chain::restore(&certificate, None).expect("a certificate"));
        root
    }

    fn issuer(&self) -> Issuer<'_> {
        let Self { configuration, public_key_info, chain, .. } = self;
        Issuer { configuration, kind: AuthorityType::Root, public_key_info, chain: chain.as_ref() }
    }

    fn order(&self, template: &str) -> Order<'_> {
        Order {
            csr: self.csr.as_bytes(),
            signing_algorithm: self.configuration.signing_algorithm,
            template: Template::read(&format!("arn:aws:acm-pca:::template/{template}/V1"), "aws")
                .expect("a template"),
            passthrough: None,
            validity: &self.validity,
            not_before: None,
            serial: Serial([1; 16]),
            now: NOW,
            is_short_lived: false,
            crl_url: None,
            ocsp_url: None,
        }
    }
}

/// Returns whether a call succeeded.
fn judged<T>(result: Result<T>) -> bool {
    let Err(refusal) = result else { return true };
    assert!(!matches!(refusal, PkiError::Internal(_)) && refusal.to_string().len() < LONGEST, "{refusal:?}");
    false
}
