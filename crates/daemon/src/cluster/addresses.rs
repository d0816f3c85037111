//! The TCP addresses of nodes. A node keeps its address across restarts.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, SocketAddrV4, TcpListener};
use std::path::PathBuf;
use std::sync::OnceLock;

use parking_lot::Mutex;
use serde::Deserialize;
use strongroom_crypto::random;
use strongroom_daemon_home::{Home, HomeError, files};
use strongroom_model::{DEFAULT_PORT, NodeId, limits};
use strongroom_os::socket::has_whole_loopback_network;

/// The number of ports, from the configured one on, that nodes use if there are fewer addresses than nodes.
const SHARED_PORTS: u16 = 1024;
/// The extension of the file that stands in for a lost list.
const COPY: &str = "copy";
/// The number of loopback networks to try for a cluster.
const NETWORKS: usize = 64;
/// The last parts of nodes' addresses in a loopback network.
const HOSTS: std::ops::RangeInclusive<u8> = 10..=250;

/// The section `[network]` of the daemon's configuration.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Network {
    /// Whether the nodes of all clusters have TCP addresses. Those of clusters from the AWS API always have.
    pub enabled: bool,
    /// Addresses of this machine for nodes. If this is empty, each node gets its own in `127.0.0.0/8`, or
    /// on macOS its own port of `127.0.0.1`.
    pub addresses: Vec<Ipv4Addr>,
    /// The port; 0 selects a free one, which the node keeps. If there are fewer addresses than nodes, the
    /// next ports are used too.
    pub port: u16,
    /// Whether clients can use TLS 1.2.
    pub tls12: bool,
}

impl Default for Network {
    fn default() -> Self {
        Self { enabled: false, addresses: Vec::new(), port: DEFAULT_PORT, tls12: false }
    }
}

impl Network {
    /// Checks the section.
    pub(crate) fn validate(&self) -> Result<(), InterfaceError> {
        let wrong = self.addresses.iter().find(|address| address.is_multicast() || address.is_broadcast());
        wrong.map_or(Ok(()), |wrong| Err(InterfaceError(*wrong)))
    }
}

/// A configured address is a multicast or broadcast address.
#[derive(Debug, thiserror::Error)]
#[error("network.addresses: {0} can't be the address of an interface")]
pub struct InterfaceError(Ipv4Addr);

#[derive(Debug, thiserror::Error)]
#[error(
    "it isn't a valid list of nodes' addresses ({0}): repair it, or remove it and addresses.copy to give the nodes new addresses"
)]
struct DamagedAddresses(serde_json::Error);

/// The addresses of nodes.
#[derive(Debug)]
pub(crate) struct Addresses {
    network: Network,
    file: PathBuf,
    /// The address at which other machines reach this one. Nodes get it if none is configured.
    machine: OnceLock<Ipv4Addr>,
    /// By cluster and node.
    given: Mutex<Given>,
}

type Given = BTreeMap<String, BTreeMap<u16, SocketAddrV4>>;

/// Why a node gets no address.
#[derive(Debug, thiserror::Error)]
pub enum AddressError {
    #[error("node {node} of cluster {cluster} has the address {address}: choose another")]
    Taken { address: Ipv4Addr, cluster: String, node: u16 },
    #[error(
        "no node can listen on {address} ({error}): choose an address of this machine whose port {} is free, such as one in \
         127.0.0.0/8",
        address.port()
    )]
    NotFree { address: SocketAddrV4, error: io::Error },
    #[error("no address in 127.0.0.0/8 has port {port} free: set another network.port in the configuration")]
    NoLoopback { port: u16 },
    #[error(
        "none of the configured network.addresses has a free port from {first} on{}: add an address, or change network.port",
        last_error.as_ref().map(|(address, error)| format!(" ({address}: {error})")).unwrap_or_default()
    )]
    NoPort { first: u16, last_error: Option<(Ipv4Addr, io::Error)> },
    #[error("{} can't be written, so the node got no address: {error}", file.display())]
    NotStored { file: PathBuf, error: io::Error },
}

impl Addresses {
    /// Reads the addresses in a home directory.
    ///
    /// # Errors
    ///
    /// [`HomeError::DamagedSettings`] for a damaged file, [`HomeError::Io`].
    pub(crate) fn open(home: &Home, network: Network) -> Result<Self, HomeError> {
        let file = home.addresses();
        let copy = std::fs::read(file.with_extension(COPY)).ok();
        let copy: Option<Given> = copy.and_then(|text| serde_json::from_slice(&text).ok());

        let mut given = match std::fs::read(&file) {
            Ok(text) => serde_json::from_slice(&text).or_else(|error| {
                let error = HomeError::damaged(&file, DamagedAddresses(error));
                let Some(given) = copy.clone() else { return Err(error) };
                tracing::warn!("{error}. Until then the nodes keep their last addresses");
                Ok(given)
            })?,
            Err(error) if error.kind() == ErrorKind::NotFound => copy.clone().unwrap_or_default(),
            Err(error) => return Err(HomeError::io("read", &file, error)),
        };

        // An older file lacks the newer nodes. A cluster that it lacks may have been taken out on purpose.
        for (cluster, mut nodes) in copy.unwrap_or_default() {
            if let Some(known) = given.get_mut(&cluster) {
                nodes.append(known);
                *known = nodes;
            }
        }
        Ok(Self { network, file, machine: OnceLock::new(), given: Mutex::new(given) })
    }

    /// Returns the configuration.
    pub(crate) const fn network(&self) -> &Network {
        &self.network
    }

    /// Sets the address at which other machines reach this one.
    pub(crate) fn set_machine(&self, address: Ipv4Addr) {
        let _ = self.machine.set(address);
    }

    /// Returns the address of a node, if it has one.
    pub(crate) fn get(&self, cluster: &str, node: NodeId) -> Option<SocketAddrV4> {
        self.given.lock().get(cluster)?.get(&node.0).copied()
    }

    /// Returns the address that clients learn. They replace an unspecified one by the host that they have reached,
    /// which is wrong for the nodes of another machine.
    pub(crate) fn advertised(&self, cluster: &str, node: NodeId) -> Option<SocketAddrV4> {
        let address = self.get(cluster, node)?;
        let machine = self.machine.get().filter(|own| address.ip().is_unspecified() && !own.is_loopback());
        Some(machine.map_or(address, |machine| SocketAddrV4::new(*machine, address.port())))
    }

    /// Gives a node the requested address, or any. A node that has an address keeps it, unless another is
    /// requested.
    pub(crate) fn assign(
        &self,
        cluster: &str,
        node: NodeId,
        requested: Option<Ipv4Addr>,
    ) -> Result<SocketAddrV4, AddressError> {
        let mut given = self.given.lock();
        let has = given.get(cluster).and_then(|nodes| nodes.get(&node.0)).copied();
        if let Some(has) = has.filter(|has| requested.is_none_or(|requested| requested == *has.ip())) {
            return Ok(has);
        }
        let address = self.choose(&given, cluster, requested)?;
        self.give(&mut given, cluster, node, address)
    }

    /// Gives a restored node its former address, or another one if that isn't free on this machine.
    pub(crate) fn reclaim(
        &self,
        cluster: &str,
        node: NodeId,
        former: SocketAddrV4,
    ) -> Result<SocketAddrV4, AddressError> {
        let mut given = self.given.lock();
        if holder(&given, former).is_none() && free_port(former).is_ok() {
            return self.give(&mut given, cluster, node, former);
        }
        drop(given);
        self.assign(cluster, node, None)
    }

    fn give(
        &self,
        given: &mut Given,
        cluster: &str,
        node: NodeId,
        address: SocketAddrV4,
    ) -> Result<SocketAddrV4, AddressError> {
        let mut more = given.clone();
        more.entry(cluster.to_owned()).or_default().insert(node.0, address);
        self.store(&more)?;
        *given = more;
        Ok(address)
    }

    /// Returns an address for a further node of a cluster, without giving it out. `promised` are the
    /// addresses that this returned for nodes that are still to be made.
    pub(crate) fn find(
        &self,
        cluster: &str,
        requested: Option<Ipv4Addr>,
        promised: &[Ipv4Addr],
    ) -> Result<Ipv4Addr, AddressError> {
        let mut given = self.given.lock().clone();
        if !promised.is_empty() {
            // No node has the highest numbers.
            let nodes = (0..=u16::MAX).rev();
            let addresses = promised.iter().map(|ip| SocketAddrV4::new(*ip, self.network.port));
            given.entry(cluster.to_owned()).or_default().extend(nodes.zip(addresses));
        }
        self.choose(&given, cluster, requested).map(|address| *address.ip())
    }

    fn choose(
        &self,
        given: &Given,
        cluster: &str,
        requested: Option<Ipv4Addr>,
    ) -> Result<SocketAddrV4, AddressError> {
        let shared = self.machine.get().or((!has_whole_loopback_network()).then_some(&Ipv4Addr::LOCALHOST));
        match requested {
            // Nodes share the configured addresses, and that of the machine.
            Some(requested) if self.network.addresses.contains(&requested) || shared == Some(&requested) => {
                self.on_interfaces(given, &[requested])
            }
            Some(requested) => self.at(given, requested),
            None if self.network.addresses.is_empty() => match shared {
                Some(shared) => self.on_interfaces(given, &[*shared]),
                None => self.on_loopback(given, cluster),
            },
            None => self.on_interfaces(given, &self.network.addresses),
        }
    }

    /// Takes a node's address back.
    pub(crate) fn free(&self, cluster: &str, node: NodeId) {
        let mut given = self.given.lock();
        if given.get_mut(cluster).is_some_and(|nodes| nodes.remove(&node.0).is_some()) {
            given.retain(|_, nodes| !nodes.is_empty());
            if let Err(problem) = self.store(&given) {
                tracing::warn!("{problem}");
            }
        }
    }

    /// Frees the addresses of all nodes of a cluster.
    pub(crate) fn free_all(&self, cluster: &str) {
        let nodes = self.given.lock().get(cluster).cloned().unwrap_or_default();
        nodes.into_keys().for_each(|node| self.free(cluster, NodeId(node)));
    }

    fn store(&self, given: &Given) -> Result<(), AddressError> {
        let failed = |error| AddressError::NotStored { file: self.file.clone(), error };
        let text = serde_json::to_vec_pretty(given).map_err(|error| failed(error.into()))?;
        let paths = [&self.file.with_extension(COPY), &self.file];
        paths.into_iter().try_for_each(|path| files::replace(path, &text, files::PRIVATE)).map_err(failed)
    }

    fn at(&self, given: &Given, requested: Ipv4Addr) -> Result<SocketAddrV4, AddressError> {
        let address = SocketAddrV4::new(requested, self.network.port);
        if let Some((cluster, node)) = holder(given, address) {
            return Err(AddressError::Taken { address: requested, cluster: cluster.to_owned(), node });
        }
        free_port(address).map_err(|error| AddressError::NotFree { address, error })
    }

    /// Chooses an address in the loopback network of the cluster's other nodes, or in a random one. Random
    /// networks keep the daemons of a machine apart.
    fn on_loopback(&self, given: &Given, cluster: &str) -> Result<SocketAddrV4, AddressError> {
        let own =
            given.get(cluster).and_then(|nodes| nodes.values().next()).map(|address| address.ip().octets());
        let own = own.filter(|[first, ..]| *first == 127).map(|[_, a, b, _]| [a, b]);
        let random = (0..NETWORKS).map(|_| {
            let [a, b] = random::bytes();
            [64 + a % 180, b]
        });
        for [a, b] in own.into_iter().chain(random) {
            for host in HOSTS {
                let address = SocketAddrV4::new(Ipv4Addr::new(127, a, b, host), self.network.port);
                if holder(given, address).is_none()
                    && let Ok(address) = free_port(address)
                {
                    return Ok(address);
                }
            }
        }
        Err(AddressError::NoLoopback { port: self.network.port })
    }

    fn on_interfaces(&self, given: &Given, addresses: &[Ipv4Addr]) -> Result<SocketAddrV4, AddressError> {
        let mut last = None;
        for more in 0..SHARED_PORTS {
            let port = match self.network.port {
                0 => 0,
                port => port.saturating_add(more),
            };
            for ip in addresses {
                let address = SocketAddrV4::new(*ip, port);
                if holder(given, address).is_some() {
                    continue;
                }
                match free_port(address) {
                    Ok(address) => return Ok(address),
                    Err(error) if error.kind() == ErrorKind::AddrInUse => {}
                    Err(error) => last = Some((*ip, error)),
                }
            }
        }
        Err(AddressError::NoPort { first: self.network.port, last_error: last })
    }
}

/// Returns the cluster and the node that have an address.
fn holder(given: &Given, address: SocketAddrV4) -> Option<(&str, u16)> {
    let nodes = given.iter().flat_map(|(name, nodes)| nodes.iter().map(move |(node, at)| (name, *node, *at)));
    let mut same = nodes.filter(|(_, _, at)| *at == address && address.port() != 0);
    same.next().map(|(name, node, _)| (name.as_str(), node))
}

/// Checks that no program listens at an address. Replaces port 0 by a free one.
fn free_port(address: SocketAddrV4) -> io::Result<SocketAddrV4> {
    let port = TcpListener::bind(address)?.local_addr()?.port();
    Ok(SocketAddrV4::new(*address.ip(), port))
}

// A cluster's nodes fit into one loopback network.
const _: () = assert!(limits::MAX_NODES < *HOSTS.end() as usize - *HOSTS.start() as usize);

#[cfg(test)]
mod tests {
    use super::*;

    fn open(home: &Home, network: Network) -> Addresses {
        Addresses::open(home, network).unwrap()
    }

    fn home() -> (tempfile::TempDir, Home) {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("home"));
        home.prepare().unwrap();
        (dir, home)
    }

    #[test]
    fn each_node_has_an_address_of_its_own_and_keeps_it() {
        let (_dir, home) = home();
        let network = Network { port: 0, ..Network::default() };
        let addresses = open(&home, network.clone());
        let first = addresses.assign("a", NodeId(0), None).unwrap();
        let second = addresses.assign("a", NodeId(1), None).unwrap();
        let [net, a, b, _] = first.ip().octets();
        assert_eq!(net, 127);
        assert_eq!(second.ip().octets()[..3], [127, a, b], "nodes of a cluster are neighbours");
        assert_ne!(first, second);
        assert_eq!(addresses.assign("a", NodeId(0), None).unwrap(), first);

        let text = format!("{{\n  \"a\": {{\n    \"0\": \"{first}\",\n    \"1\": \"{second}\"\n  }}\n}}");
        assert_eq!(std::fs::read_to_string(home.addresses()).unwrap(), text, "the file's format is fixed");
        let again = open(&home, network);
        assert_eq!(again.get("a", NodeId(1)), Some(second));
        again.free("a", NodeId(1));
        assert_eq!(again.get("a", NodeId(1)), None);
    }

    #[test]
    fn requested_address_must_be_free_and_local() {
        let (_dir, home) = home();
        let probe = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = probe.local_addr().unwrap().port();
        let addresses = open(&home, Network { port, ..Network::default() });
        let requested = Ipv4Addr::new(127, 3, 2, 1);
        assert_eq!(
            addresses.assign("a", NodeId(0), Some(requested)).unwrap(),
            SocketAddrV4::new(requested, port)
        );
        let taken = addresses.assign("b", NodeId(4), Some(requested)).unwrap_err();
        assert!(matches!(&taken, AddressError::Taken { cluster, node: 0, .. } if cluster == "a"), "{taken}");
        for away in [Ipv4Addr::new(192, 0, 2, 1), Ipv4Addr::LOCALHOST] {
            let error = addresses.assign("b", NodeId(4), Some(away)).unwrap_err();
            assert!(matches!(error, AddressError::NotFree { .. }), "{error}");
        }
    }

    #[test]
    fn nodes_share_interfaces_by_ports() {
        let (_dir, home) = home();
        let base = TcpListener::bind("127.9.9.9:0").unwrap().local_addr().unwrap().port();
        let addresses = open(
            &home,
            Network { addresses: vec![Ipv4Addr::new(127, 9, 9, 9)], port: base, ..Network::default() },
        );
        let ports: Vec<_> =
            (0..3).map(|node| addresses.assign("a", NodeId(node), None).unwrap().port()).collect();
        assert!(ports[0] < ports[1] && ports[1] < ports[2], "{ports:?}");
        assert!(ports[0] >= base, "{ports:?}");
    }

    #[test]
    fn address_is_not_assigned_if_saving_fails() {
        let (_dir, home) = home();
        let network = Network { port: 0, ..Network::default() };
        let addresses = open(&home, network.clone());
        // Where the file is drafted.
        let obstacle = home.addresses().with_extension("new");
        std::fs::create_dir(&obstacle).unwrap();
        let error = addresses.assign("a", NodeId(0), None).unwrap_err();
        assert!(matches!(error, AddressError::NotStored { .. }), "{error}");
        assert_eq!(addresses.get("a", NodeId(0)), None);
        std::fs::remove_dir(&obstacle).unwrap();
        let address = addresses.assign("a", NodeId(0), None).unwrap();
        assert_eq!(open(&home, network).get("a", NodeId(0)), Some(address));
    }

    #[test]
    fn a_damaged_file_is_refused() {
        let (_dir, home) = home();
        std::fs::write(home.addresses(), "{\"a\": 3").unwrap();
        assert!(matches!(
            Addresses::open(&home, Network::default()),
            Err(HomeError::DamagedSettings { file, problem }) if problem.is::<DamagedAddresses>() && file == home.addresses()
        ));
    }
}
