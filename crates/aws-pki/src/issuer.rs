//! Issues certificates.

use der::asn1::Int;
use der::{Decode, Encode};
use strongroom_aws::shown;

use crate::asn1::{SubjectPublicKeyInfo, date, find};
use crate::certificate::{TbsCertificate, ValidityPeriod};
use crate::chain::{check_names, levels_below};
use crate::csr::{self, Csr};
use crate::names::AlternativeName;
use crate::{
    ApiPassthrough, AuthorityType, Chain, Configuration, PkiError, Result, Serial, SigningAlgorithm,
    Template, Unsigned, Validity, extensions, oid, validity,
};

/// An authority, without its private key.
#[derive(Debug, Clone, Copy)]
pub struct Issuer<'a> {
    /// Its algorithms.
    pub configuration: &'a Configuration,
    /// Whether it's a root.
    pub kind: AuthorityType,
    /// The SubjectPublicKeyInfo of its key, in DER.
    pub public_key_info: &'a [u8],
    /// Its certificates; `None` before the first import.
    pub chain: Option<&'a Chain>,
}

/// The members of `IssueCertificate`, and what the service adds to them.
#[derive(Debug, Clone, Copy)]
pub struct Order<'a> {
    /// The CSR, in PEM.
    pub csr: &'a [u8],
    /// The algorithm of the certificate's signature.
    pub signing_algorithm: SigningAlgorithm,
    /// The template.
    pub template: Template,
    /// The member `ApiPassthrough`.
    pub passthrough: Option<&'a ApiPassthrough>,
    /// The end of the validity.
    pub validity: &'a Validity,
    /// The member `ValidityNotBefore`.
    pub not_before: Option<&'a Validity>,
    /// The serial number.
    pub serial: Serial,
    /// The time of issue.
    pub now: i64,
    /// Whether the authority's `UsageMode` is `SHORT_LIVED_CERTIFICATE`.
    pub is_short_lived: bool,
    /// The URL of the CRL that will list the certificate, in ASCII.
    pub crl_url: Option<&'a str>,
    /// The URL of the OCSP responder, in ASCII.
    pub ocsp_url: Option<&'a str>,
}

impl<'a> Issuer<'a> {
    /// Creates a certificate. The templates for roots are for a root's own key, and ignore its chain.
    ///
    /// # Errors
    /// `MalformedCsr`, `InvalidArgs`, and `Validation` for the limits on validity, path length and names.
    pub fn certificate(&self, order: &Order<'_>) -> Result<Unsigned> {
        let template = order.template;
        self.configuration.key_algorithm.check_signs(order.signing_algorithm, "SigningAlgorithm")?;
        let csr = Csr::read(order.csr)?;
        let chain = self.chain_for(template, &csr)?;
        let (not_before, not_after) = validity::period(order, chain.map(Chain::not_after))?;

        let passthrough = order.passthrough.filter(|_| template.passes_api());
        let (subject, subject_member) = match passthrough.map(ApiPassthrough::subject).transpose()?.flatten()
        {
            Some(subject) => (subject, "ApiPassthrough.Subject"),
            None => (csr.subject.clone(), "Csr"),
        };
        let from_api = passthrough.map(ApiPassthrough::extensions).transpose()?.unwrap_or_default();
        let mut extensions = extensions::merged(order, chain.map(Chain::own), &csr, &from_api)?;
        let has_api_names = find(&from_api, &oid::ALTERNATIVE_NAMES).is_some();
        if subject.is_empty() {
            if template.is_authority() {
                return Err(csr::malformed("has no subject, and a CA needs one: create it with a subject"));
            }
            // RFC 5280 section 4.2.1.6. AWS doesn't repair a CSR, but ApiPassthrough has no member for the flag.
            for names in extensions.iter_mut().filter(|extension| extension.oid == oid::ALTERNATIVE_NAMES) {
                if !names.critical && !has_api_names {
                    return Err(csr::malformed(
                        "must mark the SAN extension critical when it has an empty subject: create it with a subject, or \
                         with OpenSSL's -addext subjectAltName=critical,DNS:NAME",
                    ));
                }
                names.critical = true;
            }
        }
        if let Some(chain) = chain {
            check_path_length(chain, template)?;
            let names_member = if has_api_names { "ApiPassthrough.Extensions" } else { "Csr" };
            let names = AlternativeName::all_in(&extensions)?;
            check_names(&chain.links, &subject, &names, [subject_member, names_member])?;
        }

        let signing = order.signing_algorithm.signing()?;
        let content = TbsCertificate {
            version: 2,
            serial: Int::from_der(&order.serial.number().to_der()?)?,
            algorithm: signing.identifier.clone(),
            issuer: chain.map_or(&subject, |chain| &chain.own().subject).encoded.clone(),
            period: ValidityPeriod { not_before: date(not_before).into(), not_after: date(not_after).into() },
            subject: subject.encoded,
            key: csr.key,
            issuer_id: None,
            subject_id: None,
            extensions: Some(extensions),
        };
        Unsigned::new(&content, signing, self.public_key_info)
    }

    /// Returns the chain, which everything but a root's own certificate needs.
    pub(crate) fn imported(&self) -> Result<&'a Chain> {
        self.chain.ok_or_else(|| {
            PkiError::InvalidRequest(
                "The CA has no certificate: call ImportCertificateAuthorityCertificate first.".to_owned(),
            )
        })
    }

    /// Returns the chain above a new certificate; `None` for a root's own.
    fn chain_for(&self, template: Template, csr: &Csr) -> Result<Option<&'a Chain>> {
        if !template.is_root() {
            return self.imported().map(Some);
        }
        if self.kind != AuthorityType::Root {
            return Err(PkiError::InvalidArgs(format!(
                "TemplateArn names {template}, and the CA is a subordinate: let its parent issue its certificate with \
                 SubordinateCACertificate_PathLen0/V1."
            )));
        }
        if csr.key != SubjectPublicKeyInfo::from_der(self.public_key_info)? {
            return Err(PkiError::InvalidArgs(format!(
                "Csr isn't for the CA's key, and TemplateArn names {template}, which is for a root's own \
                 certificate: give the CSR that GetCertificateAuthorityCsr returns."
            )));
        }
        Ok(None)
    }
}

fn check_path_length(chain: &Chain, template: Template) -> Result<()> {
    let (Some(wanted), Some((left, limiting))) = (template.path_length, levels_below(&chain.links)) else {
        return Ok(());
    };
    if i128::from(wanted) < left {
        return Ok(());
    }
    let advice = match left {
        ..=0 => "this CA can issue only end-entity certificates, so use one above it".to_owned(),
        _ => format!("use a template with at most PathLen{}", left - 1),
    };
    Err(PkiError::Validation(format!(
        "TemplateArn names {template}, which breaks the path length of {}: {advice}.",
        shown(&limiting.subject.to_string())
    )))
}
