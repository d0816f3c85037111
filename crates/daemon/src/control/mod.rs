//! The control socket, over which the `strongroom` command manages a running daemon.
//!
//! Only the daemon's user and root can connect. A connection carries one request and its response, in frames.

mod backup;
mod client;
mod fault_plan;
mod message;
mod server;
mod trouble;

pub use backup::{
    BackupCommand, BackupInfo, BackupOrigin, BackupReason, BackupSource, BackupState, KeyCopies, Restored,
    UnservedCluster, VerifiedBackup,
};
pub use client::{ControlError, call};
pub use fault_plan::{
    FaultPlanCommand, FaultPlanStatus, FaultStatus, MonitorStatus, ObjectSummary, RecordedCalls,
};
pub use message::{
    ClusterCertificates, ClusterStatus, ControlRequest, ControlResponse, CreateCluster, Fault, NodeState,
    NodeStatus, Refusal, Status,
};
pub(crate) use server::{Control, Handler};
pub use trouble::{About, ClusterTroubles, Severity, Trouble};
