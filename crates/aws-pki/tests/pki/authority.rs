//! An authority as the service has it, and what tests read in its certificates.

use std::collections::BTreeMap;
use std::fmt::Debug;

use der::{Any, Decode, Encode};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use strongroom_aws::Exception;
use strongroom_aws_pki::{
    AuthorityType, Chain, Configuration, Issuer, Order, Result, Serial, Template, Unsigned, certificate_pem,
};
use strongroom_crypto::{Input, sign};

use crate::encoding::{NOW, Outside, Signer, csr_pem, name, of_authority};

pub(crate) const SERIAL: Serial = Serial([0xe8; 16]);

pub(crate) struct Authority {
    pub(crate) configuration: Configuration,
    pub(crate) kind: AuthorityType,
    pub(crate) signer: Signer,
    pub(crate) chain: Option<Chain>,
}

impl Authority {
    /// Creates an authority with a key on P-256, and without a certificate.
    pub(crate) fn pending(kind: AuthorityType) -> Self {
        let subject = json!({"CommonName": kind.as_str()});
        Self::configured(
            kind,
            json!({"KeyAlgorithm": "EC_prime256v1", "SigningAlgorithm": "SHA256WITHECDSA", "Subject": subject}),
        )
    }

    pub(crate) fn configured(kind: AuthorityType, configuration: Value) -> Self {
        let configuration: Configuration = read(configuration);
        configuration.check().unwrap();
        let signer = Signer::generate(configuration.key_algorithm.generation().unwrap());
        Self { configuration, kind, signer, chain: None }
    }

    pub(crate) fn root() -> Self {
        Self::pending(AuthorityType::Root).self_signed()
    }

    /// Activates a root for 100 years.
    pub(crate) fn self_signed(mut self) -> Self {
        let order = json!({"Template": "RootCACertificate", "Validity": {"Type": "YEARS", "Value": 100}});
        let certificate = certificate_pem(&self.issue(&self.csr(), &order).unwrap());
        self.chain = Some(self.import(&certificate, None).unwrap());
        self
    }

    /// Creates a subordinate of this authority.
    pub(crate) fn subordinate(&self, template: &str) -> Result<Self> {
        let mut below = Self::pending(AuthorityType::Subordinate);
        let subject = name(&format!("CN={template}"));
        let certificate = self.issue(&below.signer.csr(&subject, &[]), &json!({"Template": template}))?;
        below.chain = Some(below.import(certificate_pem(&certificate), Some(self.chain().for_issued()))?);
        Ok(below)
    }

    /// Creates a subordinate of another program's authority.
    pub(crate) fn under(parent: &Outside, subject: &str, extensions: &[&[u8]]) -> Result<Self> {
        let mut below = Self::pending(AuthorityType::Subordinate);
        let certificate = parent.issue(&name(subject), &below.signer.info, extensions);
        below.chain = Some(below.import(&certificate, Some(&parent.chain))?);
        Ok(below)
    }

    /// Creates a subordinate with one more extension.
    pub(crate) fn with(extension: &[u8]) -> Result<Self> {
        Self::under(&Outside::root(&[&of_authority(None)]), "CN=issuing", &[&of_authority(None), extension])
    }

    pub(crate) fn chain(&self) -> &Chain {
        self.chain.as_ref().unwrap()
    }

    pub(crate) fn import(&self, certificate: impl AsRef<[u8]>, chain: Option<&str>) -> Result<Chain> {
        Chain::import(certificate.as_ref(), chain.map(str::as_bytes), self.kind, &self.signer.info, NOW)
    }

    pub(crate) fn issuer(&self) -> Issuer<'_> {
        let Self { configuration, kind, signer, chain } = self;
        Issuer { configuration, kind: *kind, public_key_info: &signer.info, chain: chain.as_ref() }
    }

    /// Signs as a node does.
    pub(crate) fn sign(&self, unsigned: Unsigned) -> Vec<u8> {
        let job = unsigned.to_sign();
        assert!(job.data.len() <= 64);
        let input = if job.digested { Input::Digest(&job.data) } else { Input::Message(&job.data) };
        unsigned.finish(&sign(&self.signer.key, &job.mechanism, input).unwrap()).unwrap()
    }

    pub(crate) fn csr(&self) -> Vec<u8> {
        csr_pem(&self.sign(self.configuration.request(&self.signer.info).unwrap()))
    }

    /// Issues a certificate, by default for a day. `members` has those of the API, and `Template`,
    /// `ShortLived`, `Crl` and `Ocsp`.
    pub(crate) fn issue(&self, csr: &[u8], members: &Value) -> Result<Vec<u8>> {
        let member = |name: &str| members.get(name).cloned();
        let template =
            members["Template"].as_str().map(|name| Template::read(&arn(name), "aws")).transpose()?;
        let (passthrough, not_before) =
            (member("ApiPassthrough").map(read), member("ValidityNotBefore").map(read));
        let order = Order {
            csr,
            signing_algorithm: member("SigningAlgorithm").map_or(self.configuration.signing_algorithm, read),
            template: template.unwrap_or_default(),
            passthrough: passthrough.as_ref(),
            validity: &read(member("Validity").unwrap_or(json!({"Type": "DAYS", "Value": 1}))),
            not_before: not_before.as_ref(),
            serial: member("Serial").map_or(SERIAL, read),
            now: NOW,
            is_short_lived: members["ShortLived"] == true,
            crl_url: members["Crl"].as_str(),
            ocsp_url: members["Ocsp"].as_str(),
        };
        Ok(self.sign(self.issuer().certificate(&order)?))
    }
}

pub(crate) fn arn(template: &str) -> String {
    format!("arn:aws:acm-pca:::template/{template}/V1")
}

pub(crate) fn read<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

/// Returns the encodings of the elements of a sequence.
pub(crate) fn parts(sequence: &[u8]) -> Vec<Vec<u8>> {
    Vec::<Any>::from_der(sequence).unwrap().iter().map(|part| part.to_der().unwrap()).collect()
}

/// Returns the bytes of a certificate's issuer and subject.
pub(crate) fn issuer_and_subject(certificate: &[u8]) -> (Vec<u8>, Vec<u8>) {
    let content = parts(&parts(certificate)[0]);
    (content[3].clone(), content[5].clone())
}

/// The extensions by their identifiers: whether each is critical, and its value.
pub(crate) type Extensions = BTreeMap<String, (bool, Vec<u8>)>;

pub(crate) fn extensions(certificate: &[u8]) -> Extensions {
    let certificate = x509_cert::Certificate::from_der(certificate).unwrap();
    by_identifier(certificate.tbs_certificate().extensions().unwrap())
}

pub(crate) fn by_identifier(list: &[x509_cert::ext::Extension]) -> Extensions {
    let all: Extensions = list
        .iter()
        .map(|one| (one.extn_id.to_string(), (one.critical, one.extn_value.as_bytes().to_vec())))
        .collect();
    assert_eq!(all.len(), list.len(), "an extension occurs twice");
    all
}

/// Checks the exception of a call, and that its message has some words.
#[track_caller]
pub(crate) fn refused<T>(result: Result<T>, exception: &str, words: &[impl AsRef<str> + Debug]) {
    let Err(refusal) = result else { panic!("no {exception} with {words:?}") };
    let Exception { status, name, message } = refusal.into();
    assert_eq!((status, name), (400, format!("{exception}Exception").as_str()), "{message}");
    assert!(words.iter().all(|word| message.contains(word.as_ref())), "{words:?}: {message}");
    assert!(
        message.ends_with('.') && message.len() < 1000 && !message.contains(char::is_control),
        "{message}"
    );
}
