//! A slot: a cluster, its login and its cached objects.

pub(crate) mod events;
pub(crate) mod info;
pub(crate) mod list;
mod login_state;
mod object_cache;
mod objects;
pub(crate) mod other_slots;

use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock, RwLock};

use strongroom_client::process_log::tell_user;
use strongroom_client::{Client, ClusterConfig, SendOptions};
use strongroom_model::{Error, Limits, Profile, ProfileSettings, Result, ReturnCode, Role};
use strongroom_wire::{ClusterInfo, MechanismEntry, Request};

use crate::configuration;
use crate::device::{DeviceChoice, Startup};
use crate::handles::{HandleRotation, HandleTable, LogoutCounter};
use crate::library_name;
use crate::log::{self, Level};
use crate::lost_sessions::LostSessions;
use crate::slot::events::ReportedPresence;
use crate::slot::login_state::{LoginState, User};
use crate::slot::object_cache::ObjectCache;
use crate::state;
use crate::sync::{read, write};
use crate::token_directory::{self, DirectorySlot};

/// A slot.
pub(crate) struct Slot {
    /// The cluster's position in the configuration.
    index: usize,
    /// The profile as `C_Initialize` knew it.
    initial_profile: ProfileSettings,
    /// The file that the application has named.
    config: Option<Arc<Path>>,
    /// Present if the slots come from a token directory.
    pub(crate) directory: Option<DirectorySlot>,
    /// Empty as long as there is no configuration, and in a spare slot.
    client: OnceLock<Arc<Client>>,
    pub(crate) device_choice: DeviceChoice,
    object_cache: ObjectCache,
    logouts: LogoutCounter,
    /// Present if the application gets handles of 32 bits.
    handles: Option<HandleTable>,
    /// The offset of the application's handles.
    pub(crate) rotation: HandleRotation,
    /// The sessions and the login.
    pub(crate) login_state: LoginState,
    /// The sessions that a fault plan has ended.
    pub(crate) lost_sessions: LostSessions,
    /// Held while a thread logs in or out, also during the request. A forked child gets a new one.
    pub(crate) login_lock: Mutex<()>,
    /// The presence of the cluster that the application knows.
    pub(crate) reported: ReportedPresence,
    mechanisms: RwLock<Option<Mechanisms>>,
}

/// The mechanisms of a cluster.
struct Mechanisms {
    serial: String,
    entries: Arc<[MechanismEntry]>,
}

impl Slot {
    /// Returns the slots of a configuration: the file that the application has named, or else the one that a search finds. Without
    /// one, returns a slot that has no token yet.
    pub(crate) fn from_config(named: Option<Arc<Path>>) -> Result<Vec<Self>> {
        match configuration::load(named.as_deref()) {
            // AWS's library has no slot without a cluster, and its users don't know of STRONGROOM_LOG.
            config if library_name::has_aws_name() => config
                .map_err(Error::from)
                .and_then(|config| Self::of_clusters(config.clusters, named.as_ref()))
                .inspect_err(|error| tell_user(format_args!("C_Initialize: {}", error.message))),
            Ok(config) => Self::of_clusters(config.clusters, named.as_ref()),
            Err(error) => {
                log::write(Level::Error, format_args!("no configuration: {error}"));
                token_directory::warn_if_copied();
                Ok(vec![Self::new(0, named, OnceLock::new())])
            }
        }
    }

    fn of_clusters(clusters: Vec<ClusterConfig>, named: Option<&Arc<Path>>) -> Result<Vec<Self>> {
        let mut slots = Vec::new();
        let mut startups = Vec::new();
        for (index, cluster) in clusters.into_iter().enumerate() {
            let device_choice = DeviceChoice::default();
            device_choice.configure(&cluster)?;
            let client = client_for(cluster);
            let startup = Startup::probe(&client);
            let slot = Self::new(index, named.cloned(), OnceLock::from(client));
            slots.push(Self { device_choice, initial_profile: startup.profile_settings, ..slot });
            startups.push(startup);
        }
        Startup::check_any_reachable(&startups).map(|()| slots)
    }

    /// Creates a slot of a token directory. It's a spare one until [`Self::connect`].
    pub(crate) fn from_directory(index: usize, directory: DirectorySlot) -> Self {
        // SoftHSM's handles are small, so programs get away with storing them in 32 bits.
        Self {
            directory: Some(directory),
            handles: Some(HandleTable::default()),
            ..Self::new(index, None, OnceLock::new())
        }
    }

    fn new(index: usize, config: Option<Arc<Path>>, client: OnceLock<Arc<Client>>) -> Self {
        Self {
            index,
            initial_profile: ProfileSettings::default(),
            rotation: HandleRotation::for_slot(index),
            config,
            directory: None,
            client,
            device_choice: DeviceChoice::default(),
            object_cache: ObjectCache::default(),
            logouts: LogoutCounter::default(),
            handles: HandleTable::if_needed(),
            login_state: LoginState::default(),
            lost_sessions: LostSessions::default(),
            login_lock: Mutex::default(),
            reported: ReportedPresence::default(),
            mechanisms: RwLock::default(),
        }
    }

    /// Returns the slot's id.
    pub(crate) fn id(&self) -> u64 {
        self.directory
            .as_ref()
            .map_or_else(|| self.initial_profile.slot_id(self.index), |directory| directory.id)
    }

    /// Returns the cluster's position in the configuration.
    pub(crate) fn index(&self) -> usize {
        self.index
    }

    /// Returns the cluster's client. If there was no configuration when the module was initialised, it searches again.
    ///
    /// # Errors
    ///
    /// `TOKEN_NOT_PRESENT` if there still is none.
    pub(crate) fn client(&self) -> Result<&Arc<Client>> {
        if let Some(client) = self.client.get() {
            return Ok(client);
        }
        if self.is_spare() {
            return Err(Error::new(
                ReturnCode::TOKEN_NOT_RECOGNIZED,
                "the token isn't initialized: call C_InitToken",
            ));
        }
        let mut config = configuration::load(self.config.as_deref())
            .map_err(|error| Error::new(ReturnCode::TOKEN_NOT_PRESENT, error.to_string()))?;
        if self.index >= config.clusters.len() {
            return Err(ReturnCode::TOKEN_NOT_PRESENT.into());
        }
        self.connect(config.clusters.swap_remove(self.index))
    }

    /// Reports whether this is a token directory's slot for the next token.
    pub(crate) fn is_spare(&self) -> bool {
        self.directory.is_some() && self.existing_client().is_none()
    }

    /// Reports whether the token counts as present without a request. In a token directory only a fault
    /// plan can remove it, and a request would start a daemon.
    pub(crate) fn is_always_present(&self) -> bool {
        self.directory.is_some() && !self.existing_client().is_some_and(|client| client.has_plan())
    }

    /// Gives the slot a client for this cluster, unless it has one.
    ///
    /// # Errors
    ///
    /// Those of [`DeviceChoice::configure`].
    pub(crate) fn connect(&self, cluster: ClusterConfig) -> Result<&Arc<Client>> {
        self.device_choice.configure(&cluster)?;
        let client = client_for(cluster);
        let _fork_guard = state::block_forks();
        Ok(self.client.get_or_init(|| client))
    }

    /// Returns the slot's description. Without a configuration it has the cause, since most applications show no
    /// other message.
    pub(crate) fn description(&self) -> String {
        if let Some(client) = self.existing_client() {
            return format!("Strongroom cluster {}", client.config().name);
        }
        let error = configuration::load(self.config.as_deref()).err();
        format!(
            "Strongroom: {}",
            error.map_or_else(|| "no configuration".to_owned(), |error| error.summary())
        )
    }

    /// Returns the cluster's client if there is one already.
    pub(crate) fn existing_client(&self) -> Option<&Arc<Client>> {
        self.client.get()
    }

    /// Asks a node about the cluster. Waits for a cluster that restarts.
    ///
    /// # Errors
    ///
    /// `TOKEN_NOT_PRESENT` if no node can be reached.
    pub(crate) fn cluster_info(&self) -> Result<Arc<ClusterInfo>> {
        self.client()?.probe_patiently()
    }

    /// Reports whether a node of the cluster can be reached. A slot without a token is no error for the application,
    /// so the reason goes to the log.
    pub(crate) fn is_present(&self) -> bool {
        if self.is_always_present() {
            return true;
        }
        let present = match self.cluster_info() {
            Ok(cluster) => Some(Arc::from(&*cluster.serial)),
            Err(error) => {
                log::write(Level::Warn, format_args!("slot {} has no token: {error}", self.id()));
                None
            }
        };
        let is_present = present.is_some();
        self.reported.record_first(present);
        is_present
    }

    /// Returns the serial number of the cluster if a node can be reached now.
    pub(crate) fn probe_serial(&self) -> Option<Arc<str>> {
        let cluster = self.client().and_then(|client| client.probe());
        cluster.ok().map(|cluster| Arc::from(&*cluster.serial))
    }

    /// Returns the cluster's mechanisms. Asks a node only the first time.
    ///
    /// # Errors
    ///
    /// Those of the client, such as `TOKEN_NOT_PRESENT`.
    pub(crate) fn mechanisms(&self) -> Result<Arc<[MechanismEntry]>> {
        if self.is_spare() {
            return Ok(token_directory::spare_mechanisms());
        }

        let client = self.client()?;
        let serial = match client.cluster() {
            Some(cluster) => cluster.serial.clone(),
            None => client.probe()?.serial.clone(),
        };
        if let Some(known) = &*read(&self.mechanisms)
            && known.serial == serial
        {
            return Ok(known.entries.clone());
        }
        let answer = client.send(&Request::Mechanisms, SendOptions::default())?;
        let entries: Arc<[MechanismEntry]> = answer.response.into_mechanisms()?.into();
        *write(&self.mechanisms) = Some(Mechanisms { serial, entries: entries.clone() });
        Ok(entries)
    }

    /// Counts a new session. Hold [`state::block_forks`] meanwhile.
    ///
    /// # Errors
    ///
    /// Those of [`LoginState::add_session`].
    pub(crate) fn register_session(&self, read_write: bool) -> Result<()> {
        self.login_state.add_session(read_write, self.role() == Some(Role::Admin), self.limits().sessions)
    }

    /// Returns whether the application has a session with this slot.
    pub(crate) fn has_sessions(&self) -> bool {
        self.login_state.sessions() != (0, 0)
    }

    /// Returns the cluster's profile with its options; those that `C_Initialize` knew before the client has
    /// reached the cluster.
    pub(crate) fn profile_settings(&self) -> ProfileSettings {
        let cluster = self.client.get().and_then(|client| client.cluster());
        cluster.map_or(self.initial_profile, |cluster| cluster.profile_settings())
    }

    /// Returns the limits of the cluster's profile; those of `standard` before the client has reached the cluster.
    fn limits(&self) -> Limits {
        let cluster = self.client.get().and_then(|client| client.cluster());
        Limits::of(cluster.map_or_else(Profile::default, |cluster| cluster.profile))
    }

    /// Returns the role of the user who is logged in. Returns `None` when the cluster has rejected the login.
    pub(crate) fn role(&self) -> Option<Role> {
        self.client.get().and_then(|client| client.identity())
    }

    /// Returns the user who is logged in.
    pub(crate) fn user(&self) -> Option<User> {
        self.role().and_then(|_| self.login_state.user())
    }

    /// Records the user who is logged in. The visible objects depend on that, so this empties the cache.
    pub(crate) fn set_user(&self, user: Option<User>) {
        let ends = user.is_none() && self.login_state.user().is_some();
        if ends && self.profile_settings().profile == Profile::Standard {
            self.logouts.count();
        }
        if ends && let Some(handles) = &self.handles {
            handles.end_login();
        }
        self.login_state.set_user(user);
        self.clear_cache();
    }

    /// Keeps other threads from changing the client's state. The thread that forks calls this before the fork.
    pub(crate) fn before_fork(&self) {
        if let Some(client) = self.client.get() {
            client.before_fork();
        }
    }

    /// Lets other threads continue. The parent calls this after the fork.
    pub(crate) fn after_fork(&self) {
        if let Some(client) = self.client.get() {
            client.after_fork_parent();
        }
    }

    /// Returns the slot for a forked child. The child counts its sessions itself.
    pub(crate) fn for_forked_child(&self) -> Self {
        let client = match self.client.get() {
            Some(client) => OnceLock::from(Arc::new(client.fork_child())),
            None => OnceLock::new(),
        };
        let (login_state, reported) = (self.login_state.for_forked_child(), self.reported.for_forked_child());
        Self {
            login_state,
            reported,
            lost_sessions: self.lost_sessions.for_forked_child(),
            logouts: self.logouts.for_forked_child(),
            handles: self.handles.as_ref().map(HandleTable::for_forked_child),
            device_choice: self.device_choice.for_forked_child(),
            initial_profile: self.initial_profile,
            directory: self.directory.clone(),
            rotation: self.rotation.for_forked_child(),
            ..Self::new(self.index, self.config.clone(), client)
        }
    }
}

fn client_for(cluster: ClusterConfig) -> Arc<Client> {
    Arc::new(Client::new(cluster).log_to(log::of_client))
}
