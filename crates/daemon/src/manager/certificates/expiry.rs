//! Collects the validity periods of the certificates that clusters and the daemon's services depend on.

use std::fmt;
use std::path::Path;
use std::sync::OnceLock;

use strongroom_cluster::Cluster;
use strongroom_crypto::x509::Certificate;
use strongroom_daemon_control::StoreSettings;

/// The validity period of a certificate. `Display` prints the certificate's name, for use in a sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Expiry {
    pub(crate) kind: CertificateKind,
    /// Distinguishes certificates of the same kind. Empty for kinds that have only one certificate.
    pub(crate) id: String,
    /// The first second in which the certificate is valid, since 1970.
    pub(crate) start: u64,
    /// The last second in which the certificate is valid, since 1970.
    pub(crate) end: u64,
}

/// What a certificate is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CertificateKind {
    /// The certificate that a cluster's nodes present to clients.
    Cluster,
    /// The CA that has signed a cluster's certificate.
    CustomerAuthority,
    /// A CA whose client certificates a cluster accepts.
    TrustAnchor,
    /// The daemon's client certificate for etcd.
    EtcdClient,
    /// The server certificate of the external key store (XKS) proxy.
    XksProxy,
    /// A CA in the Private CA API.
    PrivateCa,
}

/// The certificates that the daemon's own services have read from files. A cell contains `None` if the
/// service has no certificate, or its file can't be parsed.
#[derive(Default)]
pub(crate) struct ServiceCertificates {
    etcd: OnceLock<Option<Expiry>>,
    xks_proxy: OnceLock<Option<Expiry>>,
}

/// Returns the validity periods of a cluster's certificate, of the CA that has signed it, and of the trust
/// anchors for the cluster's clients. Certificates that can't be parsed are skipped.
pub(crate) fn cluster_expiries(cluster: &Cluster) -> Vec<Expiry> {
    let mut expiries = Vec::new();

    let certificates = cluster.certificates().unwrap_or_default();
    for (kind, pem) in [
        (CertificateKind::Cluster, certificates.cluster),
        (CertificateKind::CustomerAuthority, certificates.trust_anchor),
    ] {
        if let Some(pem) = pem
            && let Ok(certificate) = Certificate::from_pem(&pem)
        {
            expiries.push(Expiry::new(kind, String::new(), &certificate));
        }
    }

    for anchor in cluster.trust_anchors() {
        if let Ok(certificate) = Certificate::from_der(&anchor.certificate) {
            let id = format!("{:#04x}", anchor.reference);
            expiries.push(Expiry::new(CertificateKind::TrustAnchor, id, &certificate));
        }
    }
    expiries
}

impl Expiry {
    /// Reads a certificate chain from a file, and returns the validity period that ends first.
    ///
    /// Call this at the time when the service reads the file. The service keeps using that certificate even
    /// if the file changes later.
    pub(crate) fn from_file(kind: CertificateKind, file: &Path) -> Option<Self> {
        let chain = strongroom_tls::certificates(file).ok()?;
        let first_to_expire = chain
            .iter()
            .filter_map(|der| Certificate::from_der(der).ok())
            .min_by_key(Certificate::not_after)?;
        Some(Self::new(kind, String::new(), &first_to_expire))
    }

    fn new(kind: CertificateKind, id: String, certificate: &Certificate) -> Self {
        Self { kind, id, start: certificate.not_before(), end: certificate.not_after() }
    }
}

impl fmt::Display for Expiry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            CertificateKind::Cluster => f.write_str("the cluster's certificate"),
            CertificateKind::CustomerAuthority => f.write_str("the certificate of the cluster's CA"),
            CertificateKind::TrustAnchor => write!(f, "the trust anchor {}", self.id),
            CertificateKind::EtcdClient => f.write_str("the daemon's certificate for etcd"),
            CertificateKind::XksProxy => f.write_str("the certificate of the XKS proxy"),
            CertificateKind::PrivateCa => write!(f, "the certificate of the CA {}", self.id),
        }
    }
}

impl CertificateKind {
    /// Returns the kind's label in the metrics.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Cluster => "cluster",
            Self::CustomerAuthority => "customer_authority",
            Self::TrustAnchor => "trust_anchor",
            Self::EtcdClient => "etcd_client",
            Self::XksProxy => "xks_proxy",
            Self::PrivateCa => "private_ca",
        }
    }
}

impl ServiceCertificates {
    /// Records the client certificate with which the daemon has just connected to etcd, if there is one.
    pub(crate) fn add_etcd(&self, settings: &StoreSettings) {
        self.etcd
            .get_or_init(|| Expiry::from_file(CertificateKind::EtcdClient, settings.cert_file.as_ref()?));
    }

    /// Records the certificate that the XKS proxy has just read.
    pub(crate) fn add_xks_proxy(&self, file: &Path) {
        self.xks_proxy.get_or_init(|| Expiry::from_file(CertificateKind::XksProxy, file));
    }

    /// Returns the validity periods of the recorded certificates.
    pub(crate) fn expiries(&self) -> Vec<Expiry> {
        [&self.etcd, &self.xks_proxy].into_iter().filter_map(|expiry| expiry.get()?.clone()).collect()
    }
}
