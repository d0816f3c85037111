//! The extensions of a new certificate. The template wins over the API, and the API over the CSR
//! (<https://docs.aws.amazon.com/privateca/latest/userguide/template-order-of-operations.html>).

use std::collections::HashSet;

use der::asn1::OctetString;
use der::{Any, Tag};
use strongroom_model::Hash;
use x509_cert::ext::pkix::crl::dp::DistributionPoint;
use x509_cert::ext::pkix::{AuthorityKeyIdentifier, KeyUsage};

use crate::asn1::{AttributeTypeAndValue, BasicConstraints, Extension, distribution_point, find};
use crate::certificate::Certificate;
use crate::csr::{self, Csr};
use crate::names::{self, AlternativeName};
use crate::oid::{self, Oid};
use crate::template::Role;
use crate::usage::key_usage;
use crate::{Order, Result, constraints};

/// Returns the extensions of a certificate. `issuer` is `None` for a root's own; `from_api` is what the
/// template lets pass.
pub(crate) fn merged(
    order: &Order<'_>,
    issuer: Option<&Certificate>,
    csr: &Csr,
    from_api: &[Extension],
) -> Result<Vec<Extension>> {
    let names =
        find(from_api, &oid::ALTERNATIVE_NAMES).or_else(|| find(&csr.extensions, &oid::ALTERNATIVE_NAMES));
    let mut all: Vec<_> = names.cloned().into_iter().collect();
    all.extend(of_template(order, issuer, csr)?);
    let mut taken: HashSet<Oid> = all.iter().map(|extension| extension.oid.clone()).collect();
    if !order.template.can_name_crl() {
        taken.insert(oid::DISTRIBUTION_POINTS);
    }
    all.extend(from_api.iter().filter(|extension| taken.insert(extension.oid.clone())).cloned());
    if order.template.passes_csr() {
        for extension in csr.extensions.iter().filter(|extension| taken.insert(extension.oid.clone())) {
            check_readable(extension).map_err(|why| csr::malformed(&why))?;
            all.push(extension.clone());
        }
    }
    Ok(all)
}

/// Returns the extensions that the template and the authority's configuration determine.
fn of_template(order: &Order<'_>, issuer: Option<&Certificate>, csr: &Csr) -> der::Result<Vec<Extension>> {
    let (template, family) = (order.template, order.template.family);
    let basic = BasicConstraints {
        is_authority: template.is_authority(),
        path_length: template.path_length.map(u64::from),
    };
    let mut all = vec![Extension::new(oid::BASIC_CONSTRAINTS, family.role != Role::Leaf, &basic)?];
    all.extend(issuer.map(authority_key_id).transpose()?);
    all.push(Extension::new(oid::SUBJECT_KEY_ID, false, &OctetString::new(csr.key.hash(Hash::Sha1))?)?);
    if !family.uses.is_empty() {
        all.push(key_usage(family.uses)?);
    }
    if !family.purposes.is_empty() {
        let purposes: Vec<_> = family.purposes.iter().map(|purpose| purpose.oid()).collect();
        all.push(Extension::new(oid::EXTENDED_KEY_USAGE, template.has_critical_purposes(), &purposes)?);
    }
    if template.is_root() {
        return Ok(all);
    }
    if let Some(url) = order.crl_url {
        let point = DistributionPoint {
            distribution_point: Some(distribution_point(url)?),
            reasons: None,
            crl_issuer: None,
        };
        all.push(Extension::new(oid::DISTRIBUTION_POINTS, false, &vec![point])?);
    }
    if let Some(url) = order.ocsp_url {
        let responder = AttributeTypeAndValue {
            oid: oid::known!("1.3.6.1.5.5.7.48.1"),
            value: Any::new(names::URI, url.as_bytes())?,
        };
        all.push(Extension::new(oid::AUTHORITY_ACCESS, false, &vec![responder])?);
    }
    Ok(all)
}

/// Returns the extension that names the key of an issuer.
pub(crate) fn authority_key_id(issuer: &Certificate) -> der::Result<Extension> {
    let value = AuthorityKeyIdentifier { key_identifier: Some(issuer.key_id.clone()), ..Default::default() };
    Extension::new(oid::AUTHORITY_KEY_ID, false, &value)
}

/// Checks the structure of the extensions that most clients decode, because they refuse the whole certificate
/// otherwise. The error continues a sentence that begins with the name of the member.
pub(crate) fn check_readable(extension: &Extension) -> Result<(), String> {
    type Check = fn(&Extension) -> der::Result<()>;
    fn filled<T>(list: der::Result<Vec<T>>) -> der::Result<()> {
        if list?.is_empty() { Err(Tag::Sequence.length_error().into()) } else { Ok(()) }
    }
    static CHECKS: [(Oid, &str, Check); 7] = [
        (oid::KEY_USAGE, "KeyUsage", |given| given.read::<KeyUsage>().map(drop)),
        (oid::EXTENDED_KEY_USAGE, "ExtendedKeyUsage", |given| filled::<Oid>(given.read())),
        (oid::ALTERNATIVE_NAMES, "SubjectAltName", |given| filled(AlternativeName::list(given))),
        (oid::NAME_CONSTRAINTS, "NameConstraints", constraints::check_structure),
        (oid::POLICIES, "CertificatePolicies", |given| filled::<Vec<Any>>(given.read())),
        (oid::DISTRIBUTION_POINTS, "CRLDistributionPoints", |given| filled::<Vec<Any>>(given.read())),
        (oid::AUTHORITY_ACCESS, "AuthorityInfoAccess", |given| filled::<AttributeTypeAndValue>(given.read())),
    ];
    let Some((oid, name, check)) = CHECKS.iter().find(|row| row.0 == extension.oid) else { return Ok(()) };
    check(extension).map_err(|error| {
        format!(
            "has an invalid value for the extension {name}, {oid} ({error}): encode it as RFC 5280 defines it"
        )
    })
}
