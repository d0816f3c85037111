//! Encodes CSRs and certificates as other programs do, and can encode wrong ones.

use der::asn1::ObjectIdentifier;
use der::{DateTime, Encode};
use strongroom_aws_pki::KeyAlgorithm;
use strongroom_crypto::x509::{PemKind, ecdsa_raw_to_der, to_pem};
use strongroom_crypto::{Input, Key, generate_pair, sign};
use strongroom_model::{Attributes, Mechanism, MechanismType};
use x509_cert::time::Time;

/// 2027-01-31T12:00:00Z.
pub(crate) const NOW: i64 = 1_801_396_800;
pub(crate) const DAY: i64 = 86_400;

pub(crate) const SKI: &str = "2.5.29.14";
pub(crate) const KEY_USAGE: &str = "2.5.29.15";
pub(crate) const SAN: &str = "2.5.29.17";
pub(crate) const BASIC: &str = "2.5.29.19";
pub(crate) const NAME_CONSTRAINTS: &str = "2.5.29.30";
pub(crate) const CDP: &str = "2.5.29.31";
pub(crate) const AKI: &str = "2.5.29.35";
pub(crate) const EKU: &str = "2.5.29.37";
pub(crate) const AIA: &str = "1.3.6.1.5.5.7.1.1";
pub(crate) const NULL: &[u8] = &[5, 0];
pub(crate) const TRUE: &[u8] = &[1, 1, 0xff];

pub(crate) fn tlv(tag: u8, content: impl AsRef<[u8]>) -> Vec<u8> {
    let content = content.as_ref();
    let length: Vec<u8> = content.len().to_be_bytes().into_iter().skip_while(|byte| *byte == 0).collect();
    match content.len() {
        short @ ..0x80 => [&[tag, short as u8], content].concat(),
        _ => [&[tag, 0x80 + length.len() as u8], &length[..], content].concat(),
    }
}

pub(crate) fn seq(parts: &[&[u8]]) -> Vec<u8> {
    tlv(0x30, parts.concat())
}

pub(crate) fn oid(text: &str) -> Vec<u8> {
    ObjectIdentifier::new_unwrap(text).to_der().unwrap()
}

pub(crate) fn attribute(kind: &str, tag: u8, value: impl AsRef<[u8]>) -> Vec<u8> {
    seq(&[&oid(kind), &tlv(tag, value)])
}

/// Encodes a name such as `O=Example/CN=www`, in this order.
pub(crate) fn name(text: &str) -> Vec<u8> {
    let parts = text.split_terminator('/').map(|part| match part.split_once('=').unwrap() {
        ("O", value) => attribute("2.5.4.10", 0x0c, value),
        ("CN", value) => attribute("2.5.4.3", 0x0c, value),
        ("E", value) => attribute("1.2.840.113549.1.9.1", 0x16, value),
        other => panic!("{other:?}"),
    });
    tlv(0x30, parts.flat_map(|part| tlv(0x31, part)).collect::<Vec<_>>())
}

pub(crate) fn extension(kind: &str, critical: bool, value: &[u8]) -> Vec<u8> {
    seq(&[&oid(kind), if critical { TRUE } else { &[] }, &tlv(4, value)])
}

pub(crate) fn dns(name: &str) -> Vec<u8> {
    tlv(0x82, name)
}

pub(crate) fn san(name: &[u8]) -> Vec<u8> {
    extension(SAN, false, &seq(&[name]))
}

/// Returns critical BasicConstraints with CA:TRUE.
pub(crate) fn of_authority(path_length: Option<u8>) -> Vec<u8> {
    extension(BASIC, true, &seq(&[TRUE, &path_length.map(|length| tlv(2, [length])).unwrap_or_default()]))
}

/// Returns the value of CRLDistributionPoints.
pub(crate) fn points(url: &str) -> Vec<u8> {
    seq(&[&seq(&[&tlv(0xa0, tlv(0xa0, tlv(0x86, url)))])])
}

/// Returns the value of AuthorityInfoAccess.
pub(crate) fn responder(url: &str) -> Vec<u8> {
    seq(&[&seq(&[&oid("1.3.6.1.5.5.7.48.1"), &tlv(0x86, url)])])
}

pub(crate) fn pem(certificate: &[u8]) -> String {
    to_pem(PemKind::Certificate, certificate)
}

pub(crate) fn csr_pem(der: &[u8]) -> Vec<u8> {
    to_pem(PemKind::Request, der).into_bytes()
}

/// A key pair, and the algorithm that it signs with.
#[derive(Clone)]
pub(crate) struct Signer {
    pub(crate) key: Key,
    pub(crate) info: Vec<u8>,
    pub(crate) algorithm: Vec<u8>,
    pub(crate) mechanism: Mechanism,
}

impl Signer {
    /// Generates a key on P-256.
    pub(crate) fn new() -> Self {
        Self::generate(KeyAlgorithm::P256.generation().unwrap())
    }

    pub(crate) fn generate((generation, attributes): (Mechanism, Attributes)) -> Self {
        let key = generate_pair(&generation, &attributes).unwrap().key;
        let (algorithm, mechanism) = (seq(&[&oid("1.2.840.10045.4.3.2")]), MechanismType::ECDSA_SHA256);
        Self { info: key.public_key_info().unwrap(), key, algorithm, mechanism: Mechanism::plain(mechanism) }
    }

    pub(crate) fn with(&self, algorithm: &str, parameters: &[u8], mechanism: Mechanism) -> Self {
        Self { algorithm: seq(&[&oid(algorithm), parameters]), mechanism, ..self.clone() }
    }

    pub(crate) fn signed(&self, content: &[u8]) -> Vec<u8> {
        let signature = sign(&self.key, &self.mechanism, Input::Message(content)).unwrap();
        let signature = match self.key {
            Key::EcPrivate(_) => ecdsa_raw_to_der(&signature).unwrap(),
            _ => signature.to_vec(),
        };
        seq(&[content, &self.algorithm, &tlv(3, [&[0], &signature[..]].concat())])
    }

    /// Returns the signed part of a CSR.
    pub(crate) fn request_info(&self, subject: &[u8], extensions: &[&[u8]]) -> Vec<u8> {
        let wanted = seq(&[&oid("1.2.840.113549.1.9.14"), &tlv(0x31, seq(extensions))]);
        let attributes = tlv(0xa0, if extensions.is_empty() { &[] } else { &wanted[..] });
        seq(&[&[2, 1, 0], subject, &self.info, &attributes])
    }

    pub(crate) fn csr(&self, subject: &[u8], extensions: &[&[u8]]) -> Vec<u8> {
        csr_pem(&self.signed(&self.request_info(subject, extensions)))
    }
}

/// An authority of another program.
pub(crate) struct Outside {
    pub(crate) signer: Signer,
    pub(crate) subject: Vec<u8>,
    /// Its certificate, and those above it.
    pub(crate) chain: String,
    /// The end of the certificates that it issues.
    pub(crate) until: i64,
}

impl Outside {
    pub(crate) fn root(extensions: &[&[u8]]) -> Self {
        Self::root_with(Signer::new(), extensions)
    }

    pub(crate) fn root_with(signer: Signer, extensions: &[&[u8]]) -> Self {
        let mut root =
            Self { signer, subject: name("CN=root"), chain: String::new(), until: NOW + 5000 * DAY };
        root.chain = root.issue(&root.subject, &root.signer.info, extensions);
        root
    }

    pub(crate) fn below(&self, subject: &str, extensions: &[&[u8]]) -> Self {
        let (signer, subject) = (Signer::new(), name(subject));
        let chain = self.issue(&subject, &signer.info, extensions) + &self.chain;
        Self { signer, subject, chain, until: self.until }
    }

    /// Returns a certificate with the serial number 4116, in PEM.
    pub(crate) fn issue(&self, subject: &[u8], key: &[u8], extensions: &[&[u8]]) -> String {
        let period = seq(&[&time(NOW - 10 * DAY), &time(self.until)]);
        let (version, serial, extensions) =
            (tlv(0xa0, [2, 1, 2]), [2, 2, 0x10, 0x14], tlv(0xa3, seq(extensions)));
        let algorithm = &self.signer.algorithm;
        let content = seq(&[&version, &serial, algorithm, &self.subject, &period, subject, key, &extensions]);
        pem(&self.signer.signed(&content))
    }
}

pub(crate) fn time(seconds: i64) -> Vec<u8> {
    let date = DateTime::from_unix_duration(std::time::Duration::from_secs(seconds.cast_unsigned())).unwrap();
    Time::from(date).to_der().unwrap()
}
