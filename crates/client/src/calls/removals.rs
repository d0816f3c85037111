//! Detects that a fault plan has removed the token, even if the process made no call during the removal.
//!
//! A local client watches the removal counter in the daemon's watch page. When the counter changes, the
//! client queries a node to learn whether its own token was affected. A remote client can't see the page, so
//! it queries once, and the daemon rejects the client's next request after any later removal.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use strongroom_wire::{LastRemoval, Request, Response};

use crate::client::Client;
use crate::nodes::selection::Route;
use crate::send::SendOptions;

/// The substitute for the removal counter in a client without a watch page. It differs from the initial
/// `checked_count`, so such a client checks once.
const COUNT_WITHOUT_PAGE: u32 = u32::MAX;
/// The substitute for the daemon's time if a check got no response. No removal counts as later than this.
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
        Self { checked_count: 0.into(), known_until: self.known_until.load(Ordering::Relaxed).into() }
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
        self.removals.checked_count.store(0, Ordering::Release);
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
            // The check failed. A removal from before the first session must not close that session later on.
            _ if !has_sessions => known_until.store(UNKNOWN_TIME, Ordering::Relaxed),
            _ => {}
        }

        // Mark the check as done even if no node responded. The next new connection renews the check.
        self.removals.checked_count.store(count, Ordering::Release);
    }

    #[inline]
    fn removal_count(&self) -> u32 {
        match self.watch.removals() {
            Some(count) => count,
            // In SoftHSM mode, there is no page until the token's daemon starts, and a check would start it.
            None if self.config.token.is_some() => 0,
            None => COUNT_WITHOUT_PAGE,
        }
    }
}
