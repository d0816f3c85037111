//! Serves one token in SoftHSM's place: a cluster whose records and root key are in the token's directory.
//! Everything else is in a temporary home directory.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Sender;

use strongroom_cluster::{Cluster, ClusterError, CreateOptions, Issue, SystemClock};
use strongroom_crypto::password::HashCost;
use strongroom_crypto::random;
use strongroom_crypto::seal::SealingKey;
use strongroom_daemon_backups::BackupPolicy;
use strongroom_daemon_control::{ControlServer, NodeState, ObjectSummary};
use strongroom_daemon_home::{Home, HomeError};
use strongroom_daemon_listener::TokenPolicy;
use strongroom_model::{Blob, CloudHsmOptions, Profile};
use strongroom_os::{files, process};
use strongroom_softhsm_files::{TokenDirectory, TokenError};
use strongroom_store::{FileStore, MemoryStore, Store, StoreError};
use strongroom_wire::token_gate::{CLUSTER, NODES};

use crate::manager::inspection::summary;
use crate::monitoring::{Monitors, keep_timelines};
use crate::requests::RequestHandler;
use crate::token_control::TokenControl;
use crate::token_store::TokenStore;
use crate::{ClusterManager, ManagerError, Network, StartError, logging};

/// The running cluster of a token.
pub struct TokenService {
    manager: Arc<ClusterManager>,
    store: Arc<TokenStore>,
    root: SealingKey,
    _control: ControlServer,
}

/// What keeps a token's daemon running.
#[derive(Clone, Copy, Debug, Default)]
pub struct TokenState {
    /// Whether a process is connected to a node.
    pub has_clients: bool,
    /// Whether there is a fault, a plan, a recording or a console, which would end with the daemon.
    pub is_observed: bool,
}

/// Why a token can't be served. The message follows the token's path.
#[derive(Debug, thiserror::Error)]
pub enum TokenServiceError {
    /// Its store or its key is damaged or missing.
    #[error("{0}; restore the token from a copy, or delete it")]
    Damaged(String),
    /// A new token's files can't be written.
    #[error("its files can't be written: {0}")]
    Unwritable(#[from] io::Error),
    /// Its key can't be read.
    #[error(transparent)]
    Key(#[from] TokenError),
    /// The home directory can't be used.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// The daemon can't start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The nodes can't start.
    #[error(transparent)]
    Nodes(#[from] ManagerError),
}

impl TokenService {
    /// Serves a token. If it `is_new`, it gets a key and an uninitialized cluster, in the home directory if
    /// its own isn't writable. `strongroom down` sends `end`.
    ///
    /// This changes the whole process, as [`serve`](crate::serve) does.
    ///
    /// # Errors
    ///
    /// See [`TokenServiceError`].
    pub fn start(
        home: &Home,
        directory: &TokenDirectory,
        is_new: bool,
        end: Sender<()>,
    ) -> Result<Self, TokenServiceError> {
        files::skip_flushes();
        strongroom_crypto::enable_prepared_keys();
        process::keep_new_files_private();
        // The usual limit is enough for hundreds of clients.
        let _ = process::raise_limit_of_open_files();
        logging::start(home, true, None)?;
        let is_writable = directory.is_writable();
        let (file, root) = match (is_new, is_writable) {
            (true, true) => create_files(directory)?,
            (true, false) => create_files(&TokenDirectory::new(home.path()))?,
            (false, _) => open_files(directory)?,
        };
        let store = Arc::new(TokenStore { file, is_writable, is_importing: AtomicBool::new(is_new) });
        let no_backups = BackupPolicy { every_hours: 0, ..BackupPolicy::default() };
        let manager =
            Arc::new(ClusterManager::start_with(home, no_backups, Network::default(), HashCost::Fast)?);
        let skipped_handles = if is_writable { 0 } else { u32::from_le_bytes(random::bytes()) / 2 };
        manager.common().token_policy.get_or_init(|| TokenPolicy::new(skipped_handles));
        manager.serve_external(CLUSTER, store.clone(), &directory.store(), |store, clock| {
            let cluster = match is_new {
                true => Cluster::create(store, &uninitialized(), &root, clock, HashCost::Fast),
                false => Cluster::open(store, &root, clock, HashCost::Fast),
            };
            cluster.map_err(TokenServiceError::from)
        })?;
        store.is_importing.store(false, Ordering::Relaxed);
        let monitors = Arc::new(Monitors::new(&manager));
        let handler =
            RequestHandler { manager: Arc::clone(&manager), aws: None, serves_https: false, monitors, end };
        let control = ControlServer::start(home, Arc::new(TokenControl(handler)))?;
        Ok(Self { manager, store, root, _control: control })
    }

    /// Returns whether a token's store has more than a killed daemon leaves before its first commit.
    pub fn has_cluster(directory: &TokenDirectory) -> bool {
        files::status(&directory.store()).is_ok_and(|store| store.len > FileStore::EMPTY.len() as u64)
    }

    /// Lets the processes of a user connect to the nodes.
    pub fn admit(&self, user: u32) {
        self.manager.common().token_policy.wait().admit(user);
    }

    /// Returns whether changes go to the token's directory.
    pub fn is_writable(&self) -> bool {
        self.store.is_writable
    }

    /// Returns whether the store's file still has what this daemon serves, and can take its next change.
    pub fn is_current(&self) -> bool {
        self.store.file.is_current() && !(self.is_writable() && self.store.file.is_detached())
    }

    /// Does the repeated work, and returns the state; `None` if the home directory was deleted.
    pub fn poll(&self) -> Option<TokenState> {
        self.manager.end_idle_recording();
        keep_timelines(&self.manager);
        let common = self.manager.common();
        let nodes = self.manager.cluster_of(CLUSTER).ok()?.status().nodes;
        let has_fault = nodes.iter().any(|node| node.state != NodeState::Running || !node.faults.is_empty());
        self.manager.has_home().then(|| TokenState {
            has_clients: nodes.iter().any(|node| node.connections > 0),
            is_observed: has_fault || common.is_measured() || common.recorder.is_watching(),
        })
    }

    /// Runs an import. A read-only token accepts changes meanwhile, and keeps them in memory.
    pub fn importing<T>(&self, import: impl FnOnce() -> T) -> T {
        self.store.is_importing.store(true, Ordering::Relaxed);
        let result = import();
        self.store.is_importing.store(false, Ordering::Relaxed);
        result
    }

    /// Derives a secret from the token's root key.
    pub fn derive_secret(&self, label: &str) -> Blob {
        self.root.derive(label).to_bytes()
    }

    /// Stops the nodes, and waits for the calls that they have accepted. The process must end afterwards.
    pub fn stop(&self) {
        strongroom_crypto::stop_prime_searches();
        self.manager.stop();
    }
}

/// Returns the objects of a token, without a daemon and without changing its files.
///
/// # Errors
///
/// The token is damaged or missing.
pub fn token_objects(directory: &TokenDirectory) -> Result<Vec<ObjectSummary>, TokenServiceError> {
    let (file, root) = open_files(directory)?;
    let copy = Arc::new(MemoryStore::holding(file.load()?));
    let cluster = Cluster::open(copy, &root, Arc::new(SystemClock), HashCost::Fast)?;
    Ok(cluster
        .read(|state| state.objects_after(None).map(|(handle, object)| summary(handle, object)).collect()))
}

fn create_files(directory: &TokenDirectory) -> Result<(FileStore, SealingKey), TokenServiceError> {
    directory.add_file(&directory.key(), &SealingKey::generate().to_bytes())?;
    directory.add_file(&directory.store(), FileStore::EMPTY)?;
    open_files(directory)
}

fn open_files(directory: &TokenDirectory) -> Result<(FileStore, SealingKey), TokenServiceError> {
    let root = SealingKey::from_bytes(directory.read_key()?).map_err(|_| ClusterError::OtherRoot)?;
    Ok((FileStore::open(&directory.store())?, root))
}

fn uninitialized() -> CreateOptions {
    CreateOptions {
        name: CLUSTER.to_owned(),
        label: None,
        nodes: NODES,
        first_node: 0,
        profile: Profile::Standard,
        cloudhsm_options: CloudHsmOptions::default(),
        officer_password: None,
        crypto_users: Vec::new(),
        uninitialized: true,
        password_reset: None,
        certificates: Issue::Nothing,
    }
}

// The usual messages advise a restore, but a token has no backups.
impl From<StoreError> for TokenServiceError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Full { .. } => Self::Unwritable(io::ErrorKind::StorageFull.into()),
            StoreError::Io { operation, file, error } => {
                Self::Damaged(format!("can't {operation} {}: {error}", file.display()))
            }
            error => Self::Damaged(error.cause()),
        }
    }
}

impl From<ClusterError> for TokenServiceError {
    fn from(error: ClusterError) -> Self {
        match error {
            ClusterError::Store(error) => error.into(),
            ClusterError::OtherRoot => {
                Self::Damaged("strongroom.key is damaged, or belongs to another token".to_owned())
            }
            ClusterError::Empty => Self::Damaged("strongroom.store is truncated".to_owned()),
            error => Self::Damaged(error.to_string()),
        }
    }
}
