//! The [`Cluster`] type: creating and opening a cluster, and querying its committed state.
//!
//! A cluster's records are encrypted under its *masking key*. The store holds that key too, encrypted under
//! the *root key* of the daemon's data directory.

use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_crypto::password::HashCost;
use strongroom_crypto::seal::SealingKey;
use strongroom_model::{CloudHsmOptions, Profile, Role, UserName};
use strongroom_node::Clock;
use strongroom_node::state::{Record, RecordKey, Replica, Revision, User};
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
/// The nodes hold references to the store, so the store is closed only when the cluster and all its nodes
/// have been dropped.
pub struct Cluster {
    pub(crate) coordinator: Arc<CommitCoordinator>,
    pub(crate) nodes: Nodes,
    /// The thread that applies other daemons' commits, or `None` if the store is local.
    pub(crate) follower: Mutex<Option<Follower>>,
}

/// A summary of a cluster's properties and current state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Info {
    /// The cluster's name.
    pub name: String,
    /// The token's label.
    pub label: String,
    /// The token's serial number, as 16 hexadecimal digits. A cluster that is restored in place of the
    /// original keeps the number, and any other restored cluster gets a new one.
    pub serial: String,
    /// The set of rules that the cluster enforces.
    pub profile: Profile,
    /// The HSM type, the mode and the optional behaviors that the `cloudhsm` profile emulates.
    pub cloudhsm_options: CloudHsmOptions,
    /// Whether the token is initialized, which means that it has an officer.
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
    /// [`ClusterError::Exists`] if the store isn't empty, [`ClusterError::Options`] if the options are
    /// invalid, or the store's error. Nothing has been written then, except that the store's content is
    /// unknown after an I/O error.
    pub fn create(
        store: Arc<dyn Store>,
        options: &CreateOptions,
        root_key: &SealingKey,
        clock: Arc<dyn Clock>,
        hash_cost: HashCost,
    ) -> Result<Self, ClusterError> {
        create(&*store, options, root_key, clock.now(), hash_cost)?;
        Self::open(store, root_key, clock, hash_cost)
    }

    /// Opens the cluster in a store, verifies all of its state, and starts this daemon's nodes. Opening also
    /// commits a change, which counts the start and reserves object handles.
    ///
    /// # Errors
    ///
    /// Fails if the state is corrupt, was encrypted under another root key, or can't be read or written.
    pub fn open(
        store: Arc<dyn Store>,
        root_key: &SealingKey,
        clock: Arc<dyn Clock>,
        hash_cost: HashCost,
    ) -> Result<Self, ClusterError> {
        Self::open_with(store, &[root_key], clock, hash_cost)
    }

    /// Like [`Cluster::open`], but tries each of the `root_keys`.
    ///
    /// # Errors
    ///
    /// The same as for [`Cluster::open`].
    pub fn open_with(
        store: Arc<dyn Store>,
        root_keys: &[&SealingKey],
        clock: Arc<dyn Clock>,
        hash_cost: HashCost,
    ) -> Result<Self, ClusterError> {
        let cluster = Self::open_with_transport(Arc::new(Direct), store, root_keys, clock, hash_cost)?;
        *cluster.follower.lock() = Follower::start(&cluster.coordinator)?;
        cluster.resume_masking_key_rotation();
        Ok(cluster)
    }

    /// Opens a cluster that reaches its nodes through `transport`. This doesn't start the follower thread.
    pub(crate) fn open_with_transport(
        transport: Arc<dyn Transport>,
        store: Arc<dyn Store>,
        root_keys: &[&SealingKey],
        clock: Arc<dyn Clock>,
        hash_cost: HashCost,
    ) -> Result<Self, ClusterError> {
        let Loaded { open_meta, masking, sealer, content } = load(&store.load()?, root_keys)?;

        // Concatenate the serial numbers of the token and of the store, which clients separate again with
        // `split_serial`. `token_serial` is set only after a backup was restored over the cluster. Otherwise
        // the store's number serves as both.
        let serial = open_meta.meta.token_serial.clone().unwrap_or_default() + &open_meta.meta.serial;
        let coordinator = Arc::new(CommitCoordinator::new(CoordinatorParts {
            open_meta,
            store,
            sealer,
            masking: Arc::clone(&masking),
            clock: Arc::clone(&clock),
            transport,
            content,
        }));
        let daemon = coordinator.daemon_id();
        let start_number = coordinator.record_start()?;

        let nodes = Nodes::new(serial, clock, hash_cost, masking);
        let own_nodes = coordinator.registers.read().nodes_of(daemon);
        for id in own_nodes {
            nodes.start(&coordinator, id, start_number);
        }
        coordinator.publish_members();
        Ok(Self { coordinator, nodes, follower: Mutex::default() })
    }

    /// Returns the cluster's name.
    pub fn name(&self) -> &str {
        self.coordinator.cluster_name()
    }

    /// Returns a summary of the cluster's properties and current state.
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

    /// Calls `inspect` with the committed state. Commits are blocked until `inspect` returns.
    pub fn read<T>(&self, inspect: impl FnOnce(&Replica) -> T) -> T {
        self.coordinator.read(inspect)
    }

    /// Returns the slow commits that have been recorded since the last call.
    pub fn take_slow_commits(&self) -> Vec<SlowCommit> {
        self.coordinator.slow_commits.take()
    }

    /// Returns whether a user exists, and whether any client is logged in as that user. A login on another
    /// machine becomes visible only after a short delay.
    pub fn user_state(&self, role: Role, user: &UserName) -> (bool, bool) {
        let key = RecordKey::User(role, user.clone());
        let exists = self.coordinator.read(|state| state.version(&key).is_some());
        (exists, self.coordinator.is_logged_in(role, user))
    }

    /// Returns the hash of a user's password, or `None` if there is no such user.
    pub fn password_hash(&self, role: Role, user: &UserName) -> Option<String> {
        Some(self.user(role, user)?.password.clone())
    }

    /// Returns the public key that verifies an officer's approvals, as SubjectPublicKeyInfo in DER.
    pub fn approval_key(&self, officer: &UserName) -> Option<Vec<u8>> {
        self.user(Role::Admin, officer)?.public_key.as_deref().map(<[u8]>::to_vec)
    }

    /// Returns a user's login epoch, or `None` if there is no such user. The epoch changes with the password,
    /// and a new epoch invalidates the user's earlier logins.
    pub fn user_epoch(&self, role: Role, user: &UserName) -> Option<u64> {
        Some(self.user(role, user)?.epoch)
    }

    /// Returns a user's committed record.
    pub(crate) fn user(&self, role: Role, name: &UserName) -> Option<Arc<User>> {
        match self.coordinator.read(|state| state.get(&RecordKey::User(role, name.clone())))? {
            (_, Record::User(user)) => Some(user),
            _ => None,
        }
    }
}
