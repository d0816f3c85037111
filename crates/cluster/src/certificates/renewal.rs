//! Renews the TLS certificate of an initialized cluster, optionally with a new key.
//!
//! If the daemon's own CA has certified the cluster, [`Cluster::renew_certificate`] does this in one step.
//! Otherwise the customer's CA signs the [`Cluster::renewal_request`], and [`Cluster::replace_certificate`]
//! installs the result. The key and the certificates are stored together in the cluster's [`Identity`].

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use strongroom_crypto::x509::{Certificate, PemKind, request, to_pem};
use strongroom_crypto::{Key, to_pkcs8};
use strongroom_node::state::{Change, Expect, Identity, Record, RecordKey};

use super::authority::{Authority, new_ec_key, new_rsa_key, read_key};
use super::check::check_certificates;
use super::hardware;
use crate::{Cluster, ClusterError};

/// How long before it expires a certificate should be renewed, in seconds.
pub const RENEWAL_PERIOD: u64 = 365 * 24 * 3600;

/// The options for renewing a cluster's certificate.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Renewal {
    /// Whether the cluster also gets a new TLS key.
    pub new_key: bool,
    /// Whether the certificate may come from a different CA than the one that clients currently trust.
    pub new_ca: bool,
}

impl Cluster {
    /// Returns whether the cluster is certified by the customer's own CA, rather than by a data directory's
    /// CA.
    pub fn has_customer_ca(&self) -> bool {
        // Only a cluster that the customer has to certify gets an `aws_hardware` certificate, so its presence
        // identifies such a cluster.
        self.identity().is_some_and(|identity| identity.aws_hardware.is_some())
    }

    /// Returns whether the cluster's certificate has expired, or expires within [`RENEWAL_PERIOD`].
    pub fn is_renewal_due(&self, now: u64) -> bool {
        let certificate =
            self.identity().and_then(|identity| Certificate::from_der(identity.cluster.as_ref()?).ok());
        certificate.is_some_and(|certificate| certificate.not_after() < now.saturating_add(RENEWAL_PERIOD))
    }

    /// Replaces the certificate with a new one from the data directory's CA, which is valid from `now` on.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Rejected`] if clients trust another CA and `renewal` doesn't allow a new one. Also
    /// fails if the commit fails.
    pub fn renew_certificate(
        &self,
        authority: &Authority,
        renewal: Renewal,
        now: u64,
    ) -> Result<(), ClusterError> {
        let anchor = authority.certificate().der();
        self.change_identity(|old| {
            if old.trust_anchor.as_deref() != Some(anchor) && !renewal.new_ca {
                return Err(ClusterError::Rejected(format!(
                    "this data directory doesn't have the CA that certified cluster {0}: run `strongroom \
                     cluster renew-certificate --cluster {0} --new-ca`, and give clients the file whose \
                     path the command prints",
                    self.name()
                )));
            }

            let key = if renewal.new_key { new_ec_key()? } else { self.decrypt_key(old)? };
            let mut new = self.new_identity(&key)?;
            new.cluster = Some(authority.certify_cluster(&key, self.nodes.token_serial(), now)?);
            new.trust_anchor = Some(anchor.to_vec());
            Ok(new)
        })
    }

    /// Generates the key for the customer's next certificate. Nodes keep using the current key until that
    /// certificate is installed.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Rejected`] if the cluster has no certificate. Also fails if the commit fails.
    pub fn prepare_new_key(&self) -> Result<(), ClusterError> {
        self.change_identity(|old| {
            let mut new = old.clone();
            new.next = Some(Box::new(self.new_identity(&new_rsa_key()?)?));
            Ok(new)
        })
    }

    /// Returns the signing request for the customer's next certificate as PEM, or `None` if the cluster isn't
    /// certified by the customer's CA.
    ///
    /// # Errors
    ///
    /// Fails if the key can't be decrypted, or AWS-LC can't sign the request.
    pub fn renewal_request(&self) -> Result<Option<String>, ClusterError> {
        let Some(identity) = self.identity() else { return Ok(None) };
        if !self.has_customer_ca() {
            return Ok(None);
        }

        let key = self.decrypt_key(identity.next.as_deref().unwrap_or(&identity))?;
        let subject = hardware::subject(self.nodes.token_serial(), self.info().cloudhsm_options.mode);
        Ok(Some(to_pem(PemKind::Request, &request(&key, &subject)?)))
    }

    /// Replaces the certificate with one that the customer has `signed`, either for the current key or for
    /// the key from [`Cluster::prepare_new_key`]. The `trust_anchor` may differ from the current one. Both
    /// arguments are PEM.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Rejected`] with a message that says what to correct. Also fails if the commit fails.
    pub fn replace_certificate(&self, signed: &str, trust_anchor: &str) -> Result<(), ClusterError> {
        self.change_identity(|old| {
            if !self.has_customer_ca() {
                return Err(ClusterError::Rejected(format!(
                    "cluster {0} is already initialized, by the daemon's own CA: renew its certificate with \
                     `strongroom cluster renew-certificate --cluster {0}`",
                    self.name()
                )));
            }

            // The certificate may be for the current key or, if one was prepared, for the next key.
            let next = old.next.as_deref().unwrap_or(old);
            let public_keys = [&old.public_key_info[..], &next.public_key_info];
            let (certificate, anchor) =
                check_certificates(&public_keys, signed, trust_anchor, self.nodes.clock.now())?;

            let keeps_key = certificate.public_key_info()? == old.public_key_info;
            let mut new = if keeps_key { old.clone() } else { next.clone() };

            // Keep the two certificates of the emulated HSM hardware. If the cluster's key is new, it gets no
            // certificate from that hardware, because the hardware's signing key isn't stored.
            new.aws_hardware.clone_from(&old.aws_hardware);
            new.manufacturer_hardware.clone_from(&old.manufacturer_hardware);
            new.cluster = Some(certificate.der().to_vec());
            new.trust_anchor = Some(anchor.der().to_vec());
            Ok(new)
        })
    }

    /// Commits the identity that `change` derives from the current one. Fails if the cluster has no
    /// certificate yet.
    fn change_identity(
        &self,
        change: impl Fn(&Identity) -> Result<Identity, ClusterError>,
    ) -> Result<(), ClusterError> {
        self.coordinator.commit_with_retries(|| match self.read(|state| state.get(&RecordKey::Identity)) {
            Some((version, Record::Identity(old))) if old.cluster.is_some() => {
                let new = Record::Identity(Arc::new(change(&old)?));
                Ok(Change::of(RecordKey::Identity, Expect::Version(version), Some(new)))
            }
            _ => Err(ClusterError::Rejected(format!(
                "cluster {} has no certificate yet: install one with `strongroom cluster initialize`",
                self.name()
            ))),
        })
    }

    /// Returns an identity without certificates, with `key` encrypted under the cluster's masking key.
    fn new_identity(&self, key: &Key) -> Result<Identity, ClusterError> {
        Ok(Identity::new(self.nodes.masking.ring().current(), key.public_key_info()?, &to_pkcs8(key)?))
    }

    fn decrypt_key(&self, identity: &Identity) -> Result<Key, ClusterError> {
        let pkcs8 = self.nodes.masking.ring().open(|masking| identity.private_key(masking))?;
        Ok(read_key(&pkcs8)?)
    }
}
