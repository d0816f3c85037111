//! Translates the addresses that a cluster advertises into addresses that this client can reach.
//!
//! A daemon in a container knows neither its external address, nor where clients have mounted the volume with
//! its sockets. The client infers both from the configured addresses through which it has found nodes.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use strongroom_wire::Member;

use crate::config::Endpoint;
use crate::nodes::node_pool::NodePool;

/// The rules for translating the addresses of one daemon's nodes.
#[derive(Debug, Default)]
pub(super) struct AddressTranslator<'a> {
    /// The host that replaces an unspecified address such as 0.0.0.0.
    host: Option<&'a str>,
    /// The directory in which this client sees the sockets, if it differs from the daemon's own path.
    socket_directory: Option<&'a Path>,
}

impl<'a> AddressTranslator<'a> {
    /// Infers the rules from the configured nodes whose IDs are known. The first suitable node of each
    /// transport determines the rule for that transport.
    pub(super) fn new(node_pools: &'a [Arc<NodePool>], members: &[Member]) -> Self {
        let advertised_directory = members.iter().find_map(|member| Path::new(&member.socket).parent());

        let mut translator = Self::default();
        for node_pool in node_pools.iter().filter(|pool| pool.is_configured && pool.node().is_some()) {
            match node_pool.address.endpoint() {
                Endpoint::Tcp { host, .. } => translator.host = translator.host.or(Some(host)),
                Endpoint::Unix(socket) => {
                    if translator.socket_directory.is_none()
                        && let Some(directory) = socket.parent()
                        && advertised_directory.is_some_and(|advertised| is_mount_of(directory, advertised))
                    {
                        translator.socket_directory = Some(directory);
                    }
                }
            }
        }
        translator
    }

    /// Returns a member's Unix socket. A member has one only if it runs on the same machine as the node that
    /// sent the list of members.
    pub(super) fn socket(&self, member: &Member) -> Option<Endpoint> {
        let file_name = Path::new(&member.socket).file_name()?;
        let path = match self.socket_directory {
            Some(directory) => directory.join(file_name),
            None => PathBuf::from(&member.socket),
        };
        Some(Endpoint::Unix(path))
    }

    /// Returns a member's TCP address, if it has one.
    pub(super) fn tcp_address(&self, member: &Member) -> Option<Endpoint> {
        let address: SocketAddr = member.address.as_ref()?.parse().ok()?;
        let host = match self.host {
            Some(host) if address.ip().is_unspecified() => host.to_owned(),
            _ => address.ip().to_string(),
        };
        Some(Endpoint::Tcp { host, port: address.port() })
    }

    /// Returns the member whose translated socket or TCP address is `endpoint`.
    pub(super) fn find_member<'m>(&self, members: &'m [Member], endpoint: &Endpoint) -> Option<&'m Member> {
        members.iter().find(|member| {
            self.socket(member).as_ref() == Some(endpoint)
                || self.tcp_address(member).as_ref() == Some(endpoint)
        })
    }
}

/// Returns whether `directory` appears to be the daemon's `advertised` socket directory, mounted at another
/// path.
///
/// The directory names must match. A different name suggests that only a single socket was mounted or linked,
/// in which case the sockets of the other nodes aren't in `directory`.
fn is_mount_of(directory: &Path, advertised: &Path) -> bool {
    advertised.file_name() == directory.file_name() && !advertised.exists()
}
