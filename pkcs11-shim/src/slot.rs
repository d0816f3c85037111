//! A slot: a cluster, its login and its cached objects.

use std::borrow::Cow;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, RwLock};

use cryptoki_sys::CK_OBJECT_HANDLE;
use strongroom_client::{Client, ClusterConfig, Config, ConfigError, Route, SendOptions};
use strongroom_model::{
    Error, Handle, Limits, ObjectInfo, ObjectLocation, Profile, ProfileSettings, Quirk, Result, ReturnCode,
    Role,
};
use strongroom_wire::{ClusterInfo, MechanismEntry, Request, Response, UnexpectedResponse};

use crate::abi::{narrow, widen};
use crate::cloudhsm::startup::Startup;
use crate::events::ReportedPresence;
use crate::handles::{HandleTable, Logouts, Marked, Rotation};
use crate::log::{self, Level};
use crate::login_state::{LoginState, User};
use crate::object_cache::ObjectCache;
use crate::softhsm::SoftHsmSlot;
use crate::state;
use crate::sync::{read, write};
use crate::twin::SlotTwin;

/// A slot.
pub(crate) struct Slot {
    /// The cluster's position in the configuration.
    index: usize,
    /// The profile as `C_Initialize` knew it.
    initial_profile: ProfileSettings,
    /// The file that the application has named.
    config: Option<Arc<Path>>,
    /// Present if the module is in SoftHSM's place.
    pub(crate) softhsm: Option<SoftHsmSlot>,
    /// Empty as long as there is no configuration, and in a spare slot.
    client: OnceLock<Arc<Client>>,
    /// Set before `client`, if at all.
    twin: OnceLock<SlotTwin>,
    object_cache: ObjectCache,
    logouts: Logouts,
    /// Present if the application gets handles of 32 bits.
    handles: Option<HandleTable>,
    /// The offset of the application's handles.
    pub(crate) rotation: Rotation,
    /// The sessions and the login.
    pub(crate) login_state: LoginState,
    /// Held while a thread logs in or out, also during the request. A forked child gets a new one.
    pub(crate) login_lock: Mutex<()>,
    /// The presence of the cluster that the application knows.
    pub(crate) reported: ReportedPresence,
    mechanisms: RwLock<Option<Mechanisms>>,
    /// Counts events that may change objects without a new revision of the cluster's state.
    edition: AtomicU64,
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
        match configuration(named.as_deref()) {
            Ok(config) => Self::of_clusters(config.clusters, named.as_ref()),
            Err(error) => {
                log::write(Level::Error, format_args!("no configuration: {error}"));
                Ok(vec![Self::new(0, named, OnceLock::new())])
            }
        }
    }

    fn of_clusters(clusters: Vec<ClusterConfig>, named: Option<&Arc<Path>>) -> Result<Vec<Self>> {
        let mut slots = Vec::new();
        let mut startups = Vec::new();
        for (index, cluster) in clusters.into_iter().enumerate() {
            let twin = SlotTwin::load(&cluster)?.map(OnceLock::from).unwrap_or_default();
            let client = client_for(cluster);
            let startup = Startup::of(&client);
            let slot = Self::new(index, named.cloned(), OnceLock::from(client));
            slots.push(Self { twin, initial_profile: startup.profile_settings, ..slot });
            startups.push(startup);
        }
        Startup::check_any(&startups).map(|()| slots)
    }

    /// Creates a slot of SoftHSM. It's a spare one until [`Self::connect`].
    pub(crate) fn of_softhsm(index: usize, softhsm: SoftHsmSlot) -> Self {
        // SoftHSM's handles are small, so programs get away with storing them in 32 bits.
        Self {
            softhsm: Some(softhsm),
            handles: Some(HandleTable::default()),
            ..Self::new(index, None, OnceLock::new())
        }
    }

    fn new(index: usize, config: Option<Arc<Path>>, client: OnceLock<Arc<Client>>) -> Self {
        Self {
            index,
            initial_profile: ProfileSettings::default(),
            rotation: Rotation::default(),
            config,
            softhsm: None,
            client,
            twin: OnceLock::new(),
            object_cache: ObjectCache::default(),
            logouts: Logouts::default(),
            handles: HandleTable::if_needed(),
            login_state: LoginState::default(),
            login_lock: Mutex::default(),
            reported: ReportedPresence::default(),
            mechanisms: RwLock::default(),
            edition: AtomicU64::new(0),
        }
    }

    /// Returns the slot's id.
    pub(crate) fn id(&self) -> u64 {
        self.softhsm.as_ref().map_or_else(|| self.initial_profile.slot_id(self.index), |softhsm| softhsm.id)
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
        let mut config = configuration(self.config.as_deref())
            .map_err(|error| Error::new(ReturnCode::TOKEN_NOT_PRESENT, error.to_string()))?;
        if self.index >= config.clusters.len() {
            return Err(ReturnCode::TOKEN_NOT_PRESENT.into());
        }
        self.connect(config.clusters.swap_remove(self.index))
    }

    /// Reports whether this is SoftHSM's slot for the next token.
    pub(crate) fn is_spare(&self) -> bool {
        self.softhsm.is_some() && self.connected().is_none()
    }

    /// Reports whether calls follow SoftHSM where it differs from the profile. A twin comes first.
    pub(crate) fn has_softhsm_habits(&self) -> bool {
        self.softhsm.is_some() && self.twin().is_none()
    }

    /// Reports whether the token counts as present without a request. In SoftHSM's place only a fault plan
    /// can remove it, and a request would start a daemon.
    pub(crate) fn is_always_present(&self) -> bool {
        self.softhsm.is_some() && !self.connected().is_some_and(|client| client.has_plan())
    }

    /// Gives the slot a client for this cluster, unless it has one.
    ///
    /// # Errors
    ///
    /// Those of [`SlotTwin::load`].
    pub(crate) fn connect(&self, cluster: ClusterConfig) -> Result<&Arc<Client>> {
        let twin = SlotTwin::load(&cluster)?;
        let client = client_for(cluster);
        let _changing = state::changing();
        if let Some(twin) = twin {
            self.twin.get_or_init(|| twin);
        }
        Ok(self.client.get_or_init(|| client))
    }

    /// Returns the slot's description. Without a configuration it has the cause, since most applications show no
    /// other message.
    pub(crate) fn description(&self) -> String {
        if let Some(client) = self.connected() {
            return format!("Strongroom cluster {}", client.config().name);
        }
        let error = configuration(self.config.as_deref()).err();
        format!(
            "Strongroom: {}",
            error.map_or_else(|| "no configuration".to_owned(), |error| error.summary())
        )
    }

    /// Returns the twin, if the slot imitates another device.
    pub(crate) fn twin(&self) -> Option<&SlotTwin> {
        self.twin.get()
    }

    /// Returns the cluster's client if there is one already.
    pub(crate) fn connected(&self) -> Option<&Arc<Client>> {
        self.client.get()
    }

    /// Asks a node about the cluster. Waits for a cluster that restarts.
    ///
    /// # Errors
    ///
    /// `TOKEN_NOT_PRESENT` if no node can be reached.
    pub(crate) fn find(&self) -> Result<Arc<ClusterInfo>> {
        self.client()?.probe_patiently()
    }

    /// Reports whether a node of the cluster can be reached. A slot without a token is no error for the application,
    /// so the reason goes to the log.
    pub(crate) fn is_present(&self) -> bool {
        if self.is_always_present() {
            return true;
        }
        let present = match self.find() {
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
    pub(crate) fn presence(&self) -> Option<Arc<str>> {
        let cluster = self.client().and_then(|client| client.probe());
        cluster.ok().map(|cluster| Arc::from(&*cluster.serial))
    }

    /// Returns a key's information, from the cache or from a node.
    ///
    /// # Errors
    ///
    /// `KEY_HANDLE_INVALID` if the object doesn't exist or isn't a key, and those of the client.
    pub(crate) fn key_info(&self, handle: Handle) -> Result<Arc<ObjectInfo>> {
        match self.object_cache.get(handle, self.client()?.revision()) {
            Some(info) => as_key(info),
            None => self.key_info_anew(handle),
        }
    }

    /// Asks a node for a key's information.
    ///
    /// # Errors
    ///
    /// As [`Self::key_info`].
    pub(crate) fn key_info_anew(&self, handle: Handle) -> Result<Arc<ObjectInfo>> {
        if handle == Handle(0) {
            return Err(no_key("0 is never a key's handle".to_owned()));
        }
        let revision = self.client()?.revision();
        let mut info = self.ask_for(self.cluster_handle(handle)?)?;
        self.logouts.mark(&mut info);
        // Stored under the revision from before the request, since the key may have changed in the meantime.
        as_key(self.object_cache.insert(info, revision))
    }

    /// Asks a node for an object by the cluster's handle.
    fn ask_for(&self, handle: Handle) -> Result<ObjectInfo> {
        let options = SendOptions { route: Route::Of(handle), ..SendOptions::default() };
        match self.client()?.send(&Request::Object { handle }, options).map(|answer| answer.response) {
            Ok(Response::Object(info)) => Ok(info),
            Ok(_) => Err(UnexpectedResponse.into()),
            Err(error) if error.code == ReturnCode::OBJECT_HANDLE_INVALID => {
                Err(self.rotation.explain(handle, no_key(error.message)))
            }
            Err(error) => Err(error),
        }
    }

    /// Returns a request with the cluster's handles in place of those that the application has.
    ///
    /// # Errors
    ///
    /// `KEY_HANDLE_INVALID` for a private object's handle from before a logout. Wrapping and unwrapping keys have
    /// their own codes.
    pub(crate) fn for_cluster<'a>(&self, request: &'a Request) -> Result<Cow<'a, Request>> {
        if self.logouts.is_none() {
            return Ok(Cow::Borrowed(request));
        }
        let code_for = |handle: Handle| match request {
            Request::Wrap { wrapping, .. } if handle == *wrapping => ReturnCode::WRAPPING_KEY_HANDLE_INVALID,
            Request::Unwrap { .. } => ReturnCode::UNWRAPPING_KEY_HANDLE_INVALID,
            _ => ReturnCode::KEY_HANDLE_INVALID,
        };
        let mut request = request.clone();
        for handle in request.handles_mut() {
            *handle = self.cluster_handle(*handle).map_err(|error| match error.code {
                ReturnCode::KEY_HANDLE_INVALID => Error { code: code_for(*handle), ..error },
                _ => error,
            })?;
        }
        Ok(Cow::Owned(request))
    }

    /// Returns the cluster's handle for one that the application has, if that needs no request.
    pub(crate) fn known_handle(&self, handle: Handle) -> Option<Handle> {
        match self.logouts.read(handle) {
            Marked::Valid(handle) => Some(handle),
            Marked::IfPublic(_) | Marked::Outdated => None,
        }
    }

    /// Returns the cluster's handle for one that the application has.
    ///
    /// # Errors
    ///
    /// As [`Self::for_cluster`].
    pub(crate) fn cluster_handle(&self, handle: Handle) -> Result<Handle> {
        match self.logouts.read(handle) {
            Marked::Valid(handle) => Ok(handle),
            Marked::IfPublic(handle) if self.is_public(handle)? => Ok(handle),
            Marked::IfPublic(_) | Marked::Outdated => {
                Err(no_key("the handle became invalid at a logout: search for the object again".to_owned()))
            }
        }
    }

    /// Marks the handle from a node, and prepares it for [`Self::handle_of`]. `creator` is the session that has just
    /// created the object.
    pub(crate) fn for_application(&self, info: &mut ObjectInfo, creator: Option<u64>) {
        let unmarked = info.handle;
        self.logouts.mark(info);
        if let Some(handles) = &self.handles {
            let ends_with_login = info.private && (!info.token || info.handle != unmarked);
            handles.insert(info.handle, creator.filter(|_| !info.token), ends_with_login);
        }
    }

    /// Returns the object that the application means by a handle.
    #[inline]
    pub(crate) fn object(&self, handle: CK_OBJECT_HANDLE) -> Handle {
        let handle = self.rotation.for_cluster(widen(handle));
        self.handles.as_ref().map_or(Handle(handle), |handles| handles.object(handle))
    }

    /// Returns the handle that the application gets for an object.
    ///
    /// # Errors
    ///
    /// Those of [`HandleTable::number`].
    pub(crate) fn handle_of(&self, object: Handle) -> Result<CK_OBJECT_HANDLE> {
        let number = self.handles.as_ref().map_or(Ok(object.0), |handles| handles.number(object))?;
        narrow(self.rotation.for_application(number))
    }

    fn is_public(&self, handle: Handle) -> Result<bool> {
        let revision = self.client()?.revision();
        if let Some(info) = self.object_cache.get(handle, revision) {
            return Ok(!info.private);
        }
        let info = self.ask_for(handle)?;
        if info.private {
            return Ok(false);
        }
        self.object_cache.insert(info, revision);
        Ok(true)
    }

    /// Stores information from a node in the cache.
    pub(crate) fn remember(&self, info: ObjectInfo) {
        if let Some(client) = self.client.get() {
            self.object_cache.insert(info, client.revision());
        }
    }

    /// Removes an object that was changed or deleted from the cache.
    pub(crate) fn forget(&self, handle: Handle) {
        self.object_cache.remove(handle);
        self.edition.fetch_add(1, Ordering::AcqRel);
    }

    /// Removes a deleted object from the cache and from the table of handles.
    pub(crate) fn forget_destroyed(&self, handle: Handle) {
        self.forget(handle);
        if let Some(handles) = &self.handles {
            handles.remove(handle);
        }
    }

    /// Returns numbers that change if this process knows that objects may have changed.
    pub(crate) fn edition(&self) -> (u64, u64) {
        let revision = self.client.get().map_or(0, |client| client.revision());
        (self.edition.load(Ordering::Acquire), revision)
    }

    /// Returns the cluster's mechanisms. Asks a node only the first time.
    ///
    /// # Errors
    ///
    /// Those of the client, such as `TOKEN_NOT_PRESENT`.
    pub(crate) fn mechanisms(&self) -> Result<Arc<[MechanismEntry]>> {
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
        let entries = answer.response.into_mechanisms()?;
        let listed = |entry| self.twin().map_or(Some(entry), |twin| twin.listed(entry));
        let entries: Arc<[MechanismEntry]> = entries.into_iter().filter_map(listed).collect();
        *write(&self.mechanisms) = Some(Mechanisms { serial, entries: entries.clone() });
        Ok(entries)
    }

    /// Counts a new session. Hold [`state::changing`] meanwhile.
    ///
    /// # Errors
    ///
    /// Those of [`LoginState::add_session`].
    pub(crate) fn count_session(&self, read_write: bool) -> Result<()> {
        self.login_state.add_session(read_write, self.role() == Some(Role::Admin), self.limits().sessions)
    }

    /// Returns the cluster's profile. Asks a node only the first time.
    ///
    /// # Errors
    ///
    /// Those of the client.
    pub(crate) fn profile(&self) -> Result<Profile> {
        let client = self.client()?;
        Ok(match client.cluster() {
            Some(cluster) => cluster.profile,
            None => client.probe()?.profile,
        })
    }

    /// Returns the cluster's profile with its options; those that `C_Initialize` knew before the client has
    /// reached the cluster.
    pub(crate) fn profile_settings(&self) -> ProfileSettings {
        let cluster = self.client.get().and_then(|client| client.cluster());
        cluster.map_or(self.initial_profile, |cluster| cluster.profile_settings())
    }

    /// Rejects a function that AWS CloudHSM's library doesn't have, if the profile emulates that (AWS CloudHSM User
    /// Guide, "Supported PKCS #11 API operations": <https://github.com/awsdocs/aws-cloudhsm-user-guide>).
    ///
    /// # Errors
    ///
    /// `FUNCTION_NOT_SUPPORTED`.
    pub(crate) fn reject_if_missing_in_cloudhsm(&self, function: &str) -> Result<()> {
        if !self.profile_settings().has(Quirk::MissingFunctions) {
            return Ok(());
        }
        Err(Quirk::MissingFunctions.refusal(
            ReturnCode::FUNCTION_NOT_SUPPORTED,
            format!("the profile cloudhsm doesn't support {function}"),
        ))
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
        self.forget_all();
    }

    /// Removes the session objects from the cache, since some ended with this session, and these from the table of handles.
    pub(crate) fn forget_session_objects(&self, session: u64) {
        if let Some(handles) = &self.handles {
            handles.end_session(session);
        }
        self.object_cache.retain(|handle| handle.location() == ObjectLocation::Cluster);
        self.edition.fetch_add(1, Ordering::AcqRel);
    }

    /// Empties the cache.
    pub(crate) fn forget_all(&self) {
        self.object_cache.retain(|_| false);
        self.edition.fetch_add(1, Ordering::AcqRel);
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
    pub(crate) fn in_child(&self) -> Self {
        let client = match self.client.get() {
            Some(client) => OnceLock::from(Arc::new(client.fork_child())),
            None => OnceLock::new(),
        };
        let (login_state, reported) = (self.login_state.in_child(), self.reported.in_child());
        Self {
            login_state,
            reported,
            logouts: self.logouts.in_child(),
            handles: self.handles.as_ref().map(HandleTable::in_child),
            twin: self.twin().map(|twin| twin.in_child().into()).unwrap_or_default(),
            initial_profile: self.initial_profile,
            softhsm: self.softhsm.clone(),
            rotation: self.rotation.in_child(),
            ..Self::new(self.index, self.config.clone(), client)
        }
    }
}

fn as_key(info: Arc<ObjectInfo>) -> Result<Arc<ObjectInfo>> {
    if info.class.is_key() { Ok(info) } else { Err(no_key(format!("object {} is not a key", info.handle))) }
}

fn no_key(message: String) -> Error {
    Error::new(ReturnCode::KEY_HANDLE_INVALID, message)
}

/// Reads the configuration that the application has named, or searches for one. If there is none any more, returns the first one that
/// this process had: some applications clear the environment in their workers.
fn configuration(named: Option<&Path>) -> std::result::Result<Config, ConfigError> {
    static FIRST: OnceLock<Config> = OnceLock::new();
    if let Some(named) = named {
        return Config::from_file(named).inspect(|config| config.logging.iter().for_each(log::configured));
    }
    match Config::load() {
        Ok(config) => {
            config.logging.iter().for_each(log::configured);
            let _changing = state::changing();
            FIRST.get_or_init(|| config.clone());
            Ok(config)
        }
        Err(ConfigError::NotFound { looked }) => FIRST.get().cloned().ok_or(ConfigError::NotFound { looked }),
        Err(error) => Err(error),
    }
}

fn client_for(cluster: ClusterConfig) -> Arc<Client> {
    Arc::new(Client::new(cluster).log_to(log::of_client))
}
