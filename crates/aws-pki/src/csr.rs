//! Reads the CSR of an order (PKCS #10, RFC 2986).

use der::{Any, Decode, Sequence, Tag};
use strongroom_crypto::x509::{PemKind, from_pem};
use strongroom_text::{decode, is_der};

use crate::asn1::{
    AttributeTypeAndValue, Extension, Signed, SubjectPublicKeyInfo, constructed, elements, find, repeated,
};
use crate::names::{AlternativeName, Name};
use crate::verify::{self, Unverified};
use crate::{PkiError, Result, oid};

/// The part of a CSR that its subject signs (RFC 2986 section 4.1).
#[derive(Sequence)]
pub(crate) struct CertificationRequestInfo {
    pub(crate) version: u8,
    pub(crate) subject: Any,
    pub(crate) key: SubjectPublicKeyInfo,
    /// Some programs omit an empty set.
    pub(crate) attributes: Option<Any>,
}

/// A CSR whose signature is right.
#[derive(Debug)]
pub(crate) struct Csr {
    pub(crate) subject: Name,
    pub(crate) key: SubjectPublicKeyInfo,
    /// None of them occurs twice.
    pub(crate) extensions: Vec<Extension>,
}

impl Csr {
    /// Reads a text with one PEM block of a CSR.
    pub(crate) fn read(file: &[u8]) -> Result<Self> {
        Self::parse(file).map_err(|why| malformed(&why))
    }

    fn parse(file: &[u8]) -> Result<Self, String> {
        if is_der(file) {
            return Err("is in DER, and must be in PEM: convert it with openssl req -inform DER".to_owned());
        }
        let text = decode(file).map_err(|why| why.to_string())?;
        let der = from_pem(PemKind::Request, &text).map_err(|error| error.message.to_string())?;
        let damaged = |error| format!("isn't a valid PKCS #10 request ({error}): create it again");
        let signed = Signed::from_der(&der).map_err(damaged)?;
        let info: CertificationRequestInfo = signed.content.decode_as().map_err(damaged)?;
        if info.version != 0 {
            return Err(format!(
                "has the version number {}, and PKCS #10 has only 0: create it again",
                info.version
            ));
        }
        let subject = Name::read(info.subject).map_err(damaged)?;
        let mut extensions = requested(info.attributes.as_ref()).map_err(damaged)?;
        verify::check(&signed, &info.key).map_err(|why| match why {
            Unverified::Unsupported(why) => why,
            Unverified::Wrong => {
                "has a signature that doesn't verify with its own key: create it again, and don't change it"
                    .to_owned()
            }
        })?;
        if let Some(oid) = repeated(&extensions) {
            return Err(format!("has the extension {oid} twice: create it with each extension once"));
        }
        let names = AlternativeName::all_in(&extensions).map_err(|error| {
            format!(
                "has a subject alternative name that can't be read ({error}): create it with valid IP addresses and names in ASCII"
            )
        })?;
        if names.is_empty() {
            if subject.is_empty() {
                return Err(
                    "has neither a subject nor a subject alternative name: create it with one of them"
                        .to_owned(),
                );
            }
            // Some programs write an empty list, which a certificate mustn't have.
            extensions.retain(|extension| extension.oid != oid::ALTERNATIVE_NAMES);
        }
        Ok(Self { subject, key: info.key, extensions })
    }
}

/// Returns the refusal of a CSR. The text continues a sentence that begins with the name of the member.
pub(crate) fn malformed(why: &str) -> PkiError {
    PkiError::MalformedCsr(format!("Csr {why}."))
}

/// Returns the extensions in the attributes (RFC 2985 section 5.4.2). If Microsoft's attribute repeats an
/// extension of the standard one, the standard one counts.
fn requested(attributes: Option<&Any>) -> der::Result<Vec<Extension>> {
    let Some(attributes) = attributes else { return Ok(Vec::new()) };
    let (mut all, mut microsoft) = (Vec::new(), Vec::new());
    for attribute in elements::<AttributeTypeAndValue>(attributes, constructed(0))? {
        let list = if attribute.oid == oid::EXTENSION_REQUEST {
            &mut all
        } else if attribute.oid == oid::MICROSOFT_EXTENSION_REQUEST {
            &mut microsoft
        } else {
            continue;
        };
        list.extend(elements::<Vec<Extension>>(&attribute.value, Tag::Set)?.into_iter().flatten());
    }
    microsoft.retain(|extension: &Extension| find(&all, &extension.oid).is_none());
    all.append(&mut microsoft);
    Ok(all)
}
