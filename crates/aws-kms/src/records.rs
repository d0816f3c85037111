//! The records that KMS stores.
//!
//! Records are stored as JSON, so the names of their fields and variants are a stored format. A new field
//! must be an `Option` or have a default, so that older records stay readable.
//!
//! A key has two kinds of record: a [`KeyRecord`] in each of its regions, and one [`SharedProperties`] record
//! for all regions. A *place* ([`KeyPlace`], [`AliasPlace`]) identifies a key or an alias. A *sealed* value
//! is encrypted and authenticated with KMS's sealing key.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};
use strongroom_aws::{AccountId, Caller, DAY, Region, Timestamp, choices};

use crate::keys::specs::{KeyOrigin, KeySpec, KeyUsage};

/// The prefix of a multi-region key's ID.
pub(crate) const MULTI_REGION_PREFIX: &str = "mrk-";

/// The account, region and ID that identify a key, as in its ARN. The primary key and the replicas of a
/// multi-region key differ only in their region.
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

    /// Returns the place of the key `id` in the caller's account and region.
    pub(crate) fn for_caller(caller: &Caller, id: &str) -> Self {
        Self::new(&caller.account, &caller.region, id)
    }

    pub(crate) fn arn(&self) -> String {
        format!("arn:{}:kms:{}:{}:key/{}", self.region.partition(), self.region, self.account, self.id)
    }
}

/// The properties that a key has separately in each region.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct KeyRecord {
    pub(crate) place: KeyPlace,
    pub(crate) created: Timestamp,
    pub(crate) description: String,
    pub(crate) is_enabled: bool,
    pub(crate) policy: String,
    pub(crate) tags: BTreeMap<String, String>,
    pub(crate) deletion: Option<Deletion>,
    /// The key's latest transient state, and the time at which that state ends.
    #[serde(rename = "passing")]
    pub(crate) transient_state: Option<(TransientState, Timestamp)>,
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
            transient_state: None,
        }
    }

    /// Returns whether the key is pending deletion, and its waiting period is over.
    pub(crate) fn is_deletion_due(&self, now: Timestamp) -> bool {
        self.deletion.as_ref().and_then(|deletion| deletion.date).is_some_and(|date| date <= now)
    }
}

/// The scheduled deletion of a key.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Deletion {
    /// The length of the waiting period.
    pub(crate) days: u32,
    /// The end of the waiting period. It's `None` while a primary key waits for the deletion of its replicas.
    pub(crate) date: Option<Timestamp>,
}

impl Deletion {
    pub(crate) fn start_waiting_period(&mut self, now: Timestamp) {
        self.date = Some(now.plus_seconds(i64::from(self.days) * DAY));
    }
}

/// A key state that ends by itself after the configured transition delay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum TransientState {
    Creating,
    Updating,
}

/// The properties and the material that a key shares with its replicas in all regions.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct SharedProperties {
    pub(crate) id: String,
    pub(crate) account: AccountId,
    pub(crate) spec: KeySpec,
    pub(crate) usage: KeyUsage,
    pub(crate) origin: KeyOrigin,
    /// The ID of the key's custom key store, if it's in one.
    pub(crate) store: Option<String>,
    /// The `XksKeyId` of a key in an external key store: its ID in the external key manager.
    pub(crate) external_id: Option<String>,
    /// The region of the primary key. It's `None` for a single-region key.
    pub(crate) primary: Option<Region>,
    /// The versions of the key's material, oldest first.
    pub(crate) materials: Vec<Material>,
    /// The schedule of automatic rotation, if that is enabled.
    pub(crate) rotation: Option<Rotation>,
    /// The number of on-demand rotations so far.
    pub(crate) on_demand: u32,
}

impl SharedProperties {
    /// Returns a single-region key with the origin `AWS_KMS`, and without material.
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

    /// Returns the ID of the CloudHSM key store whose cluster holds the key's material. Returns `None` if
    /// KMS's own cluster holds the material, which it also does for a key in an external key store.
    pub(crate) fn cloudhsm_store(&self) -> Option<&str> {
        if self.external_id.is_some() { None } else { self.store.as_deref() }
    }

    /// Returns whether the key can be rotated, and so have several versions of material. Only symmetric
    /// encryption keys outside custom key stores can.
    pub(crate) fn supports_material_versions(&self) -> bool {
        self.spec == KeySpec::SymmetricDefault && self.store.is_none()
    }

    /// Returns the material with which the key encrypts or signs.
    pub(crate) fn current_material(&self) -> Option<&Material> {
        self.materials.iter().rev().find(|material| !material.is_pending())
    }

    /// Returns the imported material that the next rotation will make current.
    pub(crate) fn pending_material(&self) -> Option<&Material> {
        self.materials.iter().find(|material| material.is_pending())
    }

    /// Returns whether the key has current material, and none of its current or earlier material is missing.
    /// Only imported material can be missing.
    pub(crate) fn has_all_material(&self, now: Timestamp) -> bool {
        self.current_material().is_some()
            && self.materials.iter().all(|material| material.is_pending() || material.is_present(now))
    }

    /// Returns whether automatic rotation is enabled, and the date of the next rotation has come.
    pub(crate) fn is_rotation_due(&self, now: Timestamp) -> bool {
        self.rotation.as_ref().is_some_and(|rotation| rotation.next <= now)
    }
}

/// The record of one version of a key's material. The material itself is in a cluster.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Material {
    /// The key material ID, in 64 hexadecimal digits. Each symmetric ciphertext contains the ID of the
    /// material that encrypted it.
    pub(crate) id: String,
    /// When the material became current. It's `None` while imported material waits for a rotation.
    pub(crate) since: Option<Timestamp>,
    /// The rotation that made the material current. It's `None` for a key's first material, and for
    /// pending material.
    pub(crate) rotated_by: Option<RotationType>,
    /// The details of the import, if the key's origin is `EXTERNAL`.
    pub(crate) import: Option<Import>,
}

impl Material {
    /// Returns whether the material has been imported, but no rotation has made it current yet.
    pub(crate) fn is_pending(&self) -> bool {
        self.since.is_none()
    }

    /// Returns whether the material can be used. Imported material can't once it has been deleted or has
    /// expired.
    pub(crate) fn is_present(&self, now: Timestamp) -> bool {
        let Some(import) = &self.import else { return true };
        import.is_in_cluster && import.valid_to.is_none_or(|valid_to| now < valid_to)
    }
}

/// The state of imported key material.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Import {
    /// Whether the cluster has the material. It's `false` after the material was deleted, whether by a caller
    /// or because it had expired.
    #[serde(rename = "is_there")]
    pub(crate) is_in_cluster: bool,
    /// When the material expires. It's `None` if the material never does.
    pub(crate) valid_to: Option<Timestamp>,
    pub(crate) description: String,
}

/// The schedule of a key's automatic rotation.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Rotation {
    /// The length of the rotation period.
    pub(crate) days: u32,
    /// The time of the next rotation.
    pub(crate) next: Timestamp,
}

impl Rotation {
    /// Returns a schedule whose first rotation is `days` after `now`.
    pub(crate) fn every(days: u32, now: Timestamp) -> Self {
        Self { days, next: now.plus_seconds(i64::from(days) * DAY) }
    }
}

choices! {
    /// The cause of a key's rotation.
    RotationType {
        /// The key's rotation schedule.
        Automatic = "AUTOMATIC",
        /// A call of `RotateKeyOnDemand`.
        OnDemand = "ON_DEMAND",
    }
}

/// The account, region and name that identify an alias. The name starts with `alias/`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct AliasPlace {
    pub(crate) account: AccountId,
    pub(crate) region: Region,
    pub(crate) name: String,
}

impl AliasPlace {
    pub(crate) fn new(account: &AccountId, region: &Region, name: &str) -> Self {
        Self { account: account.clone(), region: region.clone(), name: name.to_owned() }
    }

    /// Returns the place of the alias `name` in the caller's account and region.
    pub(crate) fn for_caller(caller: &Caller, name: &str) -> Self {
        Self::new(&caller.account, &caller.region, name)
    }

    pub(crate) fn arn(&self) -> String {
        format!("arn:{}:kms:{}:{}:{}", self.region.partition(), self.region, self.account, self.name)
    }
}

/// The target and the dates of an alias. The name of the alias is in its [`AliasPlace`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Alias {
    /// The ID of the key, which is in the same account and region as the alias.
    pub(crate) target: String,
    pub(crate) created: Timestamp,
    pub(crate) updated: Timestamp,
}

impl Alias {
    pub(crate) fn new(target: &str, now: Timestamp) -> Self {
        Self { target: target.to_owned(), created: now, updated: now }
    }
}

/// A grant, which allows one principal to perform some operations with one key.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Grant {
    /// The grant ID, in 64 hexadecimal digits.
    pub(crate) id: String,
    pub(crate) key: KeyPlace,
    pub(crate) created: Timestamp,
    pub(crate) name: Option<String>,
    /// The principal who receives the permissions.
    pub(crate) grantee: Option<String>,
    /// A principal who may retire the grant.
    pub(crate) retiring: Option<String>,
    /// The AWS service that receives the permissions, as an alternative to `grantee`.
    pub(crate) grantee_service: Option<String>,
    /// An AWS service that may retire the grant, as an alternative to `retiring`.
    pub(crate) retiring_service: Option<String>,
    /// The account that created the grant.
    pub(crate) issuer: AccountId,
    pub(crate) operations: Vec<String>,
    pub(crate) constraints: GrantConstraints,
}

/// The conditions under which a grant applies. They can require pairs in the request's encryption context, or
/// that an AWS service calls on behalf of a given resource.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct GrantConstraints {
    #[serde(default, deserialize_with = "empty_as_none", skip_serializing_if = "Option::is_none")]
    pub(crate) encryption_context_subset: Option<BTreeMap<String, String>>,
    #[serde(default, deserialize_with = "empty_as_none", skip_serializing_if = "Option::is_none")]
    pub(crate) encryption_context_equals: Option<BTreeMap<String, String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) source_arn: Option<String>,
}

/// Deserializes a constraint, and treats an empty map as no constraint. Clients such as Terraform send an
/// empty map for the constraint that they don't use.
fn empty_as_none<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<BTreeMap<String, String>>, D::Error> {
    let pairs = Option::<BTreeMap<String, String>>::deserialize(deserializer)?;
    Ok(pairs.filter(|pairs| !pairs.is_empty()))
}

/// The record of an RSA key pair with which a caller wraps key material for an import. The key pair itself is
/// in KMS's own cluster.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct WrappingKey {
    /// A random ID in 32 hexadecimal digits. The import token is this ID, sealed.
    pub(crate) id: String,
    /// The KMS key into which the material will be imported.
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
    /// The reason for the state `FAILED`.
    pub(crate) error: Option<ConnectionError>,
    pub(crate) backing: Backing,
}

impl KeyStore {
    pub(crate) fn belongs_to(&self, account: &AccountId, region: &Region) -> bool {
        self.account == *account && self.region == *region
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.state == ConnectionState::Connected
    }

    /// Returns the ID of the cluster behind a CloudHSM key store, or `None` for an external key store.
    pub(crate) fn cluster_id(&self) -> Option<&str> {
        match &self.backing {
            Backing::Cluster { id, .. } => Some(id),
            Backing::Proxy(_) => None,
        }
    }

    /// Returns the proxy of an external key store, or `None` for a CloudHSM key store.
    pub(crate) fn proxy(&self) -> Option<&ProxyRecord> {
        match &self.backing {
            Backing::Cluster { .. } => None,
            Backing::Proxy(proxy) => Some(proxy),
        }
    }
}

/// The system behind a custom key store.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum Backing {
    /// A customer's CloudHSM cluster.
    Cluster {
        id: String,
        /// The CA certificate (trust anchor) with which the customer initialized the cluster, as PEM.
        anchor: String,
        /// The sealed password of `kmsuser`, the HSM user that KMS logs in as.
        password: Vec<u8>,
        /// The sealed password that KMS is about to set. If the change was interrupted, the cluster can have
        /// either this password or `password`.
        next_password: Option<Vec<u8>>,
    },
    /// The External Key Store (XKS) proxy in front of a customer's key manager.
    Proxy(ProxyRecord),
}

/// The address and the credentials of an external key store's XKS proxy.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ProxyRecord {
    /// `PUBLIC_ENDPOINT` or `VPC_ENDPOINT_SERVICE`.
    pub(crate) connectivity: String,
    pub(crate) endpoint: String,
    pub(crate) path: String,
    pub(crate) access_key: String,
    /// The sealed secret access key.
    pub(crate) secret_key: Vec<u8>,
    pub(crate) vpc_service: Option<String>,
    pub(crate) vpc_service_owner: Option<String>,
}

impl ProxyRecord {
    /// Returns whether AWS would reach the proxy through a VPC endpoint service instead of the internet.
    pub(crate) fn is_in_vpc(&self) -> bool {
        self.connectivity == "VPC_ENDPOINT_SERVICE"
    }
}

choices! {
    /// The state of KMS's connection to a custom key store.
    ConnectionState {
        /// The keys in the key store can be used.
        Connected = "CONNECTED",
        /// A caller has requested a connection, which the worker hasn't completed yet.
        Connecting = "CONNECTING",
        /// The last connection attempt failed.
        Failed = "FAILED",
        /// The key store has never been connected, or has been disconnected.
        Disconnected = "DISCONNECTED",
        /// A caller has requested a disconnection, which the worker hasn't completed yet.
        Disconnecting = "DISCONNECTING",
    }
    /// The reason why a key store couldn't be connected: its `ConnectionErrorCode`.
    ConnectionError {
        /// The cluster or the proxy rejects KMS's credentials.
        InvalidCredentials = "INVALID_CREDENTIALS",
        /// The key store's cluster no longer exists.
        ClusterNotFound = "CLUSTER_NOT_FOUND",
        /// No node of the cluster responds.
        NetworkErrors = "NETWORK_ERRORS",
        /// An unexpected error occurred, whose details are in the daemon's log.
        InternalError = "INTERNAL_ERROR",
        /// The cluster has no active HSM.
        InsufficientHsms = "INSUFFICIENT_CLOUDHSM_HSMS",
        /// Too many wrong passwords have locked `kmsuser`.
        UserLockedOut = "USER_LOCKED_OUT",
        /// The cluster has no crypto user `kmsuser`.
        UserNotFound = "USER_NOT_FOUND",
        /// Another client is logged in as `kmsuser`.
        UserLoggedIn = "USER_LOGGED_IN",
        /// The proxy's authorization rules deny KMS access.
        ProxyAccessDenied = "XKS_PROXY_ACCESS_DENIED",
        /// KMS can't reach the proxy, or the proxy can't reach its key manager.
        ProxyNotReachable = "XKS_PROXY_NOT_REACHABLE",
        /// The proxy's responses don't follow the XKS specification.
        ProxyInvalidResponse = "XKS_PROXY_INVALID_RESPONSE",
        /// The proxy has no API at the key store's URI path.
        ProxyInvalidConfiguration = "XKS_PROXY_INVALID_CONFIGURATION",
        /// The proxy didn't respond in time.
        ProxyTimedOut = "XKS_PROXY_TIMED_OUT",
        /// The TLS connection failed, for example because the proxy's certificate isn't valid for its host.
        ProxyInvalidTls = "XKS_PROXY_INVALID_TLS_CONFIGURATION",
    }
}
