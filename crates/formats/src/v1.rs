//! Record format 1, which Strongroom 0.1 wrote with postcard. This version only reads it, and converts it to
//! format 2. The structs of the same names in [`v2`] document the fields.
//!
//! postcard identifies fields and variants only by their position, so the definitions here must never change.
//! Only the conversions may.

mod cluster;
mod quirks;

use std::fmt;

use serde::Deserialize;
use serde::de::{DeserializeOwned, Deserializer, Error, Visitor};
use strongroom_model::{AttributeType, Attributes, Blob, Value as ModelValue};

pub(crate) use cluster::{Backup, BackupHeader, Cluster, Count, Members, Missed, State};

use crate::v2;
use quirks::Quirks;

/// Decodes exactly one value. Returns `None` if the bytes are invalid, or if bytes remain after the value.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    match postcard::take_from_bytes(bytes) {
        Ok((content, [])) => Some(content),
        _ => None,
    }
}

/// A record of the state that all nodes share.
#[derive(Deserialize)]
pub(crate) enum Record {
    Policy(Policy),
    User(User),
    Object(Object),
    Revocation {
        expires: u64,
    },
    Token(QuorumToken),
    /// One node's count of a user's consecutive failed logins.
    Failures(u32),
    Identity(Identity),
    ClientTrust(ClientTrust),
}

#[derive(Deserialize)]
pub(crate) struct Policy {
    label: String,
    profile: Profile,
    hsm: HsmType,
    mode: Mode,
    quirks: Quirks,
    default_user: Option<String>,
    quorum: QuorumSettings,
}

#[derive(Deserialize)]
enum Profile {
    Standard,
    CloudHsm,
    Strict,
}

#[derive(Deserialize)]
enum HsmType {
    Hsm1,
    Hsm2m,
}

#[derive(Deserialize)]
enum Mode {
    Fips,
    NonFips,
}

#[derive(Deserialize)]
struct QuorumSettings {
    user: u8,
    quorum: u8,
    cluster: u8,
    generated: u32,
    approved: u32,
}

#[derive(Deserialize)]
enum Role {
    Admin,
    CryptoUser,
    UnactivatedAdmin,
    Appliance,
}

#[derive(Deserialize)]
pub(crate) struct User {
    password: String,
    epoch: u64,
    failures: u32,
    public_key: Option<Vec<u8>>,
    mfa: bool,
}

#[derive(Deserialize)]
pub(crate) struct Object {
    owner: Option<String>,
    share_with: Vec<String>,
    manage_quorum: u8,
    use_quorum: u8,
    attributes: Vec<(u64, Value)>,
    #[serde(with = "serde_bytes")]
    sealed: Vec<u8>,
}

/// The attributes of an object that are key material.
#[derive(Deserialize)]
pub(crate) struct KeyMaterial(Vec<(u64, Value)>);

/// An attribute's value.
#[derive(Deserialize)]
enum Value {
    Bool(bool),
    Ulong(u64),
    Bytes(Secret),
    Mechanisms(Vec<u64>),
    Template(Vec<(u64, Value)>),
}

#[derive(Deserialize)]
enum Service {
    User,
    Quorum,
    Cluster,
    KeyManagement,
    KeyUsage,
}

#[derive(Deserialize)]
pub(crate) struct QuorumToken {
    role: Role,
    user: String,
    instance: [u8; 16],
    service: Service,
    key: Option<u64>,
    created: u64,
    approved: Option<u64>,
}

#[derive(Deserialize)]
pub(crate) struct Identity {
    public_key_info: Vec<u8>,
    sealed: Vec<u8>,
    request: Option<Vec<u8>>,
    hsm: Option<Vec<u8>>,
    aws_hardware: Option<Vec<u8>>,
    manufacturer_hardware: Option<Vec<u8>>,
    cluster: Option<Vec<u8>>,
    trust_anchor: Option<Vec<u8>>,
}

#[derive(Deserialize)]
pub(crate) struct ClientTrust {
    anchors: Vec<TrustAnchor>,
    last: u32,
    enforced: bool,
}

#[derive(Deserialize)]
struct TrustAnchor {
    reference: u32,
    certificate: Vec<u8>,
}

/// Secret bytes, which are wiped on drop.
struct Secret(Blob);

impl<'de> Deserialize<'de> for Secret {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Bytes;

        impl Visitor<'_> for Bytes {
            type Value = Secret;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("bytes")
            }

            fn visit_bytes<E: Error>(self, bytes: &[u8]) -> Result<Secret, E> {
                Ok(Secret(Blob::from(bytes)))
            }
        }

        deserializer.deserialize_bytes(Bytes)
    }
}

impl From<Record> for v2::Record {
    fn from(record: Record) -> Self {
        match record {
            Record::Policy(policy) => Self::Policy(policy.into()),
            Record::User(user) => Self::User(user.into()),
            Record::Object(object) => Self::Object(object.into()),
            Record::Revocation { expires } => Self::Logout(v2::Logout { expires }),
            Record::Token(token) => Self::QuorumToken(token.into()),
            Record::Failures(count) => Self::Failures(count),
            Record::Identity(identity) => Self::Identity(identity.into()),
            Record::ClientTrust(trust) => Self::ClientTrust(trust.into()),
        }
    }
}

impl From<Policy> for v2::Policy {
    fn from(policy: Policy) -> Self {
        let QuorumSettings { user, quorum, cluster, generated, approved } = policy.quorum;
        Self {
            label: policy.label,
            profile: policy.profile.into(),
            hsm: match policy.hsm {
                HsmType::Hsm1 => v2::HsmType::Hsm1,
                HsmType::Hsm2m => v2::HsmType::Hsm2m,
            },
            mode: match policy.mode {
                Mode::Fips => v2::Mode::Fips,
                Mode::NonFips => v2::Mode::NonFips,
            },
            quirks: policy.quirks.into(),
            default_user: policy.default_user,
            quorum: v2::QuorumSettings { user, quorum, cluster, generated, approved },
            password_reset: None,
        }
    }
}

impl From<Profile> for v2::Profile {
    fn from(profile: Profile) -> Self {
        match profile {
            Profile::Standard => Self::Standard,
            Profile::CloudHsm => Self::CloudHsm,
            Profile::Strict => Self::Strict,
        }
    }
}

impl From<Role> for v2::Role {
    fn from(role: Role) -> Self {
        match role {
            Role::Admin => Self::Admin,
            Role::CryptoUser => Self::CryptoUser,
            Role::UnactivatedAdmin => Self::UnactivatedAdmin,
            Role::Appliance => Self::Appliance,
        }
    }
}

impl From<User> for v2::User {
    fn from(User { password, epoch, failures, public_key, mfa }: User) -> Self {
        Self { password, epoch, failures, public_key, mfa, never_locks: None, id: None }
    }
}

impl From<Object> for v2::Object {
    fn from(object: Object) -> Self {
        Self {
            owner: object.owner,
            share_with: object.share_with,
            manage_quorum: object.manage_quorum,
            use_quorum: object.use_quorum,
            attributes: to_attributes(object.attributes),
            // The encrypted key material carries its own format number, so it needs no conversion.
            key_material: object.sealed,
        }
    }
}

impl From<KeyMaterial> for v2::KeyMaterial {
    fn from(KeyMaterial(values): KeyMaterial) -> Self {
        Self(to_attributes(values))
    }
}

fn to_attributes(values: Vec<(u64, Value)>) -> Attributes {
    values.into_iter().map(|(attribute, value)| (AttributeType(attribute), ModelValue::from(value))).collect()
}

impl From<Value> for ModelValue {
    fn from(value: Value) -> Self {
        match value {
            Value::Bool(value) => Self::Bool(value),
            Value::Ulong(value) => Self::Ulong(value),
            Value::Bytes(Secret(value)) => Self::Bytes(value),
            Value::Mechanisms(mechanisms) => Self::Mechanisms(mechanisms),
            Value::Template(nested) => Self::Template(to_attributes(nested)),
        }
    }
}

impl From<QuorumToken> for v2::QuorumToken {
    fn from(token: QuorumToken) -> Self {
        let QuorumToken { role, user, instance, service, key, created, approved } = token;
        let service = match service {
            Service::User => v2::Service::User,
            Service::Quorum => v2::Service::Quorum,
            Service::Cluster => v2::Service::Cluster,
            Service::KeyManagement => v2::Service::KeyManagement,
            Service::KeyUsage => v2::Service::KeyUsage,
        };

        Self { role: role.into(), user, instance, service, key, created, approved, lifetimes: None }
    }
}

impl From<Identity> for v2::Identity {
    fn from(identity: Identity) -> Self {
        Self {
            public_key_info: identity.public_key_info,
            private_key: identity.sealed,
            request: identity.request,
            hsm: identity.hsm,
            aws_hardware: identity.aws_hardware,
            manufacturer_hardware: identity.manufacturer_hardware,
            cluster: identity.cluster,
            trust_anchor: identity.trust_anchor,
            next: None,
        }
    }
}

impl From<ClientTrust> for v2::ClientTrust {
    fn from(ClientTrust { anchors, last, enforced }: ClientTrust) -> Self {
        let anchors = anchors
            .into_iter()
            .map(|TrustAnchor { reference, certificate }| v2::TrustAnchor { reference, certificate })
            .collect();
        Self { anchors, last, enforced }
    }
}
