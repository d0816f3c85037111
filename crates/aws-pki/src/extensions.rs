//! Assembles the extensions of a new certificate from three sources: the [`Template`](crate::Template), the
//! request's `ApiPassthrough` member, and the CSR. Earlier sources take precedence over later ones
//! (<https://docs.aws.amazon.com/privateca/latest/userguide/template-order-of-operations.html>).

use std::collections::HashSet;

use der::asn1::OctetString;
use der::{Any, Tag};
use strongroom_model::Hash;
use thiserror::Error;
use x509_cert::ext::pkix::crl::dp::DistributionPoint;
use x509_cert::ext::pkix::{AuthorityKeyIdentifier, KeyUsage};

use crate::asn1::{AttributeTypeAndValue, BasicConstraints, Extension, distribution_point, find_extension};
use crate::certificate::Certificate;
use crate::csr::{self, Csr};
use crate::names::{self, AlternativeName};
use crate::oid::{self, Oid};
use crate::template::Role;
use crate::usage::key_usage;
use crate::{Order, Result, constraints};

/// An extension whose value can't be decoded. The message has no subject, because the caller prefixes it with
/// the request member that contains the extension.
#[derive(Debug, Error)]
#[error("has an invalid value for the extension {name}, {oid} ({cause}): encode it as RFC 5280 defines it")]
pub(crate) struct ExtensionError {
    name: &'static str,
    oid: &'static Oid,
    cause: der::Error,
}

type Decoder = fn(&Extension) -> der::Result<()>;

/// The extensions that most clients decode, each with its name and a function that checks its structure.
static DECODERS: [(Oid, &str, Decoder); 7] = [
    (oid::KEY_USAGE, "KeyUsage", |value| value.read::<KeyUsage>().map(drop)),
    (oid::EXTENDED_KEY_USAGE, "ExtendedKeyUsage", |value| require_non_empty::<Oid>(value.read()?)),
    (oid::SUBJECT_ALT_NAME, "SubjectAltName", |value| require_non_empty(AlternativeName::list(value)?)),
    (oid::NAME_CONSTRAINTS, "NameConstraints", constraints::check_structure),
    (oid::CERTIFICATE_POLICIES, "CertificatePolicies", |value| require_non_empty::<Vec<Any>>(value.read()?)),
    (oid::CRL_DISTRIBUTION_POINTS, "CRLDistributionPoints", |value| {
        require_non_empty::<Vec<Any>>(value.read()?)
    }),
    (oid::AUTHORITY_INFO_ACCESS, "AuthorityInfoAccess", |value| {
        require_non_empty::<AttributeTypeAndValue>(value.read()?)
    }),
];

/// Returns the extensions of a new certificate, merged from the template, `ApiPassthrough` and the CSR.
///
/// `issuer` is `None` for a root's own certificate. `from_api` must be empty unless the template allows API
/// passthrough.
pub(crate) fn merged(
    order: &Order<'_>,
    issuer: Option<&Certificate>,
    csr: &Csr,
    from_api: &[Extension],
) -> Result<Vec<Extension>> {
    // Every template copies the subject alternative names, even a template without CSR passthrough.
    let alternative_names = find_extension(from_api, &oid::SUBJECT_ALT_NAME)
        .or_else(|| find_extension(&csr.extensions, &oid::SUBJECT_ALT_NAME));
    let mut extensions = Vec::from_iter(alternative_names.cloned());
    extensions.extend(template_extensions(order, issuer, csr)?);

    // Each extension is taken from the first source that has it. An extension that the template forbids is
    // marked as taken too, so that no later source can add it.
    let mut taken: HashSet<Oid> = extensions.iter().map(|extension| extension.oid.clone()).collect();
    if !order.template.allows_crl_distribution_points() {
        taken.insert(oid::CRL_DISTRIBUTION_POINTS);
    }

    for extension in from_api {
        if taken.insert(extension.oid.clone()) {
            extensions.push(extension.clone());
        }
    }

    if order.template.passes_csr() {
        for extension in &csr.extensions {
            if taken.insert(extension.oid.clone()) {
                check_decodable(extension).map_err(csr::malformed)?;
                extensions.push(extension.clone());
            }
        }
    }
    Ok(extensions)
}

/// Returns the extensions that the template and the CA's revocation settings determine.
fn template_extensions(
    order: &Order<'_>,
    issuer: Option<&Certificate>,
    csr: &Csr,
) -> der::Result<Vec<Extension>> {
    let template = order.template;
    let family = template.family;

    let basic_constraints = BasicConstraints {
        is_authority: template.is_authority(),
        path_length: template.path_length.map(u64::from),
    };
    let is_critical = family.role != Role::Leaf;
    let mut extensions = vec![Extension::new(oid::BASIC_CONSTRAINTS, is_critical, &basic_constraints)?];

    if let Some(issuer) = issuer {
        extensions.push(authority_key_id(issuer)?);
    }
    let key_id = OctetString::new(csr.key.hash(Hash::Sha1))?;
    extensions.push(Extension::non_critical(oid::SUBJECT_KEY_ID, &key_id)?);

    if !family.key_usages.is_empty() {
        extensions.push(key_usage(family.key_usages)?);
    }
    if !family.purposes.is_empty() {
        let purposes: Vec<_> = family.purposes.iter().map(|purpose| purpose.oid()).collect();
        extensions.push(Extension::new(
            oid::EXTENDED_KEY_USAGE,
            template.has_critical_purposes(),
            &purposes,
        )?);
    }

    // A root certificate can't be revoked, so it gets neither a CRL's URL nor an OCSP responder's.
    if template.is_root() {
        return Ok(extensions);
    }
    if let Some(url) = order.crl_url {
        extensions.push(crl_distribution_points(url)?);
    }
    if let Some(url) = order.ocsp_url {
        extensions.push(ocsp_responder(url)?);
    }
    Ok(extensions)
}

fn crl_distribution_points(url: &str) -> der::Result<Extension> {
    let point = DistributionPoint {
        distribution_point: Some(distribution_point(url)?),
        reasons: None,
        crl_issuer: None,
    };
    Extension::non_critical(oid::CRL_DISTRIBUTION_POINTS, &vec![point])
}

/// Returns the AuthorityInfoAccess extension with the URL of an OCSP responder.
fn ocsp_responder(url: &str) -> der::Result<Extension> {
    let responder = AttributeTypeAndValue { oid: oid::OCSP, value: Any::new(names::URI, url.as_bytes())? };
    Extension::non_critical(oid::AUTHORITY_INFO_ACCESS, &vec![responder])
}

/// Returns the AuthorityKeyIdentifier extension for a certificate or CRL that `issuer` signs.
pub(crate) fn authority_key_id(issuer: &Certificate) -> der::Result<Extension> {
    let value = AuthorityKeyIdentifier { key_identifier: Some(issuer.key_id.clone()), ..Default::default() };
    Extension::non_critical(oid::AUTHORITY_KEY_ID, &value)
}

/// Checks the structure of an extension if it's in [`DECODERS`], and accepts any other extension. Clients
/// would reject the whole certificate if one of those extensions were malformed.
pub(crate) fn check_decodable(extension: &Extension) -> Result<(), ExtensionError> {
    match DECODERS.iter().find(|(oid, ..)| *oid == extension.oid) {
        Some((oid, name, decode)) => decode(extension).map_err(|cause| ExtensionError { name, oid, cause }),
        None => Ok(()),
    }
}

fn require_non_empty<T>(list: Vec<T>) -> der::Result<()> {
    if list.is_empty() { Err(Tag::Sequence.length_error().into()) } else { Ok(()) }
}
