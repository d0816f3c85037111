//! Translates the addresses that a cluster announces into those at which this client reaches the nodes.
//!
//! A daemon in a container knows neither its outer address nor where others have mounted its volume.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use strongroom_wire::Member;

use crate::config::Endpoint;
use crate::nodes::node_pool::NodePool;

/// How a client sees the daemon, judging by the configured nodes that have answered.
#[derive(Debug, Default)]
pub(crate) struct View<'a> {
    /// The host that stands for an unspecified address (0.0.0.0).
    host: Option<&'a str>,
    /// The folder of the sockets, if it's mounted elsewhere.
    sockets: Option<&'a Path>,
}

impl<'a> View<'a> {
    pub(crate) fn of(node_pools: &'a [Arc<NodePool>], members: &[Member]) -> Self {
        let announced = members.iter().find_map(|member| Path::new(&member.socket).parent());
        let mut view = Self::default();
        for node_pool in node_pools.iter().filter(|pool| pool.configured && pool.node().is_some()) {
            match node_pool.address.endpoint() {
                Endpoint::Tcp { host, .. } => view.host = view.host.or(Some(host)),
                Endpoint::Unix(path) => {
                    // A socket that is mounted or linked alone has no neighbors.
                    let is_mount = |folder: &&Path| {
                        announced.is_some_and(|own| own.file_name() == folder.file_name() && !own.exists())
                    };
                    view.sockets = view.sockets.or_else(|| path.parent().filter(is_mount));
                }
            }
        }
        view
    }

    /// Returns a member's socket, if it's on the machine of the node that has listed it.
    pub(crate) fn socket(&self, member: &Member) -> Option<Endpoint> {
        let name = Path::new(&member.socket).file_name()?;
        Some(Endpoint::Unix(
            self.sockets.map_or_else(|| PathBuf::from(&member.socket), |folder| folder.join(name)),
        ))
    }

    /// Returns a member's TCP address, if it has one.
    pub(crate) fn address(&self, member: &Member) -> Option<Endpoint> {
        let address: SocketAddr = member.address.as_ref()?.parse().ok()?;
        let host = self.host.filter(|_| address.ip().is_unspecified());
        Some(Endpoint::Tcp {
            host: host.map_or_else(|| address.ip().to_string(), str::to_owned),
            port: address.port(),
        })
    }
}
