//! Sends a request to a node and returns its answer.
//!
//! This file chooses the nodes to try and decides when to give up. `send/to_node.rs` chooses a connection to
//! one node, `send/on_connection.rs` adds the login and reads what the answer says about the cluster.
//! `resend.rs` has the rules for sending a request again.

mod delivery_error;
mod on_connection;
pub(crate) mod retry;
mod to_node;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use strongroom_model::{NodeId, Result};
use strongroom_wire::{Destination, Extras, Request, Response, UnexpectedResponse};

use crate::client::Client;
use crate::connection::wait::InFlight;
use crate::nodes::node_pool::NodePool;
use crate::nodes::selection::{self, Route};
use crate::send::delivery_error::{describe, outcome_unknown};
use crate::send::retry::{ResendRules, SendError, may_try_without_authentication};

/// The first pause before all nodes are tried again. Each further pause is half as long again.
const PAUSE: Duration = Duration::from_millis(10);
/// The longest pause.
const MAX_PAUSE: Duration = Duration::from_millis(200);

static IS_PROCESS_ENDING: AtomicBool = AtomicBool::new(false);

/// The options of [`Client::send`].
#[derive(Clone, Copy, Debug, Default)]
pub struct SendOptions<'a> {
    /// The nodes that may get the request.
    pub route: Route,
    /// The session that the request belongs to. Objects and multi-part operations end with it.
    pub session: u64,
    /// Additions to the request. One with approvals or the terms of a new key isn't repeated after its answer
    /// was lost.
    pub extras: Option<&'a Extras>,
    /// How long to wait if no node can be reached.
    pub patience: Patience,
    /// The data of a request that ends with it ([`Request::last_data`]) and has none itself. The client sends
    /// it from where it is, which pays for [`strongroom_wire::LONG`] data.
    pub long_data: &'a [u8],
    /// The memory for the data of the answer to such a request. The client may leave it unused.
    pub destination: Option<&'a Destination<'a>>,
}

/// The time that [`Client::send`] waits if no node can be reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Patience {
    /// Up to `reconnect_ms`, if this process has reached the cluster before.
    #[default]
    Reconnect,
    /// Not at all: each node is tried once.
    TryOnce,
    /// Not at all; the cluster counts as absent then, whether this process has reached it before or not.
    Probe,
}

/// A node's answer.
#[derive(Debug)]
pub struct NodeResponse {
    /// The node, which has what the request left for its session.
    pub node: NodeId,
    /// The answer.
    pub response: Response,
}

/// A request that is being sent.
struct PendingRequest<'a> {
    /// The only node that may get it.
    only: Option<NodeId>,
    session: u64,
    extras: Option<&'a Extras>,
    request: &'a Request,
    long_data: &'a [u8],
    destination: Option<&'a Destination<'a>>,
    in_flight: InFlight<'a>,
}

/// Makes all requests of this process fail once they have tried each node. Call it when the process is about
/// to end.
pub fn stop_reconnecting() {
    IS_PROCESS_ENDING.store(true, Ordering::Relaxed);
}

impl Client {
    /// Sends a request to a node, for the user who is logged in, and returns the answer. Module `resend` has
    /// the rules by which the client sends a request again.
    ///
    /// # Errors
    ///
    /// The node's error. `CKR_TOKEN_NOT_PRESENT` if this process has never reached a node. `CKR_DEVICE_ERROR`
    /// if it can't reach one any more, or if the answer was lost and the request isn't safe to repeat.
    /// `CKR_KEY_HANDLE_INVALID` or `CKR_OBJECT_HANDLE_INVALID` if the node with the session object has
    /// stopped.
    pub fn send(&self, request: &Request, options: SendOptions<'_>) -> Result<NodeResponse> {
        // These work without a login, or end or renew it.
        if !matches!(request, Request::Info | Request::Renew | Request::Logout | Request::CloseSession) {
            self.renew_if_due();
        }

        let mut node = None;
        let result = match (self.try_nodes(request, &options, &mut node), options.route) {
            (Err(error), Route::Authenticated { key, .. }) if may_try_without_authentication(&error) => {
                self.try_nodes(request, &SendOptions { route: Route::Of(key), ..options }, &mut node)
            }
            (result, _) => result,
        };

        match &result {
            _ if request.is_beside_call(options.extras) => {}
            Ok(_) => self.send_queued_reports(),
            Err(error) => self.note_failure(request, node, error),
        }
        result
    }

    /// Sends a request to one node after another until one answers. After an error, `failed_at` is the node
    /// that refused the request or lost its response.
    fn try_nodes(
        &self,
        request: &Request,
        options: &SendOptions<'_>,
        failed_at: &mut Option<NodeId>,
    ) -> Result<NodeResponse> {
        let SendOptions { route, session, extras, patience, long_data, destination } = *options;
        let extras = extras.filter(|extras| !extras.is_empty());
        let (only, in_flight) = (route.only(), self.wait.begin());
        let pending = PendingRequest { only, session, extras, request, long_data, destination, in_flight };
        let patience = match patience {
            Patience::Reconnect => Some(Duration::from_millis(self.config.reconnect_ms)),
            Patience::TryOnce => Some(Duration::ZERO),
            Patience::Probe => None,
        };
        let turn = match self.process_group {
            // Session objects can be used together only if they are on the same node. A logout deletes them
            // there.
            Some(process_group) if matches!(request, Request::Logout) || request.makes_session_object() => {
                selection::turn_of(process_group)
            }
            _ if pending.only.is_some() => 0,
            // These take no turn, so that calls go to the same nodes as without them.
            _ if self.only_observes(request, extras) => self.turn.0.load(Ordering::Relaxed),
            _ => self.turn.0.fetch_add(self.step.load(Ordering::Relaxed), Ordering::Relaxed),
        };
        let mut rules = ResendRules::new(
            self.config.retry,
            request,
            extras.is_some_and(|extras| !extras.allow_retry()),
        );
        let mut may_batch = pending.in_flight.should_batch()
            && extras.is_none()
            && long_data.is_empty()
            && request.may_be_batched();
        // Below here nothing allocates, reads the clock or sleeps unless something fails.
        let mut tried: Vec<Arc<NodePool>> = Vec::new();
        let mut reasons = String::new();
        let mut waiting: Option<(Instant, Duration)> = None;
        let mut rejection = None;
        let mut all_stopped = true;
        loop {
            let Some(node_pool) = self.next_node(&pending, turn, &tried) else {
                if let Some(node) = pending.only.filter(|_| all_stopped && !reasons.is_empty()) {
                    return Err(self.node_stopped(node, request, &reasons));
                }
                let reached_before = patience.is_some() && self.established.load(Ordering::Acquire);
                let may_wait = reached_before && !IS_PROCESS_ENDING.load(Ordering::Relaxed);
                let patience = patience.filter(|_| may_wait && !reasons.is_empty());
                let Some(pause) = next_pause(&mut waiting, patience) else {
                    return Err(rejection.unwrap_or_else(|| {
                        self.unreachable(pending.only, request, reached_before, &reasons)
                    }));
                };
                std::thread::sleep(pause);
                tried.clear();
                reasons.clear();
                all_stopped = true;
                continue;
            };
            // After a failure each request is sent by itself.
            match self.send_to_node(&node_pool, &pending, std::mem::take(&mut may_batch)) {
                Ok(Some(reply)) => {
                    let response = reply.result.inspect_err(|_| *failed_at = node_pool.node())?;
                    return match node_pool.node() {
                        Some(node) => Ok(NodeResponse { node, response }),
                        None => Err(UnexpectedResponse.into()),
                    };
                }
                Ok(None) => {}
                Err(failure) if rules.allow(&failure) => {
                    all_stopped &= failure.shows_stopped_node();
                    describe(&mut reasons, &node_pool, &failure);
                    if let SendError::Disconnected(error) | SendError::Busy(error) = failure {
                        rejection = Some(error);
                        *failed_at = node_pool.node();
                    }
                }
                Err(SendError::NotSent(error) | SendError::OutcomeUnknown(error)) => {
                    *failed_at = node_pool.node();
                    return Err(outcome_unknown(&node_pool, &error));
                }
                Err(SendError::Disconnected(error) | SendError::Busy(error)) => {
                    *failed_at = node_pool.node();
                    return Err(error);
                }
                Err(SendError::Fatal(error)) => return Err(error),
            }
            tried.push(node_pool);
        }
    }

    fn next_node(
        &self,
        pending: &PendingRequest<'_>,
        turn: usize,
        tried: &[Arc<NodePool>],
    ) -> Option<Arc<NodePool>> {
        let state = self.state.read();
        selection::next(&state.node_pools, pending.only, turn, tried, || self.now_ms())
    }
}

/// Returns how long to sleep before all nodes are tried again, or `None` if `patience` is over.
fn next_pause(waiting: &mut Option<(Instant, Duration)>, patience: Option<Duration>) -> Option<Duration> {
    let (since, pause) = waiting.get_or_insert_with(|| (Instant::now(), PAUSE));
    let left = patience?.checked_sub(since.elapsed()).filter(|left| !left.is_zero())?;
    let now = (*pause).min(left);
    *pause = (*pause * 3 / 2).min(MAX_PAUSE);
    Some(now)
}

#[cfg(test)]
#[path = "../tests/common/mod.rs"]
pub(crate) mod common;

#[cfg(test)]
mod tests;
