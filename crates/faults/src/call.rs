//! Describes a call in the terms that the conditions of a fault can match.

use std::time::Duration;

use strongroom_model::{AwsService, Function, MechanismType, NodeId, ReturnCode};

/// A call of a PKCS#11 function or an AWS operation that the daemon evaluates against a plan.
#[derive(Clone, Copy, Debug)]
pub struct InterceptedCall<'a> {
    /// The name of the function, such as `C_Sign` or `kms:Sign`.
    pub function: &'a str,
    /// The mechanism that the call uses, if any.
    pub mechanism: Option<MechanismType>,
    /// The name of the logged-in user, if any.
    pub user: Option<&'a str>,
    /// The label of the key that the call uses. A key without a label is named by `id:` and its ID.
    pub key: Option<&'a str>,
    /// Further names by which a plan can match the key. For an AWS call, these are the IDs, ARNs and aliases
    /// of all keys that the call uses.
    pub key_names: &'a [String],
    /// The node that receives the call.
    pub node: NodeId,
    /// The random ID by which the calling process identifies itself to the daemon.
    pub process: [u8; 16],
    /// The number by which the calling process identifies the session, or 0 for a call without a session.
    pub session: u64,
    /// How long the session was idle before this call, if the module has reported that.
    pub idle: Option<Duration>,
}

impl<'a> InterceptedCall<'a> {
    /// Describes a call of an AWS API. `key` is the key, alias, CA or cluster that the request names.
    ///
    /// Such a call has no node, process or session, so those fields get placeholder values.
    pub const fn for_aws(function: &'a str, key: Option<&'a str>, key_names: &'a [String]) -> Self {
        Self {
            function,
            mechanism: None,
            user: None,
            key,
            key_names,
            node: NodeId(0),
            process: [0; 16],
            session: 0,
            idle: None,
        }
    }

    /// Returns whether the call uses the key that is named by `condition`, the value of a fault's `key`.
    pub(crate) fn uses_key(&self, condition: &str) -> bool {
        self.key == Some(condition)
            || self.key_names.iter().any(|name| name == condition || is_same_id(name, condition))
    }

    /// Returns the AWS API that the call belongs to, or `None` for a PKCS#11 call.
    pub(crate) fn service(&self) -> Option<&'static AwsService> {
        AwsService::of(self.function)
    }

    /// Returns the code with which this PKCS#11 function fails if its key doesn't exist.
    pub(crate) fn missing_key_code(&self) -> ReturnCode {
        if Function::named(self.function).is_some_and(Function::manages_object) {
            ReturnCode::OBJECT_HANDLE_INVALID
        } else {
            ReturnCode::KEY_HANDLE_INVALID
        }
    }
}

/// Returns whether two key names both have the form `id:01ab` and contain the same hexadecimal ID.
fn is_same_id(left: &str, right: &str) -> bool {
    id_digits(left).zip(id_digits(right)).is_some_and(|(left, right)| left.eq_ignore_ascii_case(right))
}

/// Extracts the hexadecimal digits from a key name such as `id:01ab`. The digits may have the prefix `0x`,
/// because the `strongroom` command prints IDs that way.
fn id_digits(name: &str) -> Option<&str> {
    let digits = name.strip_prefix("id:")?.trim();
    Some(digits.strip_prefix("0x").unwrap_or(digits))
}
