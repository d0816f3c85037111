//! When the certificates end that clusters and the daemon's services depend on.

use std::fmt;
use std::path::Path;
use std::sync::OnceLock;

use strongroom_cluster::Cluster;
use strongroom_crypto::x509::Certificate;
use strongroom_daemon_control::StoreSettings;

/// The end of a certificate. It's displayed as the certificate's name in a sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Expiry {
    pub(crate) kind: CertificateKind,
    /// Tells certificates of one kind apart. Empty if there is only one.
    pub(crate) id: String,
    /// The first second in which it's valid, since 1970.
    pub(crate) start: u64,
    /// The last second in which it's valid, since 1970.
    pub(crate) end: u64,
}

/// What a certificate is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CertificateKind {
    Cluster,
    CustomerAuthority,
    TrustAnchor,
    EtcdClient,
    XksProxy,
    PrivateCa,
}

/// The certificates that the daemon has read from files.
#[derive(Default)]
pub(crate) struct ServiceCertificates {
    etcd: OnceLock<Option<Expiry>>,
    xks_proxy: OnceLock<Option<Expiry>>,
}

/// Returns the ends of a cluster's certificate, of the authority that has signed it, and of the trust anchors
/// for its clients.
pub(crate) fn cluster_expiries(cluster: &Cluster) -> Vec<Expiry> {
    let certificates = cluster.certificates().unwrap_or_default();
    let own = [
        (CertificateKind::Cluster, certificates.cluster),
        (CertificateKind::CustomerAuthority, certificates.trust_anchor),
    ];
    let own = own.into_iter().filter_map(|(kind, pem)| {
        Some(Expiry::new(kind, String::new(), &Certificate::from_pem(&pem?).ok()?))
    });
    let anchors = cluster.trust_anchors().into_iter().filter_map(|anchor| {
        let id = format!("{:#04x}", anchor.reference);
        Some(Expiry::new(CertificateKind::TrustAnchor, id, &Certificate::from_der(&anchor.certificate).ok()?))
    });
    own.chain(anchors).collect()
}

impl Expiry {
    /// Reads the first end of the chain in a file. Call it when the service reads the file: a later file
    /// isn't the one in use.
    pub(crate) fn from_file(kind: CertificateKind, file: &Path) -> Option<Self> {
        let chain = strongroom_tls::certificates(file).ok()?;
        let first = chain
            .iter()
            .filter_map(|der| Certificate::from_der(der).ok())
            .min_by_key(Certificate::not_after)?;
        Some(Self::new(kind, String::new(), &first))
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
    /// Returns its name in metrics.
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
    /// Notes the certificate with which the daemon has just connected to etcd, if there is one.
    pub(crate) fn add_etcd(&self, settings: &StoreSettings) {
        self.etcd
            .get_or_init(|| Expiry::from_file(CertificateKind::EtcdClient, settings.cert_file.as_ref()?));
    }

    /// Notes the certificate that the XKS proxy has just read.
    pub(crate) fn add_xks_proxy(&self, file: &Path) {
        self.xks_proxy.get_or_init(|| Expiry::from_file(CertificateKind::XksProxy, file));
    }

    /// Returns their ends.
    pub(crate) fn expiries(&self) -> Vec<Expiry> {
        [&self.etcd, &self.xks_proxy].into_iter().filter_map(|end| end.get()?.clone()).collect()
    }
}
