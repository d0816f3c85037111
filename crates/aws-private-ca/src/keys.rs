//! The authorities' keys, which are in a cluster of their own.

use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_aws::Exception;
use strongroom_aws::hsm::{Hsm, KeyName, LazyHsm, is_unreachable};
use strongroom_aws_pki::{Configuration, ToSign, Unsigned};
use strongroom_crypto::x509::{PemKind, to_pem};
use strongroom_model::{AttributeType as A, CA_CLUSTER, Error, ObjectClass};

use crate::arn::AuthorityArn;
use crate::errors;
use crate::model::MAX_PEM;
use crate::records::{Bytes, PublicKey};

/// The crypto user who owns the keys.
pub const CA_USER: &str = "causer";

/// How many unused keys wait for their deletion. Further ones stay in the cluster.
const MAX_UNUSED: usize = 1000;

/// The keys. The label of each is the ARN of its authority.
pub(crate) struct Keys {
    hsm: LazyHsm,
    /// The authorities that weren't created after all, and may have a key.
    unused: Mutex<Vec<AuthorityArn>>,
}

impl Keys {
    pub(crate) fn new(hsm: LazyHsm) -> Self {
        Self { hsm, unused: Mutex::default() }
    }

    /// Creates the cluster before the first key needs it.
    pub(crate) fn create_cluster(&self) -> Result<(), String> {
        self.hsm.get().map(drop)
    }

    /// Generates the key of a new authority, and its CSR. Returns `None` if clusters don't have the
    /// algorithm.
    pub(crate) fn generate(
        &self,
        arn: &AuthorityArn,
        configuration: &Configuration,
    ) -> Result<Option<PublicKey>, Exception> {
        let Some((mechanism, size)) = configuration.key_algorithm.generation() else { return Ok(None) };
        // The key can exist after an error, too: the cluster's answer may be lost.
        self.with(arn, |hsm, key| hsm.generate_pair(key, mechanism, size, &[A::VERIFY], &[A::SIGN]))
            .and_then(|()| self.request(arn, configuration))
            .map(Some)
            .inspect_err(|_| self.discard(arn))
    }

    fn request(&self, arn: &AuthorityArn, configuration: &Configuration) -> Result<PublicKey, Exception> {
        let info = self.with(arn, Hsm::public_key)?.to_vec();
        let csr = to_pem(PemKind::Request, &self.sign(arn, configuration.request(&info)?)?);
        if csr.len() > MAX_PEM {
            return Err(errors::invalid_args(format!(
                "CertificateAuthorityConfiguration gives a CSR of {} bytes, and IssueCertificate accepts {MAX_PEM}: shorten Subject or CsrExtensions.",
                csr.len()
            )));
        }
        Ok(PublicKey { info: Bytes(info), csr })
    }

    /// Signs something with an authority's key, and returns its DER.
    pub(crate) fn sign(&self, arn: &AuthorityArn, unsigned: Unsigned) -> Result<Vec<u8>, Exception> {
        let ToSign { mechanism, data, digested } = unsigned.to_sign();
        let signature = self.with(arn, |hsm, key| hsm.sign(key, &mechanism, &data, digested))?;
        Ok(unsigned.finish(&signature)?)
    }

    /// Deletes an authority's key, if it exists.
    pub(crate) fn delete(&self, arn: &AuthorityArn) -> Result<(), Exception> {
        self.with(arn, Hsm::delete)
    }

    /// Notes that an authority wasn't created after all, for [`Self::delete_unused`].
    pub(crate) fn discard(&self, arn: &AuthorityArn) {
        let mut unused = self.unused.lock();
        if unused.len() < MAX_UNUSED {
            unused.push(arn.clone());
        }
    }

    /// Deletes one key that no authority has. Returns whether there was one to try.
    pub(crate) fn delete_unused(&self) -> Result<bool, Exception> {
        let Some(arn) = self.unused.lock().pop() else { return Ok(false) };
        self.delete(&arn).map(|()| true).inspect_err(|_| self.discard(&arn))
    }

    fn with<T>(
        &self,
        arn: &AuthorityArn,
        call: impl FnOnce(&Hsm, &KeyName) -> Result<T, Error>,
    ) -> Result<T, Exception> {
        let key = KeyName { class: ObjectClass::PrivateKey, label: arn.to_string(), id: String::new() };
        call(&*self.hsm()?, &key).map_err(|error| failed(arn, &error))
    }

    fn hsm(&self) -> Result<Arc<Hsm>, Exception> {
        self.hsm.get().map_err(|problem| {
            let message = format!("The cluster {CA_CLUSTER} can't be used: {problem}.");
            if self.hsm.is_missing() { errors::request_failed(message) } else { errors::internal(message) }
        })
    }
}

fn failed(arn: &AuthorityArn, error: &Error) -> Exception {
    tracing::warn!("a call of Private CA to its cluster failed: {error}");
    if error.is_missing_object() {
        errors::request_failed(format!(
            "The key of {arn} isn't in the cluster {CA_CLUSTER} any more: restore a backup of the cluster that has it."
        ))
    } else if is_unreachable(error) {
        errors::internal(format!(
            "The HSMs of the cluster {CA_CLUSTER} don't respond. Retry the request. If the cluster was removed, restore a backup of it."
        ))
    } else {
        errors::internal(format!("The cluster {CA_CLUSTER} refused: {error}."))
    }
}
