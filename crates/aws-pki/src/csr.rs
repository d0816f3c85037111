//! Parses and verifies the certificate signing request (CSR) in `IssueCertificate` (PKCS #10, RFC 2986).

use std::fmt::Display;

use der::{Any, Decode, Sequence, Tag};
use strongroom_crypto::x509::{PemKind, from_pem};
use strongroom_text::{decode, is_der};

use crate::asn1::{
    AttributeTypeAndValue, Extension, Signed, SubjectPublicKeyInfo, constructed, duplicate_extension,
    elements, find_extension,
};
use crate::names::{AlternativeName, Name};
use crate::verify::{SignatureError, verify_signature};
use crate::{PkiError, Result, oid};

/// The encoded value of the version `v1`, the only version of PKCS #10.
pub(crate) const CSR_VERSION_1: u8 = 0;

/// The part of a CSR that its subject signs (RFC 2986 section 4.1).
#[derive(Sequence)]
pub(crate) struct CertificationRequestInfo {
    pub(crate) version: u8,
    pub(crate) subject: Any,
    pub(crate) key: SubjectPublicKeyInfo,
    /// The standard requires this field, but some programs omit it when there are no attributes.
    pub(crate) attributes: Option<Any>,
}

/// A CSR whose signature has been verified.
#[derive(Debug)]
pub(crate) struct Csr {
    pub(crate) subject: Name,
    pub(crate) key: SubjectPublicKeyInfo,
    /// The requested extensions, without duplicates.
    pub(crate) extensions: Vec<Extension>,
}

impl Csr {
    /// Parses a file with one PEM-encoded CSR, and verifies the CSR's signature.
    pub(crate) fn read(file: &[u8]) -> Result<Self> {
        if is_der(file) {
            return Err(malformed("is in DER, and must be in PEM: convert it with openssl req -inform DER"));
        }
        let text = decode(file).map_err(malformed)?;
        let der = from_pem(PemKind::Request, &text).map_err(|error| malformed(error.message))?;

        let signed = Signed::from_der(&der).map_err(corrupt)?;
        let info: CertificationRequestInfo = signed.content.decode_as().map_err(corrupt)?;
        if info.version != CSR_VERSION_1 {
            return Err(malformed(format!(
                "has the version number {}, and PKCS #10 has only 0: create it again",
                info.version
            )));
        }
        let subject = Name::read(info.subject).map_err(corrupt)?;
        let extensions = requested_extensions(info.attributes.as_ref()).map_err(corrupt)?;

        verify_signature(&signed, &info.key).map_err(|error| match error {
            SignatureError::Mismatch => malformed(
                "has a signature that doesn't verify with its own key: create it again, and don't change it",
            ),
            unsupported => malformed(unsupported),
        })?;

        let extensions = validated_extensions(extensions, &subject)?;
        Ok(Self { subject, key: info.key, extensions })
    }
}

/// Returns the error for a malformed CSR. The message is `Csr`, the request member, followed by `problem`.
pub(crate) fn malformed(problem: impl Display) -> PkiError {
    PkiError::MalformedCsr(format!("Csr {problem}."))
}

fn corrupt(error: der::Error) -> PkiError {
    malformed(format!("isn't a valid PKCS #10 request ({error}): create it again"))
}

/// Returns the extensions that a CSR's attributes request (RFC 2985 section 5.4.2). If an extension is in
/// both the standard attribute and Microsoft's attribute, the standard attribute wins.
fn requested_extensions(attributes: Option<&Any>) -> der::Result<Vec<Extension>> {
    let Some(attributes) = attributes else { return Ok(Vec::new()) };

    let mut standard = Vec::new();
    let mut microsoft = Vec::new();
    for attribute in elements::<AttributeTypeAndValue>(attributes, constructed(0))? {
        let list = if attribute.oid == oid::EXTENSION_REQUEST {
            &mut standard
        } else if attribute.oid == oid::MICROSOFT_EXTENSION_REQUEST {
            &mut microsoft
        } else {
            continue;
        };
        list.extend(elements::<Vec<Extension>>(&attribute.value, Tag::Set)?.into_iter().flatten());
    }

    microsoft.retain(|extension| find_extension(&standard, &extension.oid).is_none());
    standard.append(&mut microsoft);
    Ok(standard)
}

/// Checks that no extension is duplicated, and that the CSR has a subject or an alternative name. Returns the
/// extensions, from which SubjectAltName is removed if it's empty.
fn validated_extensions(mut extensions: Vec<Extension>, subject: &Name) -> Result<Vec<Extension>> {
    if let Some(oid) = duplicate_extension(&extensions) {
        return Err(malformed(format!("has the extension {oid} twice: create it with each extension once")));
    }

    let names = AlternativeName::all_in(&extensions).map_err(|error| {
        malformed(format!(
            "has a subject alternative name that can't be read ({error}): create it with valid IP addresses and names in ASCII"
        ))
    })?;
    if names.is_empty() && subject.is_empty() {
        return Err(malformed(
            "has neither a subject nor a subject alternative name: create it with one of them",
        ));
    }

    // Drop an empty SubjectAltName. Some programs request one, but a certificate must not contain it.
    if names.is_empty() {
        extensions.retain(|extension| extension.oid != oid::SUBJECT_ALT_NAME);
    }
    Ok(extensions)
}
