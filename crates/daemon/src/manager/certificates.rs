//! Reading and installing the certificates of clusters, and when those of services end.

use strongroom_daemon_control::ClusterCertificates;

use super::{ClusterManager, ManagerError};
use crate::manager::expiry::{Expiry, ServiceCertificates};

impl ClusterManager {
    /// Returns a cluster's certificates. Until the customer initializes it, these include the roots of the
    /// hardware's certificates.
    ///
    /// # Errors
    ///
    /// [`ManagerError`] if there is no such cluster, or it has no key.
    pub fn certificates(&self, cluster: &str) -> Result<ClusterCertificates, ManagerError> {
        let known = self.clusters.get(cluster)?.certificates();
        let known = known.ok_or_else(|| ManagerError::NoCertificates(cluster.to_owned()))?;
        let roots = if known.csr.is_some() { Some(self.authorities.hardware()?) } else { None };
        Ok(ClusterCertificates {
            aws_root: roots.as_ref().map(|roots| roots.aws.certificate().to_pem()),
            manufacturer_root: roots.as_ref().map(|roots| roots.manufacturer.certificate().to_pem()),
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
        self.with(cluster, |service| service.initialize(signed_cert, trust_anchor))?;
        tracing::info!("cluster {cluster} was initialized with its customer's certificate");
        self.certificates(cluster)
    }

    /// Returns the place where services note their certificates.
    pub(crate) fn service_certificates(&self) -> &ServiceCertificates {
        &self.service_certificates
    }

    /// Returns the ends of the certificates that belong to no cluster.
    pub(crate) fn own_expiries(&self) -> Vec<Expiry> {
        self.service_certificates.ends()
    }
}
