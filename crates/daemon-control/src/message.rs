//! The requests and responses of the control protocol.
//!
//! Variants are encoded by their position, so new ones go at the end, and related ones aren't always
//! adjacent.
//!
//! The *installation* is everything that a daemon stores: its clusters, the records of its AWS APIs, and its
//! configuration files. Each of those is a [`Part`]. Some requests are meant for tests, and work only if the
//! daemon's configuration allows fault plans.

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
use super::problem::{ClusterProblems, Problem};
use super::restore::Restored;
use super::seed::{SeedKms, SeededKms};
use super::status::{ClusterStatus, Slots, Status};
use super::unfired::UnfiredFaults;

pub use strongroom_cluster::{Certificates as ClusterCertificates, Officers, RENEWAL_PERIOD, Renewal};

/// The version of the control protocol. A request fails if the command and the daemon have different
/// versions.
pub(crate) const VERSION: u16 = 13;

/// A request from the `strongroom` command to the daemon. The documentation of each variant names the
/// [`ControlResponse`] that the daemon returns on success.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ControlRequest {
    /// Queries the status of the daemon and its clusters. Returns [`ControlResponse::Status`].
    Status,
    /// Creates a cluster and starts its nodes. Returns [`ControlResponse::Created`].
    CreateCluster(CreateCluster),
    /// Injects a fault into a node, or ends a fault. Returns [`ControlResponse::Cluster`].
    Fault {
        /// The cluster's name.
        cluster: String,
        /// The node that the fault applies to.
        node: NodeId,
        /// The fault to inject or to end.
        fault: Fault,
    },
    /// Adds a node to a cluster. Returns [`ControlResponse::Added`].
    AddNode {
        /// The cluster's name.
        cluster: String,
    },
    /// Removes a node after it has finished its current calls. Returns [`ControlResponse::Cluster`].
    RemoveNode {
        /// The cluster's name.
        cluster: String,
        /// The node to remove.
        node: NodeId,
    },
    /// Queries the last record of each audit log. Returns [`ControlResponse::AuditHeads`].
    AuditHeads,
    /// Creates, lists, restores or deletes backups. The response depends on the [`BackupCommand`].
    Backup(BackupCommand),
    /// Replaces the root keys, which encrypt all clusters and backups. Returns
    /// [`ControlResponse::RotatedKeys`].
    RotateRootKeys {
        /// The new keys, or `None` to generate random keys.
        keys: Option<KeyCopies>,
        /// Whether to proceed although another machine has already rotated to different keys. Those keys are
        /// then discarded.
        force: bool,
    },
    /// Makes the daemon serve a part although its store doesn't match its commit marker, the file that
    /// records the last acknowledged change. Returns [`ControlResponse::Status`].
    AcceptStore(Part),
    /// Immediately tries again to open the parts that are unavailable because of a full disk or a missing
    /// permission. Returns [`ControlResponse::Status`].
    RetryUnserved,
    /// Confirms that the system clock is correct after it has jumped. Returns [`ControlResponse::Status`].
    ConfirmClock,
    /// Queries the key that verifies audit logs, for a command that has no access to the root keys. Returns
    /// [`ControlResponse::AuditKey`].
    AuditKey,
    /// Queries a cluster's certificates. Returns [`ControlResponse::Certificates`].
    Certificates {
        /// The cluster's name.
        cluster: String,
    },
    /// Installs the certificate that the customer's CA has signed for a cluster. Returns
    /// [`ControlResponse::Certificates`].
    Initialize {
        /// The cluster's name.
        cluster: String,
        /// The cluster's signed certificate, as PEM.
        signed_cert: String,
        /// The certificate of the customer's CA, which has signed `signed_cert`, as PEM.
        trust_anchor: String,
    },
    /// Renews a cluster's certificate. If the customer's CA signs the certificate, the daemon only prepares
    /// the signing request. Returns [`ControlResponse::Certificates`].
    RenewCertificate {
        /// The cluster's name.
        cluster: String,
        /// The changes to make along with the renewal.
        renewal: Renewal,
    },
    /// Sets a user's password and unlocks the user. Returns [`ControlResponse::Cluster`].
    ResetPassword(ResetPassword),
    /// Queries whether a cluster was created to allow password resets. Returns
    /// [`ControlResponse::HasPasswordReset`].
    HasPasswordReset {
        /// The cluster's name.
        cluster: String,
    },
    /// Replaces the masking key, which encrypts a cluster's key material in its store. Returns
    /// [`ControlResponse::Cluster`].
    RotateMaskingKey {
        /// The cluster's name.
        cluster: String,
    },
    /// Creates a final backup of a cluster, and then deletes the cluster. Returns
    /// [`ControlResponse::Backup`].
    DeleteCluster {
        /// The cluster's name.
        cluster: String,
    },
    /// Makes a cluster's nodes listen for TLS clients. Returns [`ControlResponse::Cluster`].
    Listen {
        /// The cluster's name.
        cluster: String,
    },
    /// Loads, clears or queries a cluster's fault plan. The response depends on the [`FaultPlanCommand`].
    FaultPlan {
        /// The cluster's name.
        cluster: String,
        /// The operation on the plan.
        command: FaultPlanCommand,
    },
    /// Limits each node of a cluster to the throughput of one real HSM, until the daemon stops. Returns
    /// [`ControlResponse::Cluster`].
    LimitCapacity {
        /// The cluster's name.
        cluster: String,
        /// The type of HSM to imitate, or `None` to remove the limit.
        hsm_type: Option<HsmType>,
    },
    /// Starts or continues recording calls, and fetches the recorded calls. Returns
    /// [`ControlResponse::Calls`].
    Calls {
        /// The cluster's name.
        cluster: String,
        /// The sequence number of the first call to fetch, from [`RecordedCalls::next`] of the previous
        /// response. `None` starts with the next call that is recorded.
        from: Option<u64>,
    },
    /// Starts the console and the metrics server, unless they are already running. Returns
    /// [`ControlResponse::Monitor`].
    Monitor {
        /// The address for the console, or `None` not to start the console.
        console: Option<SocketAddr>,
        /// The address for the metrics server, or `None` not to start that server.
        metrics: Option<SocketAddr>,
    },
    /// Makes the daemon store all future clusters in etcd. Returns [`ControlResponse::Status`].
    UseEtcd(StoreSettings),
    /// Moves a cluster's store to etcd, or back to the data directory. Returns [`ControlResponse::Cluster`].
    MoveStore {
        /// The cluster's name.
        cluster: String,
        /// True to move the store to etcd, and false to move it to the data directory.
        to_etcd: bool,
    },
    /// Creates an invitation with which another machine can join. Returns [`ControlResponse::Invited`].
    Invite,
    /// Stops the daemon after it has finished its current calls. Returns [`ControlResponse::Ending`] without
    /// waiting for the daemon to exit.
    Shutdown,
    /// Lists the token objects of all users. The daemon must allow fault plans. Returns
    /// [`ControlResponse::Objects`].
    Objects {
        /// The cluster's name.
        cluster: String,
    },
    /// Lists the token keys of all users that match a prefix, for shell completion. Returns
    /// [`ControlResponse::Objects`], sorted by label if `by_label` is set, and otherwise by handle.
    ///
    /// A long list is truncated, but always ends with the last matching key. The truncated list therefore has
    /// the same common prefix as the full list, and the shell doesn't complete too much.
    Keys {
        /// The cluster's name.
        cluster: String,
        /// True if `begins` is the prefix of a label, and false if it's the prefix of a printed handle.
        by_label: bool,
        /// The prefix to match.
        begins: String,
    },
    /// Queries the current problems of the daemon and of each cluster. Returns [`ControlResponse::Troubles`].
    Troubles,
    /// Stops the console, and discards its saved address and access token. Returns
    /// [`ControlResponse::Monitor`].
    StopConsole,
    /// Queries whether the daemon hashes passwords at the lowest cost. Returns
    /// [`ControlResponse::FastPasswordHashes`].
    ///
    /// The flag isn't part of [`Status`], because older commands and daemons rely on the encoding of that
    /// type.
    FastPasswordHashes,
    /// Deletes a cluster that the daemon can't serve, and quarantines its files. Returns
    /// [`ControlResponse::SetAside`].
    DeleteUnserved {
        /// The cluster's name.
        cluster: String,
    },
    /// Creates a cluster whose token label differs from the cluster's name. Returns
    /// [`ControlResponse::Created`].
    CreateLabeledCluster {
        /// The parameters of the new cluster.
        cluster: CreateCluster,
        /// The token's label.
        label: String,
    },
    /// Lists the latest failed calls, oldest first. Returns [`ControlResponse::FailedCalls`].
    FailedCalls {
        /// The cluster's name.
        cluster: String,
        /// The maximum number of calls to return.
        limit: u16,
    },
    /// Has no effect, and exists only because older commands send it. Returns [`ControlResponse::Status`].
    ReportRefusals,
    /// Allows all clients of a cluster to inject faults into that cluster, until the daemon stops. Returns
    /// [`ControlResponse::FaultPort`].
    AllowRemoteFaults {
        /// The cluster's name.
        cluster: String,
        /// The port for clients that use TLS. 0 selects a free port.
        port: u16,
    },
    /// Queries whether the AWS APIs also accept HTTPS. Returns [`ControlResponse::ServesHttps`].
    ServesHttps,
    /// Makes the daemon append all AWS calls to a recording. The daemon must allow fault plans. Returns
    /// [`ControlResponse::Status`].
    RecordAwsCalls {
        /// The absolute path of the recording.
        file: PathBuf,
    },
    /// Lists the resources of the AWS APIs. The daemon must allow fault plans. Returns
    /// [`ControlResponse::AwsResources`].
    AwsResources,
    /// Works like [`Self::AllowRemoteFaults`], but also allows faults that affect other clusters and the AWS
    /// APIs.
    AllowDaemonWideFaults {
        /// The cluster's name.
        cluster: String,
        /// The port for clients that use TLS. 0 selects a free port.
        port: u16,
    },
    /// Queries whether any client has used the daemon since the previous `IsUsed` request, or since the
    /// daemon started. Returns [`ControlResponse::IsUsed`].
    IsUsed,
    /// Lists the faults that never fired in plans that have ended or are suspended. Returns
    /// [`ControlResponse::UnfiredFaults`].
    UnfiredFaults,
    /// Creates the KMS keys that a seed file declares. The daemon must allow fault plans. Returns
    /// [`ControlResponse::SeededKms`].
    SeedKms(SeedKms),
    /// Creates a cluster whose officers already have keys for approving quorum operations. Returns
    /// [`ControlResponse::Created`].
    CreateClusterWithOfficers {
        /// The parameters of the new cluster.
        cluster: CreateCluster,
        /// The token's label, or `None` to use the cluster's name.
        label: Option<String>,
        /// The officers to create, and how many of them must approve an operation.
        officers: Officers,
    },
    /// Checks a password against a user's password hash. Unlike a failed login, a wrong password here can't
    /// lock the user. Returns [`ControlResponse::PasswordCheck`].
    CheckPassword {
        /// The cluster's name.
        cluster: String,
        /// The user's role.
        role: Role,
        /// The user's name.
        user: UserName,
        /// The password to check, or `None` to check only whether the user exists.
        password: Option<Blob>,
    },
    /// Queries how many approvals each kind of operation needs in a cluster. Returns
    /// [`ControlResponse::QuorumSettings`].
    QuorumSettings {
        /// The cluster's name.
        cluster: String,
    },
    /// Notifies the daemon that the command is about to write a file that the daemon monitors for loss. If
    /// the existing file is missing or corrupt, the daemon records that first, so that the new file doesn't
    /// hide the loss. Returns [`ControlResponse::Done`].
    NoteWriting(ListedFile),
    /// Makes the daemon record which cluster is in which slot of `client.toml`. Returns that record as
    /// [`ControlResponse::Slots`].
    Slots,
    /// Hides a cluster from applications, or allows the cluster to get a slot again. Returns
    /// [`ControlResponse::Done`].
    SetHidden {
        /// The cluster's name.
        cluster: String,
        /// True to hide the cluster, and false to make it visible again.
        is_hidden: bool,
    },
    /// Queries which of KMS and Private CA have keys but aren't being served. Returns
    /// [`ControlResponse::Apis`].
    InactiveApis,
    /// Works like [`Self::FailedCalls`], but also reports where each call came from. Returns
    /// [`ControlResponse::FailedCallsWithOrigins`].
    FailedCallsWithOrigins {
        /// The cluster's name.
        cluster: String,
        /// The maximum number of calls to return.
        limit: u16,
    },
    /// Queries the public key that an officer has registered for approvals. Returns
    /// [`ControlResponse::ApprovalKey`].
    ApprovalKey {
        /// The cluster's name.
        cluster: String,
        /// The officer's name.
        officer: UserName,
    },
}

/// A fault to inject into a node, or the end of a fault, for testing applications. All faults end when the
/// daemon stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fault {
    /// Stops the node abruptly, as a crash does. Its connections break, and its session objects and
    /// multi-part operations are lost.
    Stop,
    /// Starts a stopped node again. The node's other faults stay active.
    Start,
    /// Disconnects the node from its cluster. Clients can still reach the node.
    Cut,
    /// Reconnects the node to its cluster.
    Heal,
    /// Delays each of the node's replies.
    Delay {
        /// The delay in milliseconds, at most 60,000. 0 ends the fault.
        ms: u32,
    },
    /// Breaks the connections of randomly chosen calls, either before or after the node executes them.
    Drop {
        /// The percentage of calls to hit. 0 ends the fault.
        percent: u8,
    },
    /// Rejects randomly chosen calls with `CKR_FUNCTION_FAILED` and the response code 187, which is how AWS
    /// CloudHSM reports that it's busy.
    Throttle {
        /// The percentage of calls to hit. 0 ends the fault.
        percent: u8,
    },
    /// Makes the node accept connections and requests, but never reply.
    Hang,
    /// Ends all faults of the node.
    Clear,
}

/// The parameters of a new cluster.
#[derive(Clone, Serialize, Deserialize)]
pub struct CreateCluster {
    /// The cluster's name, which is also the token's initial label. It has 1 to 32 letters, digits, `_` or
    /// `-`.
    pub name: String,
    /// The number of nodes, from 1 to [`strongroom_model::limits::MAX_NODES`].
    pub nodes: u16,
    /// The set of rules that the cluster enforces.
    pub profile: Profile,
    /// The HSM type, mode and optional behaviors (quirks) of AWS CloudHSM that the cluster emulates with the
    /// `cloudhsm` profile.
    pub cloudhsm_options: CloudHsmOptions,
    /// The password of the officer `admin`, which must be `None` if and only if `uninitialized` is set.
    pub officer_password: Option<Blob>,
    /// The crypto users to create, with their passwords. The first user becomes the default user.
    pub crypto_users: Vec<(UserName, Blob)>,
    /// Whether to create the cluster without users, so that an application's `C_InitToken` creates the
    /// officer.
    pub uninitialized: bool,
    /// Whether the daemon's owner may reset passwords. `None` selects the profile's default.
    pub password_reset: Option<bool>,
    /// True if the customer's CA signs the cluster's certificate, and false if the data directory's CA does.
    pub own_ca: bool,
}

// The derived `Debug` isn't used, because this implementation omits the fields with passwords.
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

/// The parameters of a password reset by the daemon's owner.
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

/// The daemon's response to a [`ControlRequest`] that has succeeded.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ControlResponse {
    /// The status of the daemon and its clusters.
    Status(Status),
    /// The status of a new cluster, whose nodes are already listening.
    Created(ClusterStatus),
    /// The status of a cluster after the requested change.
    Cluster(ClusterStatus),
    /// A node was added, and is already listening.
    Added {
        /// The new node's number.
        node: NodeId,
        /// The cluster's status, including the new node.
        cluster: ClusterStatus,
    },
    /// The last record of each audit log.
    AuditHeads(Vec<AuditHead>),
    /// The backup that the request has created or changed.
    Backup(Box<BackupInfo>),
    /// A list of backups, oldest first.
    Backups(Vec<BackupInfo>),
    /// The plan and the result of a restore.
    Restored(Box<Restored>),
    /// The inconsistencies between the parts of the installation.
    Disagreements(Vec<Problem>),
    /// The result of replacing the root keys.
    RotatedKeys(RotatedKeys),
    /// The key that verifies audit logs.
    AuditKey(Blob),
    /// A summary of a backup archive that has passed verification.
    Verified(VerifiedBackup),
    /// A cluster's certificates.
    Certificates(ClusterCertificates),
    /// Whether a cluster was created to allow password resets.
    HasPasswordReset(bool),
    /// The state of a cluster's fault plan after the request.
    FaultPlan(FaultPlanStatus),
    /// The next batch of calls from the recording.
    Calls(RecordedCalls),
    /// The addresses of the console and the metrics server.
    Monitor(MonitorStatus),
    /// An invitation for another machine.
    Invited(Invited),
    /// The daemon has started to shut down.
    Ending {
        /// The daemon's process ID, so that the command can wait for the process to exit.
        pid: u32,
    },
    /// A list of a cluster's token objects, sorted by handle unless the request specifies another order.
    Objects(Vec<ObjectSummary>),
    /// The problems of each cluster, starting with the cluster that has the most severe problem.
    Troubles(Vec<ClusterProblems>),
    /// Whether the daemon hashes passwords at the lowest cost.
    FastPasswordHashes(bool),
    /// The quarantine directory to which the files of a deleted cluster were moved.
    SetAside(PathBuf),
    /// The latest failed calls, oldest first.
    FailedCalls(Vec<FailedCall>),
    /// The TLS port for remote faults, or `None` if the cluster's nodes have no TCP addresses.
    FaultPort(Option<u16>),
    /// Whether the AWS APIs also accept HTTPS.
    ServesHttps(bool),
    /// The kind and the name of each resource in the AWS APIs.
    AwsResources(Vec<(String, String)>),
    /// Whether an application has connected to a node or called an AWS API.
    IsUsed(bool),
    /// The faults that never fired in ended and suspended plans.
    UnfiredFaults(UnfiredFaults),
    /// The account and region in which the keys of a seed file were created.
    SeededKms(SeededKms),
    /// The result of checking a password.
    PasswordCheck(PasswordCheck),
    /// The number of approvals that each kind of operation needs in a cluster.
    QuorumSettings(QuorumSettings),
    /// The request has succeeded and has no result.
    Done,
    /// The daemon's record of the slots in `client.toml`.
    Slots(Slots),
    /// The AWS APIs that have keys but aren't being served.
    Apis(Vec<AwsApi>),
    /// The latest failed calls, oldest first, each with its origin.
    FailedCallsWithOrigins(Vec<(FailedCall, CallOrigin)>),
    /// An officer's approval key, as a DER-encoded `SubjectPublicKeyInfo`. The value is `None` if the officer
    /// doesn't exist or has no key.
    ApprovalKey(Option<Vec<u8>>),
}

/// The result of [`ControlRequest::CheckPassword`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PasswordCheck {
    /// The password matches the user's hash.
    Right,
    /// The user exists, but has a different password.
    Wrong,
    /// The cluster has no such user.
    NoUser,
}

/// The last record that the daemon has written to the audit log of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditHead {
    /// The name of the node's cluster.
    pub cluster: String,
    /// The node that writes the log.
    pub node: NodeId,
    /// The name of the node's log stream.
    pub hsm: String,
    /// The sequence number and the hexadecimal hash of the last record, or `None` if the log is empty.
    pub last: Option<(u64, String)>,
}

/// The daemon's response to a [`ControlRequest`] that has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RequestError {
    /// A cluster with the requested name already exists, and was left unchanged.
    Exists,
    /// Any other failure, with a message that tells the user what failed, why, and what to do.
    Failed(String),
}

impl RequestError {
    pub(crate) fn version_mismatch() -> Self {
        Self::Failed(
            "the command is a different version than the daemon: use the same version as the daemon"
                .to_owned(),
        )
    }
}
