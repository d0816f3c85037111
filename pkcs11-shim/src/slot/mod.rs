//! Slots. A [`Slot`] represents one cluster, with the client that sends requests to the cluster's nodes, the
//! login, and the cached objects.
//!
//! `info` and `events` implement the PKCS#11 functions that describe slots. `objects` translates object
//! handles, and `other_slots` has the unusable slots that a fault plan can add.
//!
//! In SoftHSM mode, the slots come from SoftHSM's token directory. The last one is a *spare slot*: it has no
//! cluster until `C_InitToken` creates a token in it.

pub(crate) mod events;
pub(crate) mod info;
pub(crate) mod list;
mod login_state;
mod object_cache;
mod objects;
pub(crate) mod other_slots;

use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock, RwLock};

use strongroom_client::process_log::report_to_user;
use strongroom_client::{Client, ClusterConfig, SendOptions};
use strongroom_model::{Error, Limits, Profile, ProfileSettings, Result, ReturnCode, Role};
use strongroom_wire::{ClusterInfo, MechanismEntry, Request};

use self::events::ReportedPresence;
use self::login_state::{LoginState, User};
use self::object_cache::ObjectCache;
use crate::device::{DeviceChoice, Startup};
use crate::handles::{HandleRotation, HandleTable, LogoutCounter};
use crate::log::{self, Level};
use crate::lost_sessions::LostSessions;
use crate::sync::{read, write};
use crate::token_directory::{self, DirectorySlot};
use crate::{configuration, library_name, state};

/// A PKCS#11 slot, whose token is a cluster.
pub(crate) struct Slot {
    /// The cluster's position in the configuration.
    index: usize,
    /// The cluster's profile as far as it was known during `C_Initialize`.
    initial_profile: ProfileSettings,
    /// The configuration file, if the application has named one.
    config_path: Option<Arc<Path>>,
    /// The slot's data from SoftHSM's token directory. Only present in SoftHSM mode.
    pub(crate) directory: Option<DirectorySlot>,
    /// The cluster's client. It's unset until a configuration is found, and in a spare slot.
    client: OnceLock<Arc<Client>>,
    pub(crate) device_choice: DeviceChoice,
    object_cache: ObjectCache,
    /// Counts logouts, in order to invalidate the handles of private objects from earlier logins.
    logouts: LogoutCounter,
    /// The mapping to 32-bit object handles, if the application can't hold the cluster's 64-bit handles.
    handles: Option<HandleTable>,
    /// The offset between the cluster's object handles and the application's.
    pub(crate) rotation: HandleRotation,
    /// The number of open sessions, and the user who is logged in.
    pub(crate) login_state: LoginState,
    /// The sessions that a fault plan has closed.
    pub(crate) lost_sessions: LostSessions,
    /// Held while a thread logs in or out, including during the request. A forked child gets a new lock.
    pub(crate) login_lock: Mutex<()>,
    /// Whether the token was present when the application last learned about it.
    reported_presence: ReportedPresence,
    mechanisms: RwLock<Option<CachedMechanisms>>,
}

/// The mechanism list of the cluster with this serial number.
struct CachedMechanisms {
    serial: String,
    entries: Arc<[MechanismEntry]>,
}

impl Slot {
    /// Creates a slot for each cluster in the configuration file at `config_path`, or else in the file that
    /// a search finds. Without a configuration, returns one slot that has no token yet.
    pub(crate) fn from_config(config_path: Option<Arc<Path>>) -> Result<Vec<Self>> {
        let config = configuration::load(config_path.as_deref());

        // If the module is installed under the file name of AWS's library, it fails without a cluster, as
        // that library does. It prints the cause, because users of that library don't know about
        // `STRONGROOM_LOG`.
        if library_name::has_aws_name() {
            let slots = config
                .map_err(Error::from)
                .and_then(|config| Self::from_clusters(config.clusters, config_path.as_ref()));
            if let Err(error) = &slots {
                report_to_user(format_args!("C_Initialize: {}", error.message));
            }
            return slots;
        }

        match config {
            Ok(config) => Self::from_clusters(config.clusters, config_path.as_ref()),
            Err(error) => {
                log::write(
                    Level::Error,
                    format_args!(
                        "no configuration: {error} (docs/guides/troubleshooting.md#no-token-is-found)"
                    ),
                );
                token_directory::warn_if_copied();
                let index = 0;
                Ok(vec![Self::new(index, config_path, OnceLock::new())])
            }
        }
    }

    fn from_clusters(clusters: Vec<ClusterConfig>, config_path: Option<&Arc<Path>>) -> Result<Vec<Self>> {
        let mut slots = Vec::new();
        let mut startups = Vec::new();
        for (index, cluster) in clusters.into_iter().enumerate() {
            let device_choice = DeviceChoice::default();
            device_choice.configure(&cluster)?;
            let client = new_client(cluster);
            let startup = Startup::probe(&client);

            let slot = Self::new(index, config_path.cloned(), OnceLock::from(client));
            slots.push(Self { device_choice, initial_profile: startup.profile_settings, ..slot });
            startups.push(startup);
        }

        Startup::check_any_reachable(&startups)?;
        Ok(slots)
    }

    /// Creates a slot in SoftHSM mode. It's a spare slot until [`Self::create_client`] is called.
    pub(crate) fn from_directory(index: usize, directory: DirectorySlot) -> Self {
        Self {
            directory: Some(directory),
            // SoftHSM's handles are small, so programs that use it may store handles in 32 bits.
            handles: Some(HandleTable::default()),
            ..Self::new(index, None, OnceLock::new())
        }
    }

    fn new(index: usize, config_path: Option<Arc<Path>>, client: OnceLock<Arc<Client>>) -> Self {
        Self {
            index,
            initial_profile: ProfileSettings::default(),
            rotation: HandleRotation::for_slot(index),
            config_path,
            directory: None,
            client,
            device_choice: DeviceChoice::default(),
            object_cache: ObjectCache::default(),
            logouts: LogoutCounter::default(),
            handles: HandleTable::if_needed(),
            login_state: LoginState::default(),
            lost_sessions: LostSessions::default(),
            login_lock: Mutex::default(),
            reported_presence: ReportedPresence::default(),
            mechanisms: RwLock::default(),
        }
    }

    /// Returns the `CK_SLOT_ID` by which the application refers to this slot.
    pub(crate) fn id(&self) -> u64 {
        match &self.directory {
            Some(directory) => directory.id,
            None => self.initial_profile.slot_id(self.index),
        }
    }

    /// Returns the cluster's position in the configuration.
    pub(crate) fn index(&self) -> usize {
        self.index
    }

    /// Returns the cluster's client. If `C_Initialize` found no configuration, searches for one again.
    ///
    /// # Errors
    ///
    /// `CKR_TOKEN_NOT_PRESENT` if there still is no configuration, and `CKR_TOKEN_NOT_RECOGNIZED` in a spare
    /// slot.
    pub(crate) fn client(&self) -> Result<&Arc<Client>> {
        if let Some(client) = self.existing_client() {
            return Ok(client);
        }
        if self.is_spare() {
            return Err(Error::new(
                ReturnCode::TOKEN_NOT_RECOGNIZED,
                "the token isn't initialized: call C_InitToken",
            ));
        }

        let mut config = configuration::load(self.config_path.as_deref())
            .map_err(|error| Error::new(ReturnCode::TOKEN_NOT_PRESENT, error.to_string()))?;
        if self.index >= config.clusters.len() {
            return Err(ReturnCode::TOKEN_NOT_PRESENT.into());
        }
        self.create_client(config.clusters.swap_remove(self.index))
    }

    /// Returns the cluster's client if the slot already has one, without searching for a configuration.
    pub(crate) fn existing_client(&self) -> Option<&Arc<Client>> {
        self.client.get()
    }

    /// Returns whether this is the spare slot of SoftHSM mode, in which `C_InitToken` creates the next token.
    pub(crate) fn is_spare(&self) -> bool {
        self.directory.is_some() && self.existing_client().is_none()
    }

    /// Returns whether the token counts as present without a request to a node.
    ///
    /// That is the case in SoftHSM mode, where a request would needlessly start the token's daemon. But a
    /// fault plan can remove the token, so a slot with a plan must be checked.
    pub(crate) fn is_assumed_present(&self) -> bool {
        self.directory.is_some() && !self.existing_client().is_some_and(|client| client.has_plan())
    }

    /// Creates the slot's client for `cluster`, unless the slot already has a client.
    ///
    /// # Errors
    ///
    /// Fails if the cluster's twin can't be loaded; see [`DeviceChoice::configure`].
    pub(crate) fn create_client(&self, cluster: ClusterConfig) -> Result<&Arc<Client>> {
        self.device_choice.configure(&cluster)?;
        let client = new_client(cluster);

        let _fork_guard = state::block_forks();
        Ok(self.client.get_or_init(|| client))
    }

    /// Returns the text for `slotDescription`. If the configuration can't be loaded, the text states why,
    /// because most applications show the user no other message from the module.
    pub(crate) fn description(&self) -> String {
        if let Some(client) = self.existing_client() {
            return format!("Strongroom cluster {}", client.config().name);
        }

        let cause = match configuration::load(self.config_path.as_deref()) {
            Ok(_) => "no configuration".to_owned(),
            Err(error) => error.summary(),
        };
        format!("Strongroom: {cause}")
    }

    /// Requests the cluster's description from a node. If the cluster is restarting, waits for it.
    ///
    /// # Errors
    ///
    /// `CKR_TOKEN_NOT_PRESENT` if no node can be reached.
    pub(crate) fn fetch_cluster_info(&self) -> Result<Arc<ClusterInfo>> {
        self.client()?.probe_with_reconnect()
    }

    /// Returns whether the token is present, which means that a node of the cluster can be reached. If not,
    /// logs the cause, because the application sees only an empty slot and no error. The first result becomes
    /// the state that `C_WaitForSlotEvent` compares with.
    pub(crate) fn probe_presence(&self) -> bool {
        if self.is_assumed_present() {
            return true;
        }

        let serial = match self.fetch_cluster_info() {
            Ok(cluster) => Some(Arc::from(&*cluster.serial)),
            Err(error) => {
                log::write(
                    Level::Warn,
                    format_args!(
                        "slot {} has no token: {error} (docs/guides/troubleshooting.md#no-token-is-found)",
                        self.id()
                    ),
                );
                None
            }
        };

        let is_present = serial.is_some();
        self.reported_presence.record_first(serial);
        is_present
    }

    /// Returns the cluster's serial number, or `None` if no node can be reached without waiting.
    fn probe_serial(&self) -> Option<Arc<str>> {
        let cluster = self.client().and_then(|client| client.probe()).ok()?;
        Some(Arc::from(&*cluster.serial))
    }

    /// Returns the cluster's mechanisms. The list is cached until another cluster replaces the slot's
    /// cluster.
    ///
    /// # Errors
    ///
    /// The client's errors, such as `CKR_TOKEN_NOT_PRESENT`.
    pub(crate) fn mechanisms(&self) -> Result<Arc<[MechanismEntry]>> {
        if self.is_spare() {
            return Ok(token_directory::spare_mechanisms());
        }

        let client = self.client()?;
        let serial = match client.cluster() {
            Some(cluster) => cluster.serial.clone(),
            None => client.probe()?.serial.clone(),
        };
        if let Some(cached) = &*read(&self.mechanisms)
            && cached.serial == serial
        {
            return Ok(cached.entries.clone());
        }

        let reply = client.send(&Request::Mechanisms, SendOptions::default())?;
        let entries: Arc<[MechanismEntry]> = reply.response.into_mechanisms()?.into();
        *write(&self.mechanisms) = Some(CachedMechanisms { serial, entries: entries.clone() });
        Ok(entries)
    }

    /// Adds a new session to the slot's session count. The caller must hold [`state::block_forks`].
    ///
    /// # Errors
    ///
    /// Fails if the slot can't have another such session; see [`LoginState::add_session`].
    pub(crate) fn register_session(&self, read_write: bool) -> Result<()> {
        let is_officer_logged_in = self.role() == Some(Role::Admin);
        self.login_state.add_session(read_write, is_officer_logged_in, self.limits().sessions)
    }

    /// Returns whether the application has an open session with this slot.
    pub(crate) fn has_sessions(&self) -> bool {
        self.login_state.sessions().total() > 0
    }

    /// Returns the cluster's profile and its options. Until the client has reached the cluster, returns the
    /// settings that `C_Initialize` expected.
    pub(crate) fn profile_settings(&self) -> ProfileSettings {
        let cluster = self.existing_client().and_then(|client| client.cluster());
        cluster.map_or(self.initial_profile, |cluster| cluster.profile_settings())
    }

    /// Returns the limits of the cluster's profile. Until the client has reached the cluster, returns the
    /// limits of the `standard` profile.
    fn limits(&self) -> Limits {
        let cluster = self.existing_client().and_then(|client| client.cluster());
        Limits::of(cluster.map_or_else(Profile::default, |cluster| cluster.profile))
    }

    /// Returns the role of the user who is logged in. A login that the cluster has since rejected doesn't
    /// count.
    pub(crate) fn role(&self) -> Option<Role> {
        self.existing_client()?.identity()
    }

    /// Returns the user who is logged in. A login that the cluster has since rejected doesn't count.
    pub(crate) fn user(&self) -> Option<User> {
        self.role()?;
        self.login_state.user()
    }

    /// Records a login, or a logout if `user` is `None`. Clears the object cache, because the user determines
    /// which objects are visible.
    pub(crate) fn set_user(&self, user: Option<User>) {
        let is_logout = user.is_none() && self.login_state.user().is_some();
        // With the `standard` profile, a logout invalidates the handles of private objects permanently. With
        // other profiles, those of token objects work again after the next login.
        if is_logout && self.profile_settings().profile == Profile::Standard {
            self.logouts.increment();
        }
        if is_logout && let Some(handles) = &self.handles {
            handles.end_login();
        }

        self.login_state.set_user(user);
        self.clear_cache();
    }

    /// Copies the slot for a forked child, with a new client. The session count starts at zero, and the child
    /// registers each session that it inherits.
    pub(crate) fn for_forked_child(&self) -> Self {
        let client = match self.existing_client() {
            Some(client) => OnceLock::from(Arc::new(client.fork_child())),
            None => OnceLock::new(),
        };

        Self {
            login_state: self.login_state.for_forked_child(),
            reported_presence: self.reported_presence.for_forked_child(),
            lost_sessions: self.lost_sessions.for_forked_child(),
            logouts: self.logouts.for_forked_child(),
            handles: self.handles.as_ref().map(HandleTable::for_forked_child),
            device_choice: self.device_choice.for_forked_child(),
            initial_profile: self.initial_profile,
            directory: self.directory.clone(),
            rotation: self.rotation.for_forked_child(),
            ..Self::new(self.index, self.config_path.clone(), client)
        }
    }
}

fn new_client(cluster: ClusterConfig) -> Arc<Client> {
    Arc::new(Client::new(cluster).log_to(log::write_client_message))
}
