//! The control protocol, through which the `strongroom` command manages a running daemon.
//!
//! The command sends a [`ControlRequest`] with [`call`], and the daemon handles it in a [`ControlServer`].
//! Each connection to the control socket carries one request and its response. Only the daemon's user and
//! root can connect. Other clients can at most inject faults, over a separate [`FaultConnection`].
//!
//! Commands and daemons of different releases exchange these messages in postcard's encoding, which
//! identifies variants and fields by their position. Existing variants and fields must therefore keep their
//! order.

#![forbid(unsafe_code)]

mod backup;
mod client;
mod codec;
mod fault_plan;
mod machines;
mod message;
mod problem;
mod remote;
mod response;
mod restore;
mod seed;
mod server;
mod status;
mod unfired;

pub use backup::{
    BackupCommand, BackupInfo, BackupOrigin, BackupReason, BackupSource, BackupState, KeyCopies, Part,
    RotatedKeys, VerifiedBackup,
};
pub use client::{ControlError, call};
pub use fault_plan::{
    CallOrigin, FailedCall, FaultPlanCommand, FaultPlanStatus, FaultStatus, MonitorStatus, ObjectSummary,
    RecordedCalls,
};
pub use machines::{Invited, StoreSettings};
pub use message::{
    AuditHead, ClusterCertificates, ControlRequest, ControlResponse, CreateCluster, Fault, Officers,
    PasswordCheck, RENEWAL_PERIOD, Renewal, RequestError, ResetPassword,
};
pub use problem::{About, ClusterProblems, Problem, Severity};
pub use remote::{FAULT_PORT, FaultConnection, FaultRequest};
pub use response::FromResponse;
pub use restore::{ClusterSelection, PlanSummary, PlannedCluster, RestoreRequest, Restored, Selection};
pub use seed::{SeedKms, SeededKms};
pub use server::{ControlServer, Handler};
pub use status::{
    ClusterStatus, NodeState, NodeStatus, Slot, Slots, Status, UnavailableCluster, ambiguous_label,
};
pub use unfired::{UnfiredFault, UnfiredFaults};
