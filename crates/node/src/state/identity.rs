//! The records for TLS: the cluster's own key and certificates, and the trust anchors for client
//! certificates.
//!
//! The certificates imitate those of AWS CloudHSM. A new cluster has a certificate signing request, and a
//! chain of certificates that attests its hardware. The *customer*, who operates the cluster, signs the
//! request with their own CA.

use std::fmt;

use strongroom_crypto::seal::SealingKey;
use strongroom_model::{Blob, Result};

use super::MaskingKeySet;

/// A cluster's key pair and its certificates, all in DER.
#[derive(Clone, PartialEq, Eq)]
pub struct Identity {
    /// The public key, as a SubjectPublicKeyInfo.
    pub public_key_info: Vec<u8>,
    /// The private key in PKCS#8, encrypted under a key derived from the cluster's masking key, and bound to
    /// the public key.
    pub(super) sealed_private_key: Vec<u8>,
    /// The certificate signing request (PKCS #10) for the customer to sign.
    pub request: Option<Vec<u8>>,
    /// The certificate that the first HSM's hardware issued for the cluster's key.
    pub hsm: Option<Vec<u8>>,
    /// The hardware's certificate from the root CA that stands in for AWS.
    pub aws_hardware: Option<Vec<u8>>,
    /// The hardware's certificate from the manufacturer's root CA.
    pub manufacturer_hardware: Option<Vec<u8>>,
    /// The certificate that the customer issued for the cluster's key.
    pub cluster: Option<Vec<u8>>,
    /// The certificate of the customer's CA.
    pub trust_anchor: Option<Vec<u8>>,
    /// During a renewal, the new identity. It replaces this one once the customer has issued its certificate.
    pub next: Option<Box<Self>>,
}

impl Identity {
    /// Creates an identity without certificates, and seals its private key.
    pub fn new(masking: &SealingKey, public_key_info: Vec<u8>, pkcs8: &Blob) -> Self {
        let sealed_private_key = derive_sealing_key(masking).seal(&public_key_info, pkcs8);
        Self {
            public_key_info,
            sealed_private_key,
            request: None,
            hsm: None,
            aws_hardware: None,
            manufacturer_hardware: None,
            cluster: None,
            trust_anchor: None,
            next: None,
        }
    }

    /// Unseals the private key, and returns it in PKCS#8.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_ERROR` if the sealed key was modified, or if the masking key belongs to another cluster.
    pub fn private_key(&self, masking: &SealingKey) -> Result<Blob> {
        derive_sealing_key(masking).open(&self.public_key_info, &self.sealed_private_key)
    }

    /// Returns a copy in which this identity's private key, and that of `next`, are sealed under the current
    /// masking key.
    pub(super) fn remasked(&self, masking_keys: &MaskingKeySet) -> Result<Self> {
        let pkcs8 = masking_keys.open(|masking| self.private_key(masking))?;
        let next = self.next.as_ref().map(|next| next.remasked(masking_keys).map(Box::new)).transpose()?;
        let sealed_private_key =
            derive_sealing_key(masking_keys.current()).seal(&self.public_key_info, &pkcs8);
        Ok(Self { sealed_private_key, next, ..self.clone() })
    }

    /// Returns whether the cluster is waiting for the customer to sign its certificate signing request.
    pub fn is_awaiting(&self) -> bool {
        self.request.is_some() && self.cluster.is_none()
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Identity")
            .field("awaiting", &self.is_awaiting())
            .field("cluster", &self.cluster.is_some())
            .finish_non_exhaustive()
    }
}

/// Derives the key that seals an identity's private key.
fn derive_sealing_key(masking: &SealingKey) -> SealingKey {
    masking.derive("cluster identity")
}

/// The cluster's settings for mutual TLS: the trusted CAs, and whether clients must present a certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientTrust {
    /// The trust anchors, in the order of their registration.
    pub anchors: Vec<TrustAnchor>,
    /// The highest [`TrustAnchor::reference`] that has been assigned.
    pub last: u32,
    /// Whether clients without a certificate are rejected.
    pub enforced: bool,
}

/// A CA whose client certificates the cluster accepts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustAnchor {
    /// The number that identifies the trust anchor in requests. Numbers are never reused.
    pub reference: u32,
    /// The certificate, in DER.
    pub certificate: Vec<u8>,
}
