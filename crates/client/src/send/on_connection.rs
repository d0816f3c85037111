//! Sends a request on one connection, and updates the client's view of the login, the cluster and the node
//! from the reply.
//!
//! A node associates each connection with one login. If the client's login differs from the connection's, the
//! request *attaches* the client's ticket (the proof of its login), which replaces the connection's login.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use strongroom_model::ReturnCode;
use strongroom_wire::{Attach, Readiness, Reply, Request};

use super::retry::{is_rejected, must_leave_batch, needs_login_again};
use super::{NO_SESSION, PendingRequest};
use crate::client::Client;
use crate::client::state::created_session_state;
use crate::connection::batching::Batch;
use crate::connection::wait::InFlight;
use crate::connection::{Connection, LoginGeneration, NO_LOGIN, Outgoing, SendError, UNKNOWN_LOGIN};
use crate::nodes::node_pool::NodePool;
use crate::output::log::Level;

impl Client {
    /// Sends the request on a connection, and returns the connection to the pool if it's still usable.
    pub(super) fn send_on_connection(
        &self,
        node_pool: &Arc<NodePool>,
        mut conn: Connection,
        pending: &PendingRequest<'_>,
        batch: &mut Batch<'_>,
    ) -> Result<Reply, SendError> {
        let PendingRequest { session, extras, request, long_payload, destination, ref in_flight, .. } =
            *pending;

        // A node with an older protocol may need substitutes for the request and its extras.
        let older_request = if request.protocol() > conn.protocol { request.downgraded() } else { None };
        let request = older_request.as_ref().unwrap_or(request);
        if let Err(error) = conn.check_protocol(request) {
            node_pool.put_back(conn);
            return Err(SendError::Fatal(error));
        }
        let older_extras = extras.and_then(|extras| extras.downgraded(conn.protocol));
        let extras = older_extras.as_ref().or(extras);

        let message = Outgoing { attach: None, session, extras, request, long_payload, destination };
        let reply = match self.exchange_with_login(node_pool, &mut conn, &message, in_flight, batch) {
            Ok(reply) => reply,
            Err(error) => {
                release_after_failure(node_pool, conn, &error);
                return Err(error);
            }
        };

        // These requests change the connection's login on the node, so attach the client's login next time.
        if matches!(request, Request::Login(_) | Request::Logout) {
            conn.attached_login = UNKNOWN_LOGIN;
        }
        if request.leaves_session_state() && reply.result.as_ref().is_ok_and(created_session_state) {
            self.state.write(|state| state.record_session_node(session, conn.node));
        }

        // A newer epoch means that the list of nodes has changed. The response to `Info` already has that
        // list.
        let knows_members =
            reply.epoch <= self.epoch.load(Ordering::Acquire) || matches!(request, Request::Info);
        let is_usable = knows_members || self.refresh_members(&mut conn, reply.epoch, in_flight);
        if is_usable {
            node_pool.put_back(conn);
        }
        Ok(reply)
    }

    /// Exchanges a message for its reply, attaching the login if the connection needs it. If the node has
    /// dropped the connection's login, sends the message once more with the ticket.
    fn exchange_with_login(
        &self,
        node_pool: &NodePool,
        conn: &mut Connection,
        message: &Outgoing<'_>,
        in_flight: &InFlight<'_>,
        batch: &mut Batch<'_>,
    ) -> Result<Reply, SendError> {
        let mut is_retry = false;
        loop {
            let (generation, attach) = self.login_to_attach(conn);
            let sent_ticket = attach.is_some();
            let result = conn.exchange(Outgoing { attach: attach.as_ref(), ..*message }, in_flight, batch);

            // Even without a reply, the node may now hold state. Record the node, so that closing the session
            // cleans up there too.
            if matches!(result, Err(SendError::OutcomeUnknown(_))) && message.request.leaves_session_state() {
                self.state.write(|state| state.record_session_node(message.session, conn.node));
            }
            let reply = result?;

            let is_login_rejected = self.process_batch_replies(batch, &reply, generation, sent_ticket);
            if is_rejected(&reply) {
                return Err(rejection_error(reply));
            }

            self.update_node_health(node_pool, reply.readiness);
            self.update_attached_login(conn, message, generation, is_login_rejected);

            // Ignore the cluster's revision if the request only serves a recording or a report. A new
            // revision clears the PKCS#11 module's cache, so the program would send more requests when it's
            // recorded.
            if !self.only_records(message.request, message.extras) {
                self.record_revision(reply.revision);
            }

            if is_login_rejected || is_retry || !needs_login_again(&reply, generation, sent_ticket) {
                return Ok(reply);
            }

            // The node has dropped the login, so send the message once more with the ticket.
            is_retry = true;
            conn.attached_login = UNKNOWN_LOGIN;
        }
    }

    /// Returns the generation of the client's login. If the connection has a different login, also returns
    /// the change to attach.
    fn login_to_attach(&self, conn: &Connection) -> (LoginGeneration, Option<Attach>) {
        let generation = self.login_generation.load(Ordering::Acquire);
        if conn.attached_login == generation {
            return (generation, None);
        }

        match &self.state.read().login {
            Some(login) => (login.generation, Some(Attach::Ticket(login.ticket.clone()))),
            None => (NO_LOGIN, Some(Attach::Nobody)),
        }
    }

    /// Records which login the connection has after a reply. If the node rejected the login, the client
    /// discards it.
    fn update_attached_login(
        &self,
        conn: &mut Connection,
        message: &Outgoing<'_>,
        generation: LoginGeneration,
        is_login_rejected: bool,
    ) {
        if !is_login_rejected {
            conn.attached_login = generation;
        } else if self.only_observes(message.request, message.extras) {
            // The node has rejected the login, but for a request that the application didn't make. Keep the
            // login, so that the application's next request sends it again, and gets the rejection itself.
            conn.attached_login = UNKNOWN_LOGIN;
        } else {
            conn.attached_login = NO_LOGIN;
            self.log.write(Level::Warn, format_args!("the cluster no longer accepts the login"));
            self.discard_login_if_current(generation);
        }
    }

    /// Ends the backoff of a node that has accepted a request, and acts on the readiness in its reply.
    fn update_node_health(&self, node_pool: &NodePool, readiness: Readiness) {
        if node_pool.record_success() {
            self.log.write(Level::Info, format_args!("{node_pool} is back"));
        }
        if readiness != Readiness::Ready {
            self.handle_unusual_readiness(node_pool, readiness);
        }
    }

    /// Handles `Watched` and `Stale`. Replies with `Busy` or `Disconnected` never get here.
    #[cold]
    fn handle_unusual_readiness(&self, node_pool: &NodePool, readiness: Readiness) {
        if readiness == Readiness::Watched {
            self.watch.set_remote_status(true);
            return;
        }

        self.log.write(
            Level::Debug,
            format_args!("{node_pool} is disconnected from its cluster, so its data may be out of date"),
        );
    }

    /// Processes the replies to the other requests in a batch, and records their revisions. A request that
    /// the node rejected, or handled without the login, is handed back to its caller to be retried alone.
    ///
    /// Returns whether any reply shows that the node no longer accepts the login. That includes
    /// `leader_reply`, the reply to this thread's own request.
    fn process_batch_replies(
        &self,
        batch: &mut Batch<'_>,
        leader_reply: &Reply,
        generation: LoginGeneration,
        sent_ticket: bool,
    ) -> bool {
        // In a batch, only this thread's own request carries the ticket (the proof of the login). If the node
        // rejected that request, it ignored the ticket. The other requests then ran without the current
        // login, so they must be retried.
        let is_ticket_unchecked = sent_ticket && is_rejected(leader_reply);

        let mut is_login_rejected = leader_reply.detached;
        batch.retain_replies(|reply| {
            self.record_revision(reply.revision);
            is_login_rejected |= reply.detached;
            !is_ticket_unchecked && !is_login_rejected && !must_leave_batch(reply, generation)
        });
        is_login_rejected
    }

    /// Raises the client's revision to the one in a reply.
    fn record_revision(&self, revision: u64) {
        let revision = revision.saturating_add(self.revision_offset.load(Ordering::Relaxed));

        // Compare before writing, because the revision seldom changes. An unconditional write would evict the
        // cache line from all other cores.
        if revision > self.revision.load(Ordering::Relaxed) {
            self.revision.fetch_max(revision, Ordering::AcqRel);
        }
    }

    /// Fetches the list of nodes after a reply has shown a new membership epoch. Returns whether the
    /// connection is still usable.
    fn refresh_members(&self, conn: &mut Connection, epoch: u64, in_flight: &InFlight<'_>) -> bool {
        // Claim the new epoch first, so that only one thread sends the request.
        let previous_epoch = self.epoch.fetch_max(epoch, Ordering::AcqRel);
        if previous_epoch >= epoch {
            return true;
        }

        let message = Outgoing::plain(NO_SESSION, &Request::Info);
        let result = conn.exchange(message, in_flight, &mut Batch::empty());
        let is_usable = result.is_ok();
        if let Ok(Reply { result: Ok(response), .. }) = result
            && let Ok(info) = response.into_cluster()
        {
            self.update_cluster(info);
            // `update_cluster` sets the epoch from the response. Restore the claimed epoch if that is higher.
            self.epoch.fetch_max(epoch, Ordering::AcqRel);
            return true;
        }

        // Release the claim, so that the next thread that sees the new epoch tries again.
        let _ = self.epoch.compare_exchange(epoch, previous_epoch, Ordering::AcqRel, Ordering::Relaxed);
        is_usable
    }
}

/// Converts the reply of a busy or disconnected node to the matching error.
fn rejection_error(reply: Reply) -> SendError {
    let error = reply.result.err().unwrap_or_else(|| ReturnCode::DEVICE_ERROR.into());
    if reply.readiness == Readiness::Busy { SendError::Busy(error) } else { SendError::Disconnected(error) }
}

/// Disposes of a connection after a failed exchange. After a rejection, the connection returns to the pool.
/// After a timeout, it stays open but unused. Any other failure closes it.
fn release_after_failure(node_pool: &NodePool, conn: Connection, error: &SendError) {
    if error.is_timeout() {
        // Keep the connection open, because closing it could make the node delete this process's session
        // objects.
        conn.cancel_requests();
        node_pool.hold(conn);
    } else if matches!(error, SendError::Busy(_) | SendError::Disconnected(_)) {
        node_pool.put_back(conn);
    }
}
