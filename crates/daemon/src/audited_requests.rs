//! Says what the audit logs record of each request of the control socket. The matches have no default, so a
//! new request needs a decision here.

use strongroom_daemon_audit::OwnerAction;
use strongroom_daemon_control::{BackupCommand, ControlRequest, Part, RestoreRequest, Selection};

/// What `strongroom store accept` has the daemon do.
pub(crate) const ACCEPT_STORE: &str = "accept a store that doesn't match its commit marker";

/// A request that changes something.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct AuditedRequest {
    /// The cluster whose logs get the record; `None` for all.
    pub(crate) cluster: Option<String>,
    /// What it asks for, as an infinitive.
    what: String,
    /// Whether the code that carries it out records its success, with an opcode of its own.
    has_own_record: bool,
}

impl AuditedRequest {
    /// Returns `None` for a request that only reads.
    #[rustfmt::skip]
    pub(crate) fn of(request: &ControlRequest) -> Option<Self> {
        use ControlRequest as R;
        Some(match request {
            R::Backup(command) => return Self::of_backup(command),
            R::AddNode { cluster } => Self::recorded(Some(cluster), "add a node"),
            R::RemoveNode { cluster, node } => Self::recorded(Some(cluster), format!("remove node {}", node.0)),
            R::RotateRootKeys { .. } => Self::recorded(None, "rotate the root keys"),
            R::RotateMaskingKey { cluster } => Self::recorded(Some(cluster), "replace the masking key"),
            R::RenewCertificate { cluster, .. } => Self::recorded(Some(cluster), "renew the cluster's certificate"),
            R::DeleteCluster { cluster } => Self::recorded(Some(cluster), "delete the cluster"),
            R::ResetPassword(reset) => {
                Self::recorded(Some(&reset.cluster), format!("reset the password of {}:{}", reset.role, reset.user))
            }
            R::AcceptStore(Part::Cluster(cluster)) => Self::new(Some(cluster), ACCEPT_STORE),
            R::AcceptStore(Part::Files) => Self::new(None, "give up lost CAs and files"),
            R::AcceptStore(part) => Self::new(None, format!("{ACCEPT_STORE}: {part}")),
            R::ConfirmClock => Self::new(None, "trust the system's clock after a jump"),
            R::Initialize { cluster, .. } => Self::new(Some(cluster), "install the cluster's certificate"),
            R::Listen { cluster } => Self::new(Some(cluster), "listen for TLS"),
            R::LimitCapacity { cluster, .. } => Self::new(Some(cluster), "change the nodes' capacity"),
            R::AllowRemoteFaults { cluster, .. } => Self::new(Some(cluster), "allow remote faults"),
            R::AllowDaemonWideFaults { cluster, .. } => {
                Self::new(None, format!("allow the clients of cluster {cluster} faults of the whole daemon"))
            }
            R::Monitor { console: Some(_), .. } => Self::new(None, "start the console"),
            R::StopConsole => Self::new(None, "stop the console"),
            R::UseEtcd(_) => Self::new(None, "put new clusters into etcd"),
            R::MoveStore { cluster, to_etcd: true } => Self::new(Some(cluster), "move the cluster to etcd"),
            R::MoveStore { cluster, .. } => Self::new(Some(cluster), "move the cluster into the home directory"),
            R::SeedKms(_) => Self::new(None, "create the KMS keys of a seed file"),
            R::Invite => Self::new(None, "invite a machine"),
            R::DeleteUnserved { cluster } => Self::new(None, format!("delete the unserved cluster {cluster}")),
            // A new cluster's log begins with its creation. Faults also come from the console and from remote
            // clients, so the manager records them.
            | R::CreateCluster(_) | R::CreateLabeledCluster { .. } | R::CreateClusterWithOfficers { .. }
            | R::Fault { .. } | R::FaultPlan { .. }
            // These change neither data nor who has access.
            | R::Status | R::AuditHeads | R::RetryUnserved | R::AuditKey | R::Certificates { .. }
            | R::HasPasswordReset { .. } | R::Calls { .. } | R::Monitor { console: None, .. } | R::Shutdown
            | R::Objects { .. } | R::Keys { .. } | R::Troubles | R::FastPasswordHashes | R::FailedCalls { .. }
            | R::FailedCallsWithOrigins { .. }
            | R::ReportRefusals | R::ServesHttps | R::RecordAwsCalls { .. } | R::AwsResources
            | R::IsUsed | R::UnfiredFaults | R::CheckPassword { .. } | R::QuorumSettings { .. }
            | R::NoteWriting(_) | R::Slots | R::SetHidden { .. } | R::InactiveApis
            | R::ApprovalKey { .. } => return None,
        })
    }

    /// Returns the record for its outcome, unless there is one already.
    pub(crate) fn record(&self, has_succeeded: bool) -> Option<OwnerAction> {
        match (has_succeeded, self.has_own_record) {
            (true, true) => None,
            (true, false) => Some(OwnerAction::Other(self.what.clone())),
            (false, _) => Some(OwnerAction::Failed(self.what.clone())),
        }
    }

    fn of_backup(command: &BackupCommand) -> Option<Self> {
        use BackupCommand as B;
        Some(match command {
            B::Create { cluster } => Self::recorded(Some(cluster), "create a backup"),
            B::CreateWhole => Self::recorded(None, "create a backup"),
            B::Copy { id, .. } => Self::recorded(None, format!("copy {id}")),
            B::Delete { id } => Self::recorded(None, format!("delete {id}")),
            B::Restore(RestoreRequest { is_dry_run: true, .. }) => return None,
            B::Restore(RestoreRequest { selection: Selection::Cluster(_), .. }) => {
                Self::recorded(None, "restore a cluster")
            }
            B::Restore(RestoreRequest { all_settings: true, .. }) => {
                Self::new(None, "restore parts of the installation, with all settings")
            }
            B::Restore(_) => Self::new(None, "restore parts of the installation"),
            B::Undelete { id } => Self::new(None, format!("undelete {id}")),
            B::Keep { id, forever: true } => Self::new(None, format!("keep {id} forever")),
            B::Keep { id, forever: false } => Self::new(None, format!("let {id} expire")),
            B::List { .. } | B::Verify { .. } | B::CheckConsistency => return None,
        })
    }

    fn new(cluster: Option<&String>, what: impl AsRef<str>) -> Self {
        // IDs and names come from the command line.
        Self {
            cluster: cluster.cloned(),
            what: strongroom_monitor::short(what.as_ref()),
            has_own_record: false,
        }
    }

    fn recorded(cluster: Option<&String>, what: impl AsRef<str>) -> Self {
        Self { has_own_record: true, ..Self::new(cluster, what) }
    }
}
