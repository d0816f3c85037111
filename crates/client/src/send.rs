//! The failover loop, which sends a request to one node after another until a node responds.
//!
//! In one *round*, each eligible node gets one attempt. If all attempts fail, the next round starts after a
//! delay. A request for a session object is *pinned* to the only node that has the object.
//!
//! This file selects the nodes to try, and decides when to give up. The layers below it are in `send/`:
//!
//! - `to_node.rs` picks or opens a connection to the selected node.
//! - `on_connection.rs` attaches the login, and updates the client's state from the reply.
//! - `retry.rs` decides whether a failed request may be retried.
//! - `delivery_error.rs` builds the errors for requests that got no response.

mod delivery_error;
mod on_connection;
mod retry;
mod to_node;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use strongroom_model::{Error, NodeId, Result};
use strongroom_wire::{Destination, Extras, Reply, Request, Response, UnexpectedResponse};

use self::delivery_error::{NodeFailures, outcome_unknown_error};
use self::retry::{RetryRules, may_try_without_authentication};
use crate::client::Client;
use crate::connection::SendError;
use crate::connection::wait::InFlight;
use crate::nodes::node_pool::NodePool;
use crate::nodes::round_robin;
use crate::nodes::selection::{self, Route};

/// The session ID for requests that belong to no PKCS#11 session.
pub(crate) const NO_SESSION: u64 = 0;

/// The delay after the first round in which all nodes failed. It grows by a factor of 1.5 after each round.
const INITIAL_ROUND_DELAY: Duration = Duration::from_millis(10);
/// The maximum delay between two rounds.
const MAX_ROUND_DELAY: Duration = Duration::from_millis(200);

/// Set by [`stop_reconnecting`].
static IS_PROCESS_EXITING: AtomicBool = AtomicBool::new(false);

/// The options of [`Client::send`].
#[derive(Clone, Copy, Debug, Default)]
pub struct SendOptions<'a> {
    /// The nodes that may receive the request.
    pub route: Route,
    /// The session that owns any session objects and multi-part operations that the request creates.
    pub session: u64,
    /// Additions to the request. A request with quorum approvals or with the ACL of a new key isn't retried
    /// after its response was lost.
    pub extras: Option<&'a Extras>,
    /// Whether to keep trying if no node is reachable.
    pub reconnect: ReconnectPolicy,
    /// A long payload for the request, whose own payload ([`Request::last_data`]) must then be empty. The
    /// client sends this slice without copying it into a frame, which is worthwhile for at least
    /// [`strongroom_wire::MIN_LONG_DATA_LEN`] bytes.
    pub long_data: &'a [u8],
    /// An output buffer for the payload of the response to a request with `long_data`. The client may leave
    /// the buffer unused, and return the payload in the response instead.
    pub destination: Option<&'a Destination<'a>>,
}

/// What [`Client::send`] does if no node is reachable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ReconnectPolicy {
    /// Keep trying for up to `reconnect_ms`, provided that this process has reached the cluster before.
    #[default]
    Reconnect,
    /// Try each node once, and then fail.
    TryOnce,
    /// Try each node once, and then report the token as absent (`CKR_TOKEN_NOT_PRESENT`), even if this
    /// process has reached the cluster before.
    Probe,
}

/// A successful response, and the node that sent it.
#[derive(Debug)]
pub struct NodeResponse {
    /// The node that executed the request. It holds any session state that the request created.
    pub node: NodeId,
    /// The result of the request.
    pub response: Response,
}

/// A request that is being sent, with the settings that stay the same for all attempts.
struct PendingRequest<'a> {
    request: &'a Request,
    session: u64,
    extras: Option<&'a Extras>,
    long_payload: &'a [u8],
    destination: Option<&'a Destination<'a>>,
    /// The only node that may receive the request, if the route allows just one.
    pinned_node: Option<NodeId>,
    /// The round-robin position, which selects the first node to try.
    position: usize,
    in_flight: InFlight<'a>,
}

/// The state that carries over from one attempt at a request to the next.
struct Attempts<'a> {
    rules: RetryRules,
    /// Whether the next attempt may join a batch. Only the first attempt may.
    may_batch: bool,
    /// The error of the last node that was busy or disconnected. If no node succeeds,
    /// the caller gets this error.
    last_rejection: Option<Error>,
    /// The last node that rejected the request or lost its response, for the failure report.
    failed_node: &'a mut Option<NodeId>,
}

/// The outcome of trying each eligible node once.
enum Round {
    Responded(NodeResponse),
    Failed(NodeFailures),
}

/// The growing delays between rounds, up to a total timeout.
struct Backoff {
    timeout: Duration,
    /// The end of the first failed round. It's set lazily, so that a successful request never reads the
    /// clock.
    started: Option<Instant>,
    delay: Duration,
}

impl SendOptions<'_> {
    /// Returns the options for a request that isn't worth waiting for if no node is reachable.
    pub(crate) fn probe(route: Route) -> Self {
        Self { route, reconnect: ReconnectPolicy::Probe, ..Self::default() }
    }
}

/// Makes every request of this process fail as soon as it has tried each node, instead of waiting to
/// reconnect. Call this when the process is about to exit.
pub fn stop_reconnecting() {
    IS_PROCESS_EXITING.store(true, Ordering::Relaxed);
}

impl Client {
    /// Sends a request under the current login, and returns the response. If a node fails, the request goes
    /// to another node, as far as the rules in `send/retry.rs` allow.
    ///
    /// # Errors
    ///
    /// Returns the node's error if it rejects the request. If no node responds, the code is:
    ///
    /// - `CKR_TOKEN_NOT_PRESENT` if this process has never reached the cluster.
    /// - `CKR_DEVICE_ERROR` if the cluster has become unreachable, or if the response was lost and the
    ///   request isn't safe to retry.
    /// - `CKR_KEY_HANDLE_INVALID` or `CKR_OBJECT_HANDLE_INVALID` if the node with the request's session
    ///   object has stopped.
    pub fn send(&self, request: &Request, options: SendOptions<'_>) -> Result<NodeResponse> {
        // Renew the login's ticket if its renewal time has come. Skip that if the request needs no login, or
        // if the request itself renews or ends the login.
        if !matches!(request, Request::Info | Request::Renew | Request::Logout | Request::CloseSession) {
            self.renew_if_due();
        }

        let mut failed_node = None;
        let mut result = self.try_nodes(request, &options, &mut failed_node);

        // The request was meant for the node at which the user authenticated for one use of the key
        // (`CKU_CONTEXT_SPECIFIC`). If that node has stopped, fall back to any node that has the key.
        if let Route::Authenticated { key, .. } = options.route
            && result.as_ref().is_err_and(may_try_without_authentication)
        {
            let options = SendOptions { route: Route::Of(key), ..options };
            result = self.try_nodes(request, &options, &mut failed_node);
        }

        // Bookkeeping requests don't belong to the application's call, so their failures aren't saved.
        // Skipping them also keeps the delivery of a report from triggering further reports.
        if !request.is_beside_call(options.extras) {
            match &result {
                Ok(_) => self.send_queued_reports(),
                Err(error) => self.record_failed_request(request, failed_node, error),
            }
        }
        result
    }

    /// Sends a request to one node after another until one responds, backing off between rounds.
    ///
    /// After an error, `failed_node` is the node that rejected the request or lost its response. Unless an
    /// attempt fails, the loop doesn't allocate, read the clock or sleep.
    fn try_nodes(
        &self,
        request: &Request,
        options: &SendOptions<'_>,
        failed_node: &mut Option<NodeId>,
    ) -> Result<NodeResponse> {
        let pending = self.prepare(request, options);
        let rules = RetryRules::new(self.config.retry, request, pending.has_single_use_extras());
        let mut attempts =
            Attempts { rules, may_batch: pending.may_batch(), last_rejection: None, failed_node };
        let mut backoff = Backoff::new(Duration::from_millis(self.config.reconnect_ms));

        loop {
            let failures = match self.try_each_node(&pending, &mut attempts)? {
                Round::Responded(response) => return Ok(response),
                Round::Failed(failures) => failures,
            };

            // A pinned request needs state that only its node has. That state is lost if the node has
            // stopped, so don't wait for a restart.
            if let Some(node) = pending.pinned_node
                && failures.all_stopped()
            {
                return Err(self.node_stopped_error(node, request, &failures));
            }

            let was_reachable =
                options.reconnect != ReconnectPolicy::Probe && self.has_connected.load(Ordering::Acquire);
            if was_reachable
                && may_reconnect(options.reconnect, &failures)
                && let Some(delay) = backoff.next_delay()
            {
                std::thread::sleep(delay);
                continue;
            }

            return Err(match attempts.last_rejection {
                Some(rejection) => rejection,
                None => self.unreachable_error(&pending, was_reachable, &failures),
            });
        }
    }

    /// Runs one round, in which each eligible node gets at most one attempt. Returns an error if a node
    /// rejects the request for good, or if a failure rules out a retry.
    fn try_each_node(&self, pending: &PendingRequest<'_>, attempts: &mut Attempts<'_>) -> Result<Round> {
        let mut tried = Vec::new();
        let mut failures = NodeFailures::default();

        while let Some(node_pool) = self.next_node(pending, &tried) {
            let may_batch = std::mem::take(&mut attempts.may_batch);
            match self.send_to_node(&node_pool, pending, may_batch) {
                Ok(Some(reply)) => return attempts.handle_reply(&node_pool, reply).map(Round::Responded),
                // The address belongs to a different node than the pinned one, so try the next address.
                Ok(None) => {}
                Err(failure) => attempts.handle_failure(&node_pool, failure, &mut failures)?,
            }
            tried.push(node_pool);
        }
        Ok(Round::Failed(failures))
    }

    /// Counts a request as in flight, and determines the node at which each round starts.
    fn prepare<'a>(&'a self, request: &'a Request, options: &SendOptions<'a>) -> PendingRequest<'a> {
        let SendOptions { route, session, extras, long_data: long_payload, destination, .. } = *options;
        let extras = extras.filter(|extras| !extras.is_empty());
        let pinned_node = route.pinned_node();
        let in_flight = self.wait.start_request();

        let position = if let Some(process_group) = self.process_group
            && (matches!(request, Request::Logout) || request.makes_session_object())
        {
            // A process and its forked children keep all their session objects on one node, because an
            // operation can combine only objects on the same node. A logout goes to that node too, to delete
            // them.
            round_robin::position_for(process_group)
        } else if pinned_node.is_some() {
            // The request can go to only one node, so its position in the round robin doesn't matter.
            0
        } else if self.only_observes(request, extras) {
            // This request only serves a fault plan, a recording or a cache check. It doesn't advance the
            // round robin, because that would change the nodes of the application's later calls.
            self.round_robin.position()
        } else {
            self.round_robin.advance()
        };

        PendingRequest {
            request,
            session,
            extras,
            long_payload,
            destination,
            pinned_node,
            position,
            in_flight,
        }
    }

    fn next_node(&self, pending: &PendingRequest<'_>, tried: &[Arc<NodePool>]) -> Option<Arc<NodePool>> {
        let state = self.state.read();
        selection::next_node(&state.node_pools, pending.pinned_node, pending.position, tried, || {
            self.now_ms()
        })
    }
}

impl PendingRequest<'_> {
    fn has_single_use_extras(&self) -> bool {
        self.extras.is_some_and(|extras| !extras.allows_retry())
    }

    fn may_batch(&self) -> bool {
        self.in_flight.should_batch()
            && self.extras.is_none()
            && self.long_payload.is_empty()
            && self.request.may_be_batched()
    }
}

impl Attempts<'_> {
    /// Converts a node's reply to the final result of the request.
    fn handle_reply(&mut self, node_pool: &NodePool, reply: Reply) -> Result<NodeResponse> {
        if reply.result.is_err() {
            *self.failed_node = node_pool.node();
        }

        let response = reply.result?;
        // The handshake has identified every node that can reply, so this doesn't fail in practice.
        let node = node_pool.node().ok_or(UnexpectedResponse)?;
        Ok(NodeResponse { node, response })
    }

    /// Adds a failed attempt to `failures` if the request may be retried. Otherwise, returns the final error.
    fn handle_failure(
        &mut self,
        node_pool: &NodePool,
        failure: SendError,
        failures: &mut NodeFailures,
    ) -> Result<()> {
        if self.rules.take_retry(&failure) {
            failures.add(node_pool, &failure);
            if let SendError::Disconnected(error) | SendError::Busy(error) = failure {
                self.last_rejection = Some(error);
                *self.failed_node = node_pool.node();
            }
            return Ok(());
        }

        let error = match failure {
            SendError::NotSent(error) | SendError::OutcomeUnknown(error) => {
                outcome_unknown_error(node_pool, &error)
            }
            SendError::Disconnected(error) | SendError::Busy(error) => error,
            SendError::Fatal(error) => return Err(error),
        };
        *self.failed_node = node_pool.node();
        Err(error)
    }
}

impl Backoff {
    const fn new(timeout: Duration) -> Self {
        Self { timeout, started: None, delay: INITIAL_ROUND_DELAY }
    }

    /// Returns how long to sleep before the next round, or `None` if the timeout has expired.
    fn next_delay(&mut self) -> Option<Duration> {
        let started = *self.started.get_or_insert_with(Instant::now);
        let remaining = self.timeout.saturating_sub(started.elapsed());
        if remaining.is_zero() {
            return None;
        }

        let delay = self.delay.min(remaining);
        self.delay = (self.delay * 3 / 2).min(MAX_ROUND_DELAY);
        Some(delay)
    }
}

/// Returns whether another round may follow a failed one. If `failures` is empty, the round had no eligible
/// node to try, so waiting wouldn't help.
fn may_reconnect(policy: ReconnectPolicy, failures: &NodeFailures) -> bool {
    policy == ReconnectPolicy::Reconnect
        && !IS_PROCESS_EXITING.load(Ordering::Relaxed)
        && !failures.is_empty()
}

#[cfg(test)]
#[path = "../tests/common/mod.rs"]
pub(crate) mod common;

#[cfg(test)]
mod tests;
