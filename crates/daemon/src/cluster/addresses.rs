//! Assigns TCP addresses to nodes, and saves them so that a node keeps its address across restarts.
//!
//! The address file is JSON, and maps each cluster's name and each node's number to an address. A second copy
//! of the file is used if the first is missing, corrupt or outdated.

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

/// How many consecutive ports, starting at the configured one, nodes may use when they share an IP address.
const SHARED_PORT_COUNT: u16 = 1024;
/// The extension of the address file's second copy.
const COPY_EXTENSION: &str = "copy";
/// The maximum number of random loopback networks (`127.a.b.0/24`) to try for a cluster.
const MAX_NETWORKS: usize = 64;
/// A random loopback network has one of `SECOND_OCTET_COUNT` second octets, starting at this value.
const MIN_SECOND_OCTET: u8 = 64;
const SECOND_OCTET_COUNT: u8 = 180;
/// The values for the last octet of a node's address in a loopback network.
const HOST_OCTETS: std::ops::RangeInclusive<u8> = 10..=250;

/// The section `[network]` of the daemon's configuration.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Network {
    /// Whether the nodes of all clusters have TCP addresses. Clusters of the CloudHSM API always have them.
    pub enabled: bool,
    /// The IP addresses of this machine that nodes may use. If the list is empty, each node gets its own
    /// address in `127.0.0.0/8`, or on macOS its own port of `127.0.0.1`.
    pub addresses: Vec<Ipv4Addr>,
    /// The port that nodes listen on. 0 selects a free port, which the node then keeps. If there are fewer
    /// addresses than nodes, the following ports are used too.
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
    /// Checks that each configured address can belong to a network interface.
    pub(crate) fn validate(&self) -> Result<(), InterfaceError> {
        match self.addresses.iter().find(|address| address.is_multicast() || address.is_broadcast()) {
            Some(invalid) => Err(InterfaceError(*invalid)),
            None => Ok(()),
        }
    }
}

/// A configured address is a multicast or broadcast address.
#[derive(Debug, thiserror::Error)]
#[error("network.addresses: {0} can't be the address of an interface")]
pub struct InterfaceError(Ipv4Addr);

#[derive(Debug, thiserror::Error)]
#[error(
    "it isn't a valid list of nodes' addresses ({0}): repair the file, or delete both it and addresses.copy \
     to give the nodes new addresses"
)]
struct CorruptFileError(serde_json::Error);

/// The TCP addresses of all nodes of a daemon.
#[derive(Debug)]
pub(crate) struct Addresses {
    network: Network,
    file: PathBuf,
    /// The IP address at which other machines reach this machine. Nodes use it if no address is configured.
    machine_ip: OnceLock<Ipv4Addr>,
    assigned: Mutex<Assignments>,
}

/// The address of each node, by cluster name and node number.
type Assignments = BTreeMap<String, BTreeMap<u16, SocketAddrV4>>;

/// Why no address can be assigned to a node.
#[derive(Debug, thiserror::Error)]
pub enum AddressError {
    #[error("node {node} of cluster {cluster} already uses the address {address}: choose another address")]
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
        "none of the configured network.addresses has a free port at or above {first}{}: add an address, or \
         change network.port",
        last_error.as_ref().map(|(address, error)| format!(" ({address}: {error})")).unwrap_or_default()
    )]
    NoPort { first: u16, last_error: Option<(Ipv4Addr, io::Error)> },
    #[error("{} can't be written, so the change to the node's address wasn't saved: {error}", file.display())]
    NotStored { file: PathBuf, error: io::Error },
}

impl Addresses {
    /// Reads the saved addresses from a data directory.
    ///
    /// # Errors
    ///
    /// [`HomeError::DamagedSettings`] if the file is corrupt and has no usable copy, or [`HomeError::Io`].
    pub(crate) fn open(home: &Home, network: Network) -> Result<Self, HomeError> {
        let file = home.addresses();
        let copy = std::fs::read(file.with_extension(COPY_EXTENSION)).ok();
        let copy: Option<Assignments> = copy.and_then(|text| serde_json::from_slice(&text).ok());

        let mut assigned = match std::fs::read(&file) {
            Ok(text) => serde_json::from_slice(&text).or_else(|error| {
                let error = HomeError::damaged(&file, CorruptFileError(error));
                let Some(assigned) = copy.clone() else { return Err(error) };
                tracing::warn!("{error}. Until then, the nodes keep their previous addresses");
                Ok(assigned)
            })?,
            Err(error) if error.kind() == ErrorKind::NotFound => copy.clone().unwrap_or_default(),
            Err(error) => return Err(HomeError::io("read", &file, error)),
        };

        // The address file may be older than its second copy, so add the nodes that only the copy has. The
        // file wins for nodes that are in both. Whole clusters aren't added, because a user may have removed
        // them from the file on purpose.
        for (cluster, mut nodes) in copy.unwrap_or_default() {
            if let Some(known) = assigned.get_mut(&cluster) {
                nodes.append(known);
                *known = nodes;
            }
        }

        Ok(Self { network, file, machine_ip: OnceLock::new(), assigned: Mutex::new(assigned) })
    }

    /// Returns the configuration.
    pub(crate) const fn network(&self) -> &Network {
        &self.network
    }

    /// Sets the IP address at which other machines reach this machine. Only the first call has an effect.
    pub(crate) fn set_machine_ip(&self, address: Ipv4Addr) {
        let _ = self.machine_ip.set(address);
    }

    /// Returns the address of a node, if it has one.
    pub(crate) fn get(&self, cluster: &str, node: NodeId) -> Option<SocketAddrV4> {
        self.assigned.lock().get(cluster)?.get(&node.0).copied()
    }

    /// Returns the address under which a node is published to clients.
    ///
    /// If the node listens on `0.0.0.0`, this machine's IP address is published instead, provided that it's
    /// known. A client replaces `0.0.0.0` with the host that it has connected to, and that host may be
    /// another machine.
    pub(crate) fn advertised(&self, cluster: &str, node: NodeId) -> Option<SocketAddrV4> {
        let address = self.get(cluster, node)?;
        if address.ip().is_unspecified()
            && let Some(machine_ip) = self.machine_ip.get()
            && !machine_ip.is_loopback()
        {
            return Some(SocketAddrV4::new(*machine_ip, address.port()));
        }
        Some(address)
    }

    /// Assigns the requested address to a node, or else any free address. A node that already has an address
    /// keeps it, unless another one is requested.
    pub(crate) fn assign(
        &self,
        cluster: &str,
        node: NodeId,
        requested: Option<Ipv4Addr>,
    ) -> Result<SocketAddrV4, AddressError> {
        let mut assigned = self.assigned.lock();
        if let Some(&current) = assigned.get(cluster).and_then(|nodes| nodes.get(&node.0))
            && requested.is_none_or(|requested| requested == *current.ip())
        {
            return Ok(current);
        }

        let address = self.choose(&assigned, cluster, requested)?;
        self.insert(&mut assigned, cluster, node, address)
    }

    /// Assigns a restored node its previous address, or another one if that address isn't free on this
    /// machine.
    pub(crate) fn reclaim(
        &self,
        cluster: &str,
        node: NodeId,
        previous: SocketAddrV4,
    ) -> Result<SocketAddrV4, AddressError> {
        let mut assigned = self.assigned.lock();
        if assigned_node(&assigned, previous).is_none() && probe(previous).is_ok() {
            return self.insert(&mut assigned, cluster, node, previous);
        }

        drop(assigned);
        self.assign(cluster, node, None)
    }

    /// Adds an assignment. The file is written first, so that a failure leaves `assigned` unchanged.
    fn insert(
        &self,
        assigned: &mut Assignments,
        cluster: &str,
        node: NodeId,
        address: SocketAddrV4,
    ) -> Result<SocketAddrV4, AddressError> {
        let mut updated = assigned.clone();
        updated.entry(cluster.to_owned()).or_default().insert(node.0, address);
        self.save(&updated)?;
        *assigned = updated;
        Ok(address)
    }

    /// Returns an address for another node of a cluster, without assigning it. `reserved` lists the addresses
    /// that earlier calls have returned for nodes that don't exist yet.
    pub(crate) fn find(
        &self,
        cluster: &str,
        requested: Option<Ipv4Addr>,
        reserved: &[Ipv4Addr],
    ) -> Result<Ipv4Addr, AddressError> {
        let mut assigned = self.assigned.lock().clone();
        if !reserved.is_empty() {
            // Treat the reserved addresses as taken, by assigning them in this copy to node numbers that are
            // too high for any real node.
            let nodes = (0..=u16::MAX).rev();
            let addresses = reserved.iter().map(|ip| SocketAddrV4::new(*ip, self.network.port));
            assigned.entry(cluster.to_owned()).or_default().extend(nodes.zip(addresses));
        }

        self.choose(&assigned, cluster, requested).map(|address| *address.ip())
    }

    /// Chooses a free socket address, on the `requested` IP address if there is one.
    fn choose(
        &self,
        assigned: &Assignments,
        cluster: &str,
        requested: Option<Ipv4Addr>,
    ) -> Result<SocketAddrV4, AddressError> {
        let shared = self.shared_ip();
        match requested {
            // Several nodes can use a configured address or the machine's address, each with its own port.
            Some(requested) if self.network.addresses.contains(&requested) || shared == Some(&requested) => {
                self.choose_on_interfaces(assigned, &[requested])
            }
            Some(requested) => self.choose_on_dedicated_ip(assigned, requested),
            None if self.network.addresses.is_empty() => match shared {
                Some(shared) => self.choose_on_interfaces(assigned, &[*shared]),
                None => self.choose_on_loopback(assigned, cluster),
            },
            None => self.choose_on_interfaces(assigned, &self.network.addresses),
        }
    }

    /// Returns the IP address that all nodes share if none is configured. Returns `None` if each node can
    /// have a loopback address of its own.
    fn shared_ip(&self) -> Option<&Ipv4Addr> {
        match self.machine_ip.get() {
            None if !has_whole_loopback_network() => Some(&Ipv4Addr::LOCALHOST),
            machine_ip => machine_ip,
        }
    }

    /// Frees the address of a node.
    pub(crate) fn free(&self, cluster: &str, node: NodeId) {
        let mut assigned = self.assigned.lock();
        if assigned.get_mut(cluster).is_some_and(|nodes| nodes.remove(&node.0).is_some()) {
            assigned.retain(|_, nodes| !nodes.is_empty());
            if let Err(problem) = self.save(&assigned) {
                tracing::warn!("{problem}");
            }
        }
    }

    /// Frees the addresses of all nodes of a cluster.
    pub(crate) fn free_all(&self, cluster: &str) {
        let nodes = self.assigned.lock().get(cluster).cloned().unwrap_or_default();
        for node in nodes.into_keys() {
            self.free(cluster, NodeId(node));
        }
    }

    /// Saves the assignments in both files.
    fn save(&self, assigned: &Assignments) -> Result<(), AddressError> {
        self.write_files(assigned).map_err(|error| AddressError::NotStored { file: self.file.clone(), error })
    }

    fn write_files(&self, assigned: &Assignments) -> io::Result<()> {
        let text = serde_json::to_vec_pretty(assigned)?;
        files::replace(&self.file.with_extension(COPY_EXTENSION), &text, files::PRIVATE)?;
        files::replace(&self.file, &text, files::PRIVATE)
    }

    /// Returns the `requested` IP address with the configured port, unless a node or a program uses that
    /// port.
    fn choose_on_dedicated_ip(
        &self,
        assigned: &Assignments,
        requested: Ipv4Addr,
    ) -> Result<SocketAddrV4, AddressError> {
        let address = SocketAddrV4::new(requested, self.network.port);
        if let Some((cluster, node)) = assigned_node(assigned, address) {
            return Err(AddressError::Taken { address: requested, cluster: cluster.to_owned(), node });
        }
        probe(address).map_err(|error| AddressError::NotFree { address, error })
    }

    /// Chooses an address in the loopback network of the cluster's other nodes, or else in a random network.
    /// Random networks keep several daemons on one machine from choosing the same addresses.
    fn choose_on_loopback(
        &self,
        assigned: &Assignments,
        cluster: &str,
    ) -> Result<SocketAddrV4, AddressError> {
        let first_node = assigned.get(cluster).and_then(|nodes| nodes.values().next());
        let cluster_network = match first_node.map(|address| address.ip().octets()) {
            Some([127, a, b, _]) => Some([a, b]),
            _ => None,
        };
        let random_networks = (0..MAX_NETWORKS).map(|_| {
            let [a, b] = random::bytes();
            [MIN_SECOND_OCTET + a % SECOND_OCTET_COUNT, b]
        });

        for [a, b] in cluster_network.into_iter().chain(random_networks) {
            for host in HOST_OCTETS {
                let address = SocketAddrV4::new(Ipv4Addr::new(127, a, b, host), self.network.port);
                if assigned_node(assigned, address).is_none()
                    && let Ok(address) = probe(address)
                {
                    return Ok(address);
                }
            }
        }
        Err(AddressError::NoLoopback { port: self.network.port })
    }

    /// Chooses the lowest port that is free on any of `addresses`.
    fn choose_on_interfaces(
        &self,
        assigned: &Assignments,
        addresses: &[Ipv4Addr],
    ) -> Result<SocketAddrV4, AddressError> {
        let mut last_error = None;
        for offset in 0..SHARED_PORT_COUNT {
            let port = match self.network.port {
                0 => 0,
                port => port.saturating_add(offset),
            };

            for ip in addresses {
                let address = SocketAddrV4::new(*ip, port);
                if assigned_node(assigned, address).is_some() {
                    continue;
                }

                match probe(address) {
                    Ok(address) => return Ok(address),
                    Err(error) if error.kind() == ErrorKind::AddrInUse => {}
                    Err(error) => last_error = Some((*ip, error)),
                }
            }
        }
        Err(AddressError::NoPort { first: self.network.port, last_error })
    }
}

/// Returns the cluster and the node to which an address is assigned. Port 0 stands for any free port, so it's
/// never taken.
fn assigned_node(assigned: &Assignments, address: SocketAddrV4) -> Option<(&str, u16)> {
    if address.port() == 0 {
        return None;
    }

    assigned.iter().find_map(|(cluster, nodes)| {
        let (node, _) = nodes.iter().find(|(_, node_address)| **node_address == address)?;
        Some((cluster.as_str(), *node))
    })
}

/// Checks that no program listens on an address, and returns the address. Port 0 is replaced with a free
/// port.
fn probe(address: SocketAddrV4) -> io::Result<SocketAddrV4> {
    let port = TcpListener::bind(address)?.local_addr()?.port();
    Ok(SocketAddrV4::new(*address.ip(), port))
}

// The nodes of a cluster must fit into one loopback network.
const _: () = assert!(limits::MAX_NODES < *HOST_OCTETS.end() as usize - *HOST_OCTETS.start() as usize);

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
            Err(HomeError::DamagedSettings { file, problem }) if problem.is::<CorruptFileError>() && file == home.addresses()
        ));
    }
}
