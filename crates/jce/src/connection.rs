//! One provider's connection to a cluster, and its login.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use strongroom_client::pin::split_pin;
use strongroom_client::{Call, Client, ClusterConfig, Route, Search, SendOptions, process_log};
use strongroom_model::{Attributes, Blob, Error, Handle, Library, ObjectInfo, Result, ReturnCode, Role};
use strongroom_wire::{ClusterInfo, Extras, Login, Request, Response};

/// A connection to one cluster. Any number of threads may use it.
pub(crate) struct Connection {
    client: Client,
    /// The cluster when the connection was opened. In another cluster, the handles of its keys would mean other keys.
    pub(crate) cluster: Arc<ClusterInfo>,
    /// The PIN with which the connection was opened.
    implicit_pin: Option<Blob>,
    /// The credentials for the next login, or the reason why there are none. Locked while a thread logs in or out.
    credentials: Mutex<Result<Login>>,
    /// The number of logins so far.
    logins: AtomicU64,
}

impl Connection {
    /// Connects to a cluster, and logs in if there is a PIN.
    pub(crate) fn open(config: ClusterConfig, implicit_pin: Option<Blob>) -> Result<Self> {
        let client = Client::new(config).log_to(process_log::of_client);
        let cluster = client.probe()?;
        let credentials = Mutex::new(Err(ReturnCode::USER_NOT_LOGGED_IN.into()));
        let connection = Self { client, cluster, implicit_pin, credentials, logins: AtomicU64::new(0) };
        connection.implicit_pin.as_ref().map(|pin| connection.log_in(pin)).transpose()?;
        Ok(connection)
    }

    /// Reports whether this connection is as good as one that [`Self::open`] would return.
    pub(crate) fn serves(&self, config: &ClusterConfig, implicit_pin: Option<&Blob>) -> bool {
        self.config() == config
            && self.implicit_pin.as_ref() == implicit_pin
            && self.check_cluster().is_ok()
            && (implicit_pin.is_none() || self.client.identity().is_some())
    }

    pub(crate) fn config(&self) -> &ClusterConfig {
        self.client.config()
    }

    /// Logs in with `user:password`.
    pub(crate) fn log_in(&self, pin: &[u8]) -> Result<()> {
        let (user, password) = split_pin(pin, ReturnCode::PIN_INCORRECT)?;
        let login = Login { role: Role::CryptoUser, user, password };
        let mut credentials = self.credentials();
        self.check_cluster()?;
        if self.client.identity().is_some() {
            return Err(ReturnCode::USER_ALREADY_LOGGED_IN.into());
        }
        self.send_login(&login)?;
        *credentials = Ok(login);
        Ok(())
    }

    /// Logs out, which deletes the session keys.
    pub(crate) fn log_out(&self) -> Result<()> {
        let mut credentials = self.credentials();
        credentials.as_ref().map_err(Error::clone)?;
        self.client.watched(Call::of("C_Logout"), |_| {
            *credentials = Err(ReturnCode::USER_NOT_LOGGED_IN.into());
            self.client.close_sessions();
            // It fails only if the login has ended by itself.
            let _ = self.client.logout();
            Ok((None, ()))
        })
    }

    /// Sends a request that uses `keys`, under the rules for a library. Fault plans and recordings see it if it stands for a `call`.
    pub(crate) fn send(
        &self,
        call: Option<Call<'_>>,
        library: Library,
        keys: &[Handle],
        request: &Request,
    ) -> Result<Response> {
        let extras = Extras { library, ..Extras::default() };
        let options =
            SendOptions { route: Route::of_all(keys), extras: Some(&extras), ..SendOptions::default() };
        self.logged_in(request.is_idempotent(), || match call {
            Some(call) => self.client.send_call(call, request, options),
            None => self.client.send(request, options).map(|answer| answer.response),
        })
    }

    /// Returns all keys with these attributes.
    pub(crate) fn find(&self, template: &Attributes) -> Result<Vec<ObjectInfo>> {
        let find = |session| {
            let mut search = Search::new(&self.client, template.clone());
            let (mut node, mut keys) = (None, Vec::new());
            while search.has_more() {
                let objects = search.ask(|request, route, patience| {
                    let options = SendOptions { route, session, patience, ..SendOptions::default() };
                    let answer = self.client.send(request, options)?;
                    node = Some(answer.node);
                    Ok(answer.response)
                })?;
                keys.extend(objects.into_iter().filter(|object| object.class.is_key()));
            }
            Ok((node, keys))
        };
        self.logged_in(true, || self.client.watched(Call::of("C_FindObjects"), find))
    }

    /// Runs `work` with a login. If the login ends meanwhile, the node answers as it would answer a stranger. The connection then
    /// logs in again and repeats the work, unless that could leave a second key.
    fn logged_in<T>(&self, is_idempotent: bool, work: impl Fn() -> Result<T>) -> Result<T> {
        let login = self.require_login()?;
        let result = work();
        if self.running_login() == Some(login) || (result.is_ok() && !is_idempotent) {
            return result;
        }
        self.require_login()?;
        work()
    }

    /// Logs in again if the login has ended, and returns its number.
    fn require_login(&self) -> Result<u64> {
        if let Some(login) = self.running_login() {
            return Ok(login);
        }
        let mut credentials = self.credentials();
        if let Some(login) = self.running_login() {
            return Ok(login);
        }
        let login = credentials.as_ref().map_err(Error::clone)?;
        self.check_cluster()?;
        match self.send_login(login) {
            // Further attempts would lock the user.
            Err(error) if matches!(error.code, ReturnCode::PIN_INCORRECT | ReturnCode::PIN_LOCKED) => {
                let message =
                    format!("the login has ended, and the cluster refuses its password now ({})", error.code);
                let error = Error::new(ReturnCode::USER_NOT_LOGGED_IN, message);
                *credentials = Err(error.clone());
                Err(error)
            }
            result => result,
        }
    }

    fn running_login(&self) -> Option<u64> {
        self.client.identity().map(|_| self.logins.load(Ordering::Acquire))
    }

    fn send_login(&self, login: &Login) -> Result<u64> {
        let number = self.logins.fetch_add(1, Ordering::AcqRel) + 1;
        let log_in = |session| self.client.login(session, login.clone()).map(|()| (None, number));
        self.client.watched(Call::of("C_Login"), log_in)
    }

    /// Checks that the cluster is still the same. The answer also ends a login that the cluster no longer accepts.
    fn check_cluster(&self) -> Result<()> {
        if self.client.probe_patiently()?.serial == self.cluster.serial {
            return Ok(());
        }
        let message = format!("another cluster has replaced {:?}: create a new provider", self.config().name);
        Err(Error::new(ReturnCode::DEVICE_ERROR, message))
    }

    fn credentials(&self) -> MutexGuard<'_, Result<Login>> {
        self.credentials.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
