//! The first messages of a connection, and the envelope of each request.

use std::fmt;

use serde::{Deserialize, Serialize};
use strongroom_model::{
    Blob, CloudHsmOptions, Error, NodeId, Profile, ProfileSettings, ReturnCode, UserName,
};

use crate::protocol::PROTOCOL;
use crate::quorum::Extras;
use crate::request::Request;

/// The random identifier of a client instance: a process that loaded the module, or a forked child of it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct InstanceId(pub [u8; 16]);

impl fmt::Debug for InstanceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0[..4].iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// Proof of a login, valid on every node of the cluster, also after a restart. Only nodes can create and read
/// tickets. Until it expires, a ticket is as secret as a password.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ticket {
    /// When the ticket expires, in seconds since 1970. The client renews it long before.
    pub expires: u64,
    /// The content, encrypted for the nodes.
    pub sealed: Blob,
}

impl fmt::Debug for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Ticket until {}", self.expires)
    }
}

/// The first message on a connection. It never changes, so that all versions can read it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Hello {
    /// The highest protocol that the client speaks.
    pub protocol: u16,
    /// The client.
    pub instance: InstanceId,
    /// The process that initialised the module, before any forks. Its forked children share its session objects.
    /// Equal to `instance` in that process.
    pub process_group: InstanceId,
    /// The number of nodes that must have a token key when it's created or used.
    pub availability: Availability,
    /// True if the client supports shared memory. Without effect over TCP.
    pub memory_channel: bool,
}

impl Hello {
    /// Returns the message of a process that wasn't forked, with default settings.
    pub fn new(instance: InstanceId) -> Self {
        let availability = Availability::default();
        Self { protocol: PROTOCOL, instance, process_group: instance, availability, memory_channel: false }
    }
}

/// The number of nodes that must have a token key when it's created or used. AWS CloudHSM's client requires two
/// unless its configuration says otherwise (AWS CloudHSM User Guide, "Key synchronization and durability settings in
/// AWS CloudHSM": <https://docs.aws.amazon.com/cloudhsm/latest/userguide/manage-key-sync.html>).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Availability {
    /// The default of the cluster's profile, which the client doesn't know before the [`Welcome`]: two under
    /// `cloudhsm`, otherwise one.
    #[default]
    ByProfile,
    /// Two nodes.
    TwoNodes,
    /// One node.
    OneNode,
}

impl Availability {
    /// Reports whether a cluster with this profile requires two nodes.
    pub const fn needs_two_nodes(self, profile: Profile) -> bool {
        match self {
            Self::ByProfile => matches!(profile, Profile::CloudHsm),
            Self::TwoNodes => true,
            Self::OneNode => false,
        }
    }
}

/// The answer to the [`Hello`] of a client that the node rejects, for example because of its version. This message never changes, so
/// that all versions can read it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Rejection {
    /// The return code of the PKCS#11 function.
    pub code: ReturnCode,
    /// The message.
    pub message: String,
}

impl From<Error> for Rejection {
    fn from(Error { code, message, .. }: Error) -> Self {
        Self { code, message }
    }
}

impl From<Rejection> for Error {
    fn from(Rejection { code, message }: Rejection) -> Self {
        Self::new(code, message)
    }
}

/// The answer to the [`Hello`] of a client that the node accepts. The node sends `Result<Welcome, Rejection>`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Welcome {
    /// The node that answers.
    pub node: NodeId,
    /// Information about the cluster.
    pub cluster: ClusterInfo,
    /// True if the descriptor of a [`SharedMemoryChannel`](crate::SharedMemoryChannel) comes with this message. The
    /// client then sends one byte: 1 if it uses the memory, 0 if not.
    pub memory_channel: bool,
}

/// A node of the cluster and its addresses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The node's number.
    pub node: NodeId,
    /// The path of its Unix socket; empty for clients that use TCP.
    pub socket: String,
    /// Its address for TLS over TCP, as `IP:PORT`; `None` if it has none.
    pub address: Option<String>,
}

/// Information about a cluster that needs no login. The module derives the information of slot and token from it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterInfo {
    /// The cluster's name. It's the token's label until `C_InitToken` sets another.
    pub name: String,
    /// The token's label, at most 32 bytes.
    pub label: String,
    /// The token's serial number: 16 hexadecimal digits, generated when the cluster was created. After a
    /// restore in place, 16 more follow, so that clients drop what they know. `CK_TOKEN_INFO` has room for
    /// only the first 16, in every version of the module. See [`strongroom_model::split_serial`].
    pub serial: String,
    /// The cluster's profile.
    pub profile: Profile,
    /// The kind of HSM that it emulates under `cloudhsm`.
    pub cloudhsm_options: CloudHsmOptions,
    /// True if the token is initialised, which means that there is an officer.
    pub initialized: bool,
    /// The user for a PIN without a colon: under `standard` the first crypto user. `None` if there is no such user.
    pub default_user: Option<UserName>,
    /// True if the last logins of the default user failed.
    pub default_user_failing: bool,
    /// True if one more failed login locks the default user.
    pub default_user_final_try: bool,
    /// True if the default user is locked.
    pub default_user_locked: bool,
    /// The shortest password, in bytes.
    pub min_password: u32,
    /// The longest password, in bytes.
    pub max_password: u32,
    /// The nodes.
    pub members: Vec<Member>,
    /// The number of the last change of members.
    pub epoch: u64,
    /// True if each node has only the capacity of an HSM. A client then sends each request to the next node.
    pub is_limited: bool,
}

impl ClusterInfo {
    /// Returns the profile together with its options.
    pub fn profile_settings(&self) -> ProfileSettings {
        ProfileSettings::new(self.profile, self.cloudhsm_options)
    }
}

/// A new login for the connection. It applies from this request on.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Attach {
    /// The login that the ticket proves.
    Ticket(Ticket),
    /// No login.
    Nobody,
}

/// An [`Envelope`] or a [`Reply`](crate::Reply) with the request's number. So a client never takes a late answer for
/// the answer to another request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Numbered<T> {
    /// The number of the request on its connection, in little-endian order. It always takes four bytes, so that
    /// [`renumber`](crate::renumber) can change it in an encoded frame.
    pub number: [u8; 4],
    /// The request or the answer.
    pub message: T,
}

impl<T> Numbered<T> {
    /// Adds a number to a message.
    pub const fn new(number: u32, message: T) -> Self {
        Self { number: number.to_le_bytes(), message }
    }

    /// Returns the number.
    pub const fn number(&self) -> u32 {
        u32::from_le_bytes(self.number)
    }
}

/// A request with its login and session.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Envelope {
    /// The client's login, if the connection doesn't have it yet.
    pub attach: Option<Attach>,
    /// The client's number of the PKCS#11 session. The node deletes its session objects when the session is closed.
    pub session: u64,
    /// Approvals, and the terms of a new key.
    pub extras: Option<Box<Extras>>,
    /// The request.
    pub request: Request,
}
