//! A CA's certificate chain: parsing it from PEM, and the limits that it imposes on new certificates.
//!
//! A chain is imported through two request members: `Certificate` has the CA's own certificate, and
//! `CertificateChain` those of its ancestors. A certificate's *level* is its distance from the CA's own.

use std::fmt::Display;

use strongroom_aws::quoted;
use strongroom_crypto::x509::is_blank;
use strongroom_text::{blocks, decode, is_der};

use crate::asn1::find_extension;
use crate::certificate::{Certificate, certificate_pem};
use crate::constraints::{Constraints, ForbiddenName};
use crate::names::{AlternativeName, Name};
use crate::{PkiError, Result, oid};

const PEM_BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const PEM_END: &str = "-----END CERTIFICATE-----";
/// The maximum length of a Base64 line in an imported text that is returned to clients unchanged. PEM uses 64
/// characters, and MIME 76.
const MAX_LINE_LEN: usize = 76;
/// The maximum number of certificates in `CertificateChain`. AWS supports five levels. The limit bounds the
/// work of an import, in which each level's constraints are checked against all names below that level.
const MAX_PARENTS: usize = 16;
/// The maximum length of a serial number, in bytes. RFC 5280 allows 20, but some CAs exceed that limit.
const MAX_SERIAL_LEN: usize = 64;

/// The imported certificate of a CA, and the certificates of its ancestors.
#[derive(Debug)]
pub struct Chain {
    /// The CA's own certificate first, and the root's certificate last.
    pub(crate) links: Vec<Link>,
    certificate_text: String,
    chain_text: Option<String>,
    /// All certificates in PEM, as [`Self::for_issued`] returns them.
    for_issued: String,
}

/// A certificate in a chain, with its decoded name constraints.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) certificate: Certificate,
    constraints: Option<Constraints>,
}

impl Chain {
    /// Parses the PEM texts of an earlier import, without repeating the checks of [`Self::import`].
    ///
    /// # Errors
    /// Returns [`PkiError::MalformedCertificate`] if a text can't be decoded, or has too many certificates.
    pub fn restore(certificate: &str, chain: Option<&str>) -> Result<Self> {
        let mut ders = decode_pem(certificate, "Certificate")?;
        if ders.is_empty() {
            return Err(malformed("Certificate", "is empty: give the CA's certificate in PEM"));
        }
        if ders.len() > 1 {
            return Err(malformed(
                "Certificate",
                "has several PEM blocks: give the CA's certificate alone, and the others as CertificateChain",
            ));
        }

        let chain = chain.filter(|chain| !chain.trim_matches(is_blank).is_empty());
        ders.extend(decode_pem(chain.unwrap_or_default(), "CertificateChain")?);
        if ders.len() > 1 + MAX_PARENTS {
            return Err(malformed(
                "CertificateChain",
                format!(
                    "has more than {MAX_PARENTS} certificates: give only those between the CA and its root"
                ),
            ));
        }

        let for_issued = encode_pem(&ders);
        let certificate_text = served_text(certificate, &ders[..1]);
        let chain_text = chain.map(|chain| served_text(chain, &ders[1..]));
        let links =
            ders.into_iter().enumerate().map(|(level, der)| Link::read(der, level)).collect::<Result<_>>()?;
        Ok(Self { links, certificate_text, chain_text, for_issued })
    }

    /// Returns the CA's certificate in PEM. A text that was imported as plain PEM is returned unchanged. Any
    /// other text is re-encoded, so that every client can read it.
    pub fn certificate_text(&self) -> &str {
        &self.certificate_text
    }

    /// Like [`Self::certificate_text`], but for the imported `CertificateChain`. Returns `None` for a root.
    pub fn chain_text(&self) -> Option<&str> {
        self.chain_text.as_deref()
    }

    /// Returns the `CertificateChain` that accompanies a certificate issued by this CA. The PEM starts with
    /// the CA's own certificate, and has no trailing line feed.
    pub fn for_issued(&self) -> &str {
        &self.for_issued
    }

    /// Returns the serial number of the CA's certificate, in decimal.
    pub fn serial(&self) -> String {
        oid::decimal(self.own().content.serial.as_bytes().iter().copied(), 256)
    }

    /// Returns the first second in which the CA's certificate is valid.
    pub fn not_before(&self) -> i64 {
        self.own().not_before()
    }

    /// Returns the last second in which the CA's certificate is valid.
    pub fn not_after(&self) -> i64 {
        self.own().not_after()
    }

    /// Returns whether the CA has the same subject and key identifier in both chains. Clients use these two
    /// fields to match a certificate with its CRL.
    pub fn is_same_issuer(&self, other: &Self) -> bool {
        self.own().subject.encoded == other.own().subject.encoded && self.own().key_id == other.own().key_id
    }

    /// Returns the CA's own certificate.
    pub(crate) fn own(&self) -> &Certificate {
        &self.links[0].certificate
    }
}

impl Link {
    fn read(der: Vec<u8>, level: usize) -> Result<Self> {
        let member = member_at(level);
        let certificate = Certificate::read(der).map_err(|error| {
            malformed(&member, format!("isn't a valid X.509 certificate ({error}): use the original file"))
        })?;
        if certificate.content.serial.as_bytes().len() > MAX_SERIAL_LEN {
            return Err(malformed(
                &member,
                "has a serial number that is too long: issue it with one of at most 20 bytes",
            ));
        }

        let constraints = find_extension(certificate.extensions(), &oid::NAME_CONSTRAINTS)
            .map(Constraints::read)
            .transpose()
            .map_err(|error| malformed(&member, error))?;
        Ok(Self { certificate, constraints })
    }

    /// Returns the error for a name in `member` that this certificate's name constraints forbid.
    fn name_error(&self, member: &str, name: &ForbiddenName) -> PkiError {
        PkiError::Validation(format!(
            "{member} has {name}, which the name constraints of {} don't permit: use a name within them, or another CA.",
            self.certificate.subject.quoted()
        ))
    }
}

/// Returns how many more levels of CAs may follow below `links[0]`, and the certificate whose path length
/// sets that limit. Returns `None` if no certificate has a path length.
///
/// A negative number means that `links[0]` itself exceeds the limit. Self-issued certificates, which only
/// renew a key, don't count as a level (RFC 5280 section 6.1.4).
pub(crate) fn remaining_levels(links: &[Link]) -> Option<(i128, &Certificate)> {
    let mut strictest = None;
    let mut levels_used = 0;

    for Link { certificate, .. } in links {
        if let Some(path_length) = certificate.path_length() {
            let remaining = i128::from(path_length) - levels_used;
            if strictest.is_none_or(|(fewest, _)| remaining < fewest) {
                strictest = Some((remaining, certificate));
            }
        }
        if !certificate.is_self_issued {
            levels_used += 1;
        }
    }
    strictest
}

/// Checks a certificate's subject and alternative names against the name constraints of its `ancestors`.
/// `subject_member` and `names_member` are the request members that these names came from, for error
/// messages.
pub(crate) fn check_names(
    ancestors: &[Link],
    subject: &Name,
    subject_member: &str,
    names: &[AlternativeName],
    names_member: &str,
) -> Result<()> {
    for link in ancestors {
        let Some(constraints) = &link.constraints else { continue };

        constraints.check_subject(subject).map_err(|name| link.name_error(subject_member, &name))?;
        for name in names {
            constraints.check(name).map_err(|name| link.name_error(names_member, &name))?;
        }
    }
    Ok(())
}

/// Returns how messages refer to the imported certificate at `level`, where 0 is the CA's own certificate.
pub(crate) fn member_at(level: usize) -> String {
    if level == 0 { "Certificate".to_owned() } else { format!("Certificate {level} in CertificateChain") }
}

/// Returns the error for a malformed certificate. The message is `member` followed by `problem`.
pub(crate) fn malformed(member: &str, problem: impl Display) -> PkiError {
    PkiError::MalformedCertificate(format!("{member} {problem}."))
}

/// Converts the bytes of an imported PEM file to a string. DER is rejected with a hint.
pub(crate) fn pem_text(file: &[u8], member: &str) -> Result<String> {
    if is_der(file) {
        return Err(malformed(
            member,
            "is in DER, and must be in PEM: convert it with openssl x509 -inform DER",
        ));
    }
    decode(file).map(|text| text.to_string()).map_err(|error| malformed(member, error))
}

/// Returns the DER of each certificate in a PEM text. Explanatory text may surround the blocks (RFC 7468
/// section 2).
fn decode_pem(text: &str, member: &str) -> Result<Vec<Vec<u8>>> {
    let blocks = blocks(text);
    if let Some(block) = blocks.iter().find(|block| block.label() != "CERTIFICATE") {
        let problem = format!("has a PEM block of {}: give only certificates", quoted(block.label()));
        return Err(malformed(member, problem));
    }

    let has_only_other_text = blocks.is_empty() && !text.trim_matches(is_blank).is_empty();
    let has_unmatched_end = text.matches(PEM_END).count() > blocks.len();
    if has_only_other_text || has_unmatched_end {
        return Err(malformed(member, format!("isn't PEM: each certificate must begin with {PEM_BEGIN}")));
    }

    blocks
        .iter()
        .map(|block| block.der().map(|der| der.to_vec()).map_err(|error| malformed(member, error)))
        .collect()
}

fn encode_pem(certificates: &[Vec<u8>]) -> String {
    certificates.iter().map(|der| certificate_pem(der)).collect::<Vec<_>>().join("\n")
}

/// Returns the PEM that clients receive for an imported text.
///
/// The text is kept unchanged whenever clients can read it, because Terraform compares the served text with
/// the imported text, and imports again if they differ.
fn served_text(imported: &str, certificates: &[Vec<u8>]) -> String {
    if is_plain_pem(imported) { imported.to_owned() } else { encode_pem(certificates) }
}

/// Returns whether a text consists only of complete PEM blocks, with at most empty lines between them.
fn is_plain_pem(text: &str) -> bool {
    let mut is_in_block = false;
    for line in text.lines() {
        match line {
            "" if !is_in_block => {}
            PEM_BEGIN if !is_in_block => is_in_block = true,
            PEM_END if is_in_block => is_in_block = false,
            _ if is_in_block && is_base64_line(line) => {}
            _ => return false,
        }
    }
    !is_in_block
}

fn is_base64_line(line: &str) -> bool {
    (1..=MAX_LINE_LEN).contains(&line.len())
        && line.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte))
}
