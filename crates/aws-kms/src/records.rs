//! The records of KMS. They are stored as JSON, so a member that is added later is an `Option` or has a
//! default.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};
use strongroom_aws::{AccountId, Caller, Region, Timestamp, choices};

use crate::keys::specs::{KeyOrigin, KeySpec, KeyUsage};

/// The start of the ID of a multi-region key.
pub(crate) const MULTI_REGION_PREFIX: &str = "mrk-";

/// The place of a key: keys of the same id in several regions share their material.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct KeyPlace {
    pub(crate) account: AccountId,
    pub(crate) region: Region,
    pub(crate) id: String,
}

impl KeyPlace {
    pub(crate) fn new(account: &AccountId, region: &Region, id: &str) -> Self {
        Self { account: account.clone(), region: region.clone(), id: id.to_owned() }
    }

    /// Returns the place of a key that belongs to the caller.
    pub(crate) fn of(caller: &Caller, id: &str) -> Self {
        Self::new(&caller.account, &caller.region, id)
    }

    pub(crate) fn arn(&self) -> String {
        format!("arn:{}:kms:{}:{}:key/{}", self.region.partition(), self.region, self.account, self.id)
    }
}

/// A key in one region: everything that its replicas don't share.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct KeyRecord {
    pub(crate) place: KeyPlace,
    pub(crate) created: Timestamp,
    pub(crate) description: String,
    pub(crate) is_enabled: bool,
    pub(crate) policy: String,
    pub(crate) tags: BTreeMap<String, String>,
    pub(crate) deletion: Option<Deletion>,
    /// A state that ends by itself, and when it ends.
    pub(crate) passing: Option<(PassingState, Timestamp)>,
}

/// A scheduled deletion.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Deletion {
    pub(crate) days: u32,
    /// `None` for a primary key that waits for the deletion of its replicas.
    pub(crate) date: Option<Timestamp>,
}

/// A state that ends by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PassingState {
    Creating,
    Updating,
}

/// The part of a key that is the same in all regions.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Core {
    pub(crate) id: String,
    pub(crate) account: AccountId,
    pub(crate) spec: KeySpec,
    pub(crate) usage: KeyUsage,
    pub(crate) origin: KeyOrigin,
    /// The custom key store.
    pub(crate) store: Option<String>,
    /// The id of the key in an external key manager.
    pub(crate) external_id: Option<String>,
    /// The region of the primary key, if it's a multi-region key.
    pub(crate) primary: Option<Region>,
    /// The key material, the oldest first.
    pub(crate) materials: Vec<Material>,
    pub(crate) rotation: Option<Rotation>,
    /// The number of rotations on demand.
    pub(crate) on_demand: u32,
}

/// A version of a key's material.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Material {
    /// 64 hexadecimal digits. It's in the ciphertexts that it encrypted.
    pub(crate) id: String,
    /// When it became current.
    pub(crate) since: Option<Timestamp>,
    pub(crate) rotated_by: Option<RotationType>,
    /// `None` if KMS generated it.
    pub(crate) import: Option<Import>,
}

/// The state of imported key material.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Import {
    /// Whether the clusters have it. It's false after the material expired or was deleted.
    pub(crate) is_there: bool,
    pub(crate) valid_to: Option<Timestamp>,
    pub(crate) description: String,
}

/// The yearly rotation of a key.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Rotation {
    pub(crate) days: u32,
    pub(crate) next: Timestamp,
}

choices! {
    /// Why a key was rotated.
    RotationType {
        /// By schedule.
        Automatic = "AUTOMATIC",
        /// By `RotateKeyOnDemand`.
        OnDemand = "ON_DEMAND",
    }
}

impl KeyRecord {
    /// Returns an enabled key without a description or tags.
    pub(crate) fn new(place: KeyPlace, policy: String, created: Timestamp) -> Self {
        Self {
            policy,
            place,
            created,
            description: String::new(),
            is_enabled: true,
            tags: BTreeMap::new(),
            deletion: None,
            passing: None,
        }
    }
}

impl Core {
    /// Returns a key of one region in KMS's own cluster, without material.
    pub(crate) fn new(place: &KeyPlace, spec: KeySpec, usage: KeyUsage) -> Self {
        Self {
            id: place.id.clone(),
            account: place.account.clone(),
            spec,
            usage,
            origin: KeyOrigin::AwsKms,
            store: None,
            external_id: None,
            primary: None,
            materials: Vec::new(),
            rotation: None,
            on_demand: 0,
        }
    }

    /// Returns the material that encrypts.
    pub(crate) fn current(&self) -> Option<&Material> {
        self.materials.iter().rev().find(|material| material.since.is_some())
    }

    /// Returns imported material that the next rotation makes current.
    pub(crate) fn pending(&self) -> Option<&Material> {
        self.materials.iter().find(|material| material.since.is_none())
    }

    /// Returns whether all key material is there at a time. Only imported material can be missing.
    pub(crate) fn is_complete(&self, now: Timestamp) -> bool {
        let mut used = self.materials.iter().filter(|material| material.since.is_some()).peekable();
        used.peek().is_some() && used.all(|material| material.is_there(now))
    }
}

impl Material {
    pub(crate) fn is_there(&self, now: Timestamp) -> bool {
        let Some(import) = &self.import else { return true };
        import.is_there && import.valid_to.is_none_or(|end| now < end)
    }
}

/// Another name of a key.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Alias {
    /// The id of the key, which is in the same account and region.
    pub(crate) target: String,
    pub(crate) created: Timestamp,
    pub(crate) updated: Timestamp,
}

/// The place of an alias. The name begins with `alias/`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct AliasPlace {
    pub(crate) account: AccountId,
    pub(crate) region: Region,
    pub(crate) name: String,
}

impl Alias {
    pub(crate) fn new(target: &str, now: Timestamp) -> Self {
        Self { target: target.to_owned(), created: now, updated: now }
    }
}

impl AliasPlace {
    pub(crate) fn new(account: &AccountId, region: &Region, name: &str) -> Self {
        Self { account: account.clone(), region: region.clone(), name: name.to_owned() }
    }

    pub(crate) fn arn(&self) -> String {
        format!("arn:{}:kms:{}:{}:{}", self.region.partition(), self.region, self.account, self.name)
    }
}

/// A grant: permissions of one principal for one key.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Grant {
    /// 64 hexadecimal digits.
    pub(crate) id: String,
    pub(crate) key: KeyPlace,
    pub(crate) created: Timestamp,
    pub(crate) name: Option<String>,
    pub(crate) grantee: Option<String>,
    pub(crate) retiring: Option<String>,
    pub(crate) grantee_service: Option<String>,
    pub(crate) retiring_service: Option<String>,
    pub(crate) issuer: AccountId,
    pub(crate) operations: Vec<String>,
    pub(crate) constraints: GrantConstraints,
}

/// What an encryption context must have, and for which resource a service may use the grant.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct GrantConstraints {
    #[serde(default, deserialize_with = "with_content", skip_serializing_if = "Option::is_none")]
    pub(crate) encryption_context_subset: Option<BTreeMap<String, String>>,
    #[serde(default, deserialize_with = "with_content", skip_serializing_if = "Option::is_none")]
    pub(crate) encryption_context_equals: Option<BTreeMap<String, String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) source_arn: Option<String>,
}

/// Reads a constraint. An empty one is none: clients such as Terraform send it for the constraint that they
/// don't use.
fn with_content<'de, D: Deserializer<'de>>(from: D) -> Result<Option<BTreeMap<String, String>>, D::Error> {
    let pairs = Option::<BTreeMap<String, String>>::deserialize(from)?;
    Ok(pairs.filter(|pairs| !pairs.is_empty()))
}

/// A key pair that encrypts key material on its way to KMS.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct WrappingKey {
    /// 32 hexadecimal digits.
    pub(crate) id: String,
    pub(crate) key: KeyPlace,
    pub(crate) algorithm: String,
    pub(crate) valid_to: Timestamp,
}

/// A custom key store.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct KeyStore {
    pub(crate) id: String,
    pub(crate) account: AccountId,
    pub(crate) region: Region,
    pub(crate) name: String,
    pub(crate) created: Timestamp,
    pub(crate) state: ConnectionState,
    pub(crate) error: Option<ConnectionError>,
    pub(crate) backing: Backing,
}

/// What is behind a custom key store.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum Backing {
    /// A CloudHSM cluster.
    Cluster {
        id: String,
        /// The customer's certificate, as PEM.
        anchor: String,
        /// The password of `kmsuser`, sealed.
        password: Vec<u8>,
        /// The password that the last connection was about to set, sealed.
        next_password: Option<Vec<u8>>,
    },
    /// A proxy of an external key manager.
    Proxy(ProxyRecord),
}

/// The proxy of an external key store.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ProxyRecord {
    pub(crate) connectivity: String,
    pub(crate) endpoint: String,
    pub(crate) path: String,
    pub(crate) access_key: String,
    /// The secret key, sealed.
    pub(crate) secret_key: Vec<u8>,
    pub(crate) vpc_service: Option<String>,
    pub(crate) vpc_service_owner: Option<String>,
}

choices! {
    /// The connection of a custom key store.
    ConnectionState {
        /// Its keys can be used.
        Connected = "CONNECTED",
        /// KMS is connecting to it.
        Connecting = "CONNECTING",
        /// The last connection failed.
        Failed = "FAILED",
        /// It isn't connected.
        Disconnected = "DISCONNECTED",
        /// KMS is disconnecting from it.
        Disconnecting = "DISCONNECTING",
    }
    /// Why a connection failed.
    ConnectionError {
        /// The cluster or the proxy rejects KMS's credentials.
        InvalidCredentials = "INVALID_CREDENTIALS",
        /// The cluster doesn't exist any more.
        ClusterNotFound = "CLUSTER_NOT_FOUND",
        /// No node of the cluster answers.
        NetworkErrors = "NETWORK_ERRORS",
        /// Strongroom failed.
        InternalError = "INTERNAL_ERROR",
        /// The cluster has no active HSM.
        InsufficientHsms = "INSUFFICIENT_CLOUDHSM_HSMS",
        /// Too many wrong passwords have locked `kmsuser`.
        UserLockedOut = "USER_LOCKED_OUT",
        /// The cluster has no crypto user `kmsuser`.
        UserNotFound = "USER_NOT_FOUND",
        /// Somebody else is logged in as `kmsuser`.
        UserLoggedIn = "USER_LOGGED_IN",
        /// The proxy denies access.
        ProxyAccessDenied = "XKS_PROXY_ACCESS_DENIED",
        /// There is no proxy at the address.
        ProxyNotReachable = "XKS_PROXY_NOT_REACHABLE",
        /// The proxy's answers don't follow the specification.
        ProxyInvalidResponse = "XKS_PROXY_INVALID_RESPONSE",
        /// The proxy has no API at the path.
        ProxyInvalidConfiguration = "XKS_PROXY_INVALID_CONFIGURATION",
        /// The proxy didn't answer in time.
        ProxyTimedOut = "XKS_PROXY_TIMED_OUT",
        /// The proxy's certificate isn't valid for it.
        ProxyInvalidTls = "XKS_PROXY_INVALID_TLS_CONFIGURATION",
    }
}
