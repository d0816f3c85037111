//! Notices that a fault plan has removed the token, even if the process made no call meanwhile.
//!
//! A local client sees a count change in the daemon's watch page, and then asks a node whether its own token
//! was removed. A remote client asks once, and the daemon then refuses its next request after a removal.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

use strongroom_wire::{LastRemoval, Request, Response};

use crate::client::Client;
use crate::send::{Patience, SendOptions};

/// Takes the place of the count for a client without a watch page. It isn't zero, so the client asks once.
const NO_PAGE: u32 = u32::MAX;
/// Takes the place of the daemon's time if the client has no response. No removal is later.
const UNKNOWN: u64 = u64::MAX;

/// What a client knows about the removals of its token.
#[derive(Debug, Default)]
pub(crate) struct KnownRemovals {
    /// The count for which the client has asked a node.
    checked_count: AtomicU32,
    /// The daemon's time in the last response. The client knows all removals until then.
    known_until: AtomicU64,
}

impl KnownRemovals {
    /// Returns the state of a forked child. The child is a new client for the daemon, so it asks again.
    pub(crate) fn in_child(&self) -> Self {
        Self { checked_count: 0.into(), known_until: self.known_until.load(Ordering::Relaxed).into() }
    }
}

impl Client {
    /// Returns whether [`Self::check_removal`] has something to do. This needs no lock and no request.
    #[inline]
    pub fn needs_removal_check(&self) -> bool {
        self.removal_count() != self.removals.checked_count.load(Ordering::Acquire)
    }

    /// Makes the client ask a node again, unless the watch page shows that no token was ever removed.
    pub fn renew_removal_check(&self) {
        self.removals.checked_count.store(0, Ordering::Release);
    }

    /// Asks a node whether the token was removed since the last check, and calls `on_removal` if it was.
    /// [`Self::needs_removal_check`] stays true until `on_removal` has returned. Only one thread may call
    /// this at a time.
    pub fn check_removal(&self, has_sessions: bool, on_removal: impl FnOnce(LastRemoval)) {
        let count = self.removal_count();
        let known_until = &self.removals.known_until;
        let options = SendOptions { patience: Patience::Probe, ..SendOptions::default() };

        match self.send(&Request::LastRemoval, options).map(|answer| answer.response) {
            Ok(Response::LastRemoval(removal)) => {
                let is_new = removal.removed_at > known_until.swap(removal.now, Ordering::Relaxed);
                if is_new && has_sessions {
                    on_removal(removal);
                }
            }
            // A removal from before the first session must not end that session later.
            _ if !has_sessions => known_until.store(UNKNOWN, Ordering::Relaxed),
            _ => {}
        }

        // If no node has responded, the next new connection renews the check.
        self.removals.checked_count.store(count, Ordering::Release);
    }

    #[inline]
    fn removal_count(&self) -> u32 {
        match self.watch.removals() {
            Some(count) => count,
            // A token in SoftHSM's place has no page before its daemon starts, and a request would start it.
            None if self.config.token.is_some() => 0,
            None => NO_PAGE,
        }
    }
}
