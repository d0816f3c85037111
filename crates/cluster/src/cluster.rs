//! Creates and opens clusters.

use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_crypto::password::HashCost;
use strongroom_crypto::seal::SealingKey;
use strongroom_model::{CloudHsmOptions, Profile, Role, UserName};
use strongroom_node::Clock;
use strongroom_node::state::{Record, RecordKey, Replica, Revision};
use strongroom_store::Store;

use crate::commit::coordinator::{CommitCoordinator, CoordinatorParts};
use crate::commit::slow_commits::SlowCommit;
use crate::create::create;
use crate::machines::follower::Follower;
use crate::nodes::Nodes;
use crate::records::load::{Loaded, load};
use crate::replication::transport::{Direct, Transport};
use crate::{ClusterError, CreateOptions};

/// An open cluster with its nodes.
///
/// Nodes keep the store open: it's closed when the cluster and its nodes are dropped.
pub struct Cluster {
    pub(crate) coordinator: Arc<CommitCoordinator>,
    pub(crate) nodes: Nodes,
    /// Follows other daemons. `None` if the store is on this machine.
    pub(crate) follower: Mutex<Option<Follower>>,
}

/// The properties of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Info {
    /// The name.
    pub name: String,
    /// The token's label.
    pub label: String,
    /// The token's serial number: 16 hexadecimal digits. Only a clone gets new ones, so they identify
    /// the cluster.
    pub serial: String,
    /// The profile.
    pub profile: Profile,
    /// The emulated HSM type, its mode and the quirks, under `cloudhsm`.
    pub cloudhsm_options: CloudHsmOptions,
    /// True if the token is initialised: there is an officer.
    pub initialized: bool,
    /// The revision of the last change.
    pub revision: Revision,
    /// The number of token objects.
    pub objects: usize,
}

impl Cluster {
    /// Creates a cluster in an empty store with one commit, and opens it.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Exists`] if the store isn't empty; [`ClusterError::Options`]; errors of the store. Then the
    /// store stays empty, but after an I/O error its content is unknown.
    pub fn create(
        store: Arc<dyn Store>,
        options: &CreateOptions,
        root: &SealingKey,
        clock: Arc<dyn Clock>,
        hash_cost: HashCost,
    ) -> Result<Self, ClusterError> {
        create(&*store, options, root, clock.now(), hash_cost)?;
        Self::open(store, root, clock, hash_cost)
    }

    /// Opens the cluster in a store, verifies all of its state, and records the start.
    ///
    /// # Errors
    ///
    /// [`ClusterError`], for instance if the state is damaged or another root key encrypted it.
    pub fn open(
        store: Arc<dyn Store>,
        root: &SealingKey,
        clock: Arc<dyn Clock>,
        hash_cost: HashCost,
    ) -> Result<Self, ClusterError> {
        Self::open_with(store, &[root], clock, hash_cost)
    }

    /// Opens a cluster that is sealed under any of these root keys.
    ///
    /// # Errors
    ///
    /// As [`Cluster::open`].
    pub fn open_with(
        store: Arc<dyn Store>,
        roots: &[&SealingKey],
        clock: Arc<dyn Clock>,
        hash_cost: HashCost,
    ) -> Result<Self, ClusterError> {
        let cluster = Self::open_over(Arc::new(Direct), store, roots, clock, hash_cost)?;
        *cluster.follower.lock() = Follower::start(&cluster.coordinator)?;
        cluster.resume_masking_replacement();
        Ok(cluster)
    }

    /// As [`Cluster::open`], with another transport to the nodes, and without a thread that follows other daemons.
    pub(crate) fn open_over(
        transport: Arc<dyn Transport>,
        store: Arc<dyn Store>,
        roots: &[&SealingKey],
        clock: Arc<dyn Clock>,
        hash_cost: HashCost,
    ) -> Result<Self, ClusterError> {
        let Loaded { open_meta, masking, sealer, content } = load(&store.load()?, roots)?;
        let serial = open_meta.meta.token_serial.clone().unwrap_or_default() + &open_meta.meta.serial;
        let coordinator = Arc::new(CommitCoordinator::new(CoordinatorParts {
            open_meta,
            store: Arc::clone(&store),
            sealer,
            masking: Arc::clone(&masking),
            clock: Arc::clone(&clock),
            transport,
            content,
        }));
        let daemon = store.shared().map(|shared| shared.daemon());
        let boot = coordinator.start()?;
        let nodes = Nodes::new(serial, clock, hash_cost, masking);
        for id in coordinator.registers.read().clone().nodes_of(daemon) {
            nodes.run(&coordinator, id, boot);
        }
        coordinator.publish();
        Ok(Self { coordinator, nodes, follower: Mutex::default() })
    }

    /// Returns the name.
    pub fn name(&self) -> &str {
        self.coordinator.cluster()
    }

    /// Returns the properties.
    pub fn info(&self) -> Info {
        self.coordinator.read(|state| Info {
            name: self.name().to_owned(),
            label: state.policy().map_or_else(|| self.name().to_owned(), |policy| policy.label.clone()),
            serial: self.nodes.token_serial().to_owned(),
            profile: state.profile(),
            cloudhsm_options: state.profile_settings().cloudhsm_options,
            initialized: state.is_initialized(),
            revision: state.revision(),
            objects: state.object_count(),
        })
    }

    /// Calls `look` with the committed state. Commits wait meanwhile.
    pub fn read<T>(&self, look: impl FnOnce(&Replica) -> T) -> T {
        self.coordinator.read(look)
    }

    /// Returns the commits that have waited long, since the last call.
    pub fn take_slow_commits(&self) -> Vec<SlowCommit> {
        self.coordinator.slow_commits.take()
    }

    /// Returns whether a user exists, and whether somebody is logged in as that user. It takes a moment until this machine knows of
    /// a login on another.
    pub fn user_state(&self, role: Role, user: &UserName) -> (bool, bool) {
        let key = RecordKey::User(role, user.clone());
        let exists = self.coordinator.read(|state| state.version(&key).is_some());
        let links = self.coordinator.roster.read().links.clone();
        let is_here = links.iter().any(|link| link.is_logged_in(role, user));
        (exists, is_here || self.coordinator.is_logged_in_elsewhere(role, user))
    }

    /// Returns the hash of a user's password, or `None` if there is no such user.
    pub fn password_hash(&self, role: Role, user: &UserName) -> Option<String> {
        match self.coordinator.read(|state| state.get(&RecordKey::User(role, user.clone())))? {
            (_, Record::User(user)) => Some(user.password.clone()),
            _ => None,
        }
    }

    /// Returns the key with which an officer approves, as SubjectPublicKeyInfo in DER.
    pub fn approval_key(&self, officer: &UserName) -> Option<Vec<u8>> {
        match self.coordinator.read(|state| state.get(&RecordKey::User(Role::Admin, officer.clone())))? {
            (_, Record::User(user)) => user.public_key.as_deref().map(<[u8]>::to_vec),
            _ => None,
        }
    }

    /// Returns the epoch of a user, which a new password changes, or `None` if there is no such user.
    pub fn user_epoch(&self, role: Role, user: &UserName) -> Option<u64> {
        match self.coordinator.read(|state| state.get(&RecordKey::User(role, user.clone())))? {
            (_, Record::User(user)) => Some(user.epoch),
            _ => None,
        }
    }
}
