//! A library's report of a call that has failed.

use serde::{Deserialize, Serialize};
use strongroom_model::{Error, Handle, MechanismType, NodeId, Role, UserName};

/// The first protocol in which clients report their failed calls. For older clients, the daemon has to take
/// each failed request for a failed call.
pub const REPORTS_FAILURES: u16 = 18;

/// A call that has returned an error to the application. It has no secrets.
///
/// Only the library knows this. It refuses some calls without a request, and it retries or ignores some
/// requests that fail.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FailureReport {
    /// The PKCS#11 function, or the command.
    pub function: String,
    /// The return code and the reason.
    pub error: Error,
    /// The call's mechanism.
    pub mechanism: Option<MechanismType>,
    /// The key or object that the call uses.
    pub key: Option<Handle>,
    /// The user who was logged in, or tried to log in. The default user of a role has no name.
    pub user: Option<(Role, Option<UserName>)>,
    /// The node at which the call failed.
    pub node: Option<NodeId>,
    /// Whether that node has counted a failed request for the call.
    pub is_counted: bool,
    /// The line of the fault that hit the call.
    pub fault: Option<u64>,
    /// The name of the program.
    pub program: Option<String>,
    /// The process ID.
    pub process: u32,
    /// How long the report has waited for a node that can be reached, in milliseconds.
    pub age_ms: u64,
}
