//! Keeps a program from locking out its own user with repeated wrong passwords.
//!
//! After a password change, every worker of a server loses its login and would try the old password. The
//! workers therefore share a *gate*, which lets one thread or process log in at a time. Once the cluster has
//! rejected the password, the gate closes, and no other worker tries that password.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use strongroom_model::{Error, Result, ReturnCode};

/// The state of a gate in which no login attempt is running.
const FREE: u64 = 0;
/// The state of a gate whose password the cluster has rejected.
const REJECTED: u64 = u64::MAX;
/// The number of seconds after which an attempt stops blocking others. Without this limit, a process that is
/// killed during its attempt would block the gate forever.
const ATTEMPT_TIMEOUT_SECS: u64 = 5;
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// A lock around login attempts, in a single atomic word that processes can share.
///
/// The word is [`FREE`], [`REJECTED`], or the deadline of the running attempt in seconds of the monotonic
/// clock.
pub(super) enum LoginGate {
    /// A gate for the threads of one process.
    Private(AtomicU64),
    /// A gate in memory that several processes share.
    Shared(&'static AtomicU64),
}

impl LoginGate {
    pub(super) fn new(shared: Option<&'static AtomicU64>) -> Self {
        shared.map_or_else(|| Self::Private(AtomicU64::new(FREE)), Self::Shared)
    }

    /// Fails if the cluster has rejected the password.
    pub(super) fn check(&self) -> Result<()> {
        if self.word().load(Ordering::Acquire) == REJECTED { Err(already_rejected_error()) } else { Ok(()) }
    }

    /// Allows attempts again, after the program has obtained a new password.
    pub(super) fn clear_rejection(&self) {
        // Free the gate only if it is `REJECTED`. Any other value means that it is free already, or that a
        // login attempt holds it.
        let _ = self.word().compare_exchange(REJECTED, FREE, Ordering::AcqRel, Ordering::Relaxed);
    }

    /// Waits for other attempts to finish, and then runs `log_in` unless the cluster has rejected the
    /// password.
    ///
    /// Only `CKR_PIN_INCORRECT` closes the gate. After `CKR_PIN_LOCKED`, another attempt does no harm, and
    /// succeeds once an officer has unlocked the user.
    pub(super) fn attempt(&self, log_in: impl FnOnce() -> Result<()>) -> Result<()> {
        let deadline = self.acquire()?;
        let result = log_in();

        if result.as_ref().is_err_and(|error| error.code == ReturnCode::PIN_INCORRECT) {
            self.word().store(REJECTED, Ordering::Release);
        } else {
            // Free the gate only if it still has this attempt's deadline. If this attempt has overrun the
            // deadline, another attempt may own the gate by now.
            let _ = self.word().compare_exchange(deadline, FREE, Ordering::AcqRel, Ordering::Relaxed);
        }
        result
    }

    /// Waits until the gate is free or its current attempt has expired, and then takes the gate. Returns the
    /// deadline of the new attempt.
    fn acquire(&self) -> Result<u64> {
        loop {
            let now = strongroom_os::application::monotonic_seconds();
            let deadline = now + ATTEMPT_TIMEOUT_SECS;

            // Take the gate if its stored deadline has passed. That is always true for `FREE` (0), and never
            // for `REJECTED` (`u64::MAX`).
            let update = self.word().try_update(Ordering::AcqRel, Ordering::Acquire, |current_deadline| {
                if current_deadline <= now { Some(deadline) } else { None }
            });
            match update {
                Ok(_) => return Ok(deadline),
                Err(REJECTED) => return Err(already_rejected_error()),
                Err(_) => std::thread::sleep(POLL_INTERVAL),
            }
        }
    }

    fn word(&self) -> &AtomicU64 {
        match self {
            Self::Private(word) => word,
            Self::Shared(word) => word,
        }
    }
}

fn already_rejected_error() -> Error {
    let message = "the cluster rejected the password; the login isn't retried, to avoid locking the user";
    Error::new(ReturnCode::PIN_INCORRECT, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn concurrent_attempts_try_wrong_password_once() {
        let gate = LoginGate::new(None);
        let tries = AtomicU64::new(0);
        let unreachable = gate.attempt(|| Err(ReturnCode::TOKEN_NOT_PRESENT.into()));
        assert_eq!(unreachable.unwrap_err().code, ReturnCode::TOKEN_NOT_PRESENT);
        let log_in = || {
            tries.fetch_add(1, Ordering::Relaxed);
            std::thread::sleep(POLL_INTERVAL * 5);
            Err(ReturnCode::PIN_INCORRECT.into())
        };
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| assert_eq!(gate.attempt(log_in).unwrap_err().code, ReturnCode::PIN_INCORRECT));
            }
        });
        assert_eq!(tries.into_inner(), 1);
    }
}
