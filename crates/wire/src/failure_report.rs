//! The report that a library sends to the daemon after a failed call.

use serde::{Deserialize, Serialize};
use strongroom_model::{Error, Handle, MechanismType, NodeId, Role, UserName};

/// The first protocol in which clients report their failed calls. For older clients, the daemon has to treat
/// each failed request as a failed call.
pub const REPORTS_FAILURES: u16 = 18;

/// A call that returned an error to the application. The report contains no secrets.
///
/// The daemon can't infer failed calls from failed requests. A library rejects some calls without sending a
/// request, and it retries or ignores some requests that fail.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FailureReport {
    /// The name of the PKCS#11 function or of the `strongroom` command.
    pub function: String,
    /// The return code and the reason.
    pub error: Error,
    /// The call's mechanism.
    pub mechanism: Option<MechanismType>,
    /// The key or object that the call uses.
    pub key: Option<Handle>,
    /// The user who was logged in, or tried to log in. The name is `None` for a role's default user.
    pub user: Option<(Role, Option<UserName>)>,
    /// The node at which the call failed.
    pub node: Option<NodeId>,
    /// Whether the daemon's statistics already include a failed request of this call. If so, the daemon
    /// doesn't count this report as another failure.
    pub is_counted: bool,
    /// If an injected fault hit the call, the fault's line number in the fault plan.
    pub fault: Option<u64>,
    /// The name of the calling program.
    pub program: Option<String>,
    /// The ID of the calling process.
    pub process: u32,
    /// The time that the report spent queued because no node was reachable, in milliseconds.
    pub age_ms: u64,
}
