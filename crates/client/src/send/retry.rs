//! Decides whether a failed request may be retried. All such rules are in this file.
//!
//! A request is retried only if no node has executed it, or if executing it twice is harmless:
//!
//! | Failure | Retry | Error if the retries fail |
//! |---|---|---|
//! | [`SendError::NotSent`] | Until `reconnect_ms` expires | `CKR_DEVICE_ERROR` (1) |
//! | [`SendError::Disconnected`] | On other nodes, until `reconnect_ms` expires | The node's |
//! | [`SendError::Busy`] | Likewise, unless `retry` is off | The node's |
//! | [`SendError::OutcomeUnknown`] | Once, if it's safe (2) and `retry` is on | `CKR_DEVICE_ERROR` |
//! | The same, for a call's notification or record | On each other node, except after a timeout | None |
//! | [`SendError::Fatal`] | Never | `CKR_DATA_LEN_RANGE` or `CKR_DEVICE_ERROR` |
//! | The node dropped the connection's login | Once, with the ticket ([`needs_login_again`]) | The node's |
//! | Any failure in another caller's batch | Alone, by the same rules ([`must_leave_batch`]) | As above |
//! | The node with a context-specific login stopped | Once, on any node with the key | The node's |
//!
//! 1. The code is `CKR_TOKEN_NOT_PRESENT` if this process has never reached the cluster. If the only node
//!    with the key or object has stopped, the code comes from [`Request::properties`].
//! 2. The request must be idempotent, and must have no quorum approvals.
//!
//! `reconnect_ms` and `retry` are settings of the cluster's configuration. After
//! [`stop_reconnecting`](crate::stop_reconnecting), `reconnect_ms` counts as expired. A *ticket* is the proof
//! of a login that the client presents to nodes.

use strongroom_model::{Error, ReturnCode};
use strongroom_wire::{CallQuery, Readiness, Reply, Request};

use crate::config::Retry;
use crate::connection::{LoginGeneration, NO_LOGIN, SendError};

/// The retries that are still available to one request.
#[derive(Debug)]
pub(super) struct RetryRules {
    /// Whether the request may be retried after [`SendError::Busy`].
    after_busy: bool,
    /// Whether the request may be retried once more after [`SendError::OutcomeUnknown`].
    after_unknown_outcome: bool,
    /// Whether the request only describes a call to the daemon, as a call's notification and record do. Such
    /// a request is retried even if it isn't idempotent. Without the retry, the daemon couldn't inject a
    /// fault into a call whose notification happens to use a connection to a stopped node.
    describes_call: bool,
}

impl RetryRules {
    /// Creates the rules for a request. `has_single_use_extras` rules out a retry after a lost reply, because
    /// a node accepts a quorum approval only once.
    pub(super) fn new(retry: Retry, request: &Request, has_single_use_extras: bool) -> Self {
        let is_enabled = retry == Retry::Standard;
        let describes_call = match request {
            // A notification may be retried, except for `Rest`, which fetches the delayed verdict on a call.
            // The daemon delivers that verdict only once.
            Request::Notify(call) => !matches!(call.question, CallQuery::Rest(_)),
            Request::Record(_) | Request::ReportFailure(_) | Request::LastRemoval => true,
            _ => false,
        };

        Self {
            after_busy: is_enabled,
            after_unknown_outcome: is_enabled && !has_single_use_extras && request.is_idempotent(),
            describes_call,
        }
    }

    /// Returns whether the request may go to another node after `error`. For an unknown outcome, this uses up
    /// the single retry that is allowed.
    pub(super) fn take_retry(&mut self, error: &SendError) -> bool {
        match error {
            SendError::NotSent(_) | SendError::Disconnected(_) => true,
            SendError::Busy(_) => self.after_busy,
            SendError::OutcomeUnknown(_) if self.describes_call => !error.is_timeout(),
            SendError::OutcomeUnknown(_) => std::mem::take(&mut self.after_unknown_outcome),
            SendError::Fatal(_) => false,
        }
    }
}

/// Returns whether the node rejected the request without starting it, because the node is busy or is
/// disconnected from its cluster.
pub(super) const fn is_rejected(reply: &Reply) -> bool {
    matches!(reply.readiness, Readiness::Disconnected | Readiness::Busy)
}

/// Returns whether the node has dropped a login that it accepted earlier on this connection, for example
/// after a password change. A retry with the ticket then shows whether the login is still valid.
pub(super) fn needs_login_again(reply: &Reply, generation: LoginGeneration, sent_ticket: bool) -> bool {
    !sent_ticket && is_login_missing(reply, generation)
}

/// Returns whether a request that another caller sent in its batch must be retried alone. Each reply is
/// checked for a missing login, because a login can end between two requests of a batch.
pub(super) fn must_leave_batch(reply: &Reply, generation: LoginGeneration) -> bool {
    is_rejected(reply) || is_login_missing(reply, generation)
}

/// Returns whether the node reports no login although the client has one.
fn is_login_missing(reply: &Reply, generation: LoginGeneration) -> bool {
    generation != NO_LOGIN
        && reply.result.as_ref().is_err_and(|error| error.code == ReturnCode::USER_NOT_LOGGED_IN)
}

/// Returns whether a request with [`Route::Authenticated`](crate::Route::Authenticated) may go to another
/// node after `error`.
///
/// A request gets `CKR_KEY_HANDLE_INVALID` if the node with the context-specific login has stopped. That node
/// can't have executed the request, so a retry is safe. The next node will demand a new context-specific
/// login.
pub(super) fn may_try_without_authentication(error: &Error) -> bool {
    error.code == ReturnCode::KEY_HANDLE_INVALID
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[test]
    fn batched_requests_may_go_to_another_node_after_a_rejection() {
        let rejection = Error::from(ReturnCode::DEVICE_MEMORY);
        let disconnected = SendError::Disconnected(rejection.clone()).for_batched_request();
        assert!(
            matches!(&disconnected, SendError::Disconnected(error) if *error == rejection),
            "{disconnected:?}"
        );
        let busy = SendError::Busy(rejection.clone()).for_batched_request();
        assert!(matches!(&busy, SendError::Busy(error) if *error == rejection), "{busy:?}");
        let fatal = SendError::Fatal(rejection).for_batched_request();
        assert!(matches!(fatal, SendError::OutcomeUnknown(_)), "{fatal:?}");
    }

    #[test]
    fn a_lost_answer_is_asked_for_once_more_if_that_does_no_harm() {
        let lost = || SendError::OutcomeUnknown(io::ErrorKind::UnexpectedEof.into());
        let mut rules = RetryRules::new(Retry::Standard, &Request::Info, false);
        assert!(rules.take_retry(&lost()) && !rules.take_retry(&lost()));
        for mut rules in [
            RetryRules::new(Retry::Standard, &Request::Info, true),
            RetryRules::new(
                Retry::Standard,
                &Request::Finish { stream: 1, signature: Default::default() },
                false,
            ),
            RetryRules::new(Retry::Off, &Request::Info, false),
        ] {
            assert!(!rules.take_retry(&lost()), "{rules:?}");
            assert!(rules.take_retry(&SendError::NotSent(io::ErrorKind::BrokenPipe.into())));
        }
    }
}
