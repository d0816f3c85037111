//! Generates, uses and deletes the private keys of certificate authorities (CAs). The keys are in an HSM
//! cluster that only this service uses.
//!
//! An *orphan* is a key whose CA couldn't be created. The background worker deletes orphans.

use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_aws::Exception;
use strongroom_aws::hsm::{ConnectError, Hsm, KeyName, LazyHsm, is_unreachable};
use strongroom_aws_pki::{Configuration, ToSign, Unsigned};
use strongroom_crypto::x509::{PemKind, to_pem};
use strongroom_model::{AttributeType as A, CA_CLUSTER, Error, ObjectClass};

use crate::arn::AuthorityArn;
use crate::errors;
use crate::model::MAX_PEM_LEN;
use crate::records::{Bytes, PublicKey};

/// The HSM user that Private CA logs in as. This user owns the keys of all CAs.
pub const CA_USER: &str = "causer";

/// The maximum number of orphans that are queued for deletion. Further orphans are left in the cluster.
const MAX_ORPHANS: usize = 1000;

/// The key pairs of all CAs. The label of a key in the cluster is the ARN of its CA.
pub(crate) struct AuthorityKeys {
    hsm: LazyHsm,
    /// The CAs whose creation failed, and whose keys may still be in the cluster.
    orphans: Mutex<Vec<AuthorityArn>>,
}

impl AuthorityKeys {
    pub(crate) fn new(hsm: LazyHsm) -> Self {
        Self { hsm, orphans: Mutex::default() }
    }

    /// Creates the cluster now. Otherwise it's created when it's first used.
    pub(crate) fn create_cluster(&self) -> Result<(), ConnectError> {
        self.hsm.get().map(drop)
    }

    /// Generates the key pair of a new CA, and signs its certificate signing request (CSR). Returns `None` if
    /// clusters don't support the CA's key algorithm.
    pub(crate) fn generate(
        &self,
        arn: &AuthorityArn,
        configuration: &Configuration,
    ) -> Result<Option<PublicKey>, Exception> {
        let Some((mechanism, size_attributes)) = configuration.key_algorithm.generation() else {
            return Ok(None);
        };

        let result = self
            .with_key(arn, |hsm, key| {
                hsm.generate_pair(key, mechanism, size_attributes, &[A::VERIFY], &[A::SIGN])
            })
            .and_then(|()| self.sign_csr(arn, configuration));
        // Even after an error the key may exist, for example if only the cluster's response was lost. Queue
        // it for deletion in case it does.
        if result.is_err() {
            self.delete_later(arn);
        }
        result.map(Some)
    }

    /// Returns the public key of a CA, together with a CSR for it.
    fn sign_csr(&self, arn: &AuthorityArn, configuration: &Configuration) -> Result<PublicKey, Exception> {
        let public_key_info = self.with_key(arn, Hsm::public_key)?.to_vec();
        let der = self.sign(arn, configuration.request(&public_key_info)?)?;

        let csr = to_pem(PemKind::Request, &der);
        if csr.len() > MAX_PEM_LEN {
            return Err(errors::invalid_args(format!(
                "CertificateAuthorityConfiguration gives a CSR of {} bytes, and IssueCertificate accepts \
                 {MAX_PEM_LEN}: shorten Subject or CsrExtensions.",
                csr.len()
            )));
        }
        Ok(PublicKey { info: Bytes(public_key_info), csr })
    }

    /// Signs a CSR, a certificate, a CRL or an OCSP response with a CA's key, and returns the result in DER.
    pub(crate) fn sign(&self, arn: &AuthorityArn, unsigned: Unsigned) -> Result<Vec<u8>, Exception> {
        let ToSign { mechanism, data, digested } = unsigned.to_sign();
        let signature = self.with_key(arn, |hsm, key| hsm.sign(key, &mechanism, &data, digested))?;
        Ok(unsigned.finish(&signature)?)
    }

    /// Deletes a CA's key pair, if it exists.
    pub(crate) fn delete(&self, arn: &AuthorityArn) -> Result<(), Exception> {
        self.with_key(arn, Hsm::delete)
    }

    /// Queues the key of a CA whose creation failed, so that the worker deletes it with
    /// [`Self::delete_next_orphan`].
    pub(crate) fn delete_later(&self, arn: &AuthorityArn) {
        let mut orphans = self.orphans.lock();
        if orphans.len() < MAX_ORPHANS {
            orphans.push(arn.clone());
        }
    }

    /// Deletes one queued key, and returns `false` if the queue was empty. A key that can't be deleted is
    /// queued again.
    pub(crate) fn delete_next_orphan(&self) -> Result<bool, Exception> {
        let Some(arn) = self.orphans.lock().pop() else { return Ok(false) };

        if let Err(error) = self.delete(&arn) {
            self.delete_later(&arn);
            return Err(error);
        }
        Ok(true)
    }

    /// Runs `operation` on a CA's private key, and converts an error of the cluster to an API exception.
    fn with_key<T>(
        &self,
        arn: &AuthorityArn,
        operation: impl FnOnce(&Hsm, &KeyName) -> Result<T, Error>,
    ) -> Result<T, Exception> {
        let key = KeyName { class: ObjectClass::PrivateKey, label: arn.to_string(), id: String::new() };
        operation(&*self.hsm()?, &key).map_err(|error| cluster_exception(arn, &error))
    }

    fn hsm(&self) -> Result<Arc<Hsm>, Exception> {
        self.hsm.get().map_err(|error| {
            let message = format!("The cluster {CA_CLUSTER} can't be used: {error}.");
            // Clients retry internal errors. That is pointless if the cluster's files are gone, so that case
            // is reported as a failed request instead.
            if self.hsm.is_missing() { errors::request_failed(message) } else { errors::internal(message) }
        })
    }
}

/// Logs an error from the cluster, and converts it to an API exception.
fn cluster_exception(arn: &AuthorityArn, error: &Error) -> Exception {
    tracing::warn!("a call of Private CA to its cluster failed: {error}");

    if error.is_missing_object() {
        errors::request_failed(format!(
            "The key of {arn} isn't in the cluster {CA_CLUSTER} any more: restore a backup of the cluster \
             that has it."
        ))
    } else if is_unreachable(error) {
        errors::internal(format!(
            "The HSMs of the cluster {CA_CLUSTER} don't respond. Retry the request. If the cluster was \
             removed, restore a backup of it."
        ))
    } else {
        errors::internal(format!("The cluster {CA_CLUSTER} rejected the request: {error}."))
    }
}
