//! Sends a request to one node, on an idle connection or a new one.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use strongroom_model::limits;
use strongroom_wire::{BASE_PROTOCOL, Hello, PROTOCOL, Reply, Transport};

use super::PendingRequest;
use crate::TokenDaemon;
use crate::client::Client;
use crate::config::Endpoint;
use crate::connection::batching::Batch;
use crate::connection::bulk::BULK;
use crate::connection::channel::Channel;
use crate::connection::dial::Address;
use crate::connection::{Conn, at_once, frame};
use crate::nodes::node_pool::NodePool;
use crate::output::log::Level;
use crate::send::delivery_error::Named;
use crate::send::retry::SendError;

impl Client {
    /// Sends the request to a node, by itself or in a batch. Returns `None` if another node has to get it.
    pub(super) fn send_to_node(
        &self,
        node_pool: &Arc<NodePool>,
        pending: &PendingRequest<'_>,
        may_batch: bool,
    ) -> Result<Option<Reply>, SendError> {
        let is_bulk =
            pending.long_data.len() >= BULK && matches!(node_pool.address.endpoint(), Endpoint::Unix(_));
        let _bulk_request = is_bulk.then(|| self.bulk_requests.begin(self.wait.cores()));
        let send = |batch: &mut Batch<'_>| self.send_with_batch(node_pool, pending, batch);
        // The leader of a batch doesn't check whether its node knows the other requests.
        if may_batch && pending.request.protocol() == BASE_PROTOCOL {
            node_pool.batcher.send(pending.only, || frame(pending.session, pending.request), send)
        } else {
            send(&mut Batch::empty())
        }
    }

    fn send_with_batch(
        &self,
        node_pool: &Arc<NodePool>,
        pending: &PendingRequest<'_>,
        batch: &mut Batch<'_>,
    ) -> Result<Option<Reply>, SendError> {
        let mut found_closed = false;
        while let Some(conn) = node_pool.take() {
            // With shared memory it takes a moment to notice that a node has stopped. Wait for that once, not
            // for each connection.
            if found_closed && conn.is_closed() {
                continue;
            }
            if !conn.is_ours() || pending.only.is_some_and(|only| only != conn.node) {
                continue;
            }
            match self.send_on_connection(node_pool, conn, pending, batch) {
                Err(failure) if failure.allows_other_connection() => found_closed = true,
                result => return result.map(Some).map_err(|failure| self.back_off(node_pool, failure)),
            }
        }
        let begun_ms = self.now_ms();
        node_pool.begin_retry(|| begun_ms);
        let conn = match self.connect(node_pool) {
            Ok(conn) => conn,
            Err(failure) => {
                if let SendError::NotSent(error) = &failure
                    && !failure.is_timeout()
                    && self.note_unreachable(node_pool, error, begun_ms)
                {
                    // A certificate that isn't trusted needs a person; a node that is down may come back.
                    let level = match error.kind() {
                        io::ErrorKind::PermissionDenied => Level::Warn,
                        _ => Level::Info,
                    };
                    self.log.say(level, format_args!("{} can't be reached: {error}", Named(node_pool)));
                }
                return Err(self.back_off(node_pool, failure));
            }
        };
        if pending.only.is_some_and(|only| only != conn.node) {
            node_pool.give(conn);
            return Ok(None);
        }
        self.send_on_connection(node_pool, conn, pending, batch).map(Some).map_err(|failure| {
            if matches!(failure, SendError::NotSent(_) | SendError::OutcomeUnknown(_))
                && !failure.is_timeout()
            {
                node_pool.note_failure(self.now_ms());
            }
            self.back_off(node_pool, failure)
        })
    }

    /// Records that connecting has failed. Returns whether the node worked before.
    fn note_unreachable(&self, node_pool: &NodePool, error: &io::Error, begun_ms: u64) -> bool {
        match error.kind() {
            io::ErrorKind::ConnectionRefused => node_pool.note_refusal(begun_ms, self.now_ms()),
            _ => node_pool.note_failure(self.now_ms()),
        }
    }

    /// Makes other requests avoid a node for a while that doesn't answer or is disconnected from its cluster.
    fn back_off(&self, node_pool: &NodePool, failure: SendError) -> SendError {
        if failure.is_timeout() {
            if node_pool.note_silence(self.now_ms()) {
                self.log.say(Level::Info, format_args!("{} doesn't answer in time", Named(node_pool)));
            }
        } else if let SendError::Disconnected(error) = &failure
            && node_pool.note_failure(self.now_ms())
        {
            self.log.say(Level::Info, format_args!("{} rejects requests: {error}", Named(node_pool)));
        }
        failure
    }

    /// Connects to a node. Over TCP, checks its certificate.
    fn dial(&self, address: &Address, within: Duration) -> io::Result<Channel> {
        let stream = address.connect(within)?;
        match (stream.transport(), &self.config.tls) {
            (Transport::Unix | Transport::Loopback, _) => Channel::plain(stream),
            (Transport::Tcp(node), Some(tls)) => Channel::secured(stream, tls.ready(), node.ip(), within),
            (Transport::Tcp(_), None) => Err(io::Error::new(
                io::ErrorKind::PermissionDenied,
                "the configuration has no ca_file, so the client can't check the certificates of nodes that it reaches over TCP",
            )),
        }
    }

    fn connect(&self, node_pool: &Arc<NodePool>) -> Result<Conn, SendError> {
        let (Some(instance), Some(process_group)) = (self.instance, self.process_group) else {
            let error = io::Error::other("the operating system provides no random bytes (getrandom)");
            return Err(SendError::NotSent(error));
        };
        let hello = Hello {
            protocol: PROTOCOL,
            instance,
            process_group,
            availability: self.config.availability,
            memory_channel: self.config.shared_memory,
        };
        let limit = self.config.call_timeout();
        let daemon =
            self.config.token.as_ref().map(|token| token.reach()).transpose().map_err(SendError::Fatal)?;
        let moved = daemon.and_then(|daemon| TokenDaemon::moved(&daemon, node_pool.address.endpoint()));
        let address = moved.as_ref().unwrap_or(&node_pool.address);
        let (conn, welcome) = Conn::open(|| self.dial(address, at_once(limit)), &hello, limit)?;
        if let Some(id) = self.config.cluster_id.as_ref().filter(|id| **id != welcome.cluster.name) {
            let message = format!(
                "the node belongs to cluster {:?}, but cluster_id in the configuration is {id:?}",
                welcome.cluster.name
            );
            return Err(SendError::NotSent(io::Error::new(io::ErrorKind::PermissionDenied, message)));
        }
        if welcome.cluster.members.len() > limits::MAX_NODES {
            let message = format!("the node lists more than {} nodes", limits::MAX_NODES);
            return Err(SendError::NotSent(io::Error::new(io::ErrorKind::InvalidData, message)));
        }
        let known = self.cluster();
        let is_new =
            node_pool.node() != Some(welcome.node) || known.is_none_or(|known| *known != welcome.cluster);
        node_pool.set_node(welcome.node);
        node_pool.close_held();
        if is_new {
            self.learn(welcome.cluster);
        }
        self.established.store(true, Ordering::Release);
        self.missed.store(false, Ordering::Relaxed);
        // This may be a daemon that the client hasn't asked yet, or one that has forgotten the client.
        self.renew_removal_check();
        Ok(conn)
    }
}
