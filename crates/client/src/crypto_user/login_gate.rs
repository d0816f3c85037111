//! Keeps a program from locking its user.
//!
//! After a change of the password, each worker of a server loses its login and would try the old password. So
//! all who share a gate log in one at a time, and none tries a password that the cluster has refused.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use strongroom_model::{Error, Result, ReturnCode};

const FREE: u64 = 0;
const REFUSED: u64 = u64::MAX;
/// The seconds after which an attempt no longer delays others, because its process may have been killed.
const ATTEMPT_TIMEOUT: u64 = 5;
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Its word is [`FREE`], [`REFUSED`], or the second in which the running attempt stops delaying others.
pub(super) enum LoginGate {
    Private(AtomicU64),
    Shared(&'static AtomicU64),
}

impl LoginGate {
    pub(super) fn new(shared: Option<&'static AtomicU64>) -> Self {
        shared.map_or_else(|| Self::Private(AtomicU64::new(FREE)), Self::Shared)
    }

    /// Fails if the cluster has refused the password.
    pub(super) fn check(&self) -> Result<()> {
        if self.word().load(Ordering::Acquire) == REFUSED { Err(refused_before()) } else { Ok(()) }
    }

    /// Allows attempts again, because there is another password.
    pub(super) fn forget_refusal(&self) {
        let _ = self.word().compare_exchange(REFUSED, FREE, Ordering::AcqRel, Ordering::Relaxed);
    }

    /// Waits for the attempts of others, and runs this one unless the cluster has refused the password.
    ///
    /// `CKR_PIN_LOCKED` isn't remembered: a further attempt does no harm, and succeeds once an officer has
    /// unlocked the user.
    pub(super) fn attempt(&self, log_in: impl FnOnce() -> Result<()>) -> Result<()> {
        let word = self.word();
        let own = loop {
            let now = strongroom_os::application::monotonic_seconds();
            let take = |until| (until <= now).then_some(now + ATTEMPT_TIMEOUT);
            match word.try_update(Ordering::AcqRel, Ordering::Acquire, take) {
                Ok(_) => break now + ATTEMPT_TIMEOUT,
                Err(REFUSED) => return Err(refused_before()),
                Err(_) => std::thread::sleep(POLL_INTERVAL),
            }
        };
        let result = log_in();
        if result.as_ref().is_err_and(|error| error.code == ReturnCode::PIN_INCORRECT) {
            word.store(REFUSED, Ordering::Release);
        } else {
            let _ = word.compare_exchange(own, FREE, Ordering::AcqRel, Ordering::Relaxed);
        }
        result
    }

    fn word(&self) -> &AtomicU64 {
        match self {
            Self::Private(word) => word,
            Self::Shared(word) => word,
        }
    }
}

fn refused_before() -> Error {
    let message = "the cluster has refused the password, which isn't retried, to avoid locking the user";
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
