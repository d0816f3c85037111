//! The state of a simulation: a cluster, its store and network, and what the checks must remember.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use strongroom_crypto::password::HashCost;
use strongroom_crypto::seal::SealingKey;
use strongroom_model::{Blob, Handle, NodeId, Profile};
use strongroom_node::state::{Record, RecordKey, Replica, Revision};
use strongroom_node::{Clock, Node};
use strongroom_store::Store;
use strongroom_wire::Availability;

use super::action::Action;
use super::check::Moment;
use super::client::{Client, ObservedReply};
use super::clock::SimClock;
use super::daemons::Several;
use super::disk::SimDisk;
use super::effects::{DeletedRecords, Outcome};
use super::expected_access::ExpectedOperation;
use super::net::SimNet;
use super::quorum::Token;
use super::records::Library;
use super::seeded_rng::SeededRng;
use super::sessions::SessionKey;
use super::sim_store::SimStore;
use super::{Planted, Tally};
use crate::records::load::load;
use crate::records::sealer::RecordSealer;
use crate::replication::transport::Transport;
use crate::{CertificateSource, Cluster, ClusterError, CreateOptions};

/// The state of a simulation.
pub(super) struct World {
    pub(super) rng: SeededRng,
    pub(super) clock: Arc<SimClock>,
    /// The store of this step's daemon.
    pub(super) disk: Arc<dyn SimStore>,
    pub(super) net: Arc<SimNet>,
    root: SealingKey,
    /// The cluster at this step's daemon; `None` while that doesn't run.
    pub(super) cluster: Option<Cluster>,
    /// The other daemons, if the store is in etcd.
    pub(super) several: Option<Several>,
    /// The last revision that was acknowledged.
    pub(super) acknowledged: Revision,
    pub(super) library: Library,
    pub(super) profile: Profile,
    pub(super) clients: Vec<Client>,
    pub(super) deleted: DeletedRecords,
    /// All assigned handles.
    pub(super) handles: HashSet<Handle>,
    pub(super) session_keys: Vec<SessionKey>,
    /// The password for each hash.
    pub(super) hashes: HashMap<String, usize>,
    /// The numbers of all nodes so far.
    pub(super) numbers: BTreeSet<NodeId>,
    /// The expected members.
    pub(super) expected: BTreeSet<NodeId>,
    /// Whether the result of the last change of members is unknown.
    pub(super) members_unknown: bool,
    pub(super) next_login: u64,
    /// The client's session in this step.
    pub(super) session: u64,
    /// Whether the store was broken before this step.
    pub(super) was_broken: bool,
    /// The last deleted object.
    pub(super) last_deleted: Option<(RecordKey, Record)>,
    /// All quorum tokens that clients received, and those that were used.
    pub(super) tokens: Vec<Token>,
    pub(super) used: HashSet<[u8; 32]>,
    /// The last quorum token that ended.
    pub(super) last_token: Option<(RecordKey, Record)>,
    /// A description of the step, for error messages.
    pub(super) doing: String,
    pub(super) before: Moment,
    pub(super) planted: Option<Planted>,
    pub(super) struck: u64,
    pub(super) tally: Tally,
}

/// Creates a cluster without users in `store`, and returns the sealer of its records.
fn create_cluster(
    store: Arc<dyn Store>,
    nodes: u16,
    profile: Profile,
    root: &SealingKey,
    now: u64,
) -> Result<RecordSealer, ClusterError> {
    let options = CreateOptions {
        name: "sim".to_owned(),
        label: None,
        nodes,
        first_node: 0,
        profile,
        cloudhsm_options: Default::default(),
        officer_password: None,
        officers: Default::default(),
        crypto_users: Vec::new(),
        uninitialized: true,
        password_reset: None,
        certificates: CertificateSource::Nothing,
    };
    crate::create::create(&*store, &options, root, now, HashCost::Fast)?;
    Ok(load(&store.load()?, &[root])?.sealer)
}

impl World {
    pub(super) fn new(seed: u64, planted: Option<Planted>) -> Result<Self, String> {
        let mut rng = SeededRng::new(seed);
        let profile = rng.weighted(&[(5, Profile::Standard), (4, Profile::CloudHsm), (1, Profile::Strict)]);
        let nodes = rng.weighted(&[(1, 1), (3, 2), (4, 3), (1, 5)]);
        let net = Arc::new(SimNet::new(rng.next(), planted));
        let clock = Arc::<SimClock>::default();
        let is_in_etcd = match planted {
            Some(planted) => planted == Planted::SlowClock,
            None => rng.chance(500),
        };
        let several = is_in_etcd.then(|| Several::new(&clock, &mut rng));
        let disk = several
            .as_ref()
            .map_or_else(|| Arc::new(SimDisk::new(planted)) as Arc<dyn SimStore>, Several::store);
        let root = SealingKey::from_bytes(Blob::from([7; 32])).map_err(|error| error.to_string())?;
        let store = Arc::clone(&disk).open().map_err(|error| error.to_string())?;
        let sealer =
            create_cluster(store, nodes, profile, &root, clock.now()).map_err(|error| error.to_string())?;
        let clients = (1..=3).map(|number| {
            let choices = [Availability::OneNode, Availability::ByProfile, Availability::TwoNodes];
            Client::new(number, choices[rng.weighted(&[(6, 0), (2, 1), (1, 2)])])
        });
        let mut world = Self {
            clients: clients.collect(),
            clock,
            disk,
            net,
            root,
            cluster: None,
            several,
            acknowledged: 0,
            library: Library::new(sealer),
            profile,
            deleted: DeletedRecords::default(),
            handles: HashSet::new(),
            session_keys: Vec::new(),
            hashes: HashMap::new(),
            numbers: BTreeSet::new(),
            expected: (0..nodes).map(NodeId).collect(),
            members_unknown: false,
            next_login: 0,
            session: 1,
            was_broken: false,
            last_deleted: None,
            last_token: None,
            tokens: Vec::new(),
            used: HashSet::new(),
            doing: String::new(),
            before: Moment::default(),
            planted,
            struck: 0,
            tally: Tally::new(),
            rng,
        };
        world.open()?;
        world.start_others()?;
        world.first_users()?;
        world.run_threads();
        world.before = world.moment()?;
        Ok(world)
    }

    /// Opens the cluster from its store, as a starting daemon does.
    pub(super) fn open(&mut self) -> Result<(), String> {
        let (net, clock) = (Arc::clone(&self.net), Arc::clone(&self.clock));
        let (net, store): (Arc<dyn Transport>, _) = (net, self.store()?);
        let cluster = Cluster::open_with_transport(net, store, &[&self.root], clock, HashCost::Fast)
            .map_err(|error| error.to_string())?;
        Arc::clone(&self.disk).follow(&cluster.coordinator);
        let most = self.rng.weighted(&[(1, 0), (1, 4), (1, 65_536)]);
        cluster.coordinator.leader_state.lock().history.shorten(most);
        self.numbers.extend(cluster.members());
        self.cluster = Some(cluster);
        Ok(())
    }

    /// Opens the store of this step's daemon.
    pub(super) fn store(&self) -> Result<Arc<dyn Store>, String> {
        Arc::clone(&self.disk).open().map_err(|error| error.to_string())
    }

    pub(super) fn now(&self) -> u64 {
        self.clock.now()
    }

    pub(super) fn pass(&self, seconds: u64) {
        self.clock.pass(Duration::from_secs(seconds));
    }

    /// Returns the running nodes.
    pub(super) fn running(&self) -> Vec<Arc<Node>> {
        self.cluster.as_ref().map(Cluster::nodes).unwrap_or_default()
    }

    pub(super) fn members(&self) -> Vec<NodeId> {
        self.cluster.as_ref().map(Cluster::members).unwrap_or_default()
    }

    /// Returns the nodes of this step's daemon, running or not.
    pub(super) fn own_nodes(&self) -> Vec<NodeId> {
        self.cluster.as_ref().map(Cluster::own_nodes).unwrap_or_default()
    }

    pub(super) fn is_connected(&self, node: NodeId) -> bool {
        self.cluster_of(node).is_some_and(|cluster| {
            !cluster.coordinator.has_lost_read_lease()
                && cluster.node_status(node).is_ok_and(|status| status.connected)
        })
    }

    /// Returns the number of nodes that have all changes.
    pub(super) fn connected_count(&self) -> usize {
        self.cluster.as_ref().map_or(0, |cluster| cluster.coordinator.connected_count())
    }

    /// Returns whether a node can carry out all operations. A node with stale users or a stale policy refuses
    /// some.
    pub(super) fn is_healthy(&self, node: NodeId) -> bool {
        let stale_records =
            self.cluster.as_ref().map_or(0, |cluster| cluster.coordinator.stale_record_count(node));
        stale_records == 0 && self.is_connected(node) && self.disk.takes_commits() && !self.is_stale()
    }

    /// Returns the expected result of a request in this step.
    pub(super) fn outcome(&self, ok: bool) -> Outcome {
        match ok {
            true => Outcome::Done,
            false if self.disk.is_broken() && !self.was_broken => Outcome::Unknown,
            false => Outcome::Refused,
        }
    }

    /// Compares an answer with the table. If `sure`, the node must have allowed what the table allows.
    pub(super) fn judge(
        &self,
        answer: &ObservedReply,
        expected_operation: &ExpectedOperation<'_>,
        sure: bool,
    ) -> Result<(), String> {
        let allowed = answer.allows(expected_operation);
        let who =
            answer.who.as_ref().map_or("nobody".to_owned(), |login| format!("{} {}", login.role, login.user));
        match (answer.is_ok(), allowed) {
            (true, false) => {
                Err(format!("{expected_operation:?} by {who} was granted, which the table forbids"))
            }
            (false, true) if sure => {
                Err(format!("{expected_operation:?} by {who} was refused: {}", answer.word()))
            }
            _ => Ok(()),
        }
    }

    /// Returns the record of a token object.
    pub(super) fn record(&self, handle: Handle) -> Option<(RecordKey, Record)> {
        let key = RecordKey::Object(handle);
        let record = self.cluster.as_ref()?.coordinator.read(|state| state.get(&key))?.1;
        Some((key, record))
    }

    /// Returns how often the planted fault occurred.
    pub(super) fn struck(&self) -> u64 {
        self.struck + (self.net.struck() + self.disk.struck()) as u64
    }

    /// Describes the nodes in one line.
    pub(super) fn describe(&self) -> String {
        let daemons: Vec<_> = self.daemons().map(|(cluster, _)| describe(cluster)).collect();
        if daemons.is_empty() { "no daemon runs".to_owned() } else { daemons.join(" ") }
    }

    /// Performs the last step: restarts the daemon, and expects that all faults end.
    pub(super) fn end(&mut self) -> Result<Action, String> {
        self.recover()?;
        self.kill();
        self.start_daemon()
    }

    /// Kills the daemon and starts it again, or leaves that to a later step.
    pub(super) fn crash(&mut self) -> Result<Action, String> {
        self.kill();
        if self.several.is_some() && self.rng.chance(400) {
            return Ok(Action::new("kill", "the daemon was killed"));
        }
        self.start_daemon()
    }

    pub(super) fn kill(&mut self) {
        for node in self.own_nodes() {
            self.hang_up(node);
        }
        self.cluster = None;
        self.net.clear();
        self.disk.restart();
    }

    fn start_daemon(&mut self) -> Result<Action, String> {
        let action = Action::new("restart", "the daemon was killed and started");
        match self.open() {
            Ok(()) => {
                if std::mem::take(&mut self.members_unknown) {
                    self.expected = self.members().into_iter().collect();
                }
                Ok(action)
            }
            Err(error) if self.disk.takes_commits() => Err(format!("the daemon doesn't start: {error}")),
            Err(error) => Ok(action.ended(error, Outcome::Refused)),
        }
    }
}

/// Describes the nodes of a daemon.
fn describe(cluster: &Cluster) -> String {
    let node = |id: NodeId| {
        let status = cluster.node_status(id).ok()?;
        let state = match (status.running, status.connected) {
            (false, _) => "-",
            (true, false) => "?",
            (true, true) => "",
        };
        let stale_records =
            if status.stale_records > 0 { format!(" stale {}", status.stale_records) } else { String::new() };
        Some(format!("{}{state}:{}{stale_records}", id.0, status.revision))
    };
    let nodes: Vec<_> = cluster.own_nodes().into_iter().filter_map(node).collect();
    format!("[{} | {}]", cluster.coordinator.read(Replica::revision), nodes.join(" "))
}
