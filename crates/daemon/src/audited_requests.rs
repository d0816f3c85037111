//! Decides what the audit logs record for each request of the control socket. The matches have no wildcard
//! arm, so a new kind of request doesn't compile until it's listed here.

use strongroom_daemon_audit::OwnerAction;
use strongroom_daemon_control::{BackupCommand, ControlRequest, Part, RestoreRequest, Selection};

/// The audit logs' description of `strongroom store accept`.
pub(crate) const ACCEPT_STORE: &str = "accept a store that doesn't match its commit marker";

/// A control request that changes data or access, as the audit logs describe it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct AuditedRequest {
    /// The cluster whose logs receive the record, or `None` for the logs of all clusters.
    pub(crate) cluster: Option<String>,
    /// The requested action as an infinitive phrase, such as "add a node".
    description: String,
    /// Whether the request's handler writes a more specific audit record itself when it succeeds.
    has_own_record: bool,
}

impl AuditedRequest {
    /// Describes a request. Returns `None` if the request needs no record, or is audited elsewhere.
    #[rustfmt::skip]
    pub(crate) fn new(request: &ControlRequest) -> Option<Self> {
        use ControlRequest as R;

        Some(match request {
            R::Backup(command) => return Self::for_backup(command),
            R::AddNode { cluster } => Self::with_own_record(Some(cluster), "add a node"),
            R::RemoveNode { cluster, node } => Self::with_own_record(Some(cluster), format!("remove node {}", node.0)),
            R::RotateRootKeys { .. } => Self::with_own_record(None, "rotate the root keys"),
            R::RotateMaskingKey { cluster } => Self::with_own_record(Some(cluster), "replace the masking key"),
            R::RenewCertificate { cluster, .. } => Self::with_own_record(Some(cluster), "renew the cluster's certificate"),
            R::DeleteCluster { cluster } => Self::with_own_record(Some(cluster), "delete the cluster"),
            R::ResetPassword(reset) => {
                Self::with_own_record(Some(&reset.cluster), format!("reset the password of {}:{}", reset.role, reset.user))
            }
            R::AcceptStore(Part::Cluster(cluster)) => Self::without_own_record(Some(cluster), ACCEPT_STORE),
            R::AcceptStore(Part::Files) => Self::without_own_record(None, "give up lost CAs and files"),
            R::AcceptStore(part) => Self::without_own_record(None, format!("{ACCEPT_STORE}: {part}")),
            R::ConfirmClock => Self::without_own_record(None, "trust the system's clock after a jump"),
            R::Initialize { cluster, .. } => Self::without_own_record(Some(cluster), "install the cluster's certificate"),
            R::Listen { cluster } => Self::without_own_record(Some(cluster), "listen for TLS"),
            R::LimitCapacity { cluster, .. } => Self::without_own_record(Some(cluster), "change the nodes' capacity"),
            R::AllowRemoteFaults { cluster, .. } => Self::without_own_record(Some(cluster), "allow remote faults"),
            R::AllowDaemonWideFaults { cluster, .. } => {
                Self::without_own_record(None, format!("allow the clients of cluster {cluster} faults of the whole daemon"))
            }
            R::Monitor { console: Some(_), .. } => Self::without_own_record(None, "start the console"),
            R::StopConsole => Self::without_own_record(None, "stop the console"),
            R::UseEtcd(_) => Self::without_own_record(None, "put new clusters into etcd"),
            R::MoveStore { cluster, to_etcd: true } => Self::without_own_record(Some(cluster), "move the cluster to etcd"),
            R::MoveStore { cluster, .. } => Self::without_own_record(Some(cluster), "move the cluster into the data directory"),
            R::SeedKms(_) => Self::without_own_record(None, "create the KMS keys of a seed file"),
            R::Invite => Self::without_own_record(None, "invite a machine"),
            R::DeleteUnserved { cluster } => Self::without_own_record(None, format!("delete the unserved cluster {cluster}")),
            // The following requests are audited elsewhere. A new cluster's log starts with a record of its
            // creation. The manager records faults itself, because they also come from the console and from
            // remote clients.
            | R::CreateCluster(_) | R::CreateLabeledCluster { .. } | R::CreateClusterWithOfficers { .. }
            | R::Fault { .. } | R::FaultPlan { .. }
            // The remaining requests change neither data nor who has access.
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

    /// Returns the audit record for the request's outcome, or `None` if the handler has already written one.
    pub(crate) fn audit_record(&self, has_succeeded: bool) -> Option<OwnerAction> {
        if !has_succeeded {
            return Some(OwnerAction::Failed(self.description.clone()));
        }
        if self.has_own_record {
            return None;
        }
        Some(OwnerAction::Other(self.description.clone()))
    }

    fn for_backup(command: &BackupCommand) -> Option<Self> {
        use BackupCommand as B;

        Some(match command {
            B::Create { cluster } => Self::with_own_record(Some(cluster), "create a backup"),
            B::CreateWhole => Self::with_own_record(None, "create a backup"),
            B::Copy { id, .. } => Self::with_own_record(None, format!("copy {id}")),
            B::Delete { id } => Self::with_own_record(None, format!("delete {id}")),
            B::Restore(RestoreRequest { is_dry_run: true, .. }) => return None,
            B::Restore(RestoreRequest { selection: Selection::Cluster(_), .. }) => {
                Self::with_own_record(None, "restore a cluster")
            }
            B::Restore(RestoreRequest { all_settings: true, .. }) => {
                Self::without_own_record(None, "restore parts of the installation, with all settings")
            }
            B::Restore(_) => Self::without_own_record(None, "restore parts of the installation"),
            B::Undelete { id } => Self::without_own_record(None, format!("undelete {id}")),
            B::Keep { id, forever: true } => Self::without_own_record(None, format!("keep {id} forever")),
            B::Keep { id, forever: false } => Self::without_own_record(None, format!("let {id} expire")),
            B::List { .. } | B::Verify { .. } | B::CheckConsistency => return None,
        })
    }

    fn without_own_record(cluster: Option<&String>, description: impl AsRef<str>) -> Self {
        // The description contains IDs and names from the command line, so its length must be limited.
        Self {
            cluster: cluster.cloned(),
            description: strongroom_text::abbreviate(description.as_ref()),
            has_own_record: false,
        }
    }

    fn with_own_record(cluster: Option<&String>, description: impl AsRef<str>) -> Self {
        Self { has_own_record: true, ..Self::without_own_record(cluster, description) }
    }
}
