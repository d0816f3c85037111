//! The plan of one run: which call fails, and how.

use serde::{Deserialize, Serialize};
use strongroom_model::AwsService;

use crate::{FailureKind, Frame};

/// The number of the cluster that `explore` creates for each run. See [`Plan::cluster`].
pub const MAIN_CLUSTER: u32 = 0;

/// The fault plan of a run, with a description of the call that it targets. The fields appear in
/// `report.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// A name that is unique within the exploration, such as `C_Sign #2: logout`.
    pub name: String,
    /// The name of the targeted call, such as `C_Sign #2` for the second call of `C_Sign`.
    pub call: String,
    /// The position of the targeted call in the sequence of all calls that can get plans, from 0. All plans
    /// for the same call have the same position.
    pub place: usize,
    /// The name of the PKCS#11 function or AWS operation.
    pub function: String,
    /// The call's mechanism, if it has one.
    pub mechanism: Option<String>,
    /// The label of the key that the call uses, if it uses one.
    pub key: Option<String>,
    /// The source location that makes the call, if known.
    pub caller: Option<Frame>,
    /// Whether a server makes the call only during its startup, and not for later requests.
    #[serde(default)]
    pub at_start: bool,
    /// How the call fails.
    pub failure: FailureKind,
    /// The injected return code, for [`FailureKind::Code`]. That failure has one plan for each code.
    pub code: Option<String>,
    /// The test that runs instead of the whole command, with `--test`.
    pub test: Option<String>,
    /// The number of the cluster that loads the plan. This is [`MAIN_CLUSTER`], unless the call goes to a
    /// cluster that the command starts itself. Those clusters are numbered from 1.
    pub cluster: u32,
    /// The fault plan, as TOML.
    #[serde(rename = "plan")]
    pub text: String,
}

impl Plan {
    /// Reports whether the plan only adds load (repeated or overlapping calls) and fails no call.
    pub const fn is_load(&self) -> bool {
        self.failure.spec().load().is_some()
    }

    /// Reports whether the plan targets an AWS operation rather than a PKCS#11 function.
    pub fn is_aws(&self) -> bool {
        AwsService::of(&self.function).is_some()
    }

    /// Returns the name of the application's function that makes the call, if known.
    pub fn calling_function(&self) -> Option<&str> {
        self.caller.as_ref()?.function.as_deref()
    }
}
