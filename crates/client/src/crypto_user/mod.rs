//! A crypto user who stays logged in: the client of the libraries for OpenSSL and Java, and of the AWS APIs.
//!
//! The PKCS#11 module doesn't use it, because there the application owns the login and the module must not
//! keep the PIN.

mod calls;
mod login_gate;
mod trust;

use std::cell::Cell;
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, RwLock};

use strongroom_model::{Blob, Error, Handle, NodeId, Result, ReturnCode};
use strongroom_wire::{Login, Request, Response, UnexpectedResponse};

pub use self::calls::KeyQuery;
use self::login_gate::LoginGate;
pub use self::trust::KeyIdentifier;
use crate::sync::lock;
use crate::{Call, Client, Failure, SendOptions, begin_call};

/// A [`Client`] that keeps a password, and logs in again whenever its login has ended.
///
/// It never repeats a password that the cluster has refused: a few wrong passwords lock the user, for all
/// other applications too. Any number of threads may use it.
pub struct CryptoUser {
    client: Client,
    options: UserOptions,
    /// The credentials for the next login. It's locked while a thread logs in or out.
    credentials: Mutex<Option<Login>>,
    gate: LoginGate,
    /// The number of the last attempt to log in.
    logins: AtomicU64,
    handles: RwLock<HashMap<KeyQuery, FoundKey>>,
}

/// The cached result of a search for a key.
#[derive(Clone, Copy)]
struct FoundKey {
    handle: Handle,
    /// The number of the login that found the key. A later login may be at a restored cluster, where the same
    /// handle means another key.
    login: u64,
    /// The cluster's revision before the search.
    revision: u64,
}

/// The ways in which the users of a [`CryptoUser`] differ.
#[derive(Clone, Debug, Default)]
pub struct UserOptions {
    /// Whether fault plans, recordings and the list of failed calls see its work as calls of PKCS#11
    /// functions.
    pub announces_calls: bool,
    /// The serial number of the only cluster that it may log in to. A caller that keeps handles needs this,
    /// because they mean other keys in another cluster. A caller that finds its keys by [`KeyQuery`] doesn't.
    pub cluster_serial: Option<String>,
    /// A word of zeroed memory that forked children share. With it, all these processes log in one at a time,
    /// and none repeats a password that the cluster has refused to another.
    pub shared_gate: Option<&'static AtomicU64>,
}

/// Why a call failed, by its step.
#[derive(Clone, Debug)]
pub enum CallError {
    /// The user can't log in.
    Login(Error),
    /// Another cluster has replaced that of [`UserOptions::cluster_serial`].
    ClusterReplaced,
    /// The search for a key failed.
    Search(Error),
    /// The cluster has no key that matches the query.
    NoKey,
    /// The user has several keys with the label of the query.
    AmbiguousKey,
    /// The request itself failed.
    Request(Error),
}

/// One attempt at a call, under one login.
struct Attempt<'a> {
    user: &'a CryptoUser,
    login: u64,
    /// Whether a request may have changed something, so that a second attempt could leave a second key.
    has_side_effects: Cell<bool>,
}

impl CryptoUser {
    /// Creates a user who logs in with `credentials` at the first call. Without them, calls fail until
    /// [`Self::log_in`] has succeeded.
    pub fn new(client: Client, credentials: Option<Login>, options: UserOptions) -> Self {
        let logins = AtomicU64::new(0);
        let handles = RwLock::default();
        let gate = LoginGate::new(options.shared_gate);
        Self { client, options, credentials: Mutex::new(credentials), gate, logins, handles }
    }

    /// Creates the user for a forked child, which calls this. It waits for no lock, since the thread that
    /// holds one doesn't exist in the child. That is also why the caller passes the credentials again.
    pub fn fork_child(&self, credentials: Login) -> Self {
        Self {
            logins: self.logins.load(Ordering::Acquire).into(),
            handles: self.handles.try_read().map(|handles| handles.clone()).unwrap_or_default().into(),
            ..Self::new(self.client.fork_child(), Some(credentials), self.options.clone())
        }
    }

    /// Returns the client.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Logs in with new credentials, and keeps them if that succeeds.
    ///
    /// # Errors
    ///
    /// [`CallError::Login`], with `CKR_USER_ALREADY_LOGGED_IN` if there is a login;
    /// [`CallError::ClusterReplaced`].
    pub fn log_in(&self, login: Login) -> Result<(), CallError> {
        let mut credentials = self.credentials();
        self.check_cluster()?;
        if self.current_login().is_some() {
            return Err(CallError::Login(ReturnCode::USER_ALREADY_LOGGED_IN.into()));
        }
        self.reported(|| self.send_login(|session| self.client.login(session, login.clone())))?;
        *credentials = Some(login);
        self.gate.forget_refusal();
        Ok(())
    }

    /// Logs in with the credentials that it keeps, unless there is a login.
    ///
    /// # Errors
    ///
    /// [`CallError::Login`], with `CKR_PIN_INCORRECT` also if the cluster has refused the password before;
    /// [`CallError::ClusterReplaced`].
    pub fn ensure_login(&self) -> Result<(), CallError> {
        self.reported(|| self.require_login()).map(drop)
    }

    /// Logs out, which deletes the session keys, and forgets the credentials.
    ///
    /// # Errors
    ///
    /// [`CallError::Login`] if there are no usable credentials; [`CallError::Request`] for a fault plan's
    /// error.
    pub fn log_out(&self) -> Result<(), CallError> {
        let mut credentials = self.credentials();
        self.usable(&credentials)?;
        let log_out = |_| {
            *credentials = None;
            self.client.close_sessions();
            // This fails only if the login has ended by itself.
            let _ = self.client.logout();
            Ok((None, ()))
        };
        self.reported(|| self.announced(Call::of("C_Logout"), log_out).map_err(CallError::Request))
    }

    /// Changes the user's password, and keeps the new one.
    ///
    /// # Errors
    ///
    /// [`CallError::Login`] if there are no usable credentials; [`CallError::Request`].
    pub fn change_password(&self, new: Blob) -> Result<(), CallError> {
        let mut credentials = self.credentials();
        let login = self.usable(&credentials)?.clone();
        self.reported(|| self.client.set_pin(0, login.clone(), new.clone()).map_err(CallError::Request))?;
        *credentials = Some(Login { password: new, ..login });
        Ok(())
    }

    /// Checks that the cluster is still that of [`UserOptions::cluster_serial`]. The response also ends a
    /// login that the cluster no longer accepts.
    ///
    /// # Errors
    ///
    /// [`CallError::ClusterReplaced`]; [`CallError::Login`] if no node answers.
    pub fn check_cluster(&self) -> Result<(), CallError> {
        let Some(serial) = &self.options.cluster_serial else { return Ok(()) };
        let cluster = self.client.probe_patiently().map_err(CallError::Login)?;
        if cluster.serial == *serial { Ok(()) } else { Err(CallError::ClusterReplaced) }
    }

    /// Runs `work` with a login. If the login ends meanwhile, the node answers as it would answer a stranger,
    /// or the handles of `work` are from another cluster. So this logs in again and repeats even work that
    /// succeeded, unless that could leave a second key.
    fn with_login<T>(&self, work: impl Fn(&Attempt<'_>) -> Result<T, CallError>) -> Result<T, CallError> {
        let begin = || {
            self.require_login().map(|login| Attempt {
                user: self,
                login,
                has_side_effects: Cell::new(false),
            })
        };

        self.reported(|| {
            let attempt = begin()?;
            let result = work(&attempt);
            if attempt.has_side_effects.get() || self.current_login() == Some(attempt.login) {
                return result;
            }

            begin_call();
            work(&begin()?)
        })
    }

    /// Runs a call of the application, with all its retries. Reports the call to the daemon if it fails.
    fn reported<T>(&self, call: impl FnOnce() -> Result<T, CallError>) -> Result<T, CallError> {
        begin_call();
        let result = call();

        if let Err(error) = &result
            && self.options.announces_calls
        {
            self.report(error);
        }
        result
    }

    #[cold]
    fn report(&self, error: &CallError) {
        match (Failure::take(), error) {
            (
                Some(failure),
                CallError::Login(error) | CallError::Search(error) | CallError::Request(error),
            ) => {
                self.client.report_failure(failure, error);
            }
            // The key of a request has gone, and the search for a replacement has found none.
            (Some(failure), _) => self.client.report_failure(failure, &failure.code.into()),
            // The client has refused the login itself, so as not to lock the user.
            (None, CallError::Login(error)) => {
                self.client.report_failure(Failure::new("C_Login", error.code), error);
            }
            // A search without a result is no failed call.
            (None, _) => {}
        }
    }

    /// Logs in unless there is a login, and returns the login's number.
    fn require_login(&self) -> Result<u64, CallError> {
        // A forked child has its parent's login, which may have ended.
        self.client.renew_if_due();
        if let Some(login) = self.current_login() {
            return Ok(login);
        }
        let credentials = self.credentials();
        if let Some(login) = self.current_login() {
            return Ok(login);
        }
        let login = self.usable(&credentials)?;
        self.check_cluster()?;
        self.send_login(|session| self.gate.attempt(|| self.client.login(session, login.clone())))
    }

    fn current_login(&self) -> Option<u64> {
        self.client.identity().map(|_| self.logins.load(Ordering::Acquire))
    }

    fn send_login(&self, log_in: impl FnOnce(u64) -> Result<()>) -> Result<u64, CallError> {
        let number = self.logins.fetch_add(1, Ordering::AcqRel) + 1;
        let log_in = |session| log_in(session).map(|()| (None, number));
        self.announced(Call::of("C_Login"), log_in).map_err(CallError::Login)
    }

    fn usable<'a>(&self, credentials: &'a Option<Login>) -> Result<&'a Login, CallError> {
        let login = credentials.as_ref().ok_or_else(|| ReturnCode::USER_NOT_LOGGED_IN.into());
        login.and_then(|login| self.gate.check().map(|()| login)).map_err(CallError::Login)
    }

    fn credentials(&self) -> MutexGuard<'_, Option<Login>> {
        lock(&self.credentials)
    }

    /// Runs `work` as [`Client::watched`] does, if this user announces calls.
    fn announced<T>(
        &self,
        call: Call<'_>,
        work: impl FnOnce(u64) -> Result<(Option<NodeId>, T)>,
    ) -> Result<T> {
        if self.options.announces_calls { self.client.watched(call, work) } else { Ok(work(0)?.1) }
    }
}

impl Attempt<'_> {
    fn send(&self, call: Option<Call<'_>>, request: &Request, options: SendOptions<'_>) -> Result<Response> {
        let CryptoUser { client, options: UserOptions { announces_calls, .. }, .. } = self.user;
        let result = match call.filter(|_| *announces_calls) {
            Some(call) => client.send_call(call, request, options),
            None => client.send(request, options).map(|answer| answer.response),
        };
        // After `CKR_DEVICE_ERROR`, nobody knows whether the node has carried the request out.
        let was_refused = result.as_ref().is_err_and(|error| error.code != ReturnCode::DEVICE_ERROR);
        if !was_refused && !request.is_idempotent() {
            self.has_side_effects.set(true);
        }
        result
    }
}

impl From<UnexpectedResponse> for CallError {
    fn from(error: UnexpectedResponse) -> Self {
        Self::Request(error.into())
    }
}

impl From<CallError> for Error {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Login(error) | CallError::Search(error) | CallError::Request(error) => error,
            CallError::ClusterReplaced => {
                Self::new(ReturnCode::DEVICE_ERROR, "another cluster has replaced this one")
            }
            CallError::NoKey => Self::new(ReturnCode::KEY_HANDLE_INVALID, "the cluster has no such key"),
            CallError::AmbiguousKey => Self::new(ReturnCode::ARGUMENTS_BAD, "several keys have this label"),
        }
    }
}
