//! Sends a request to one node, on an idle connection or a new one.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use strongroom_model::limits;
use strongroom_wire::{BASE_PROTOCOL, ClusterInfo, Hello, PROTOCOL, Reply, Transport, Welcome};

use super::PendingRequest;
use crate::client::Client;
use crate::config::Endpoint;
use crate::connection::batching::Batch;
use crate::connection::bulk::MIN_BULK_LEN;
use crate::connection::channel::Channel;
use crate::connection::dial::Address;
use crate::connection::{Connection, SendError, encode_for_batch, handshake_timeout};
use crate::nodes::node_pool::NodePool;
use crate::output::log::Level;

impl Client {
    /// Sends the request to a node, alone or in a batch with other threads' requests. Returns `None` if the
    /// request must go to a particular node, and this node turns out to be a different one.
    pub(super) fn send_to_node(
        &self,
        node_pool: &Arc<NodePool>,
        pending: &PendingRequest<'_>,
        may_batch: bool,
    ) -> Result<Option<Reply>, SendError> {
        let is_bulk = pending.long_payload.len() >= MIN_BULK_LEN
            && matches!(node_pool.address.endpoint(), Endpoint::Unix(_));
        let _bulk_permit = if is_bulk { Some(self.bulk_limiter.acquire(self.wait.cores())) } else { None };

        // Batch only requests that every node supports. The thread that sends a batch checks the node's
        // protocol only for its own request.
        if !may_batch || pending.request.protocol() != BASE_PROTOCOL {
            return self.send_with_batch(node_pool, pending, &mut Batch::empty());
        }

        node_pool.batcher.send(
            pending.pinned_node,
            || encode_for_batch(pending.session, pending.request),
            |batch| self.send_with_batch(node_pool, pending, batch),
        )
    }

    /// Sends the request and its batch on the first idle connection that works, or else on a new connection.
    ///
    /// Returns `None` without sending if the new connection leads to a node that the request must not use.
    fn send_with_batch(
        &self,
        node_pool: &Arc<NodePool>,
        pending: &PendingRequest<'_>,
        batch: &mut Batch<'_>,
    ) -> Result<Option<Reply>, SendError> {
        let mut has_found_closed = false;
        while let Some(conn) = node_pool.take_idle() {
            // Over shared memory, a request takes a moment to notice that the node has stopped. After the
            // first such failure, check the remaining sockets directly, to avoid that delay on each
            // connection.
            if has_found_closed && conn.is_closed() {
                continue;
            }
            // Drop a connection whose descriptor the application has taken over, or that leads to the wrong
            // node.
            if !conn.is_ours() || !pending.may_use(&conn) {
                continue;
            }

            match self.send_on_connection(node_pool, conn, pending, batch) {
                Ok(reply) => return Ok(Some(reply)),
                Err(failure) if failure.allows_other_connection() => has_found_closed = true,
                Err(failure) => {
                    self.back_off_if_unhealthy(node_pool, &failure);
                    return Err(failure);
                }
            }
        }

        let conn = self.connect_or_back_off(node_pool)?;
        if !pending.may_use(&conn) {
            node_pool.put_back(conn);
            return Ok(None);
        }

        let result = self.send_on_connection(node_pool, conn, pending, batch);
        if let Err(failure) = &result {
            // A broken idle connection may just have been stale, but a broken new connection counts as a
            // failure of the node. `back_off_if_unhealthy` handles timeouts.
            if matches!(failure, SendError::NotSent(_) | SendError::OutcomeUnknown(_))
                && !failure.is_timeout()
            {
                node_pool.record_failure(self.now_ms());
            }
            self.back_off_if_unhealthy(node_pool, failure);
        }
        result.map(Some)
    }

    /// Opens a new connection. If that fails, starts a backoff for the node.
    // Inlining would add the handshake's large stack frame to every request.
    #[inline(never)]
    fn connect_or_back_off(&self, node_pool: &NodePool) -> Result<Connection, SendError> {
        let started_ms = self.now_ms();
        node_pool.extend_backoff_for_attempt(|| started_ms);

        let result = self.connect(node_pool);
        if let Err(failure) = &result {
            match failure {
                SendError::NotSent(error) if !failure.is_timeout() => {
                    self.record_unreachable(node_pool, error, started_ms);
                }
                _ => self.back_off_if_unhealthy(node_pool, failure),
            }
        }
        result
    }

    /// Starts a backoff for a node that the client couldn't connect to, and logs the first such failure.
    fn record_unreachable(&self, node_pool: &NodePool, error: &io::Error, started_ms: u64) {
        let was_healthy = match error.kind() {
            io::ErrorKind::ConnectionRefused => {
                node_pool.record_connection_refused(started_ms, self.now_ms())
            }
            _ => node_pool.record_failure(self.now_ms()),
        };

        if was_healthy {
            // An untrusted certificate needs an operator's attention, whereas a stopped node may come back.
            let level =
                if error.kind() == io::ErrorKind::PermissionDenied { Level::Warn } else { Level::Info };
            self.log.write(level, format_args!("{node_pool} can't be reached: {error}"));
        }
    }

    /// Makes other requests avoid a node for a while if the node has timed out or is disconnected from its
    /// cluster.
    fn back_off_if_unhealthy(&self, node_pool: &NodePool, failure: &SendError) {
        if failure.is_timeout() {
            let was_healthy = node_pool.record_timeout(self.now_ms());
            if was_healthy {
                self.log.write(Level::Info, format_args!("{node_pool} doesn't respond in time"));
            }
        } else if let SendError::Disconnected(error) = failure {
            let was_healthy = node_pool.record_failure(self.now_ms());
            if was_healthy {
                self.log.write(Level::Info, format_args!("{node_pool} rejects requests: {error}"));
            }
        }
    }

    /// Opens a new connection to a node, including the handshake.
    fn connect(&self, node_pool: &NodePool) -> Result<Connection, SendError> {
        let hello = self.hello()?;

        // In SoftHSM mode, first start the token's daemon if necessary, and have it authorize this process.
        // The daemon's sockets may have moved since the client was configured.
        let mut relocated_address = None;
        if let Some(token) = &self.config.token {
            let daemon = token.reach().map_err(SendError::Fatal)?;
            relocated_address = daemon.relocated_address(node_pool.address.endpoint());
        }
        let address = relocated_address.as_ref().unwrap_or(&node_pool.address);

        let timeout = self.config.call_timeout();
        let (conn, welcome) =
            Connection::open(|| self.dial(address, handshake_timeout(timeout)), &hello, timeout)?;
        self.validate_cluster(&welcome.cluster).map_err(SendError::NotSent)?;

        self.record_connected(node_pool, welcome);
        Ok(conn)
    }

    /// Builds the first message of a connection. Fails if the client has no ID.
    fn hello(&self) -> Result<Hello, SendError> {
        let (Some(instance), Some(process_group)) = (self.instance, self.process_group) else {
            let error = io::Error::other("the operating system provides no random bytes (getrandom)");
            return Err(SendError::NotSent(error));
        };

        Ok(Hello {
            protocol: PROTOCOL,
            instance,
            process_group,
            availability: self.config.availability,
            memory_channel: self.config.shared_memory,
        })
    }

    /// Opens a socket to a node. For a remote node, this includes the TLS handshake.
    fn dial(&self, address: &Address, timeout: Duration) -> io::Result<Channel> {
        let stream = address.connect(timeout)?;
        let peer = match stream.transport() {
            Transport::Unix | Transport::Loopback => return Channel::plain(stream),
            Transport::Tcp(peer) => peer,
        };

        let Some(tls) = &self.config.tls else {
            return Err(io::Error::new(
                io::ErrorKind::PermissionDenied,
                "the configuration has no ca_file, so the client can't check the certificates of nodes that it reaches over TCP",
            ));
        };
        Channel::with_tls(stream, tls.ready(), peer.ip(), timeout)
    }

    /// Checks that a node belongs to the configured cluster, and reports a plausible number of members.
    fn validate_cluster(&self, cluster: &ClusterInfo) -> io::Result<()> {
        if let Some(id) = &self.config.cluster_id
            && *id != cluster.name
        {
            let message = format!(
                "the node belongs to cluster {:?}, but cluster_id in the configuration is {id:?}",
                cluster.name
            );
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, message));
        }

        if cluster.members.len() > limits::MAX_NODES {
            let message = format!("the node lists more than {} nodes", limits::MAX_NODES);
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        Ok(())
    }

    /// Updates the client's state after a node has accepted a new connection.
    fn record_connected(&self, node_pool: &NodePool, welcome: Welcome) {
        let known = self.cluster();
        let has_changed =
            node_pool.node() != Some(welcome.node) || known.is_none_or(|known| *known != welcome.cluster);

        node_pool.set_node(welcome.node);
        // Unusable connections were held open only to keep the session objects alive. The new connection
        // does that now.
        node_pool.close_held();
        if has_changed {
            self.update_cluster(welcome.cluster);
        }

        self.has_connected.store(true, Ordering::Release);
        self.reconnect_timed_out.store(false, Ordering::Relaxed);

        // Make the client ask again whether a token removal has been simulated. The new connection may lead
        // to a daemon that this client has never asked, or to one that no longer remembers being asked.
        self.renew_removal_check();
    }
}

impl PendingRequest<'_> {
    /// Returns whether the connection leads to a node that may receive the request.
    fn may_use(&self, conn: &Connection) -> bool {
        self.pinned_node.is_none_or(|node| node == conn.node)
    }
}
