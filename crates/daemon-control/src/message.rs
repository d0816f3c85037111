//! The messages of the control socket.

use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use strongroom_daemon_home::{AwsApi, ListedFile};
use strongroom_model::{Blob, CloudHsmOptions, HsmType, NodeId, Profile, Role, UserName};
use strongroom_wire::QuorumSettings;

use super::backup::{BackupCommand, BackupInfo, KeyCopies, Part, RotatedKeys, VerifiedBackup};
use super::fault_plan::{
    CallOrigin, FailedCall, FaultPlanCommand, FaultPlanStatus, MonitorStatus, ObjectSummary, RecordedCalls,
};
use super::machines::{Invited, StoreSettings};
use super::problem::ClusterTroubles;
use super::problem::Trouble;
use super::restore::Restored;
use super::seed::{SeedKms, SeededKms};
use super::status::{ClusterStatus, Slots, Status};
use super::unfired::UnfiredFaults;

pub use strongroom_cluster::{Certificates as ClusterCertificates, Officers, RENEWAL_PERIOD, Renewal};

/// The version of these messages. A command and a daemon with different versions return an error.
pub(crate) const VERSION: u16 = 13;
/// The greatest length of a request, in bytes. Responses can have the length of a frame, because they list
/// thousands of backups.
pub(crate) const MAX_REQUEST: usize = 1024 * 1024;

/// A request of a command. The type of the response is named with each.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ControlRequest {
    /// Returns the daemon's status: [`ControlResponse::Status`].
    Status,
    /// Creates a cluster and serves it: [`ControlResponse::Created`].
    CreateCluster(CreateCluster),
    /// Injects a fault into a node, or ends one: [`ControlResponse::Cluster`].
    Fault {
        /// The cluster's name.
        cluster: String,
        /// The node.
        node: NodeId,
        /// The fault.
        fault: Fault,
    },
    /// Adds a node to a cluster: [`ControlResponse::Added`].
    AddNode {
        /// The cluster's name.
        cluster: String,
    },
    /// Removes a node after its calls have ended: [`ControlResponse::Cluster`].
    RemoveNode {
        /// The cluster's name.
        cluster: String,
        /// The node.
        node: NodeId,
    },
    /// Returns the last record of each audit log: [`ControlResponse::AuditHeads`].
    AuditHeads,
    /// Manages backups: see [`BackupCommand`].
    Backup(BackupCommand),
    /// Replaces the root keys: [`ControlResponse::RotatedKeys`].
    RotateRootKeys {
        /// The new keys; `None` for random ones.
        keys: Option<KeyCopies>,
        /// Whether to give up the keys to which another machine has rotated.
        force: bool,
    },
    /// Serves a store in the home directory that doesn't match its commit marker: [`ControlResponse::Status`].
    AcceptStore(Part),
    /// Opens at once what waits for space or a permission: [`ControlResponse::Status`].
    RetryUnserved,
    /// Trusts the system's clock after a jump: [`ControlResponse::Status`].
    ConfirmClock,
    /// Returns the key that checks audit logs, because a command may have no access to the root keys:
    /// [`ControlResponse::AuditKey`].
    AuditKey,
    /// Returns a cluster's certificates: [`ControlResponse::Certificates`].
    Certificates {
        /// The cluster's name.
        cluster: String,
    },
    /// Installs the certificate that the customer signed for a cluster: [`ControlResponse::Certificates`].
    Initialize {
        /// The cluster's name.
        cluster: String,
        /// The certificate, as PEM.
        signed_cert: String,
        /// The customer's own certificate, which signed it, as PEM.
        trust_anchor: String,
    },
    /// Renews a cluster's certificate: [`ControlResponse::Certificates`]. With a customer's authority, it
    /// only prepares the request.
    RenewCertificate {
        /// The cluster's name.
        cluster: String,
        /// What else changes.
        renewal: Renewal,
    },
    /// Sets a user's password, and unlocks the user: [`ControlResponse::Cluster`].
    ResetPassword(ResetPassword),
    /// Returns whether a cluster was created to allow that: [`ControlResponse::HasPasswordReset`].
    HasPasswordReset {
        /// The cluster's name.
        cluster: String,
    },
    /// Replaces a cluster's masking key: [`ControlResponse::Cluster`].
    RotateMaskingKey {
        /// The cluster's name.
        cluster: String,
    },
    /// Deletes a cluster after a last backup: [`ControlResponse::Backup`].
    DeleteCluster {
        /// The cluster's name.
        cluster: String,
    },
    /// Starts listening for TLS on a cluster's nodes: [`ControlResponse::Cluster`].
    Listen {
        /// The cluster's name.
        cluster: String,
    },
    /// Manages a cluster's fault plan: [`ControlResponse::FaultPlan`].
    FaultPlan {
        /// The cluster's name.
        cluster: String,
        /// What to do.
        command: FaultPlanCommand,
    },
    /// Limits each node of a cluster to the capacity of one HSM of a type, until the daemon stops:
    /// [`ControlResponse::Cluster`].
    LimitCapacity {
        /// The cluster's name.
        cluster: String,
        /// The type; `None` ends the limit.
        hsm_type: Option<HsmType>,
    },
    /// Records calls, and returns them: [`ControlResponse::Calls`].
    Calls {
        /// The cluster's name.
        cluster: String,
        /// The number of the first call, from an earlier response; `None` begins with the next call.
        from: Option<u64>,
    },
    /// Starts the console and the server for metrics, unless they run: [`ControlResponse::Monitor`].
    Monitor {
        /// The address of the console, if it's wanted.
        console: Option<SocketAddr>,
        /// The address of the metrics, if they are wanted.
        metrics: Option<SocketAddr>,
    },
    /// Puts new clusters into etcd from now on: [`ControlResponse::Status`].
    UseEtcd(StoreSettings),
    /// Moves a cluster to etcd, or back into the home directory: [`ControlResponse::Cluster`].
    MoveStore {
        /// The cluster's name.
        cluster: String,
        /// Whether to move it to etcd.
        to_etcd: bool,
    },
    /// Creates an invitation for another machine: [`ControlResponse::Invited`].
    Invite,
    /// Stops the daemon after the calls that it has: [`ControlResponse::Ending`], which comes before that.
    Shutdown,
    /// Returns the token objects of all users, if the daemon allows fault plans:
    /// [`ControlResponse::Objects`].
    Objects {
        /// The cluster's name.
        cluster: String,
    },
    /// Returns some token keys of all users, for completion: [`ControlResponse::Objects`]. They are sorted by
    /// label, or else by handle. The last of them is the last of all that fit, so they have the same
    /// beginning in common as all that fit.
    Keys {
        /// The cluster's name.
        cluster: String,
        /// Whether `begins` is about labels. Otherwise it's about key references.
        by_label: bool,
        /// What the keys begin with.
        begins: String,
    },
    /// Returns what is wrong with each cluster: [`ControlResponse::Troubles`].
    Troubles,
    /// Stops the console, and forgets its address and its token: [`ControlResponse::Monitor`].
    StopConsole,
    /// Returns whether the daemon hashes passwords at the lowest cost:
    /// [`ControlResponse::FastPasswordHashes`]. It isn't part of [`Status`], whose encoding older commands
    /// and daemons rely on.
    FastPasswordHashes,
    /// Deletes a cluster that can't be served, and keeps its files: [`ControlResponse::SetAside`].
    DeleteUnserved {
        /// The cluster's name.
        cluster: String,
    },
    /// Creates a cluster whose token has another label than its name: [`ControlResponse::Created`].
    CreateLabeledCluster {
        /// The cluster.
        cluster: CreateCluster,
        /// The label.
        label: String,
    },
    /// Returns the last calls that failed, the oldest first: [`ControlResponse::FailedCalls`].
    FailedCalls {
        /// The cluster's name.
        cluster: String,
        /// The most calls.
        limit: u16,
    },
    /// Has no effect, but older commands send it: [`ControlResponse::Status`].
    ReportRefusals,
    /// Lets all clients of a cluster cause its faults, until the daemon stops: [`ControlResponse::FaultPort`].
    AllowRemoteFaults {
        /// The cluster's name.
        cluster: String,
        /// The port for clients that use TLS; 0 selects a free one.
        port: u16,
    },
    /// Returns whether the AWS APIs also speak TLS: [`ControlResponse::ServesHttps`].
    ServesHttps,
    /// Appends all AWS calls to a recording, if the daemon allows fault plans: [`ControlResponse::Status`].
    RecordAwsCalls {
        /// The absolute path of the recording.
        file: PathBuf,
    },
    /// Returns what the AWS APIs have, if the daemon allows fault plans: [`ControlResponse::AwsResources`].
    AwsResources,
    /// Does the same as [`Self::AllowRemoteFaults`], and also allows faults that affect other clusters and
    /// the AWS APIs.
    AllowDaemonWideFaults {
        /// The cluster's name.
        cluster: String,
        /// The port for clients that use TLS; 0 selects a free one.
        port: u16,
    },
    /// Returns whether any client has used the daemon since its start, or since the last such request:
    /// [`ControlResponse::IsUsed`].
    IsUsed,
    /// Returns the unfired faults of ended and suspended plans: [`ControlResponse::UnfiredFaults`].
    UnfiredFaults,
    /// Creates the KMS keys of a seed file, if the daemon allows fault plans: [`ControlResponse::SeededKms`].
    SeedKms(SeedKms),
    /// Creates a cluster whose officers have approval keys: [`ControlResponse::Created`].
    CreateClusterWithOfficers {
        /// The cluster.
        cluster: CreateCluster,
        /// The token's label, unless it's the cluster's name.
        label: Option<String>,
        /// The officers and their quorum.
        officers: Officers,
    },
    /// Compares a password with a user's hash: [`ControlResponse::PasswordCheck`]. Unlike a login, a wrong
    /// password can't lock the user.
    CheckPassword {
        /// The cluster's name.
        cluster: String,
        /// The user's role.
        role: Role,
        /// The user's name.
        user: UserName,
        /// The password; `None` asks only whether the user exists.
        password: Option<Blob>,
    },
    /// Returns a cluster's quorum values: [`ControlResponse::QuorumSettings`].
    QuorumSettings {
        /// The cluster's name.
        cluster: String,
    },
    /// Says that a command is about to write a file, which may be lost: [`ControlResponse::Done`].
    NoteWriting(ListedFile),
    /// Records the slots that `client.toml` has now, and returns the record: [`ControlResponse::Slots`].
    Slots,
    /// Hides a cluster from applications, or lets it get a slot again: [`ControlResponse::Done`].
    SetHidden {
        /// The cluster's name.
        cluster: String,
        /// Whether to hide it.
        is_hidden: bool,
    },
    /// Returns which of KMS and Private CA have keys but aren't served: [`ControlResponse::Apis`].
    InactiveApis,
    /// As [`Self::FailedCalls`], with where each call came from: [`ControlResponse::FailedCallsWithOrigins`].
    FailedCallsWithOrigins {
        /// The cluster's name.
        cluster: String,
        /// The most calls.
        limit: u16,
    },
    /// Returns the key that an officer has registered for approvals: [`ControlResponse::ApprovalKey`].
    ApprovalKey {
        /// The cluster's name.
        cluster: String,
        /// The officer's name.
        officer: UserName,
    },
}

/// A fault to inject into a node, for testing applications. All faults end when the daemon stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fault {
    /// Stops the node at once, as a crash does: connections break, and session objects and multi-part
    /// operations are lost.
    Stop,
    /// Starts the node again. Its other faults continue.
    Start,
    /// Disconnects the node from its cluster. Clients still reach it.
    Cut,
    /// Connects the node to its cluster again.
    Heal,
    /// Delays each answer; 0 ends this.
    Delay {
        /// Milliseconds, at most 60,000.
        ms: u32,
    },
    /// Breaks the connections of some calls, before or after the node carries them out; 0 ends this.
    Drop {
        /// The share of calls, in percent.
        percent: u8,
    },
    /// Answers some calls with `CKR_FUNCTION_FAILED` and the response code 187, which CloudHSM uses for
    /// "busy"; 0 ends this.
    Throttle {
        /// The share of calls, in percent.
        percent: u8,
    },
    /// Accepts connections and requests, and never answers.
    Hang,
    /// Ends all faults of the node.
    Clear,
}

/// The parameters of a new cluster.
#[derive(Clone, Serialize, Deserialize)]
pub struct CreateCluster {
    /// Its name, which is also the token's first label: 1 to 32 letters, digits, `_` or `-`.
    pub name: String,
    /// The number of nodes, from 1 to [`strongroom_model::limits::MAX_NODES`].
    pub nodes: u16,
    /// Its profile.
    pub profile: Profile,
    /// The HSM type, mode and quirks that it emulates under the profile `cloudhsm`.
    pub cloudhsm_options: CloudHsmOptions,
    /// The password of the officer `admin`. It's `None` exactly if `uninitialized` is set.
    pub officer_password: Option<Blob>,
    /// Crypto users and their passwords. The first is the default user.
    pub crypto_users: Vec<(UserName, Blob)>,
    /// Whether to create no users, so that `C_InitToken` creates the officer.
    pub uninitialized: bool,
    /// Whether the daemon's owner may reset passwords; `None` for the profile's default.
    pub password_reset: Option<bool>,
    /// Whether the customer's authority signs the cluster's certificate. Otherwise the authority in the home
    /// directory does.
    pub own_ca: bool,
}

impl fmt::Debug for CreateCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CreateCluster")
            .field("name", &self.name)
            .field("nodes", &self.nodes)
            .field("profile", &self.profile)
            .field("uninitialized", &self.uninitialized)
            .finish_non_exhaustive()
    }
}

/// A password that the daemon's owner sets.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ResetPassword {
    /// The cluster's name.
    pub cluster: String,
    /// The user's role.
    pub role: Role,
    /// The user's name.
    pub user: UserName,
    /// The new password.
    pub password: Blob,
    /// Whether to remove the user's second factor.
    pub deregister_mfa: bool,
}

/// The response of the daemon.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ControlResponse {
    /// The daemon's status.
    Status(Status),
    /// The status of the new cluster, whose nodes listen.
    Created(ClusterStatus),
    /// The status of the cluster after the change.
    Cluster(ClusterStatus),
    /// A node was added, and it listens.
    Added {
        /// Its number.
        node: NodeId,
        /// The cluster's new status.
        cluster: ClusterStatus,
    },
    /// The last record of each audit log.
    AuditHeads(Vec<AuditHead>),
    /// The backup after the change.
    Backup(Box<BackupInfo>),
    /// Backups, the oldest first.
    Backups(Vec<BackupInfo>),
    /// The plan and the result of a restore.
    Restored(Box<Restored>),
    /// Where the parts of the installation disagree.
    Disagreements(Vec<Trouble>),
    /// The root keys were replaced.
    RotatedKeys(RotatedKeys),
    /// The key that checks audit logs.
    AuditKey(Blob),
    /// The content of an image that is intact.
    Verified(VerifiedBackup),
    /// A cluster's certificates.
    Certificates(ClusterCertificates),
    /// Whether a cluster was created to allow resets of passwords.
    HasPasswordReset(bool),
    /// The state of the fault plan after the change.
    FaultPlan(FaultPlanStatus),
    /// Recorded calls.
    Calls(RecordedCalls),
    /// The addresses of the console and of the metrics.
    Monitor(MonitorStatus),
    /// An invitation for another machine.
    Invited(Invited),
    /// The daemon is stopping.
    Ending {
        /// The process to wait for.
        pid: u32,
    },
    /// The token objects of a cluster, by handle.
    Objects(Vec<ObjectSummary>),
    /// The troubles of all clusters, those with the worst first.
    Troubles(Vec<ClusterTroubles>),
    /// Whether the daemon hashes passwords at the lowest cost.
    FastPasswordHashes(bool),
    /// The folder that files were moved to.
    SetAside(PathBuf),
    /// Calls that failed.
    FailedCalls(Vec<FailedCall>),
    /// The port for remote faults; `None` if the nodes have no addresses.
    FaultPort(Option<u16>),
    /// Whether the AWS APIs also speak TLS.
    ServesHttps(bool),
    /// The kind and the name of each resource.
    AwsResources(Vec<(String, String)>),
    /// Whether an application has connected to a node, or called an AWS API.
    IsUsed(bool),
    /// Faults that never fired.
    UnfiredFaults(UnfiredFaults),
    /// Where the keys of a seed file are.
    SeededKms(SeededKms),
    /// The result of comparing a password.
    PasswordCheck(PasswordCheck),
    /// A cluster's quorum values.
    QuorumSettings(QuorumSettings),
    /// The request has no result.
    Done,
    /// The record of the slots.
    Slots(Slots),
    /// AWS APIs.
    Apis(Vec<AwsApi>),
    /// Failed calls, each with its origin.
    FailedCallsWithOrigins(Vec<(FailedCall, CallOrigin)>),
    /// A public key, as SubjectPublicKeyInfo in DER; `None` if the officer has none, or doesn't exist.
    ApprovalKey(Option<Vec<u8>>),
}

/// The result of comparing a password with a user's hash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PasswordCheck {
    /// The user has this password.
    Right,
    /// The user exists, but has another password.
    Wrong,
    /// The cluster has no such user.
    NoUser,
}

/// The end of an audit log that a daemon writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditHead {
    /// The cluster.
    pub cluster: String,
    /// The node.
    pub node: NodeId,
    /// The name of the stream.
    pub hsm: String,
    /// The sequence number and the hexadecimal hash of the last record; `None` if there is none.
    pub last: Option<(u64, String)>,
}

/// Why the daemon didn't carry out a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RequestError {
    /// A cluster with this name exists. It wasn't changed.
    Exists,
    /// The message for the user: what failed, why, and what to do.
    Failed(String),
}

impl RequestError {
    pub(crate) fn other_version() -> Self {
        Self::Failed(
            "the command has another version than the daemon: use the version that the daemon has".to_owned(),
        )
    }
}

/// A message after the version of the protocol, which is first in all versions.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Versioned<T> {
    pub(crate) version: u16,
    pub(crate) body: T,
}
