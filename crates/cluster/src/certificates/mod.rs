//! A cluster's TLS key, the certificates for that key, and the rules for client certificates.
//!
//! The key is generated together with the cluster, and is certified in one of two ways:
//!
//! - As in AWS CloudHSM, the customer's CA signs a certificate request, and [`Cluster::initialize`] installs
//!   the result. Two chains of hardware certificates prove that the request comes from the HSM ("Initialize
//!   the cluster in AWS CloudHSM" in the AWS CloudHSM User Guide:
//!   <https://docs.aws.amazon.com/cloudhsm/latest/userguide/initialize-cluster.html>).
//! - A CA in the daemon's data directory issues the certificate immediately.
//!
//! `docs/guides/cluster-certificates.md` explains both ways to users.

mod api_chain;
mod authority;
mod check;
mod hardware;
mod renewal;

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use strongroom_crypto::seal::SealingKey;
use strongroom_crypto::x509::{PemKind, to_pem};
use strongroom_crypto::{random, to_pkcs8};
use strongroom_model::{Blob, Mode, hex};
use strongroom_node::state::{Change, CommitError, Expect, Identity, Record, RecordKey, TrustAnchor};

pub use api_chain::ApiChain;
pub use authority::{Authority, AuthorityKind};
pub use hardware::HardwareRoots;
pub use renewal::{RENEWAL_PERIOD, Renewal};

use self::check::check_certificates;
use crate::{Cluster, ClusterError};

/// Selects who issues the TLS certificate of a new cluster.
#[derive(Clone, Default)]
pub enum CertificateSource {
    /// The cluster gets no key and no certificate, so clients can only use its local sockets.
    #[default]
    Nothing,
    /// The customer issues the certificate later, and installs it with [`Cluster::initialize`]. The given
    /// roots certify the emulated hardware.
    Awaiting(Arc<HardwareRoots>),
    /// The given CA from the data directory issues the certificate immediately.
    SelfIssued(Arc<Authority>),
}

/// A cluster's certificates, each as PEM. A certificate that doesn't currently exist is `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificates {
    /// The certificate signing request for the cluster's key, until the cluster is initialized. After that,
    /// the daemon fills in a request for the renewal, except in responses of the AWS API.
    pub csr: Option<String>,
    /// The certificate of the cluster's key, issued by the first HSM's hardware key.
    pub hsm: Option<String>,
    /// The certificate of the hardware key, issued by the emulated AWS root.
    pub aws_hardware: Option<String>,
    /// The certificate of the hardware key, issued by the emulated manufacturer's root.
    pub manufacturer_hardware: Option<String>,
    /// The emulated AWS root. The daemon fills it in while there is a signing request.
    pub aws_root: Option<String>,
    /// The emulated manufacturer's root. The daemon fills it in while there is a signing request.
    pub manufacturer_root: Option<String>,
    /// The certificate of the cluster's key, issued by the customer's CA. It exists once the cluster is
    /// initialized.
    pub cluster: Option<String>,
    /// The certificate of the customer's CA, which clients trust.
    pub trust_anchor: Option<String>,
}

/// The certificate and the key that nodes use for TLS.
#[derive(Clone, Debug)]
pub struct TlsIdentity {
    /// The cluster's certificate, in DER.
    pub chain: Vec<Vec<u8>>,
    /// The cluster's private key, in PKCS#8.
    pub key: Blob,
    /// The certificate of the CA that issued the cluster's certificate, in DER.
    pub trust_anchor: Vec<u8>,
}

/// The rules for clients' certificates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrustedClients {
    /// The trust anchors of clients' certificates, in DER. If this is empty, any certificate is accepted.
    pub anchors: Vec<Vec<u8>>,
    /// Whether clients must present a certificate that chains to one of the `anchors`.
    pub enforced: bool,
}

impl CertificateSource {
    /// Generates a new cluster's TLS key and its initial certificates, or returns `None` if the cluster gets
    /// no key. The private key is encrypted under `masking_key`.
    pub(crate) fn generate_identity(
        &self,
        serial: &str,
        mode: Mode,
        masking_key: &SealingKey,
        now: u64,
    ) -> Result<Option<Identity>, ClusterError> {
        match self {
            Self::Nothing => Ok(None),
            Self::Awaiting(roots) => {
                let key = authority::new_rsa_key()?;
                let mut identity = Identity::new(masking_key, key.public_key_info()?, &to_pkcs8(&key)?);
                roots.certify(&key, &mut identity, &hardware::subject(serial, mode), now)?;
                Ok(Some(identity))
            }
            Self::SelfIssued(authority) => {
                let key = authority::new_ec_key()?;
                let mut identity = Identity::new(masking_key, key.public_key_info()?, &to_pkcs8(&key)?);
                identity.cluster = Some(authority.certify_cluster(&key, serial, now)?);
                identity.trust_anchor = Some(authority.certificate().der().to_vec());
                Ok(Some(identity))
            }
        }
    }
}

impl Cluster {
    /// Returns the cluster's certificates, or `None` if it has no key.
    pub fn certificates(&self) -> Option<Certificates> {
        let identity = self.identity()?;
        Some(Certificates {
            csr: identity.request.as_ref().map(|der| to_pem(PemKind::Request, der)),
            hsm: identity.hsm.as_deref().map(certificate_pem),
            aws_hardware: identity.aws_hardware.as_deref().map(certificate_pem),
            manufacturer_hardware: identity.manufacturer_hardware.as_deref().map(certificate_pem),
            aws_root: None,
            manufacturer_root: None,
            cluster: identity.cluster.as_deref().map(certificate_pem),
            trust_anchor: identity.trust_anchor.as_deref().map(certificate_pem),
        })
    }

    /// Installs the cluster certificate that the customer has `signed`, and the customer's `trust_anchor`,
    /// both as PEM. From then on, nodes accept clients over TLS, and the signing request no longer exists.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Rejected`] with a message that says what to correct. Nothing has changed then.
    pub fn initialize(&self, signed: &str, trust_anchor: &str) -> Result<(), ClusterError> {
        let name = self.name();
        let Some((version, Record::Identity(identity))) =
            self.coordinator.read(|state| state.get(&RecordKey::Identity))
        else {
            return Err(ClusterError::Rejected(format!(
                "cluster {name} has no key for TLS, so it can't be initialized: create a new cluster"
            )));
        };
        if !identity.is_awaiting() {
            return Err(ClusterError::Rejected(format!(
                "cluster {name} is already initialized: its certificate can't be changed"
            )));
        }

        let (certificate, anchor) =
            check_certificates(&[&identity.public_key_info], signed, trust_anchor, self.nodes.clock.now())?;
        let mut initialized = (*identity).clone();
        initialized.request = None;
        initialized.cluster = Some(certificate.der().to_vec());
        initialized.trust_anchor = Some(anchor.der().to_vec());

        let record = Record::Identity(Arc::new(initialized));
        let change = Change::of(RecordKey::Identity, Expect::Version(version), Some(record));
        match self.coordinator.commit(change) {
            Ok(_) => Ok(()),
            Err(CommitError::Failed(error)) => Err(error.into()),
            Err(CommitError::Conflict) => {
                Err(ClusterError::Rejected(format!("another command has just initialized cluster {name}")))
            }
        }
    }

    /// Returns the certificate and the key that nodes use for TLS, or `None` until the cluster is
    /// initialized.
    pub fn tls_identity(&self) -> Option<TlsIdentity> {
        let identity = self.identity()?;
        let certificate = identity.cluster.as_ref()?;
        let trust_anchor = identity.trust_anchor.as_ref()?;

        // A failure is logged instead of returned, because it isn't expected: the record has already been
        // authenticated, so only a wrong masking key (the key that encrypts the private key) can cause one.
        match self.nodes.masking.ring().open(|masking| identity.private_key(masking)) {
            Ok(key) => Some(TlsIdentity {
                chain: vec![certificate.clone()],
                key,
                trust_anchor: trust_anchor.clone(),
            }),
            Err(error) => {
                tracing::error!("the private key of cluster {} can't be decrypted: {error}", self.name());
                None
            }
        }
    }

    /// Returns the current rules for client certificates. Every TLS handshake calls this method.
    pub fn client_trust(&self) -> TrustedClients {
        let trust = self.coordinator.read(|state| state.client_trust().cloned());
        trust.map_or_else(TrustedClients::default, |trust| TrustedClients {
            anchors: trust.anchors.iter().map(|anchor| anchor.certificate.clone()).collect(),
            enforced: trust.enforced,
        })
    }

    /// Returns the trust anchors of clients' certificates, each with the number that identifies it.
    pub fn trust_anchors(&self) -> Vec<TrustAnchor> {
        self.coordinator
            .read(|state| state.client_trust().map(|trust| trust.anchors.clone()))
            .unwrap_or_default()
    }

    /// Returns the committed record with the cluster's TLS key and certificates.
    fn identity(&self) -> Option<Arc<Identity>> {
        self.coordinator.read(|state| state.identity().cloned())
    }
}

fn certificate_pem(der: &[u8]) -> String {
    to_pem(PemKind::Certificate, der)
}

/// Returns a random ID in hexadecimal, which makes the subject of a generated certificate unique.
fn random_id() -> String {
    hex(&random::bytes::<8>())
}
