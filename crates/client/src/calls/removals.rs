//! Detects that a fault plan has simulated the removal of the token from its slot, even if the process made
//! no call while the token was absent.
//!
//! A local client watches the removal counter in the daemon's [watch page](strongroom_wire::WATCH_FILE), a
//! memory-mapped status file. When the counter changes, the client queries a node to learn whether its own
//! token was affected. A remote client can't see the page. It queries a node once, and after any later
//! removal the daemon rejects the client's next request.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use strongroom_wire::{LastRemoval, Request, Response};

use crate::client::Client;
use crate::nodes::selection::Route;
use crate::send::SendOptions;

/// The value of the removal counter before the first removal. A client starts with this as `checked_count`.
const NO_REMOVALS: u32 = 0;
/// The substitute for the removal counter in a client without a watch page. It differs from [`NO_REMOVALS`],
/// so such a client checks once.
const COUNT_WITHOUT_PAGE: u32 = u32::MAX;
/// The value of `known_until` after a check without a response. No removal is later than this time.
const UNKNOWN_TIME: u64 = u64::MAX;

/// What a client knows about the removals of its token.
#[derive(Debug, Default)]
pub(crate) struct KnownRemovals {
    /// The value of the removal counter at the last check.
    checked_count: AtomicU32,
    /// The daemon's time at the last check. The client has accounted for all removals up to this time.
    known_until: AtomicU64,
}

impl KnownRemovals {
    /// Returns the state for a forked child. The daemon treats the child as a new client, so the child must
    /// check again.
    pub(crate) fn in_child(&self) -> Self {
        let known_until = self.known_until.load(Ordering::Relaxed);
        Self { checked_count: NO_REMOVALS.into(), known_until: known_until.into() }
    }
}

impl Client {
    /// Returns whether [`Self::check_removal`] needs to be called. This takes no lock and sends no request.
    #[inline]
    pub fn needs_removal_check(&self) -> bool {
        self.removal_count() != self.removals.checked_count.load(Ordering::Acquire)
    }

    /// Forces a new check, unless the watch page shows that no token has ever been removed.
    pub fn renew_removal_check(&self) {
        self.removals.checked_count.store(NO_REMOVALS, Ordering::Release);
    }

    /// Queries a node about removals since the last check. If the token was removed and the process has
    /// sessions, calls `on_removal`.
    ///
    /// [`Self::needs_removal_check`] stays true until `on_removal` has returned. Only one thread may call
    /// this method at a time.
    pub fn check_removal(&self, has_sessions: bool, on_removal: impl FnOnce(LastRemoval)) {
        let count = self.removal_count();
        let known_until = &self.removals.known_until;

        match self.send(&Request::LastRemoval, SendOptions::probe(Route::Any)).map(|reply| reply.response) {
            Ok(Response::LastRemoval(removal)) => {
                let is_new = removal.removed_at > known_until.swap(removal.now, Ordering::Relaxed);
                if is_new && has_sessions {
                    on_removal(removal);
                }
            }
            // The check failed, and there are no sessions. Make the next successful check ignore the removals
            // before it, because a removal from before a session was opened must not close that session.
            _ if !has_sessions => known_until.store(UNKNOWN_TIME, Ordering::Relaxed),
            // The check failed. Keep `known_until`, so that a later check still finds a missed removal.
            _ => {}
        }

        // Mark the check as done even if no node responded, so that it isn't repeated for every call. Opening
        // a new connection forces another check.
        self.removals.checked_count.store(count, Ordering::Release);
    }

    /// Returns the daemon's removal counter, or a substitute if the client has no watch page.
    #[inline]
    fn removal_count(&self) -> u32 {
        match self.watch.removals() {
            Some(count) => count,
            // In SoftHSM mode, the counter doesn't exist until the token's daemon starts. Report no removals,
            // because any other value would trigger a check, which would start that daemon.
            None if self.config.token.is_some() => NO_REMOVALS,
            None => COUNT_WITHOUT_PAGE,
        }
    }
}
