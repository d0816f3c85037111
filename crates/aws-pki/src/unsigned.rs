//! The step between building an object and signing it: what the HSM cluster with the CA's key must sign, and
//! how the signature is attached.

use der::asn1::BitStringRef;
use der::{AnyRef, Decode, Encode};
use shake::Shake256;
use shake::digest::{ExtendableOutput, Update};
use strongroom_crypto::digest::digest;
use strongroom_crypto::x509::{SignatureScheme as Scheme, ecdsa_raw_to_der};
use strongroom_model::Mechanism;

use crate::algorithms::Signing;
use crate::asn1::{Signed, SubjectPublicKeyInfo};
use crate::{PkiError, Result, ocsp};

/// A CSR, a certificate, a CRL or an OCSP response without its signature.
#[derive(Debug)]
pub struct Unsigned {
    content: Vec<u8>,
    signing: Signing,
    /// The digest of the content. For ML-DSA, the message representative mu, which hashes the public key too.
    representative: Vec<u8>,
    is_ocsp: bool,
}

/// The input of a signing request to a cluster. It contains only a hash, so it's short even for a large CRL.
#[derive(Debug, Clone)]
pub struct ToSign {
    /// The PKCS#11 mechanism to sign with.
    pub mechanism: Mechanism,
    /// A digest, or for ML-DSA the message representative mu.
    pub data: Vec<u8>,
    /// Whether `data` is a digest, so that the mechanism must skip its own hashing. This is `false` for
    /// ML-DSA, whose mechanism takes mu as its ordinary input.
    pub digested: bool,
}

impl Unsigned {
    /// Encodes `content` and prepares it for signing. `signer` is the SubjectPublicKeyInfo of the signing
    /// key.
    pub(crate) fn new(content: &impl Encode, signing: Signing, signer: &[u8]) -> Result<Self> {
        let content = content.to_der()?;
        let representative = match signing.digest {
            Some((_, hash)) => digest(hash, &[&content]),
            None => ml_dsa_mu(&content, &SubjectPublicKeyInfo::from_der(signer)?).to_vec(),
        };
        Ok(Self { content, signing, representative, is_ocsp: false })
    }

    /// Makes [`Self::finish`] wrap the signed object in an OCSPResponse.
    pub(crate) fn in_ocsp_response(self) -> Self {
        Self { is_ocsp: true, ..self }
    }

    /// Returns what the CA's key must sign.
    pub fn to_sign(&self) -> ToSign {
        ToSign {
            mechanism: self.signing.mechanism.clone(),
            data: self.representative.clone(),
            digested: self.signing.digest.is_some(),
        }
    }

    /// Attaches a signature in PKCS#11 format, and returns the signed object in DER.
    ///
    /// # Errors
    /// Returns [`PkiError::Internal`] if the signature is malformed.
    pub fn finish(self, signature: &[u8]) -> Result<Vec<u8>> {
        // PKCS#11 returns an ECDSA signature as two concatenated numbers, but X.509 needs a DER sequence.
        let signature = match self.signing.digest {
            Some((Scheme::Ecdsa, _)) => ecdsa_raw_to_der(signature).ok_or_else(|| {
                PkiError::Internal("The cluster returned a malformed signature.".to_owned())
            })?,
            _ => signature.to_vec(),
        };

        let signed = Signed {
            content: AnyRef::from_der(&self.content)?,
            algorithm: self.signing.identifier,
            signature: BitStringRef::from_bytes(&signature)?,
        };
        let der = signed.to_der()?;
        Ok(if self.is_ocsp { ocsp::successful_response(der)? } else { der })
    }
}

/// Computes the message representative of ML-DSA for an empty context (FIPS 204, algorithms 2 and 7).
fn ml_dsa_mu(message: &[u8], signer: &SubjectPublicKeyInfo) -> [u8; 64] {
    /// The domain separator for signing without pre-hashing, and the length of the empty context.
    const MESSAGE_PREFIX: [u8; 2] = [0, 0];

    let key_hash = shake256(&[signer.key.raw_bytes()]);
    shake256(&[&key_hash, &MESSAGE_PREFIX, message])
}

fn shake256(parts: &[&[u8]]) -> [u8; 64] {
    let mut sponge = Shake256::default();
    for part in parts {
        sponge.update(part);
    }

    let mut result = [0; 64];
    sponge.finalize_xof_into(&mut result);
    result
}
