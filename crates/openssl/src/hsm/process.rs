//! The state of one process: its client, its login, and the keys that it has found.
//!
//! A forked child creates a state of its own at its first call, from the parent's. It never waits for a lock of the parent's state. If a
//! lock was taken during the fork, the child logs in and finds its keys again.

use std::collections::HashMap;
use std::sync::atomic::{AtomicPtr, AtomicU32, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError, RwLock};

use strongroom_client::{Call, Client, process_log};
use strongroom_model::{AttributeType, Error, Handle, ReturnCode};

use super::login_gate::LoginGate;
use super::settings::{self, Pin};
use crate::failure::{Failure, Reason, Result};

/// The state of one process. It's never freed, since a program may use keys until it ends.
pub(super) struct Process {
    pub(super) client: Client,
    id: ProcessId,
    pin: &'static Pin,
    gate: LoginGate,
    /// Held while a thread logs in.
    logging_in: Mutex<()>,
    /// The number of the last attempt to log in.
    login: AtomicU64,
    keys: RwLock<Keys>,
}

/// The handles of public keys, each with its usage and the login that found it. A new login may be at another cluster, where the handle
/// means another key.
type Keys = HashMap<Vec<u8>, Vec<(AttributeType, u64, Handle)>>;

/// The id of a process, and the forks that led to it. The count tells apart processes that get the same id.
#[derive(Clone, Copy, PartialEq, Eq)]
struct ProcessId(u32, u32);

static CURRENT: AtomicPtr<Process> = AtomicPtr::new(std::ptr::null_mut());
static FORKS: AtomicU32 = AtomicU32::new(0);

impl Process {
    /// Returns the state of this process.
    pub(super) fn current() -> Result<&'static Self> {
        let id = ProcessId(std::process::id(), FORKS.load(Ordering::Relaxed));
        loop {
            let known = CURRENT.load(Ordering::Acquire);
            // SAFETY: a state is never freed.
            let own = match unsafe { known.as_ref() } {
                Some(process) if process.id == id => return Ok(process),
                Some(parent) => parent.in_child(id),
                None => Self::first(id)?,
            };
            // If another thread was first, this state stays unused.
            let _ = CURRENT.compare_exchange(
                known,
                Box::into_raw(Box::new(own)),
                Ordering::AcqRel,
                Ordering::Acquire,
            );
        }
    }

    fn first(id: ProcessId) -> Result<Self> {
        extern "C" fn count_fork() {
            FORKS.fetch_add(1, Ordering::Relaxed);
        }
        let pin = settings::pin()?;
        let client = Client::new(settings::cluster()?.clone()).log_to(process_log::of_client);
        // SAFETY: the handler is a function of this library, which is linked with `-z nodelete`.
        unsafe { libc::pthread_atfork(None, None, Some(count_fork)) };
        let (logging_in, login, keys) = Default::default();
        Ok(Self { client, id, pin, gate: LoginGate::new(), logging_in, login, keys })
    }

    fn in_child(&self, id: ProcessId) -> Self {
        Self {
            client: self.client.fork_child(),
            id,
            pin: self.pin,
            gate: self.gate,
            logging_in: Mutex::new(()),
            login: self.login.load(Ordering::Acquire).into(),
            keys: self.keys.try_read().map(|keys| keys.clone()).unwrap_or_default().into(),
        }
    }

    /// Runs `work` with the number of a login. If the login ends meanwhile, it logs in and runs `work` once more.
    pub(super) fn logged_in<T>(&self, work: impl Fn(u64) -> Result<T>) -> Result<T> {
        let login = self.log_in()?;
        let result = work(login);
        if self.running_login() == Some(login) { result } else { work(self.log_in()?) }
    }

    /// Logs in unless the process is logged in, and returns the number of the login.
    pub(super) fn log_in(&self) -> Result<u64> {
        // A forked child has its parent's login, which may have ended.
        self.client.renew_if_due();
        if let Some(login) = self.running_login() {
            return Ok(login);
        }
        let _logging_in = self.logging_in.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(login) = self.running_login() {
            return Ok(login);
        }
        let login = self.login.fetch_add(1, Ordering::AcqRel) + 1;
        let is_wrong = |error: &Error| error.code == ReturnCode::PIN_INCORRECT;
        let attempt = |session| {
            let result = self.gate.attempt(
                || self.client.login(session, self.pin.login.clone()),
                |result| result.as_ref().is_err_and(is_wrong),
            );
            result.unwrap_or_else(|| Err(ReturnCode::PIN_INCORRECT.into())).map(|()| (None, login))
        };
        self.client.watched(Call::of("C_Login"), attempt).map_err(|error| self.login_failure(&error))
    }

    fn running_login(&self) -> Option<u64> {
        self.client.identity().map(|_| self.login.load(Ordering::Acquire))
    }

    /// Explains why a login failed. It names no user: a password with a colon and without a name would look like one.
    fn login_failure(&self, error: &Error) -> Failure {
        let advice = match error.code {
            ReturnCode::PIN_INCORRECT | ReturnCode::PIN_LEN_RANGE => {
                "set it to user:password of a crypto user without a second factor, and restart the program"
            }
            ReturnCode::PIN_LOCKED => {
                "the user is locked, and an officer can unlock it with `strongroom user change-password`"
            }
            _ => return Failure::of_request("log in", error),
        };
        Reason::Pin.because(format!(
            "the cluster refuses the PIN in {} ({}): {advice}",
            self.pin.variable, error.code
        ))
    }

    /// Names the user who is logged in, and the cluster.
    pub(super) fn owner(&self) -> String {
        let user = self
            .pin
            .login
            .user
            .as_ref()
            .map_or_else(|| "the crypto user".to_owned(), |user| format!("user {user}"));
        format!("{user} of cluster {:?}", self.client.config().name)
    }

    /// Returns the handle that this login has found for a key.
    pub(super) fn known_key(
        &self,
        login: u64,
        usage: AttributeType,
        public_key_info: &[u8],
    ) -> Option<Handle> {
        let keys = self.keys.read().unwrap_or_else(PoisonError::into_inner);
        keys.get(public_key_info)?
            .iter()
            .find(|known| (known.0, known.1) == (usage, login))
            .map(|known| known.2)
    }

    /// Notes the result of a search.
    pub(super) fn note_key(
        &self,
        login: u64,
        usage: AttributeType,
        public_key_info: &[u8],
        key: Option<Handle>,
    ) {
        let mut keys = self.keys.write().unwrap_or_else(PoisonError::into_inner);
        let Some(key) = key else {
            keys.remove(public_key_info);
            return;
        };
        let known = keys.entry(public_key_info.to_vec()).or_default();
        known.retain(|known| known.0 != usage);
        known.push((usage, login, key));
    }
}
