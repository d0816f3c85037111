//! The messages about fault plans, recordings, the console and metrics.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
pub use strongroom_faults::FaultStatus;
use strongroom_model::ObjectClass;

/// A request about the fault plan of a cluster. Unless a variant names another, the response is
/// [`ControlResponse::FaultPlan`](super::ControlResponse::FaultPlan).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum FaultPlanCommand {
    /// Loads a plan in place of the one that the cluster has.
    Load {
        /// Where the plan comes from, for messages.
        source: String,
        /// The plan, as it was saved.
        text: Vec<u8>,
    },
    /// Returns the state of the plan.
    Status,
    /// Removes the plan, and those that are suspended.
    Clear,
    /// Suspends the cluster's plan, and loads another.
    LoadNested {
        /// Where the plan comes from, for messages.
        source: String,
        /// The plan, as it was saved.
        text: Vec<u8>,
    },
    /// Removes the plan, and resumes the one that was suspended last.
    ClearNested,
    /// Returns the faults of the nodes, as [`ControlResponse::Cluster`](super::ControlResponse::Cluster).
    Nodes,
}

/// The state of a cluster's fault plan.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FaultPlanStatus {
    /// Where the plan comes from; `None` if there is none.
    pub source: Option<String>,
    /// The time since it was loaded, in milliseconds.
    pub age_ms: u64,
    /// Its faults.
    pub faults: Vec<FaultStatus>,
    /// What keeps faults from firing: other faults that hide them, and events that were impossible.
    pub problems: Vec<String>,
}

/// A token object, for tests that compare a cluster before and after a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectSummary {
    /// Its handle.
    pub handle: u64,
    /// Its class.
    pub class: ObjectClass,
    /// Its label, or the beginning of a very long one.
    pub label: String,
}

/// Where the console and the metrics are.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MonitorStatus {
    /// The address of the console and its token, if it runs.
    pub console: Option<(SocketAddr, String)>,
    /// The address of the metrics, if they are served.
    pub metrics: Option<SocketAddr>,
}

/// Calls of PKCS#11 functions, as lines of JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RecordedCalls {
    /// The lines.
    pub lines: Vec<String>,
    /// The number to ask for next.
    pub next: u64,
    /// How many calls were dropped since the number that was asked for.
    pub lost: u64,
}

/// A call that failed, or equal ones of one second.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FailedCall {
    /// The time since then, in milliseconds.
    pub age_ms: u64,
    /// The number of calls.
    pub count: u64,
    /// The PKCS#11 function, or the command.
    pub function: String,
    /// The name of the mechanism.
    pub mechanism: Option<String>,
    /// The label of the key, or else `id:` and the key's ID.
    pub key: Option<String>,
    /// The user who was logged in, or tried to log in.
    pub user: Option<String>,
    /// The name of the return code.
    pub result: String,
    /// Why it failed.
    pub reason: Option<String>,
}

/// Who made a failed call, and where it failed. These aren't members of [`FailedCall`], because older
/// commands read that type.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CallOrigin {
    /// The name of the program.
    pub program: Option<String>,
    /// The process ID.
    pub process: Option<u32>,
    /// The node at which the call failed; `None` if the call reached no node.
    pub node: Option<u16>,
    /// The line of the fault that hit the call.
    pub fault: Option<usize>,
}
