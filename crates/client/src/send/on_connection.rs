//! Sends a request on one connection: adds the login if the connection needs it, and reads what the answer
//! says about login, cluster and node.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use strongroom_model::ReturnCode;
use strongroom_wire::{Attach, Readiness, Reply, Request};

use super::PendingRequest;
use crate::client::Client;
use crate::client::state::left_on_node;
use crate::connection::batching::Batch;
use crate::connection::wait::InFlight;
use crate::connection::{Conn, Generation, NOBODY, Outgoing, UNKNOWN};
use crate::nodes::node_pool::NodePool;
use crate::output::log::Level;
use crate::send::delivery_error::Named;
use crate::send::retry::{SendError, is_rejected, must_leave_batch, needs_login_again};

impl Client {
    /// Sends the request on a connection, and returns the connection to the pool if it's still usable.
    pub(super) fn send_on_connection(
        &self,
        node_pool: &Arc<NodePool>,
        mut conn: Conn,
        pending: &PendingRequest<'_>,
        batch: &mut Batch<'_>,
    ) -> Result<Reply, SendError> {
        let PendingRequest { session, extras, request, long_data, destination, ref in_flight, .. } = *pending;
        let older_request = if request.protocol() > conn.protocol { request.downgraded() } else { None };
        let request = older_request.as_ref().unwrap_or(request);
        if let Err(error) = conn.check_protocol(request) {
            node_pool.give(conn);
            return Err(SendError::Fatal(error));
        }
        let downgraded = extras.and_then(|extras| extras.downgraded(conn.protocol));
        let extras = downgraded.as_ref().or(extras);

        let mut logged_in_again = false;
        let reply = loop {
            let (generation, attach) = self.attach(&conn);
            let message =
                Outgoing { attach: attach.as_ref(), session, extras, request, long_data, destination };
            let result = conn.exchange(message, in_flight, batch);
            if matches!(result, Err(SendError::OutcomeUnknown(_))) && request.leaves_session_state() {
                self.state.write(|state| state.note(session, conn.node));
            }
            let reply = match result {
                Err(error) if error.is_timeout() => {
                    conn.give_up();
                    node_pool.hold(conn);
                    return Err(error);
                }
                result => result?,
            };
            let detached = self.check_batch(batch, &reply, generation, attach.is_some());
            if is_rejected(&reply) {
                node_pool.give(conn);
                let rejection = reply.result.err().unwrap_or_else(|| ReturnCode::DEVICE_ERROR.into());
                let why = if reply.readiness == Readiness::Busy {
                    SendError::Busy
                } else {
                    SendError::Disconnected
                };
                return Err(why(rejection));
            }
            if node_pool.note_success() {
                self.log.say(Level::Info, format_args!("{} is back", Named(node_pool)));
            }
            if reply.readiness != Readiness::Ready {
                self.note_readiness(reply.readiness, node_pool);
            }
            if detached && self.only_observes(request, extras) {
                // The application's next request sends the ticket again, and gets the answer that it would
                // get without an observer.
                conn.attached_login = UNKNOWN;
            } else if detached {
                conn.attached_login = NOBODY;
                self.log.say(Level::Warn, format_args!("the cluster no longer accepts the login"));
                self.forget_login(generation);
            } else {
                conn.attached_login = generation;
            }
            // A new revision empties the module's cache, so a recording would cause requests.
            if !self.only_records(request, extras) {
                self.note_revision(reply.revision);
            }
            if detached || logged_in_again || !needs_login_again(&reply, generation, attach.is_some()) {
                break reply;
            }
            logged_in_again = true;
            conn.attached_login = UNKNOWN;
        };
        if matches!(request, Request::Login(_) | Request::Logout) {
            conn.attached_login = UNKNOWN;
        }
        if request.leaves_session_state() && reply.result.as_ref().is_ok_and(left_on_node) {
            self.state.write(|state| state.note(session, conn.node));
        }
        let knows_nodes =
            reply.epoch <= self.epoch.load(Ordering::Acquire) || matches!(request, Request::Info);
        if knows_nodes || self.refresh(&mut conn, reply.epoch, in_flight) {
            node_pool.give(conn);
        }
        Ok(reply)
    }

    #[cold]
    fn note_readiness(&self, readiness: Readiness, node_pool: &NodePool) {
        if readiness == Readiness::Watched {
            self.watch.tell(true);
            return;
        }
        self.log.say(
            Level::Debug,
            format_args!(
                "{} is disconnected from its cluster, so its data may be out of date",
                Named(node_pool)
            ),
        );
    }

    /// Checks the answers to the batch. Requests that the node rejected, or carried out without the login,
    /// are sent again by themselves. Reports whether the node no longer accepts the login.
    fn check_batch(
        &self,
        batch: &mut Batch<'_>,
        first: &Reply,
        generation: Generation,
        sent_ticket: bool,
    ) -> bool {
        // The ticket came with the first request, so the node didn't check it if it rejected that.
        let ticket_unchecked = sent_ticket && is_rejected(first);
        let mut detached = first.detached;
        batch.keep_answers(|reply| {
            self.note_revision(reply.revision);
            detached |= reply.detached;
            !ticket_unchecked && !detached && !must_leave_batch(reply, generation)
        });
        detached
    }

    /// Records the revision of the cluster's state. It seldom changes, and a write would take the cache line
    /// from all other cores.
    fn note_revision(&self, revision: u64) {
        let revision = revision.saturating_add(self.earlier.load(Ordering::Relaxed));
        if revision > self.revision.load(Ordering::Relaxed) {
            self.revision.fetch_max(revision, Ordering::AcqRel);
        }
    }

    /// Returns the client's login, and what to send if the connection doesn't have that login yet.
    fn attach(&self, conn: &Conn) -> (Generation, Option<Attach>) {
        let generation = self.generation.load(Ordering::Acquire);
        if conn.attached_login == generation {
            return (generation, None);
        }
        match &self.state.read().login {
            Some(login) => (login.generation, Some(Attach::Ticket(login.ticket.clone()))),
            None => (NOBODY, Some(Attach::Nobody)),
        }
    }

    /// Asks the node for the members of the cluster, since they have changed. Reports whether the connection
    /// is still usable.
    fn refresh(&self, conn: &mut Conn, epoch: u64, in_flight: &InFlight<'_>) -> bool {
        // One thread asks.
        let before = self.epoch.fetch_max(epoch, Ordering::AcqRel);
        if before >= epoch {
            return true;
        }
        let answer = conn.exchange(Outgoing::plain(0, &Request::Info), in_flight, &mut Batch::empty());
        let is_usable = answer.is_ok();
        if let Ok(Reply { result: Ok(response), .. }) = answer
            && let Ok(info) = response.into_cluster()
        {
            self.learn(info);
            self.epoch.fetch_max(epoch, Ordering::AcqRel);
            return true;
        }
        // The next thread that sees the new epoch asks again.
        let _ = self.epoch.compare_exchange(epoch, before, Ordering::AcqRel, Ordering::Relaxed);
        is_usable
    }
}
