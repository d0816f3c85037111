//! Decides whether a request may be sent again. No other code decides that.

use std::fmt::{self, Display};
use std::io;

use strongroom_model::{Error, ReturnCode};
use strongroom_wire::{CallQuery, Readiness, Reply, Request};

use crate::config::Retry;
use crate::connection::{Generation, NOBODY};

/// The reason why a request has no answer.
///
/// A request is sent again only if no node has carried it out, or if carrying it out twice does no harm:
///
/// | What happened | May it be sent again? | Error for the caller |
/// |---|---|---|
/// | [`Self::NotSent`] | Yes, until `reconnect_ms` is over | `CKR_DEVICE_ERROR` (1) |
/// | [`Self::Disconnected`] | Yes, to other nodes, until `reconnect_ms` is over | The node's |
/// | [`Self::Busy`] | The same, unless the configuration turns retries off | The node's |
/// | [`Self::OutcomeUnknown`] | Once, if it's idempotent and has no approvals, unless retries are off | `CKR_DEVICE_ERROR` |
/// | The same, for the announcement or the record of a call | To each other node, unless it timed out | None: the call goes on |
/// | [`Self::Fatal`] | No | `CKR_DATA_LEN_RANGE`, `CKR_DEVICE_ERROR` |
/// | The node rejects a login that it accepted before ([`needs_login_again`]) | Once, with the ticket | The node's |
/// | Any of these, in another caller's batch ([`must_leave_batch`]) | By itself, under the same rules | The same |
/// | The user logged in for one use of the key, and the node with that login has stopped | Once, to any node with the key | The node's |
///
/// (1) `CKR_TOKEN_NOT_PRESENT` if this process has never reached the cluster. If only one node had the key or
/// the object and it has stopped, the error is in the table of [`strongroom_wire::Request::properties`].
///
/// After [`stop_reconnecting`](crate::stop_reconnecting), `reconnect_ms` counts as over.
#[derive(Debug)]
pub(crate) enum SendError {
    /// No node read the complete request.
    NotSent(io::Error),
    /// The request was sent, and the node may have carried it out.
    OutcomeUnknown(io::Error),
    /// The node is disconnected from its cluster and didn't begin on the request.
    Disconnected(Error),
    /// The node is overloaded and didn't begin on the request.
    Busy(Error),
    /// Sending the request again won't help.
    Fatal(Error),
}

/// The rules for one request.
#[derive(Debug)]
pub(crate) struct ResendRules {
    after_busy: bool,
    /// True if the request may be sent once more after [`SendError::OutcomeUnknown`].
    after_unknown_outcome: bool,
    /// True for a request that observes a call. Otherwise a plan would miss the call that finds the
    /// connection of a stopped node.
    describes_call: bool,
}

impl ResendRules {
    /// Creates the rules for a request. A node accepts an approval only once, so a request with approvals
    /// isn't repeated.
    pub(crate) fn new(retry: Retry, request: &Request, has_approvals: bool) -> Self {
        let after_busy = retry == Retry::Standard;
        let describes_call = match request {
            Request::Announce(call) => !matches!(call.question, CallQuery::Rest(_)),
            request => {
                matches!(request, Request::Record(_) | Request::ReportFailure(_) | Request::LastRemoval)
            }
        };
        Self {
            after_busy,
            after_unknown_outcome: after_busy && !has_approvals && request.is_idempotent(),
            describes_call,
        }
    }

    /// Reports whether another node may get the request after a failure.
    pub(crate) fn allow(&mut self, error: &SendError) -> bool {
        match error {
            SendError::NotSent(_) | SendError::Disconnected(_) => true,
            SendError::Busy(_) => self.after_busy,
            SendError::OutcomeUnknown(_) if self.describes_call => !error.is_timeout(),
            SendError::OutcomeUnknown(_) => std::mem::take(&mut self.after_unknown_outcome),
            SendError::Fatal(_) => false,
        }
    }
}

impl SendError {
    /// Reports whether the request may be sent on another connection to the same node. The node may have
    /// restarted since this connection was used last.
    pub(crate) fn allows_other_connection(&self) -> bool {
        matches!(self, Self::NotSent(_)) && !self.is_timeout()
    }

    /// Reports whether the node didn't read or didn't answer in time.
    pub(crate) fn is_timeout(&self) -> bool {
        matches!(self, Self::NotSent(error) | Self::OutcomeUnknown(error) if error.kind() == io::ErrorKind::TimedOut)
    }

    /// Reports whether no process listens at the node's socket, or the socket doesn't exist.
    pub(crate) fn shows_stopped_node(&self) -> bool {
        matches!(self, Self::NotSent(error) if strongroom_os::socket::is_absent(error))
    }

    /// Returns the failure of a request that was sent in one batch with the request that failed.
    pub(crate) fn for_batched_request(&self) -> Self {
        let copy = |error: &io::Error| match error.raw_os_error() {
            Some(code) => io::Error::from_raw_os_error(code),
            None => io::Error::new(error.kind(), error.to_string()),
        };
        match self {
            Self::NotSent(error) => Self::NotSent(copy(error)),
            Self::OutcomeUnknown(error) => Self::OutcomeUnknown(copy(error)),
            // The node rejected the connection before the batch was sent, or it rejected each request.
            Self::Disconnected(error) => Self::Disconnected(error.clone()),
            Self::Busy(error) => Self::Busy(error.clone()),
            // The malformed answer may have been the answer to any of them.
            Self::Fatal(_) => Self::OutcomeUnknown(io::Error::other("an earlier response was malformed")),
        }
    }
}

impl Display for SendError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotSent(error) | Self::OutcomeUnknown(error) => error.fmt(f),
            Self::Disconnected(error) | Self::Busy(error) | Self::Fatal(error) => error.fmt(f),
        }
    }
}

/// Reports whether the node rejected the request before it began on it.
pub(crate) const fn is_rejected(reply: &Reply) -> bool {
    matches!(reply.readiness, Readiness::Disconnected | Readiness::Busy)
}

/// Reports whether the node no longer accepts a login that it accepted on this connection before, for example
/// since the password was changed. The answer to the ticket then shows whether the login is still valid.
pub(crate) fn needs_login_again(reply: &Reply, login: Generation, sent_ticket: bool) -> bool {
    !sent_ticket && lacks_login(reply, login)
}

/// Reports whether a request that was sent in another caller's batch must be sent again by itself. The login
/// can end between two requests of a batch, so a ticket with the first one proves nothing about the others.
pub(crate) fn must_leave_batch(reply: &Reply, login: Generation) -> bool {
    is_rejected(reply) || lacks_login(reply, login)
}

fn lacks_login(reply: &Reply, login: Generation) -> bool {
    let not_logged_in = |error: &Error| error.code == ReturnCode::USER_NOT_LOGGED_IN;
    login != NOBODY && reply.result.as_ref().is_err_and(not_logged_in)
}

/// Reports whether a request that failed at the node where the user authenticated for one use of the key may
/// go to another. That node has stopped, so it can't have carried the request out; the others ask for the
/// authentication.
pub(crate) fn may_try_without_authentication(error: &Error) -> bool {
    error.code == ReturnCode::KEY_HANDLE_INVALID
}

#[cfg(test)]
mod tests {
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
        let mut rules = ResendRules::new(Retry::Standard, &Request::Info, false);
        assert!(rules.allow(&lost()) && !rules.allow(&lost()));
        for mut rules in [
            ResendRules::new(Retry::Standard, &Request::Info, true),
            ResendRules::new(
                Retry::Standard,
                &Request::Finish { stream: 1, signature: Default::default() },
                false,
            ),
            ResendRules::new(Retry::Off, &Request::Info, false),
        ] {
            assert!(!rules.allow(&lost()), "{rules:?}");
            assert!(rules.allow(&SendError::NotSent(io::ErrorKind::BrokenPipe.into())));
        }
    }
}
