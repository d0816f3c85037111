//! The control messages for testing applications: fault plans, recordings of calls, failed calls and the web
//! console.

use std::fmt;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
pub use strongroom_faults::FaultStatus;
use strongroom_model::ObjectClass;

/// An operation on the fault plan of a cluster. Unless a variant names another response, the daemon returns
/// [`ControlResponse::FaultPlan`](crate::ControlResponse::FaultPlan).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum FaultPlanCommand {
    /// Loads a plan, which replaces the cluster's active plan.
    Load {
        /// The name of the plan's file, or `-` for standard input. The name appears in messages, in the
        /// plan's status and in recordings.
        source: String,
        /// The raw content of the plan's file, in any supported text encoding.
        text: Vec<u8>,
    },
    /// Queries the state of the active plan without changing anything.
    Status,
    /// Ends the active plan and all suspended plans.
    Clear,
    /// Suspends the active plan, and loads another plan until [`Self::ClearNested`].
    LoadNested {
        /// The name of the plan's file, as in [`Self::Load`].
        source: String,
        /// The raw content of the plan's file, in any supported text encoding.
        text: Vec<u8>,
    },
    /// Ends the active plan, and resumes the plan that was suspended last.
    ClearNested,
    /// Queries the faults that are injected into the cluster's nodes. Returns
    /// [`ControlResponse::Cluster`](crate::ControlResponse::Cluster).
    Nodes,
}

/// The state of a cluster's fault plan.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FaultPlanStatus {
    /// Where the plan came from, or `None` if the cluster has no plan.
    pub source: Option<String>,
    /// The time since the plan was loaded, in milliseconds.
    pub age_ms: u64,
    /// The counts of each fault in the plan.
    pub faults: Vec<FaultStatus>,
    /// Warnings about faults that can't fire, because another fault hits their calls first, or because the
    /// daemon couldn't perform their action.
    pub problems: Vec<String>,
}

/// The identity of a token object, for tests that compare a cluster's objects before and after a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectSummary {
    /// The object's handle.
    pub handle: u64,
    /// The object's `CKA_CLASS`.
    pub class: ObjectClass,
    /// The object's `CKA_LABEL`, truncated if it's very long.
    pub label: String,
}

/// The addresses of the daemon's console and metrics server.
#[derive(Clone, Serialize, Deserialize)]
pub struct MonitorStatus {
    /// The console's address and its access token, or `None` if the console isn't running.
    pub console: Option<(SocketAddr, String)>,
    /// The address of the metrics server, or `None` if that server isn't running.
    pub metrics: Option<SocketAddr>,
}

// The derived `Debug` would print the console's access token.
impl fmt::Debug for MonitorStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MonitorStatus")
            .field("console", &self.console.as_ref().map(|(address, _token)| address))
            .field("metrics", &self.metrics)
            .finish()
    }
}

/// A batch of calls from the daemon's recording.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RecordedCalls {
    /// The calls, each as one line of JSON.
    pub lines: Vec<String>,
    /// The sequence number to pass as `from` in the next request.
    pub next: u64,
    /// How many of the requested calls the daemon had already evicted from its buffer.
    pub lost: u64,
}

/// A failed call, or several identical failed calls within one second.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FailedCall {
    /// The time since the call failed, in milliseconds.
    pub age_ms: u64,
    /// The number of identical calls that this entry stands for.
    pub count: u64,
    /// The name of the PKCS#11 function, AWS operation or command.
    pub function: String,
    /// The name of the mechanism that the call used.
    pub mechanism: Option<String>,
    /// The label of the call's key. A key without a label is named by `id:` and its ID.
    pub key: Option<String>,
    /// The user who was logged in, or who tried to log in.
    pub user: Option<String>,
    /// The name of the return code or AWS exception.
    pub result: String,
    /// The reason why the call failed, if it's known.
    pub reason: Option<String>,
}

/// The process that made a failed call, and the node and the fault that were involved.
///
/// These fields aren't part of [`FailedCall`], because older commands rely on the encoding of that type.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CallOrigin {
    /// The name of the calling program.
    pub program: Option<String>,
    /// The ID of the calling process, on that process's own machine.
    pub process: Option<u32>,
    /// The node at which the call failed, or `None` if the call reached no node.
    pub node: Option<u16>,
    /// The line number, in the fault plan, of the fault that hit the call.
    pub fault: Option<usize>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_omits_the_access_token() {
        let address = SocketAddr::from(([127, 0, 0, 1], 4000));
        let status = MonitorStatus { console: Some((address, "the-token".to_owned())), metrics: None };

        assert_eq!(format!("{status:?}"), "MonitorStatus { console: Some(127.0.0.1:4000), metrics: None }");
    }
}
