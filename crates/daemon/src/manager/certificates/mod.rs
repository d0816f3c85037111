//! Reads, installs and renews the certificates of clusters. The submodules manage the data directory's
//! certificate authorities (CAs), and collect the expiry dates of all certificates.
//!
//! A cluster is certified either by the data directory's CA, or by the customer's own CA, which signs the
//! cluster's certificate signing request (CSR). Installing that first certificate *initializes* the cluster.

pub(crate) mod authorities;
pub(crate) mod expiry;

use strongroom_cluster::{Renewal, SystemClock};
use strongroom_daemon_audit::OwnerAction;
use strongroom_daemon_control::ClusterCertificates;
use strongroom_daemon_home::ListedFile;
use strongroom_node::Clock;

use crate::cluster::{ClusterService, ServiceError};
use crate::manager::certificates::expiry::{Expiry, ServiceCertificates};
use crate::manager::inventory::listed_files::paths_of;
use crate::manager::{ClusterManager, ManagerError};

impl ClusterManager {
    /// Returns a cluster's certificates. Until the customer initializes the cluster, the result includes the
    /// hardware roots. Afterward, it includes the CSR for the cluster's next certificate. A cluster that the
    /// data directory's CA certifies has neither.
    ///
    /// # Errors
    ///
    /// [`ManagerError`] if there is no such cluster, or the cluster has no key for TLS.
    pub fn certificates(&self, cluster: &str) -> Result<ClusterCertificates, ManagerError> {
        let service = self.clusters.get(cluster)?;
        let certificates =
            service.certificates().ok_or_else(|| ManagerError::NoCertificates(cluster.to_owned()))?;
        let awaits_initialization = certificates.csr.is_some();
        if !awaits_initialization {
            return Ok(ClusterCertificates { csr: service.cluster().renewal_request()?, ..certificates });
        }

        let roots = self.authorities.hardware()?;
        Ok(ClusterCertificates {
            aws_root: Some(roots.aws.certificate().to_pem()),
            manufacturer_root: Some(roots.manufacturer.certificate().to_pem()),
            ..certificates
        })
    }

    /// Installs the certificate that the customer has signed for a cluster, and returns the cluster's updated
    /// certificates.
    ///
    /// # Errors
    ///
    /// [`ManagerError`], whose message says what to correct. The cluster is unchanged in that case.
    pub fn initialize_cluster(
        &self,
        cluster: &str,
        signed_cert: &str,
        trust_anchor: &str,
    ) -> Result<ClusterCertificates, ManagerError> {
        self.with_cluster(cluster, |service| service.initialize(signed_cert, trust_anchor))?;
        tracing::info!("cluster {cluster} was initialized with its customer's certificate");
        self.certificates(cluster)
    }

    /// Like [`Self::initialize_cluster`], but can also replace an installed certificate, which AWS doesn't
    /// allow.
    pub(crate) fn install_certificate(
        &self,
        cluster: &str,
        signed_cert: &str,
        trust_anchor: &str,
    ) -> Result<ClusterCertificates, ManagerError> {
        let service = self.clusters.get(cluster)?;
        if service.certificates().is_none_or(|certificates| certificates.cluster.is_none()) {
            return self.initialize_cluster(cluster, signed_cert, trust_anchor);
        }

        service.audited(&OwnerAction::RenewCertificate, |cluster| {
            cluster.replace_certificate(signed_cert, trust_anchor)
        })?;
        self.certificates(cluster)
    }

    /// Renews a cluster's certificate. If only the customer can sign the certificate, returns the CSR
    /// instead, after preparing a new key if `renewal` requests one.
    pub(crate) fn renew_certificate(
        &self,
        cluster: &str,
        renewal: Renewal,
    ) -> Result<ClusterCertificates, ManagerError> {
        let service = self.clusters.get(cluster)?;
        let is_signed_by_daemon = self.certificates(cluster)?.csr.is_none();

        if is_signed_by_daemon {
            // If the user has moved the CA's files away and requests a new CA, the loss is deliberate. Remove
            // the CA from the inventory of files that must exist, so that a new CA can be created.
            if renewal.new_ca && !paths_of(ListedFile::CustomerCa, &self.home).any(|path| path.exists()) {
                self.inventory().change(|inventory| inventory.files.remove(&ListedFile::CustomerCa));
            }
            self.renew(&service, renewal, SystemClock.now())?;
        } else if renewal.new_ca {
            return Err(ServiceError::CustomerCa { cluster: cluster.to_owned() }.into());
        } else if renewal.new_key {
            service.cluster().prepare_new_key()?;
        }

        self.certificates(cluster)
    }

    /// Renews each certificate that the data directory's CA has signed and that expires within a year.
    /// Failures are logged.
    ///
    /// `now` is in seconds since 1970. It must not be ahead of the clients' clocks, or clients would reject
    /// the new certificates as not yet valid.
    pub fn renew_certificates(&self, now: u64) {
        for service in self.clusters.all() {
            let cluster = service.cluster();
            if !cluster.has_customer_ca()
                && cluster.is_renewal_due(now)
                && let Err(error) = self.renew(&service, Renewal::default(), now)
            {
                tracing::warn!("the certificate of cluster {} wasn't renewed: {error}", cluster.name());
            }
        }
    }

    fn renew(&self, service: &ClusterService, renewal: Renewal, now: u64) -> Result<(), ManagerError> {
        let authority = self.authorities.customer()?;
        service.audited(&OwnerAction::RenewCertificate, |cluster| {
            cluster.renew_certificate(&authority, renewal, now)
        })?;
        Ok(())
    }

    /// Returns the list in which the daemon's services record the certificates that they use.
    pub(crate) fn service_certificates(&self) -> &ServiceCertificates {
        &self.service_certificates
    }

    /// Returns the validity periods of the certificates for etcd and the external key store (XKS) proxy.
    pub(crate) fn service_expiries(&self) -> Vec<Expiry> {
        self.service_certificates.expiries()
    }
}
