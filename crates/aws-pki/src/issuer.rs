//! Builds a new certificate from a CSR, a template and the other members of `IssueCertificate`.

use der::asn1::Int;
use der::{Decode, Encode};

use crate::asn1::{Extension, SubjectPublicKeyInfo, date, find_extension};
use crate::certificate::{TbsCertificate, ValidityPeriod};
use crate::chain::{check_names, remaining_levels};
use crate::csr::{self, Csr};
use crate::names::{AlternativeName, Name};
use crate::{
    ApiPassthrough, AuthorityType, Chain, Configuration, PkiError, Result, Serial, SigningAlgorithm,
    Template, Unsigned, Validity, extensions, oid, validity,
};

/// The encoded value of the version `v3`, which a certificate with extensions must have.
const X509_VERSION_3: u8 = 2;

/// The public data of a CA, from which certificates, CRLs and OCSP responses are built.
#[derive(Debug, Clone, Copy)]
pub struct Issuer<'a> {
    /// The CA's key algorithm and signing algorithm.
    pub configuration: &'a Configuration,
    /// Whether the CA is a root or a subordinate.
    pub kind: AuthorityType,
    /// The CA's SubjectPublicKeyInfo, in DER.
    pub public_key_info: &'a [u8],
    /// The CA's certificate chain, or `None` before the first import.
    pub chain: Option<&'a Chain>,
}

/// A request for a certificate: the members of `IssueCertificate`, and the values that the service adds.
#[derive(Debug, Clone, Copy)]
pub struct Order<'a> {
    /// The CSR, in PEM.
    pub csr: &'a [u8],
    /// The algorithm of the certificate's signature.
    pub signing_algorithm: SigningAlgorithm,
    /// The template that `TemplateArn` selects.
    pub template: Template,
    /// The `ApiPassthrough` member, which is ignored unless the template allows API passthrough.
    pub passthrough: Option<&'a ApiPassthrough>,
    /// The end of the validity period.
    pub validity: &'a Validity,
    /// The start of the validity period. The default is one hour before `now`.
    pub not_before: Option<&'a Validity>,
    /// The serial number of the new certificate.
    pub serial: Serial,
    /// The time of issue, in seconds since 1970.
    pub now: i64,
    /// Whether the CA's `UsageMode` is `SHORT_LIVED_CERTIFICATE`.
    pub is_short_lived: bool,
    /// The URL of the CRL that will list the certificate, in ASCII.
    pub crl_url: Option<&'a str>,
    /// The URL of the OCSP responder, in ASCII.
    pub ocsp_url: Option<&'a str>,
}

impl<'a> Issuer<'a> {
    /// Creates a certificate that is ready to be signed. A root template creates the CA's own self-signed
    /// certificate, and ignores any chain that the CA already has.
    ///
    /// # Errors
    /// Returns [`PkiError::MalformedCsr`] or [`PkiError::InvalidArgs`] for an invalid member, and
    /// [`PkiError::Validation`] if the certificate would violate a limit on validity, path length or names.
    pub fn certificate(&self, order: &Order<'_>) -> Result<Unsigned> {
        let template = order.template;
        self.configuration.key_algorithm.check_can_sign(order.signing_algorithm, "SigningAlgorithm")?;
        let csr = Csr::read(order.csr)?;
        let chain = self.chain_for(template, &csr)?;
        let validity::Period { not_before, not_after } =
            validity::period(order, chain.map(Chain::not_after))?;

        let (api_subject, api_extensions) = passthrough_content(order)?;
        let (subject, subject_member) = match api_subject {
            Some(subject) => (subject, "ApiPassthrough.Subject"),
            None => (csr.subject.clone(), "Csr"),
        };
        let has_api_names = find_extension(&api_extensions, &oid::SUBJECT_ALT_NAME).is_some();
        let mut extensions = extensions::merged(order, chain.map(Chain::own), &csr, &api_extensions)?;

        if subject.is_empty() {
            if template.is_authority() {
                return Err(csr::malformed("has no subject, and a CA needs one: create it with a subject"));
            }
            make_names_critical(&mut extensions, has_api_names)?;
        }

        if let Some(chain) = chain {
            check_path_length(chain, template)?;
            let names = AlternativeName::all_in(&extensions)?;
            let names_member = if has_api_names { "ApiPassthrough.Extensions" } else { "Csr" };
            check_names(&chain.links, &subject, subject_member, &names, names_member)?;
        }

        let signing = order.signing_algorithm.signing()?;
        let content = TbsCertificate {
            version: X509_VERSION_3,
            serial: Int::from_der(&order.serial.number().to_der()?)?,
            algorithm: signing.identifier.clone(),
            // Without a chain, this is a root's own certificate, whose issuer is its subject.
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

    /// Returns the CA's chain, or an error if no certificate has been imported yet.
    pub(crate) fn imported_chain(&self) -> Result<&'a Chain> {
        self.chain.ok_or_else(|| {
            PkiError::InvalidRequest(
                "The CA has no certificate: call ImportCertificateAuthorityCertificate first.".to_owned(),
            )
        })
    }

    /// Returns the chain above a new certificate, or `None` for a root's own certificate. Checks that a root
    /// template is used only by a root CA, and only for that CA's key.
    fn chain_for(&self, template: Template, csr: &Csr) -> Result<Option<&'a Chain>> {
        if !template.is_root() {
            return self.imported_chain().map(Some);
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

/// Returns the subject and the extensions from `ApiPassthrough`, if the template allows API passthrough.
fn passthrough_content(order: &Order<'_>) -> Result<(Option<Name>, Vec<Extension>)> {
    match order.passthrough {
        Some(passthrough) if order.template.passes_api() => {
            Ok((passthrough.subject()?, passthrough.extensions()?))
        }
        _ => Ok((None, Vec::new())),
    }
}

/// Makes SubjectAltName critical, as RFC 5280 section 4.2.1.6 requires in a certificate with an empty
/// subject.
///
/// If the names come from the CSR, the extension must be critical already, or the CSR is rejected, as on AWS.
/// If they come from `ApiPassthrough` (`has_api_names`), the flag is set here, because
/// `SubjectAlternativeNames` has no member for it.
fn make_names_critical(extensions: &mut [Extension], has_api_names: bool) -> Result<()> {
    for names in extensions.iter_mut().filter(|extension| extension.oid == oid::SUBJECT_ALT_NAME) {
        if !names.critical && !has_api_names {
            return Err(csr::malformed(
                "must mark the SAN extension critical when it has an empty subject: create it with a subject, or \
                 with OpenSSL's -addext subjectAltName=critical,DNS:NAME",
            ));
        }
        names.critical = true;
    }
    Ok(())
}

/// Checks that the chain leaves enough levels for the path length of a CA template.
fn check_path_length(chain: &Chain, template: Template) -> Result<()> {
    let Some(requested) = template.path_length else { return Ok(()) };
    let Some((remaining, limiting)) = remaining_levels(&chain.links) else { return Ok(()) };
    if i128::from(requested) < remaining {
        return Ok(());
    }

    let hint = match remaining {
        ..=0 => "this CA can issue only end-entity certificates, so use one above it".to_owned(),
        _ => format!("use a template with at most PathLen{}", remaining - 1),
    };
    Err(PkiError::Validation(format!(
        "TemplateArn names {template}, which breaks the path length of {}: {hint}.",
        limiting.subject.quoted()
    )))
}
