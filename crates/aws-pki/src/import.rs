//! The checks of an import
//! (<https://docs.aws.amazon.com/privateca/latest/APIReference/API_ImportCertificateAuthorityCertificate.html>).

use der::Decode;
use strongroom_aws::shown;
use x509_cert::ext::pkix::KeyUsage;

use crate::asn1::{SubjectPublicKeyInfo, date, find, repeated};
use crate::certificate::Certificate;
use crate::chain::{Link, check_names, levels_below, malformed, member};
use crate::extensions::check_readable;
use crate::names::{AlternativeName, Name};
use crate::oid::{self, Oid};
use crate::verify::Unverified;
use crate::{AuthorityType, Chain, PkiError, Result};

/// The extensions that can be critical.
static UNDERSTOOD: [Oid; 13] = [
    oid::AUTHORITY_KEY_ID,
    oid::BASIC_CONSTRAINTS,
    oid::POLICIES,
    oid::EXTENDED_KEY_USAGE,
    oid::INHIBIT_ANY_POLICY,
    oid::ISSUER_NAMES,
    oid::KEY_USAGE,
    oid::NAME_CONSTRAINTS,
    oid::POLICY_MAPPINGS,
    oid::ALTERNATIVE_NAMES,
    oid::DIRECTORY_ATTRIBUTES,
    oid::SUBJECT_KEY_ID,
    oid::SUBJECT_ACCESS,
];

/// Checks that a chain is valid, and belongs to an authority.
pub(crate) fn check(chain: &Chain, kind: AuthorityType, public_key_info: &[u8], now: i64) -> Result<()> {
    if chain.own().content.key != SubjectPublicKeyInfo::from_der(public_key_info)? {
        return Err(mismatch(
            "Certificate isn't for the CA's key: issue it for the CSR that GetCertificateAuthorityCsr returns.",
        ));
    }
    check_kind(chain, kind)?;
    let links = &chain.links;
    (0..links.len()).try_for_each(|level| check_issuer(links, level))?;
    for (level, link) in links.iter().enumerate() {
        check_content(&link.certificate, level, now)?;
    }
    (0..links.len()).rev().try_for_each(|level| check_limits(links, level))
}

fn check_kind(chain: &Chain, kind: AuthorityType) -> Result<()> {
    let own = chain.own();
    let is_self_signed = own.is_self_issued && own.check_signature(own).is_ok();
    match (kind, is_self_signed, chain.links.len() > 1) {
        (AuthorityType::Root, false, _) => Err(mismatch(
            "Certificate isn't self-signed, and the CA is a root: let it issue its own certificate with the template \
             RootCACertificate/V1.",
        )),
        (AuthorityType::Subordinate, true, _) => Err(mismatch(
            "Certificate is self-signed, and the CA is a subordinate: let another CA issue its certificate.",
        )),
        (AuthorityType::Root, _, true) => {
            Err(PkiError::InvalidRequest("CertificateChain must be absent for a root: import Certificate alone.".to_owned()))
        }
        (AuthorityType::Subordinate, _, false) => Err(PkiError::InvalidRequest(
            "CertificateChain is missing, and the CA is a subordinate: give the certificates from its issuer to the root."
                .to_owned(),
        )),
        _ if chain.links[1..].iter().any(|link| link.certificate.der == own.der) => {
            Err(mismatch("CertificateChain repeats Certificate: begin it with the certificate of the issuer."))
        }
        _ => Ok(()),
    }
}

/// Checks that the next certificate has signed that of a level, or that the last has signed itself.
fn check_issuer(links: &[Link], level: usize) -> Result<()> {
    let (certificate, name) = (&links[level].certificate, member(level));
    let next = links.get(level + 1).map(|link| &link.certificate);
    if next.is_some() && certificate.is_self_issued && certificate.check_signature(certificate).is_ok() {
        return Err(mismatch(format!(
            "{name} is a root, and isn't the last: put the issuer first and the root last, each once."
        )));
    }
    let signer = next.unwrap_or(certificate);
    if !certificate.names_as_issuer(signer) {
        let issuer = quoted(&certificate.issuer);
        let is_elsewhere = links[1..].iter().any(|link| certificate.names_as_issuer(&link.certificate));
        return Err(mismatch(if is_elsewhere {
            format!(
                "CertificateChain is in the wrong order: {issuer}, the issuer of {name}, must follow it. Put the root last."
            )
        } else {
            format!(
                "CertificateChain is incomplete: it lacks {issuer}, the issuer of {name}. Give all certificates up to the root."
            )
        }));
    }
    certificate.check_signature(signer).map_err(|why| match why {
        Unverified::Unsupported(why) => malformed(&name, &why),
        Unverified::Wrong => mismatch(format!(
            "{name} has a signature that doesn't verify with the key of {} in CertificateChain: give the certificate of the \
             CA that has signed it.",
            quoted(&signer.subject)
        )),
    })
}

/// Checks that a certificate is one of an authority, and still valid.
fn check_content(certificate: &Certificate, level: usize, now: i64) -> Result<()> {
    let (name, extensions) = (member(level), certificate.extensions());
    let invalid = |why: &str| Err(PkiError::Validation(format!("{name} {why}.")));
    if let Some(oid) = repeated(extensions) {
        return Err(malformed(
            &name,
            &format!("has the extension {oid} twice: issue it with each extension once"),
        ));
    }
    for extension in extensions {
        check_readable(extension).map_err(|why| malformed(&name, &why))?;
        if extension.critical && !UNDERSTOOD.contains(&extension.oid) {
            let why = format!(
                "has the critical extension {}, which mustn't be critical: issue it again",
                extension.oid
            );
            return Err(malformed(&name, &why));
        }
    }
    if certificate.subject.is_empty() {
        return Err(malformed(&name, "has no subject, and a CA needs one: issue it with a subject"));
    }
    let is_critical = find(extensions, &oid::BASIC_CONSTRAINTS).is_some_and(|extension| extension.critical);
    if !is_critical || !certificate.basic.is_some_and(|basic| basic.is_authority) {
        return invalid(
            "must have critical BasicConstraints with CA:TRUE: issue it with a template for CAs, or with OpenSSL's \
             basicConstraints=critical,CA:TRUE",
        );
    }
    let usage = find(extensions, &oid::KEY_USAGE).and_then(|extension| extension.read::<KeyUsage>().ok());
    if level > 0 && usage.is_some_and(|usage| !usage.key_cert_sign()) {
        return invalid(
            "has a KeyUsage without keyCertSign, so it can't sign certificates: issue it with that usage",
        );
    }
    if certificate.not_after() < now {
        return invalid(&format!("has expired at {}: issue a new one", date(certificate.not_after())));
    }
    Ok(())
}

/// Checks a certificate against the path lengths and the name constraints above it.
fn check_limits(links: &[Link], level: usize) -> Result<()> {
    let (certificate, name, above) = (&links[level].certificate, member(level), &links[level + 1..]);
    if certificate.is_self_issued {
        return Ok(());
    }
    // Like an order, the authority's own certificate mustn't promise more levels than are left.
    let promised = if level == 0 { certificate.path_length().unwrap_or(0) } else { 0 };
    if let Some((left, limiting)) = levels_below(above).filter(|(left, _)| *left <= i128::from(promised)) {
        let advice = match left {
            ..=0 => "let a CA with a greater path length issue it".to_owned(),
            _ => format!("issue it with a path length of at most {}", left - 1),
        };
        return Err(PkiError::Validation(format!(
            "{name} breaks the path length of {} in CertificateChain: {advice}.",
            quoted(&limiting.subject)
        )));
    }
    check_names(
        above,
        &certificate.subject,
        &AlternativeName::all_in(certificate.extensions())?,
        [&name, &name],
    )
}

fn quoted(name: &Name) -> String {
    shown(&name.to_string())
}

fn mismatch(why: impl Into<String>) -> PkiError {
    PkiError::CertificateMismatch(why.into())
}
