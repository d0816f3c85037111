//! Reading, installing and renewing the certificates of clusters, and when those of services end.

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
    /// Returns a cluster's certificates. Until the customer initializes it, these include the roots of the
    /// hardware's certificates, and afterwards a request for the customer's next certificate.
    ///
    /// # Errors
    ///
    /// [`ManagerError`] if there is no such cluster, or it has no key.
    pub fn certificates(&self, cluster: &str) -> Result<ClusterCertificates, ManagerError> {
        let service = self.clusters.get(cluster)?;
        let known = service.certificates().ok_or_else(|| ManagerError::NoCertificates(cluster.to_owned()))?;
        if known.csr.is_none() {
            return Ok(ClusterCertificates { csr: service.cluster().renewal_request()?, ..known });
        }
        let roots = self.authorities.hardware()?;
        Ok(ClusterCertificates {
            aws_root: Some(roots.aws.certificate().to_pem()),
            manufacturer_root: Some(roots.manufacturer.certificate().to_pem()),
            ..known
        })
    }

    /// Installs the certificate that the customer signed for a cluster. Returns the cluster's certificates
    /// after that.
    ///
    /// # Errors
    ///
    /// [`ManagerError`] says what to correct. Then nothing has changed.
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

    /// Does the same as [`Self::initialize_cluster`], but also replaces a certificate, which AWS doesn't.
    pub(crate) fn install_certificate(
        &self,
        cluster: &str,
        signed_cert: &str,
        trust_anchor: &str,
    ) -> Result<ClusterCertificates, ManagerError> {
        let service = self.clusters.get(cluster)?;
        if service.certificates().is_none_or(|known| known.cluster.is_none()) {
            return self.initialize_cluster(cluster, signed_cert, trust_anchor);
        }
        service.audited(&OwnerAction::RenewCertificate, |cluster| {
            cluster.replace_certificate(signed_cert, trust_anchor)
        })?;
        self.certificates(cluster)
    }

    /// Renews a cluster's certificate, or prepares the request if only the customer can sign it.
    pub(crate) fn renew_certificate(
        &self,
        cluster: &str,
        renewal: Renewal,
    ) -> Result<ClusterCertificates, ManagerError> {
        let service = self.clusters.get(cluster)?;
        if self.certificates(cluster)?.csr.is_none() {
            // Whoever has moved the CA's files away and then asks for a new CA gives up the former one.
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

    /// Renews the certificates from the home directory's authority that end within a year, and logs failures.
    /// `now` is in seconds since 1970. It must not be ahead of the clients' clocks, which would refuse the
    /// new certificates.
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
        Ok(service.audited(&OwnerAction::RenewCertificate, |cluster| {
            cluster.renew_certificate(&authority, renewal, now)
        })?)
    }

    /// Returns the place where services note their certificates.
    pub(crate) fn service_certificates(&self) -> &ServiceCertificates {
        &self.service_certificates
    }

    /// Returns the ends of the certificates that belong to no cluster.
    pub(crate) fn service_expiries(&self) -> Vec<Expiry> {
        self.service_certificates.expiries()
    }
}
