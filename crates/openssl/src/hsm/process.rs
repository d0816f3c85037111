//! The per-process connection to the cluster, as one crypto user.
//!
//! At its first call, a forked child derives a state of its own from the parent's state. The child never
//! waits for a lock in the parent's state, because the thread that held the lock doesn't exist in the child.
//! If a lock was held during the fork, the child instead logs in and looks up its keys again.

use std::sync::atomic::{AtomicPtr, AtomicU32, AtomicU64, Ordering};

use rustix::mm::{MapFlags, ProtFlags, mmap_anonymous};
use strongroom_client::{CallError, Client, CryptoUser, UserOptions, process_log};
use strongroom_model::ReturnCode;

use super::settings::{self, Pin};
use crate::error::{Error, Reason, Result};

/// The state of one process. A state is never freed, because a program may use keys until it exits.
pub(super) struct Process {
    pub(super) user: CryptoUser,
    id: ProcessId,
    pin: &'static Pin,
}

/// Identifies a process, so that a forked child notices that [`CURRENT`] is its parent's state.
#[derive(Clone, Copy, PartialEq, Eq)]
struct ProcessId {
    pid: u32,
    /// The number of forks that led to this process, which distinguishes it from an ancestor with the same
    /// PID.
    forks: u32,
}

/// The state of this process or of an ancestor, or null before the first call.
static CURRENT: AtomicPtr<Process> = AtomicPtr::new(std::ptr::null_mut());
/// The number of forks that led to this process, which [`count_fork`] increments in each child.
static FORKS: AtomicU32 = AtomicU32::new(0);

impl Process {
    /// Returns the state of this process, and creates it if necessary.
    pub(super) fn current() -> Result<&'static Self> {
        let id = ProcessId { pid: std::process::id(), forks: FORKS.load(Ordering::Relaxed) };

        loop {
            let stored = CURRENT.load(Ordering::Acquire);
            // SAFETY: `CURRENT` is null or comes from `Box::into_raw` below, and no state is ever freed.
            let new = match unsafe { stored.as_ref() } {
                Some(process) if process.id == id => return Ok(process),
                Some(parent) => parent.for_child(id),
                None => Self::from_settings(id)?,
            };

            // If another thread has stored a state meanwhile, the new state is leaked, and the next iteration
            // returns the other thread's state.
            let new = Box::into_raw(Box::new(new));
            let _ = CURRENT.compare_exchange(stored, new, Ordering::AcqRel, Ordering::Acquire);
        }
    }

    fn from_settings(id: ProcessId) -> Result<Self> {
        let pin = settings::pin()?;
        let client = Client::new(settings::cluster()?.clone()).log_to(process_log::write_client_message);

        // SAFETY: `count_fork` is never unloaded, because this library is linked with `-z nodelete`.
        unsafe { libc::pthread_atfork(None, None, Some(count_fork)) };

        // `shared_gate` is an atomic in memory that forked children share. Through it they log in one at a
        // time, and don't retry a password that the cluster has rejected.
        let options =
            UserOptions { notifies_daemon: true, cluster_serial: None, shared_gate: Some(shared_word()) };
        Ok(Self { user: CryptoUser::new(client, Some(pin.login.clone()), options), id, pin })
    }

    fn for_child(&self, id: ProcessId) -> Self {
        Self { user: self.user.fork_child(self.pin.login.clone()), id, pin: self.pin }
    }

    /// Converts the error of a call to the cluster. `action` names the call, as in "can't {action}".
    pub(super) fn convert_error(&self, action: &str, error: CallError) -> Error {
        match error {
            CallError::Login(error) => self.login_error(&error),
            CallError::Search(error) => Error::from_request("find the key", &error),
            error => Error::from_request(action, &error.into()),
        }
    }

    /// Converts the error of a login. The message doesn't name the user: if the PIN is only a password that
    /// contains a colon, the supposed user name is part of that password.
    fn login_error(&self, error: &strongroom_model::Error) -> Error {
        let hint = match error.code {
            ReturnCode::PIN_INCORRECT | ReturnCode::PIN_LEN_RANGE => {
                "set it to user:password of a crypto user without a second factor, and restart the program"
            }
            ReturnCode::PIN_LOCKED => {
                "the user is locked, and an officer can unlock it with `strongroom user change-password`, \
                 or the daemon's owner with `strongroom user reset-password`"
            }
            _ => return Error::from_request("log in", error),
        };

        Reason::Pin
            .because(format!("the cluster rejects the PIN in {} ({}): {hint}", self.pin.variable, error.code))
    }

    /// Describes the logged-in user and the cluster for an error message.
    pub(super) fn describe_user(&self) -> String {
        let user = match &self.pin.login.user {
            Some(name) => format!("user {name}"),
            None => "the crypto user".to_owned(),
        };
        format!("{user} of cluster {:?}", self.user.client().config().name)
    }
}

extern "C" fn count_fork() {
    FORKS.fetch_add(1, Ordering::Relaxed);
}

/// Allocates a zeroed word that this process shares with its forked children, or a private word if the
/// mapping fails. The word is never freed.
fn shared_word() -> &'static AtomicU64 {
    let protection = ProtFlags::READ | ProtFlags::WRITE;
    // SAFETY: the kernel chooses the address of the new anonymous mapping, so it overlaps no other memory.
    let mapping =
        unsafe { mmap_anonymous(std::ptr::null_mut(), size_of::<AtomicU64>(), protection, MapFlags::SHARED) };

    match mapping {
        // SAFETY: the page is zeroed, aligned, never unmapped, and accessed only through this atomic.
        Ok(page) => unsafe { AtomicU64::from_ptr(page.cast()) },
        Err(_) => Box::leak(Box::default()),
    }
}
