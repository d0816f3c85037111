//! Serves one token in SoftHSM mode, in which Strongroom is a drop-in replacement for SoftHSM. The token is a
//! cluster whose users and objects are stored in the token's directory. Everything else is in a temporary
//! data directory.

use std::fs::File;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Sender;
use std::sync::{Arc, Weak};

use strongroom_crypto::password::HashCost;
use strongroom_daemon_backups::BackupPolicy;
use strongroom_daemon_control::{ControlServer, NodeState};
use strongroom_daemon_home::Home;
use strongroom_daemon_listener::TokenPolicy;
use strongroom_model::{Error, Role, leniency};
use strongroom_node::TokenHost;
use strongroom_os::{files, process};
use strongroom_softhsm_files::TokenDirectory;
use strongroom_wire::token_gate::CLUSTER;

use crate::monitoring::token_metrics::Exporter;
use crate::monitoring::{Monitors, update_timelines};
use crate::requests::RequestHandler;
use crate::token::{Storage, TokenServiceError};
use crate::token_control::TokenControl;
use crate::{ClusterManager, Network, logging};

/// The size above which the daemon's log is truncated.
const MAX_LOG_BYTES: u64 = 1024 * 1024;

/// The running cluster of a token.
pub struct TokenService {
    manager: Arc<ClusterManager>,
    host: Arc<Host>,
    is_writable: bool,
    exporter: Arc<Exporter>,
    _control: ControlServer,
}

/// The part of the service that the nodes call back into.
struct Host {
    manager: Weak<ClusterManager>,
    storage: Storage,
    has_twin: AtomicBool,
}

/// The reasons for a token's daemon to keep running.
#[derive(Clone, Copy, Debug, Default)]
pub struct TokenState {
    /// Whether a process is connected to a node.
    pub has_clients: bool,
    /// Whether there is a fault, a fault plan, a recording or a console, which would be lost if the daemon
    /// exited.
    pub is_observed: bool,
}

impl TokenService {
    /// Serves a token. An empty directory gets a root key and an uninitialized cluster. `strongroom down`
    /// sends a message on `stop`.
    ///
    /// This function changes settings of the whole process, as [`serve`](crate::serve) does.
    ///
    /// # Errors
    ///
    /// See [`TokenServiceError`].
    pub fn start(
        home: &Home,
        directory: &TokenDirectory,
        stop: Sender<()>,
    ) -> Result<Self, TokenServiceError> {
        // Accept the weak keys and parameters that applications may use with SoftHSM.
        leniency::enable();
        files::skip_flushes();
        strongroom_crypto::enable_prepared_keys();
        process::keep_new_files_private();
        // Ignore a failure, because the default limit is enough for hundreds of clients.
        let _ = process::raise_open_file_limit();
        let log_to_file = true;
        logging::start(home, log_to_file, None)?;

        let is_writable = directory.is_writable();
        let storage = Storage::open(directory, is_writable)?;
        if storage.imported().is_some()
            && let Err(error) = process::disable_core_dumps()
        {
            tracing::warn!("a core dump would contain the token's keys: {error}");
        }

        let no_backups = BackupPolicy { every_hours: 0, ..BackupPolicy::default() };
        let manager =
            Arc::new(ClusterManager::start_with(home, no_backups, Network::default(), HashCost::Fast)?);
        let host =
            Arc::new(Host { manager: Arc::downgrade(&manager), storage, has_twin: AtomicBool::new(false) });
        manager.logs().cap();
        manager.shared_state().token_policy.get_or_init(|| TokenPolicy::new(host.clone()));
        manager.serve_external(CLUSTER, host.storage.store(), &directory.store_path(), |store, clock| {
            host.storage.open_cluster(store, clock)
        })?;

        let monitors = Arc::new(Monitors::new(&manager));
        let exporter = Arc::<Exporter>::default();
        let handler =
            RequestHandler { manager: Arc::clone(&manager), aws: None, serves_https: false, monitors, stop };
        let control =
            ControlServer::start(home, Arc::new(TokenControl { handler, exporter: exporter.clone() }))?;
        Ok(Self { manager, host, is_writable, exporter, _control: control })
    }

    /// Allows the processes of the system user with this ID to connect to the nodes.
    pub fn authorize(&self, user: u32) {
        self.manager.shared_state().token_policy.wait().authorize(user);
    }

    /// Returns whether changes can be saved in the token's directory.
    pub const fn is_writable(&self) -> bool {
        self.is_writable
    }

    /// Returns whether the token's files still have the content that this daemon serves.
    pub fn is_current(&self, directory: &TokenDirectory) -> bool {
        self.host.storage.is_current(directory)
    }

    /// Does the periodic work, and returns the token's state. Returns `None` if the data directory was
    /// deleted.
    pub fn poll(&self) -> Option<TokenState> {
        self.manager.end_idle_recording();
        update_timelines(&self.manager);
        self.exporter.save(&self.manager);

        let log = self.manager.home().log();
        if files::status(&log).is_ok_and(|status| status.len > MAX_LOG_BYTES) {
            // If truncating fails, the next poll tries again.
            let _ = File::create(log);
        }

        let shared_state = self.manager.shared_state();
        let nodes = self.manager.service(CLUSTER).ok()?.status().nodes;
        let has_fault = nodes.iter().any(|node| node.state != NodeState::Running || !node.faults.is_empty());

        if !self.manager.has_home() {
            return None;
        }
        Some(TokenState {
            has_clients: nodes.iter().any(|node| node.connections > 0),
            is_observed: has_fault || shared_state.is_measured() || shared_state.recorder.is_watching(),
        })
    }

    /// Decrypts a token that SoftHSM wrote, if the PIN is right.
    ///
    /// # Errors
    ///
    /// [`Error`] if the token's objects can't be loaded. A wrong PIN isn't an error.
    pub fn unlock(&self, role: Role, pin: &[u8]) -> Result<(), Error> {
        self.host.unlock(role, pin)
    }

    /// Returns the warning that each program using the token must print, if there is one.
    pub fn warning(&self) -> Option<String> {
        self.host.storage.imported()?.warning()
    }

    /// Makes the nodes apply the rules of the `standard` profile from now on. Call this when a client uses
    /// the token as a twin (an imitation of another device), because a twin builds on those rules.
    pub fn expect_twin(&self) {
        self.host.has_twin.store(true, Ordering::Relaxed);
    }

    /// Makes the active fault plan count calls together with the other daemons that use `file`.
    pub fn share_counts(&self, file: File) {
        if let Ok(service) = self.manager.service(CLUSTER)
            && let Some(plan) = &*service.interceptor().plan.read()
        {
            plan.share_counts(file);
        }
    }

    /// Saves the token's metrics in the directory of a `strongroom run` from now on.
    pub fn export_metrics(&self, directory: &Path) {
        self.exporter.start(&self.manager, directory);
    }

    /// Stops the nodes, and waits for their calls in progress. The process must exit afterward.
    pub fn stop(&self) {
        strongroom_crypto::stop_prime_searches();
        self.exporter.save(&self.manager);
        self.manager.stop();
    }
}

impl TokenHost for Host {
    fn has_twin(&self) -> bool {
        self.has_twin.load(Ordering::Relaxed)
    }

    fn unlock(&self, role: Role, pin: &[u8]) -> Result<(), Error> {
        if let Some(token) = self.storage.imported()
            && matches!(role, Role::Admin | Role::CryptoUser)
            && let Some(service) = self.manager.upgrade().and_then(|manager| manager.service(CLUSTER).ok())
        {
            token.unlock(service.cluster(), role, pin)?;
        }
        Ok(())
    }
}
