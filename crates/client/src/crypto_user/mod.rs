//! [`CryptoUser`], a client that stays logged in as one *crypto user* (the role that owns and uses keys). The
//! libraries for OpenSSL and Java use it, and so do the AWS APIs.
//!
//! The PKCS#11 module doesn't use it, because there the application controls the login, and the module must
//! not keep the PIN.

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
use crate::send::NO_SESSION;
use crate::sync::lock;
use crate::{Call, Client, Failure, SendOptions, begin_call};

/// A [`Client`] that keeps a password, and logs in again whenever its login has ended.
///
/// A `CryptoUser` never retries a password that the cluster has rejected, because a few wrong passwords lock
/// the user out of all applications. Any number of threads may use it at the same time.
pub struct CryptoUser {
    client: Client,
    options: UserOptions,
    /// The credentials for the next login. A thread holds this lock while it logs in or out.
    credentials: Mutex<Option<Login>>,
    gate: LoginGate,
    /// The number of the last login attempt. Each attempt gets the next number.
    last_login_number: AtomicU64,
    key_cache: RwLock<HashMap<KeyQuery, FoundKey>>,
}

/// The cached result of a search for a key.
#[derive(Clone, Copy)]
struct FoundKey {
    handle: Handle,
    /// The number of the login under which the key was found. A later login may reach a restored cluster,
    /// where the same handle refers to a different key.
    login_number: u64,
    /// The cluster's revision (its change counter) before the search.
    revision: u64,
}

/// The options of a [`CryptoUser`].
#[derive(Clone, Debug, Default)]
pub struct UserOptions {
    /// Whether the daemon sees the user's operations as PKCS#11 calls. If so, it can inject faults into them,
    /// record them, and list those that fail.
    pub notifies_daemon: bool,
    /// The serial number that the cluster must have for a login. A caller that stores handles needs this
    /// check, because in another cluster those handles refer to different keys. A caller that finds its keys
    /// by [`KeyQuery`] doesn't need it.
    pub cluster_serial: Option<String>,
    /// A zero-initialized word in memory that forked children share. With it, the processes log in one at a
    /// time, and none of them retries a password that the cluster has rejected for another process.
    pub shared_gate: Option<&'static AtomicU64>,
}

/// The error of a [`CryptoUser`] call, by the step that failed.
#[derive(Clone, Debug)]
pub enum CallError {
    /// The user can't log in.
    Login(Error),
    /// The cluster's serial number no longer matches [`UserOptions::cluster_serial`].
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
    login_number: u64,
    /// Whether a request may have changed the cluster. If so, the call must not be attempted again, because
    /// that could create a duplicate key.
    has_side_effects: Cell<bool>,
}

impl CryptoUser {
    /// Creates a user who logs in with `credentials` at the first call. Without credentials, calls fail until
    /// [`Self::log_in`] has succeeded.
    pub fn new(client: Client, credentials: Option<Login>, options: UserOptions) -> Self {
        Self {
            client,
            credentials: Mutex::new(credentials),
            gate: LoginGate::new(options.shared_gate),
            options,
            last_login_number: AtomicU64::new(0),
            key_cache: RwLock::default(),
        }
    }

    /// Creates the user for a forked child. Call this in the child.
    ///
    /// This never waits for a lock, because the thread that held the lock doesn't exist in the child. The
    /// stored credentials are behind a lock, so the caller must supply them again.
    pub fn fork_child(&self, credentials: Login) -> Self {
        let last_login_number = self.last_login_number.load(Ordering::Acquire);
        let key_cache = self.key_cache.try_read().map(|cache| cache.clone()).unwrap_or_default();

        Self {
            last_login_number: AtomicU64::new(last_login_number),
            key_cache: RwLock::new(key_cache),
            ..Self::new(self.client.fork_child(), Some(credentials), self.options.clone())
        }
    }

    /// Returns the underlying client.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Logs in with new credentials, and keeps them for later logins if they are accepted.
    ///
    /// # Errors
    ///
    /// Returns [`CallError::ClusterReplaced`] or [`CallError::Login`]. The latter has the code
    /// `CKR_USER_ALREADY_LOGGED_IN` if there is already a login.
    pub fn log_in(&self, login: Login) -> Result<(), CallError> {
        let mut credentials = self.lock_credentials();
        self.check_cluster()?;
        if self.current_login_number().is_some() {
            return Err(CallError::Login(ReturnCode::USER_ALREADY_LOGGED_IN.into()));
        }

        self.with_reporting(|| self.send_login(|session| self.client.login(session, login.clone())))?;
        *credentials = Some(login);
        self.gate.clear_rejection();
        Ok(())
    }

    /// Logs in with the stored credentials, unless there is already a login.
    ///
    /// # Errors
    ///
    /// Returns [`CallError::ClusterReplaced`] or [`CallError::Login`]. The latter has the code
    /// `CKR_PIN_INCORRECT` if the cluster rejects the password now or has rejected it before.
    pub fn ensure_login(&self) -> Result<(), CallError> {
        self.with_reporting(|| self.require_login()).map(drop)
    }

    /// Logs out, which deletes the session keys, and discards the stored credentials.
    ///
    /// # Errors
    ///
    /// Returns [`CallError::Login`] if there are no usable credentials, or [`CallError::Request`] if a fault
    /// plan injects an error.
    pub fn log_out(&self) -> Result<(), CallError> {
        let mut credentials = self.lock_credentials();
        // The credentials themselves aren't needed, but logging out without usable ones is an error.
        self.usable_credentials(&credentials)?;

        self.with_reporting(|| {
            self.run_as_call(Call::of("C_Logout"), |_| {
                *credentials = None;
                self.client.close_sessions();
                // The logout fails only if the login has already ended, which is just as good.
                let _ = self.client.logout();
                let responding_node = None;
                Ok((responding_node, ()))
            })
            .map_err(CallError::Request)
        })
    }

    /// Changes the user's password, and stores the new password for later logins.
    ///
    /// # Errors
    ///
    /// Returns [`CallError::Login`] if there are no usable credentials, or [`CallError::Request`] if the
    /// change fails.
    pub fn change_password(&self, new: Blob) -> Result<(), CallError> {
        let mut credentials = self.lock_credentials();
        let login = self.usable_credentials(&credentials)?.clone();

        self.with_reporting(|| {
            self.client.set_pin(NO_SESSION, login.clone(), new.clone()).map_err(CallError::Request)
        })?;
        *credentials = Some(Login { password: new, ..login });
        Ok(())
    }

    /// Checks that the cluster still has the serial number in [`UserOptions::cluster_serial`]. As a side
    /// effect, the request discards a login that the cluster no longer accepts.
    ///
    /// # Errors
    ///
    /// Returns [`CallError::ClusterReplaced`] for a different serial number, or [`CallError::Login`] if no
    /// node responds.
    pub fn check_cluster(&self) -> Result<(), CallError> {
        let Some(serial) = &self.options.cluster_serial else { return Ok(()) };
        let cluster = self.client.probe_with_reconnect().map_err(CallError::Login)?;
        if cluster.serial == *serial { Ok(()) } else { Err(CallError::ClusterReplaced) }
    }

    /// Runs `work` under a login, and runs it once more if the login ended or changed in the meantime.
    ///
    /// Even a successful first attempt can't be trusted in that case: the node may have responded as it would
    /// to an anonymous client, or the handles may have come from a different cluster. An attempt with side
    /// effects is never retried, because that could create a duplicate key.
    fn with_login<T>(&self, work: impl Fn(&Attempt<'_>) -> Result<T, CallError>) -> Result<T, CallError> {
        self.with_reporting(|| {
            let attempt = self.start_attempt()?;
            let result = work(&attempt);
            if attempt.has_side_effects.get() || self.current_login_number() == Some(attempt.login_number) {
                return result;
            }

            // Clear the first attempt's failure, so that it isn't reported for the second attempt.
            begin_call();
            work(&self.start_attempt()?)
        })
    }

    fn start_attempt(&self) -> Result<Attempt<'_>, CallError> {
        let login_number = self.require_login()?;
        Ok(Attempt { user: self, login_number, has_side_effects: Cell::new(false) })
    }

    /// Runs one call of the application, including its retries, and reports the call to the daemon if it
    /// fails.
    fn with_reporting<T>(&self, call: impl FnOnce() -> Result<T, CallError>) -> Result<T, CallError> {
        begin_call();
        let result = call();

        if let Err(error) = &result
            && self.options.notifies_daemon
        {
            self.report(error);
        }
        result
    }

    #[cold]
    fn report(&self, error: &CallError) {
        let Some(failure) = Failure::take() else {
            // The error didn't come from a request. If it's a login error, the client has refused the login
            // itself, so that more wrong passwords don't lock the user out. Other such errors, like a search
            // without a result, aren't reported.
            if let CallError::Login(error) = error {
                self.client.report_failure(Failure::new("C_Login", error.code), error);
            }
            return;
        };

        match error {
            CallError::Login(error) | CallError::Search(error) | CallError::Request(error) => {
                self.client.report_failure(failure, error);
            }
            // A request failed because its key is gone, and the search for a replacement found none. Report
            // the code of that request.
            _ => self.client.report_failure(failure, &failure.code.into()),
        }
    }

    /// Logs in unless there is already a login, and returns the login's number.
    fn require_login(&self) -> Result<u64, CallError> {
        // A forked child starts with its parent's login. Renewing it reveals whether that login has ended.
        self.client.renew_if_due();
        if let Some(number) = self.current_login_number() {
            return Ok(number);
        }

        // Check again under the lock, because another thread may have logged in while this one waited.
        let credentials = self.lock_credentials();
        if let Some(number) = self.current_login_number() {
            return Ok(number);
        }

        let login = self.usable_credentials(&credentials)?;
        self.check_cluster()?;
        self.send_login(|session| self.gate.attempt(|| self.client.login(session, login.clone())))
    }

    /// Returns the number of the current login, or `None` if the client isn't logged in.
    fn current_login_number(&self) -> Option<u64> {
        self.client.identity().map(|_| self.last_login_number.load(Ordering::Acquire))
    }

    /// Runs `log_in` as a `C_Login` call, and returns the number of the new login. `log_in` receives the
    /// session ID to use.
    fn send_login(&self, log_in: impl FnOnce(u64) -> Result<()>) -> Result<u64, CallError> {
        let number = self.last_login_number.fetch_add(1, Ordering::AcqRel) + 1;
        self.run_as_call(Call::of("C_Login"), |session| log_in(session).map(|()| (None, number)))
            .map_err(CallError::Login)
    }

    /// Returns the stored credentials, unless there are none or the cluster has rejected their password.
    fn usable_credentials<'a>(&self, credentials: &'a Option<Login>) -> Result<&'a Login, CallError> {
        let Some(login) = credentials else {
            return Err(CallError::Login(ReturnCode::USER_NOT_LOGGED_IN.into()));
        };

        self.gate.check().map_err(CallError::Login)?;
        Ok(login)
    }

    fn lock_credentials(&self) -> MutexGuard<'_, Option<Login>> {
        lock(&self.credentials)
    }

    /// Runs `work` through [`Client::run_watched`] if [`UserOptions::notifies_daemon`] is set, and directly
    /// otherwise.
    fn run_as_call<T>(
        &self,
        call: Call<'_>,
        work: impl FnOnce(u64) -> Result<(Option<NodeId>, T)>,
    ) -> Result<T> {
        if self.options.notifies_daemon {
            return self.client.run_watched(call, work);
        }

        let (_, value) = work(NO_SESSION)?;
        Ok(value)
    }
}

impl Attempt<'_> {
    /// Sends a request, and records whether it may have had side effects.
    fn send(&self, call: Option<Call<'_>>, request: &Request, options: SendOptions<'_>) -> Result<Response> {
        let client = &self.user.client;
        let result = match call {
            Some(call) if self.user.options.notifies_daemon => client.send_call(call, request, options),
            _ => client.send(request, options).map(|reply| reply.response),
        };

        // `CKR_DEVICE_ERROR` isn't a definite rejection, because the node may have executed the request.
        let was_rejected = result.as_ref().is_err_and(|error| error.code != ReturnCode::DEVICE_ERROR);
        if !was_rejected && !request.is_idempotent() {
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
