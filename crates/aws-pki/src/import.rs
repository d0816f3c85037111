//! Validates the certificates that `ImportCertificateAuthorityCertificate` installs in a CA
//! (<https://docs.aws.amazon.com/privateca/latest/APIReference/API_ImportCertificateAuthorityCertificate.html>).
//!
//! A certificate's `level` is its index in the chain: 0 for the CA's own certificate, 1 for its issuer's, and
//! so on up to the root.

use der::Decode;
use x509_cert::ext::pkix::KeyUsage;

use crate::asn1::{Extension, SubjectPublicKeyInfo, date, duplicate_extension, find_extension};
use crate::certificate::Certificate;
use crate::chain::{Link, check_names, malformed, member_at, pem_text, remaining_levels};
use crate::extensions::check_decodable;
use crate::names::AlternativeName;
use crate::oid::{self, Oid};
use crate::verify::SignatureError;
use crate::{AuthorityType, Chain, PkiError, Result};

/// The only extensions that an imported certificate may mark as critical.
static MAY_BE_CRITICAL: [Oid; 13] = [
    oid::AUTHORITY_KEY_ID,
    oid::BASIC_CONSTRAINTS,
    oid::CERTIFICATE_POLICIES,
    oid::EXTENDED_KEY_USAGE,
    oid::INHIBIT_ANY_POLICY,
    oid::ISSUER_ALT_NAME,
    oid::KEY_USAGE,
    oid::NAME_CONSTRAINTS,
    oid::POLICY_MAPPINGS,
    oid::SUBJECT_ALT_NAME,
    oid::DIRECTORY_ATTRIBUTES,
    oid::SUBJECT_KEY_ID,
    oid::SUBJECT_INFO_ACCESS,
];

impl Chain {
    /// Parses the `Certificate` and `CertificateChain` members of an import, and checks that they form a
    /// valid chain for the CA. `public_key_info` is the CA's SubjectPublicKeyInfo in DER, and `now` is in
    /// seconds since 1970.
    ///
    /// # Errors
    /// Returns [`PkiError::MalformedCertificate`], [`PkiError::CertificateMismatch`],
    /// [`PkiError::InvalidRequest`] or [`PkiError::Validation`], depending on the check that fails.
    pub fn import(
        certificate: &[u8],
        chain: Option<&[u8]>,
        kind: AuthorityType,
        public_key_info: &[u8],
        now: i64,
    ) -> Result<Self> {
        let certificate = pem_text(certificate, "Certificate")?;
        let ancestors = chain.map(|chain| pem_text(chain, "CertificateChain")).transpose()?;
        let chain = Self::restore(&certificate, ancestors.as_deref())?;

        if chain.own().content.key != SubjectPublicKeyInfo::from_der(public_key_info)? {
            return Err(mismatch(
                "Certificate isn't for the CA's key: issue it for the CSR that GetCertificateAuthorityCsr returns.",
            ));
        }
        match kind {
            AuthorityType::Root => check_root(&chain)?,
            AuthorityType::Subordinate => check_subordinate(&chain)?,
        }

        let links = &chain.links;
        for level in 0..links.len() {
            check_issuer(links, level)?;
        }
        for (level, link) in links.iter().enumerate() {
            check_ca_certificate(&link.certificate, level, now)?;
        }
        // Go down from the root, so that the error is about the highest certificate that breaks a limit.
        for level in (0..links.len()).rev() {
            check_inherited_limits(links, level)?;
        }
        Ok(chain)
    }
}

/// Checks that the import for a root CA is a single self-signed certificate.
fn check_root(chain: &Chain) -> Result<()> {
    if !chain.own().is_self_signed() {
        return Err(mismatch(
            "Certificate isn't self-signed, and the CA is a root: let it issue its own certificate with the template \
             RootCACertificate/V1.",
        ));
    }

    if chain.links.len() > 1 {
        return Err(PkiError::InvalidRequest(
            "CertificateChain must be absent for a root: import Certificate alone.".to_owned(),
        ));
    }
    Ok(())
}

/// Checks that the import for a subordinate CA is issued by another CA, and comes with its ancestors.
fn check_subordinate(chain: &Chain) -> Result<()> {
    if chain.own().is_self_signed() {
        return Err(mismatch(
            "Certificate is self-signed, and the CA is a subordinate: let another CA issue its certificate.",
        ));
    }

    let ancestors = &chain.links[1..];
    if ancestors.is_empty() {
        return Err(PkiError::InvalidRequest(
            "CertificateChain is missing, and the CA is a subordinate: give the certificates from its issuer to the root."
                .to_owned(),
        ));
    }
    if ancestors.iter().any(|link| link.certificate.der == chain.own().der) {
        return Err(mismatch(
            "CertificateChain repeats Certificate: begin it with the certificate of the issuer.",
        ));
    }
    Ok(())
}

/// Checks that the certificate at `level` is signed by the next certificate in the chain. The last
/// certificate must be self-signed.
fn check_issuer(links: &[Link], level: usize) -> Result<()> {
    let certificate = &links[level].certificate;
    let member = member_at(level);
    let next = links.get(level + 1).map(|link| &link.certificate);
    if next.is_some() && certificate.is_self_signed() {
        return Err(mismatch(format!(
            "{member} is a root, and isn't the last: put the issuer first and the root last, each once."
        )));
    }

    let signer = next.unwrap_or(certificate);
    if !certificate.claims_issuer(signer) {
        let issuer = certificate.issuer.quoted();
        let has_issuer_elsewhere = links[1..].iter().any(|link| certificate.claims_issuer(&link.certificate));
        return Err(mismatch(if has_issuer_elsewhere {
            format!(
                "CertificateChain is in the wrong order: {issuer}, the issuer of {member}, must follow it. Put the root last."
            )
        } else {
            format!(
                "CertificateChain is incomplete: it lacks {issuer}, the issuer of {member}. Give all certificates up to the root."
            )
        }));
    }

    certificate.check_signature(signer).map_err(|error| match error {
        SignatureError::Mismatch => mismatch(format!(
            "{member} has a signature that doesn't verify with the key of {} in CertificateChain: give the certificate of the \
             CA that has signed it.",
            signer.subject.quoted()
        )),
        unsupported => malformed(&member, unsupported),
    })
}

/// Checks that a certificate is a well-formed CA certificate that hasn't expired.
fn check_ca_certificate(certificate: &Certificate, level: usize, now: i64) -> Result<()> {
    let member = member_at(level);
    let extensions = certificate.extensions();
    check_extensions(extensions, &member)?;
    if certificate.subject.is_empty() {
        return Err(malformed(&member, "has no subject, and a CA needs one: issue it with a subject"));
    }

    let is_critical =
        find_extension(extensions, &oid::BASIC_CONSTRAINTS).is_some_and(|extension| extension.critical);
    let is_ca = certificate.basic_constraints.is_some_and(|constraints| constraints.is_authority);
    if !is_critical || !is_ca {
        return Err(PkiError::Validation(format!(
            "{member} must have critical BasicConstraints with CA:TRUE: issue it with a template for CAs, or with \
             OpenSSL's basicConstraints=critical,CA:TRUE."
        )));
    }

    let usage =
        find_extension(extensions, &oid::KEY_USAGE).and_then(|extension| extension.read::<KeyUsage>().ok());
    // The ancestors have signed a certificate in this chain, so their KeyUsage must allow that.
    if level > 0 && usage.is_some_and(|usage| !usage.key_cert_sign()) {
        return Err(PkiError::Validation(format!(
            "{member} has a KeyUsage without keyCertSign, so it can't sign certificates: issue it with that usage."
        )));
    }

    if certificate.not_after() < now {
        let expiry = date(certificate.not_after());
        return Err(PkiError::Validation(format!("{member} has expired at {expiry}: issue a new one.")));
    }
    Ok(())
}

/// Checks that each extension occurs once, can be decoded, and is critical only where that is allowed.
fn check_extensions(extensions: &[Extension], member: &str) -> Result<()> {
    if let Some(oid) = duplicate_extension(extensions) {
        return Err(malformed(
            member,
            format!("has the extension {oid} twice: issue it with each extension once"),
        ));
    }

    for extension in extensions {
        check_decodable(extension).map_err(|error| malformed(member, error))?;

        let oid = &extension.oid;
        if extension.critical && !MAY_BE_CRITICAL.contains(oid) {
            let problem =
                format!("has the critical extension {oid}, which mustn't be critical: issue it again");
            return Err(malformed(member, problem));
        }
    }
    Ok(())
}

/// Checks the certificate at `level` against the path lengths and the name constraints of its ancestors.
fn check_inherited_limits(links: &[Link], level: usize) -> Result<()> {
    let certificate = &links[level].certificate;
    // A self-issued certificate is the root's, or only renews a key. Neither path lengths nor name
    // constraints apply to it (RFC 5280 section 6.1).
    if certificate.is_self_issued {
        return Ok(());
    }
    let member = member_at(level);
    let ancestors = &links[level + 1..];

    // The ancestors' path lengths limit how many levels of CAs may follow, and this certificate uses one. The
    // imported certificate (level 0) must also leave room for its own path length.
    let claimed = if level == 0 { certificate.path_length().unwrap_or(0) } else { 0 };
    if let Some((remaining, limiting)) = remaining_levels(ancestors)
        && remaining <= i128::from(claimed)
    {
        let hint = match remaining {
            ..=0 => "let a CA with a greater path length issue it".to_owned(),
            _ => format!("issue it with a path length of at most {}", remaining - 1),
        };
        return Err(PkiError::Validation(format!(
            "{member} breaks the path length of {} in CertificateChain: {hint}.",
            limiting.subject.quoted()
        )));
    }

    let names = AlternativeName::all_in(certificate.extensions())?;
    check_names(ancestors, &certificate.subject, &member, &names, &member)
}

fn mismatch(message: impl Into<String>) -> PkiError {
    PkiError::CertificateMismatch(message.into())
}
