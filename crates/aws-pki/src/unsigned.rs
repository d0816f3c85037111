//! Objects that wait for the signature of a cluster.

use der::asn1::BitStringRef;
use der::{AnyRef, Decode, Encode};
use shake::Shake256;
use shake::digest::{ExtendableOutput, Update};
use strongroom_crypto::digest::digest;
use strongroom_crypto::x509::{SignatureScheme as Scheme, ecdsa_der};
use strongroom_model::Mechanism;

use crate::algorithms::Signing;
use crate::asn1::{Signed, SubjectPublicKeyInfo};
use crate::{PkiError, Result, ocsp};

/// A CSR, a certificate, a CRL or an OCSP response without its signature.
#[derive(Debug)]
pub struct Unsigned {
    content: Vec<u8>,
    signing: Signing,
    /// The digest of the content, or its mu.
    representative: Vec<u8>,
    is_ocsp: bool,
}

/// What a node must sign. The data is short even for a long CRL.
#[derive(Debug, Clone)]
pub struct ToSign {
    /// The mechanism.
    pub mechanism: Mechanism,
    /// A digest, or the mu of ML-DSA.
    pub data: Vec<u8>,
    /// Whether the data takes the place of the digest that the mechanism computes.
    pub digested: bool,
}

impl Unsigned {
    /// `signer` is the SubjectPublicKeyInfo of the key that will sign.
    pub(crate) fn new(content: &impl Encode, signing: Signing, signer: &[u8]) -> Result<Self> {
        let content = content.to_der()?;
        let representative = match signing.digest {
            Some((_, hash)) => digest(hash, &[&content]),
            None => {
                // FIPS 204, algorithms 2 and 7, with an empty context.
                let key_hash = shake(&[SubjectPublicKeyInfo::from_der(signer)?.key.raw_bytes()]);
                shake(&[&key_hash, &[0, 0], &content]).to_vec()
            }
        };
        Ok(Self { content, signing, representative, is_ocsp: false })
    }

    /// Makes [`Self::finish`] return an OCSPResponse around the signed object.
    pub(crate) fn in_ocsp_response(self) -> Self {
        Self { is_ocsp: true, ..self }
    }

    /// Returns what the authority's key must sign.
    pub fn to_sign(&self) -> ToSign {
        ToSign {
            mechanism: self.signing.mechanism.clone(),
            data: self.representative.clone(),
            digested: self.signing.digest.is_some(),
        }
    }

    /// Adds a signature in the format of PKCS#11, and returns the object in DER.
    ///
    /// # Errors
    /// `Internal`.
    pub fn finish(self, signature: &[u8]) -> Result<Vec<u8>> {
        let signature = match self.signing.digest {
            Some((Scheme::Ecdsa, _)) => ecdsa_der(signature).ok_or_else(|| {
                PkiError::Internal("The cluster returned a malformed signature.".to_owned())
            })?,
            _ => signature.to_vec(),
        };
        let signed = Signed {
            content: AnyRef::from_der(&self.content)?,
            algorithm: self.signing.identifier,
            signature: BitStringRef::from_bytes(&signature)?,
        };
        Ok(if self.is_ocsp { ocsp::response(signed.to_der()?)? } else { signed.to_der()? })
    }
}

fn shake(parts: &[&[u8]]) -> [u8; 64] {
    let mut sponge = Shake256::default();
    for part in parts {
        sponge.update(part);
    }
    let mut result = [0; 64];
    sponge.finalize_xof_into(&mut result);
    result
}
