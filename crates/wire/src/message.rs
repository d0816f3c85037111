//! The handshake messages of a connection, and the envelope that carries each request.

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

/// Prints only the first four bytes, in hexadecimal.
impl fmt::Debug for InstanceId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0[..4].iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// Proof of a login, which a client presents in place of the password. A ticket is valid on every node of the
/// cluster, even after a restart. Until it expires, it's as secret as a password.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ticket {
    /// The expiry time, in seconds since the Unix epoch. The client renews the ticket well before then.
    pub expires: u64,
    /// The ticket's content, which only the cluster's nodes can create and decrypt.
    pub sealed: Blob,
}

/// Omits the ticket's content, which is secret.
impl fmt::Debug for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Ticket until {}", self.expires)
    }
}

/// The client's first message on a connection. Its encoding never changes, so that all versions can read it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Hello {
    /// The highest protocol that the client speaks.
    pub protocol: u16,
    /// The identifier of the connecting process.
    pub instance: InstanceId,
    /// The identifier of the process that initialized the module, before any forks. That process and its
    /// forked children share their session objects. In a process that wasn't forked, this equals `instance`.
    pub process_group: InstanceId,
    /// The number of nodes that must have a token key when it's created or used.
    pub availability: Availability,
    /// Whether the client can use shared memory. Nodes ignore this flag over TCP.
    pub memory_channel: bool,
}

impl Hello {
    /// Creates the `Hello` of a process that wasn't forked, with default settings.
    pub fn new(instance: InstanceId) -> Self {
        let availability = Availability::default();
        Self { protocol: PROTOCOL, instance, process_group: instance, availability, memory_channel: false }
    }
}

/// The number of nodes that must have a token (persistent) key when it's created or used.
///
/// AWS CloudHSM's client requires two unless its configuration says otherwise (AWS CloudHSM User Guide,
/// "Key synchronization and durability settings in AWS CloudHSM":
/// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/manage-key-sync.html>).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Availability {
    /// Two nodes with the `cloudhsm` profile, and one node otherwise. The node resolves this default, because
    /// the client doesn't know the profile before the [`Welcome`].
    #[default]
    ByProfile,
    /// At least two nodes must have the key.
    TwoNodes,
    /// A single node with the key is enough.
    OneNode,
}

impl Availability {
    /// Returns whether two nodes must have a token key in a cluster with the given profile.
    pub const fn needs_two_nodes(self, profile: Profile) -> bool {
        match self {
            Self::ByProfile => matches!(profile, Profile::CloudHsm),
            Self::TwoNodes => true,
            Self::OneNode => false,
        }
    }
}

/// The node's response to a [`Hello`] that it rejects, for example because the client is too old. Its
/// encoding never changes, so that all versions can read it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Rejection {
    /// The code that the client's PKCS#11 function returns.
    pub code: ReturnCode,
    /// The reason for the rejection, for the user.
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

/// The node's response to a [`Hello`] that it accepts. It's encoded as a `Result<Welcome, Rejection>`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Welcome {
    /// The node that accepted the connection.
    pub node: NodeId,
    /// Information about the cluster.
    pub cluster: ClusterInfo,
    /// Whether the file descriptor of a [`SharedMemoryChannel`](crate::SharedMemoryChannel) accompanies this
    /// message. If so, the client responds with one byte: 1 if it uses the shared memory, and 0 if not.
    pub memory_channel: bool,
}

/// A node of the cluster and its addresses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The node's number.
    pub node: NodeId,
    /// The path of the node's Unix socket. It's empty in responses to clients that use TCP.
    pub socket: String,
    /// The node's address for TLS over TCP, as `IP:PORT`, if it has one.
    pub address: Option<String>,
}

/// The information about a cluster that is available without a login. The module derives `CK_SLOT_INFO` and
/// `CK_TOKEN_INFO` from it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterInfo {
    /// The cluster's name, which is also the token's label until `C_InitToken` sets a different label.
    pub name: String,
    /// The token's label, at most 32 bytes.
    pub label: String,
    /// The token's serial number: 16 hexadecimal digits, generated when the cluster was created.
    ///
    /// Restoring a backup over the cluster appends 16 more digits, so that clients discard their cached
    /// state. Every version of the module copies only the first 16 into `CK_TOKEN_INFO`, which has no space
    /// for more. See [`strongroom_model::split_serial`].
    pub serial: String,
    /// The cluster's profile, which is the set of rules that it enforces.
    pub profile: Profile,
    /// The kind of HSM that the cluster emulates with the `cloudhsm` profile.
    pub cloudhsm_options: CloudHsmOptions,
    /// Whether the token is initialized, which means that it has an officer (a user with the role `admin`).
    pub initialized: bool,
    /// The user who is logged in by a PIN without a `user:` prefix, if any. With the `standard` profile, this
    /// is the first crypto user.
    pub default_user: Option<UserName>,
    /// Whether the default user's most recent logins failed.
    pub default_user_failing: bool,
    /// Whether one more failed login locks the default user.
    pub default_user_final_try: bool,
    /// Whether the default user is locked.
    pub default_user_locked: bool,
    /// The minimum length of a password, in bytes.
    pub min_password: u32,
    /// The maximum length of a password, in bytes.
    pub max_password: u32,
    /// The cluster's nodes and their addresses.
    pub members: Vec<Member>,
    /// The membership epoch, which grows whenever `members` changes.
    pub epoch: u64,
    /// Whether each node is limited to the capacity of a real HSM. If so, a client moves on to the next node
    /// after every request, to spread the load.
    pub is_limited: bool,
}

impl ClusterInfo {
    /// Returns the profile together with its options.
    pub fn profile_settings(&self) -> ProfileSettings {
        ProfileSettings::new(self.profile, self.cloudhsm_options)
    }
}

/// A change of the connection's login, which applies to the enclosing request and to all later ones.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Attach {
    /// Logs the connection in as the ticket's user.
    Ticket(Ticket),
    /// Leaves the connection without a login.
    Nobody,
}

/// An [`Envelope`] or a [`Reply`](crate::Reply), together with the request's sequence number. The number
/// keeps a client from treating a late reply as the reply to another request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Numbered<T> {
    /// The number of the request on its connection, in little-endian order. It always takes four bytes, so
    /// that [`renumber`](crate::renumber) can change it in an encoded frame.
    pub number: [u8; 4],
    /// The request or the reply.
    pub message: T,
}

impl<T> Numbered<T> {
    /// Wraps a message with its sequence number.
    pub const fn new(number: u32, message: T) -> Self {
        Self { number: number.to_le_bytes(), message }
    }

    /// Returns the sequence number as an integer.
    pub const fn number(&self) -> u32 {
        u32::from_le_bytes(self.number)
    }
}

/// A request with its login and session.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Envelope {
    /// A change of the connection's login, if that login differs from the client's.
    pub attach: Option<Attach>,
    /// The client's ID for the PKCS#11 session. The node deletes the session's objects when the session is
    /// closed.
    pub session: u64,
    /// Rarely needed additions, such as quorum approvals and the ACL of a new key.
    pub extras: Option<Box<Extras>>,
    /// The operation that the node should execute.
    pub request: Request,
}
