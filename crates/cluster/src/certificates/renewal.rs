//! Replaces the certificate of a cluster that has one, and on request its key.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use strongroom_crypto::x509::{Certificate, PemKind, request, to_pem};
use strongroom_crypto::{Key, to_pkcs8};
use strongroom_node::state::{Change, Expect, Identity, Record, RecordKey};

use super::authority::{Authority, new_ec_key, new_rsa_key, read_key};
use super::{check, hardware};
use crate::{Cluster, ClusterError};

/// How long before its end a certificate should be renewed, in seconds.
pub const RENEWAL_PERIOD: u64 = 365 * 24 * 3600;

/// What a renewal changes beside the certificate.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Renewal {
    /// Whether the cluster gets a new key for TLS.
    pub new_key: bool,
    /// Whether the authority may be another than the one that clients trust so far.
    pub new_ca: bool,
}

impl Cluster {
    /// Returns whether the customer's authority certifies the cluster, and not that of a home directory.
    pub fn has_customer_ca(&self) -> bool {
        self.identity().is_some_and(|identity| identity.aws_hardware.is_some())
    }

    /// Returns whether the cluster's certificate ends within [`RENEWAL_PERIOD`], or has ended.
    pub fn is_renewal_due(&self, now: u64) -> bool {
        let certificate =
            self.identity().and_then(|identity| Certificate::from_der(identity.cluster.as_ref()?).ok());
        certificate.is_some_and(|certificate| certificate.not_after() < now.saturating_add(RENEWAL_PERIOD))
    }

    /// Replaces the certificate by one from the home directory's authority that is valid from `now` on.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Refused`] if clients trust another authority; errors of the store.
    pub fn renew_certificate(
        &self,
        authority: &Authority,
        renewal: Renewal,
        now: u64,
    ) -> Result<(), ClusterError> {
        let anchor = authority.certificate().der();
        self.change_identity(|old| {
            if old.trust_anchor.as_deref() != Some(anchor) && !renewal.new_ca {
                return Err(ClusterError::Refused(format!(
                    "this home directory lacks the CA that has certified cluster {0}: run `strongroom \
                     cluster renew-certificate --cluster {0} --new-ca`, and give clients the file that it \
                     prints",
                    self.name()
                )));
            }
            let key = if renewal.new_key { new_ec_key()? } else { self.key_of(old)? };
            let mut new = self.identity_of(&key)?;
            new.cluster = Some(authority.certify_cluster(&key, self.nodes.token_serial(), now)?);
            new.trust_anchor = Some(anchor.to_vec());
            Ok(new)
        })
    }

    /// Generates the key for the customer's next certificate. Nodes use the present one until then.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Refused`] if the cluster has no certificate; errors of the store.
    pub fn prepare_new_key(&self) -> Result<(), ClusterError> {
        self.change_identity(|old| {
            let mut new = old.clone();
            new.next = Some(Box::new(self.identity_of(&new_rsa_key()?)?));
            Ok(new)
        })
    }

    /// Returns the request for the customer's next certificate as PEM; `None` without a customer's authority.
    ///
    /// # Errors
    ///
    /// The errors of AWS-LC.
    pub fn renewal_request(&self) -> Result<Option<String>, ClusterError> {
        let Some(identity) = self.identity().filter(|_| self.has_customer_ca()) else { return Ok(None) };
        let key = self.key_of(identity.next.as_deref().unwrap_or(&identity))?;
        let subject = hardware::subject(self.nodes.token_serial(), self.info().cloudhsm_options.mode);
        Ok(Some(to_pem(PemKind::Request, &request(&key, &subject)?)))
    }

    /// Replaces the certificate by one that the customer has signed, for the present key or that of
    /// [`Cluster::prepare_new_key`]. The trust anchor can be a new one. Both are PEM.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Refused`] says what to correct; errors of the store.
    pub fn replace_certificate(&self, signed: &str, trust_anchor: &str) -> Result<(), ClusterError> {
        self.change_identity(|old| {
            if !self.has_customer_ca() {
                return Err(ClusterError::Refused(format!(
                    "cluster {0} is already initialized, by the daemon's own CA: renew its certificate with \
                     `strongroom cluster renew-certificate --cluster {0}`",
                    self.name()
                )));
            }
            let next = old.next.as_deref().unwrap_or(old);
            let keys = [&old.public_key_info[..], &next.public_key_info];
            let (signed, anchor) = check::check(&keys, signed, trust_anchor, self.nodes.clock.now())
                .map_err(ClusterError::Refused)?;
            // A new key has no certificate by the hardware, whose key isn't stored.
            let mut new = if signed.public_key_info()? == old.public_key_info { old } else { next }.clone();
            new.aws_hardware.clone_from(&old.aws_hardware);
            new.manufacturer_hardware.clone_from(&old.manufacturer_hardware);
            new.cluster = Some(signed.der().to_vec());
            new.trust_anchor = Some(anchor.der().to_vec());
            Ok(new)
        })
    }

    fn change_identity(
        &self,
        change: impl Fn(&Identity) -> Result<Identity, ClusterError>,
    ) -> Result<(), ClusterError> {
        self.coordinator.change(|| match self.read(|state| state.get(&RecordKey::Identity)) {
            Some((version, Record::Identity(old))) if old.cluster.is_some() => {
                let new = Record::Identity(Arc::new(change(&old)?));
                Ok(Change::of(RecordKey::Identity, Expect::Version(version), Some(new)))
            }
            _ => Err(ClusterError::Refused(format!(
                "cluster {} has no certificate yet: install one with `strongroom cluster initialize`",
                self.name()
            ))),
        })
    }

    fn identity_of(&self, key: &Key) -> Result<Identity, ClusterError> {
        Ok(Identity::new(self.nodes.masking.ring().current(), key.public_key_info()?, &to_pkcs8(key)?))
    }

    fn key_of(&self, identity: &Identity) -> Result<Key, ClusterError> {
        Ok(read_key(&self.nodes.masking.ring().open(|masking| identity.private_key(masking))?)?)
    }
}
