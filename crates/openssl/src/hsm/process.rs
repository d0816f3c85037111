//! The crypto user of one process.
//!
//! A forked child creates a state of its own at its first call, from the parent's. It never waits for a lock
//! of the parent's state. If a lock was taken during the fork, the child logs in and finds its keys again.

use std::sync::atomic::{AtomicPtr, AtomicU32, AtomicU64, Ordering};

use rustix::mm::{MapFlags, ProtFlags, mmap_anonymous};
use strongroom_client::{CallError, Client, CryptoUser, UserOptions, process_log};
use strongroom_model::ReturnCode;

use super::settings::{self, Pin};
use crate::error::{Error, Reason, Result};

/// The state of one process. It's never freed, since a program may use keys until it ends.
pub(super) struct Process {
    pub(super) user: CryptoUser,
    id: ProcessId,
    pin: &'static Pin,
}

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
        let options =
            UserOptions { announces_calls: true, cluster_serial: None, shared_gate: Some(shared_word()) };
        Ok(Self { user: CryptoUser::new(client, Some(pin.login.clone()), options), id, pin })
    }

    fn in_child(&self, id: ProcessId) -> Self {
        Self { user: self.user.fork_child(self.pin.login.clone()), id, pin: self.pin }
    }

    /// Explains why a call failed. `action` completes "can't" in the message.
    pub(super) fn explain(&self, action: &str, error: CallError) -> Error {
        match error {
            CallError::Login(error) => self.login_error(&error),
            CallError::Search(error) => Error::of_request("find the key", &error),
            error => Error::of_request(action, &error.into()),
        }
    }

    /// Explains why a login failed. It names no user: a password with a colon and without a name would look
    /// like one.
    fn login_error(&self, error: &strongroom_model::Error) -> Error {
        let advice = match error.code {
            ReturnCode::PIN_INCORRECT | ReturnCode::PIN_LEN_RANGE => {
                "set it to user:password of a crypto user without a second factor, and restart the program"
            }
            ReturnCode::PIN_LOCKED => {
                "the user is locked, and an officer can unlock it with `strongroom user change-password`, \
                 or the daemon's owner with `strongroom user reset-password`"
            }
            _ => return Error::of_request("log in", error),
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
        format!("{user} of cluster {:?}", self.user.client().config().name)
    }
}

/// Returns a zeroed word that forked children share with this process. It's never freed.
fn shared_word() -> &'static AtomicU64 {
    let protection = ProtFlags::READ | ProtFlags::WRITE;
    // SAFETY: a new anonymous mapping at an address of the kernel's choice overlaps no other memory.
    match unsafe {
        mmap_anonymous(std::ptr::null_mut(), size_of::<AtomicU64>(), protection, MapFlags::SHARED)
    } {
        // SAFETY: the page is zeroed, aligned, and never unmapped.
        Ok(page) => unsafe { AtomicU64::from_ptr(page.cast()) },
        Err(_) => Box::leak(Box::default()),
    }
}
