//! One failure of one call.

use serde::{Deserialize, Serialize};

use crate::{FailureKind, Frame};

/// The fault plan of a run, and what it stands for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// A name that no other plan of the exploration has, such as `C_Sign #2: logout`.
    pub name: String,
    /// The call, such as `C_Sign #2`.
    pub call: String,
    /// The call's place among the calls of all plans, in the order in which the command makes them.
    pub place: usize,
    /// The call's function.
    pub function: String,
    /// The call's mechanism, if it has one.
    pub mechanism: Option<String>,
    /// The label of the key that the call uses, if it uses one.
    pub key: Option<String>,
    /// The place in the program that makes the call, if it's known.
    pub caller: Option<Frame>,
    /// Whether only the start of a server makes the call, and no later request.
    #[serde(default)]
    pub at_start: bool,
    /// How the call fails.
    pub failure: FailureKind,
    /// The return code, for [`FailureKind::Code`]. A call has a plan for each code.
    pub code: Option<String>,
    /// The test that runs in place of the whole command, with `--test`.
    pub test: Option<String>,
    /// Which of the clusters that the command starts gets the plan, from 1; 0 is the cluster of the run.
    pub cluster: u32,
    /// The fault plan, as TOML.
    #[serde(rename = "plan")]
    pub text: String,
}

impl Plan {
    /// Reports whether it fails no call, and only changes how many there are or when.
    pub const fn is_load(&self) -> bool {
        self.failure.spec().load().is_some()
    }
}
