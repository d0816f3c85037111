//! A cluster's key for TLS, the certificates of that key, and the clients that the cluster accepts.
//!
//! The key is generated with the cluster. On CloudHSM the customer certifies it: they sign a request, which two chains of
//! hardware certificates prove to come from the HSM, and call [`Cluster::initialize`] (AWS CloudHSM User Guide, "Initialize the
//! cluster in AWS CloudHSM": <https://docs.aws.amazon.com/cloudhsm/latest/userguide/initialize-cluster.html>). Clusters of other
//! profiles get their certificate at once from an authority in the home directory. `docs/guides/cluster-certificates.md` explains this to
//! users.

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

use crate::{Cluster, ClusterError};

/// The issuer of a new cluster's certificate.
#[derive(Clone, Default)]
pub enum Issue {
    /// None: the cluster has no key, and clients use its sockets only.
    #[default]
    Nothing,
    /// The customer, by [`Cluster::initialize`]. These roots certify the hardware.
    Awaiting(Arc<HardwareRoots>),
    /// An authority in the home directory, at once.
    SelfIssued(Arc<Authority>),
}

/// A cluster's certificates, each as PEM. Those that don't exist now are `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificates {
    /// The request for the cluster's certificate, until the cluster is initialized. After that the daemon
    /// adds one for the renewal, except in the AWS API.
    pub csr: Option<String>,
    /// The certificate of the cluster's key by the first HSM's hardware.
    pub hsm: Option<String>,
    /// The certificate of the hardware's key by the AWS root.
    pub aws_hardware: Option<String>,
    /// The certificate of the hardware's key by the manufacturer's root.
    pub manufacturer_hardware: Option<String>,
    /// The AWS root. The daemon adds it while there is a request.
    pub aws_root: Option<String>,
    /// The manufacturer's root. The daemon adds it while there is a request.
    pub manufacturer_root: Option<String>,
    /// The certificate of the cluster's key by the customer, after the cluster is initialized.
    pub cluster: Option<String>,
    /// The customer's own certificate, which clients trust.
    pub trust_anchor: Option<String>,
}

/// The certificate and the key that nodes use for TLS.
#[derive(Clone, Debug)]
pub struct TlsIdentity {
    /// The cluster's certificate, in DER.
    pub chain: Vec<Vec<u8>>,
    /// Its private key, in PKCS#8.
    pub key: Blob,
    /// The customer's certificate, which signed it, in DER.
    pub trust_anchor: Vec<u8>,
}

/// The rules for clients' certificates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrustedClients {
    /// The trust anchors of clients' certificates, in DER. If this is empty, any certificate is accepted.
    pub anchors: Vec<Vec<u8>>,
    /// Whether clients need a certificate that chains to one of these.
    pub enforced: bool,
}

impl Issue {
    /// Generates a new cluster's key, and its first certificates.
    pub(crate) fn identity(
        &self,
        serial: &str,
        mode: Mode,
        masking: &SealingKey,
        now: u64,
    ) -> Result<Option<Identity>, ClusterError> {
        match self {
            Self::Nothing => Ok(None),
            Self::Awaiting(roots) => {
                let key = authority::new_rsa_key()?;
                let mut identity = Identity::new(masking, key.public_key_info()?, &to_pkcs8(&key)?);
                roots.certify(&key, &mut identity, &hardware::subject(serial, mode), now)?;
                Ok(Some(identity))
            }
            Self::SelfIssued(authority) => {
                let key = authority::new_ec_key()?;
                let mut identity = Identity::new(masking, key.public_key_info()?, &to_pkcs8(&key)?);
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
        let pem = |der: &Option<Vec<u8>>| der.as_ref().map(|der| to_pem(PemKind::Certificate, der));
        Some(Certificates {
            csr: identity.request.as_ref().map(|der| to_pem(PemKind::Request, der)),
            hsm: pem(&identity.hsm),
            aws_hardware: pem(&identity.aws_hardware),
            manufacturer_hardware: pem(&identity.manufacturer_hardware),
            aws_root: None,
            manufacturer_root: None,
            cluster: pem(&identity.cluster),
            trust_anchor: pem(&identity.trust_anchor),
        })
    }

    /// Installs the certificate that the customer signed, and the customer's own, both as PEM. From then on nodes accept
    /// clients over TLS, and the request no longer exists.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Refused`] says what to correct. Then nothing has changed.
    pub fn initialize(&self, signed: &str, trust_anchor: &str) -> Result<(), ClusterError> {
        let refuse = |message: String| Err(ClusterError::Refused(message));
        let Some((version, Record::Identity(identity))) =
            self.coordinator.read(|state| state.get(&RecordKey::Identity))
        else {
            return refuse(format!(
                "cluster {} has no key for TLS, so it can't be initialized: create a new cluster",
                self.name()
            ));
        };
        if !identity.is_awaiting() {
            return refuse(format!(
                "cluster {} is already initialized: its certificate can't be changed",
                self.name()
            ));
        }
        let (signed, anchor) =
            check::check(&[&identity.public_key_info], signed, trust_anchor, self.nodes.clock.now())
                .map_err(ClusterError::Refused)?;
        let mut initialized = (*identity).clone();
        initialized.request = None;
        initialized.cluster = Some(signed.der().to_vec());
        initialized.trust_anchor = Some(anchor.der().to_vec());
        let record = Record::Identity(Arc::new(initialized));
        match self.coordinator.commit(Change::of(RecordKey::Identity, Expect::Version(version), Some(record)))
        {
            Ok(_) => Ok(()),
            Err(CommitError::Failed(error)) => Err(error.into()),
            Err(CommitError::Conflict) => {
                refuse(format!("another command has just initialized cluster {}", self.name()))
            }
        }
    }

    /// Returns the certificate and the key that nodes use for TLS, or `None` until the cluster is initialized.
    pub fn tls_identity(&self) -> Option<TlsIdentity> {
        let identity = self.identity()?;
        let (cluster, trust_anchor) = (identity.cluster.as_ref()?, identity.trust_anchor.as_ref()?);
        let key = self.nodes.masking.ring().open(|masking| identity.private_key(masking));
        // The record is authentic, so this fails only if it was written under another masking key.
        let key = key
            .inspect_err(|error| {
                tracing::error!("the private key of cluster {} can't be decrypted: {error}", self.name())
            })
            .ok()?;
        Some(TlsIdentity { chain: vec![cluster.clone()], key, trust_anchor: trust_anchor.clone() })
    }

    /// Returns the clients that the cluster accepts. Each handshake calls this.
    pub fn client_trust(&self) -> TrustedClients {
        let trust = self.coordinator.read(|state| state.client_trust().cloned());
        trust.map_or_else(TrustedClients::default, |trust| TrustedClients {
            anchors: trust.anchors.iter().map(|anchor| anchor.certificate.clone()).collect(),
            enforced: trust.enforced,
        })
    }

    /// Returns the trust anchors of clients' certificates, with their references.
    pub fn trust_anchors(&self) -> Vec<TrustAnchor> {
        self.coordinator
            .read(|state| state.client_trust().map(|trust| trust.anchors.clone()))
            .unwrap_or_default()
    }

    fn identity(&self) -> Option<Arc<Identity>> {
        self.coordinator.read(|state| state.identity().cloned())
    }
}

/// Returns a random id in hexadecimal.
fn new_id() -> String {
    hex(&random::bytes::<8>())
}
