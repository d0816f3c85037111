//! Enforces the limit on failed logins where the count in the cluster's state isn't enough
//! (docs/reference/attacks.md, A19). There are two such cases:
//!
//! - Many logins arrive at once. They would all pass the limit before the first failure is counted, so the
//!   throttle makes some of them wait.
//! - The node can't commit the count. The throttle then counts the failures in memory.

use std::collections::HashMap;

use parking_lot::{Condvar, Mutex, MutexGuard};
use strongroom_model::{Role, UserName};

/// Tracks the logins that this node is checking, and the failed logins that the node couldn't commit.
#[derive(Default)]
pub(crate) struct LoginThrottle {
    counts: Mutex<HashMap<UserKey, LoginCounts>>,
    /// Signaled whenever a [`LoginAttempt`] is dropped.
    attempt_finished: Condvar,
    /// Serializes the commits of failure counts.
    commit_lock: Mutex<()>,
}

type UserKey = (Role, UserName);

/// The counts of one user. Only existing users get an entry, so clients can't make the map grow.
#[derive(Clone, Copy, Default)]
struct LoginCounts {
    /// The user's login epoch, which identifies the password that `uncommitted` applies to. A new password
    /// resets the count.
    epoch: u64,
    /// The number of failed logins that the node couldn't commit.
    uncommitted: u32,
    /// The number of logins that the node is checking.
    in_progress: u32,
}

/// A login that the node is checking. The login counts as in progress until this guard is dropped.
pub(super) struct LoginAttempt<'a> {
    throttle: &'a LoginThrottle,
    user_key: UserKey,
    pub(super) epoch: u64,
}

impl LoginThrottle {
    /// Starts a login, or returns `None` if the user is locked.
    ///
    /// Each login in progress might fail. The call therefore blocks while these logins and the earlier
    /// failures add up to `max_failures`. `committed_failures` returns the committed count of failed logins.
    pub(super) fn start(
        &self,
        role: Role,
        name: &UserName,
        epoch: u64,
        max_failures: u32,
        committed_failures: impl Fn() -> u32,
    ) -> Option<LoginAttempt<'_>> {
        let user_key = (role, name.clone());
        let mut all_counts = self.counts.lock();

        loop {
            let counts = all_counts.entry(user_key.clone()).or_default();
            if counts.epoch != epoch {
                counts.epoch = epoch;
                counts.uncommitted = 0;
            }

            let failures = committed_failures().saturating_add(counts.uncommitted);
            if failures.saturating_add(counts.in_progress) < max_failures {
                counts.in_progress += 1;
                return Some(LoginAttempt { throttle: self, user_key, epoch });
            }
            if failures >= max_failures {
                remove_if_idle(&mut all_counts, &user_key);
                return None;
            }

            self.attempt_finished.wait(&mut all_counts);
        }
    }

    /// Starts an attempt that only commits the failed logins that are counted in memory. Returns `None` if
    /// the user has no such failures.
    pub(super) fn start_commit(&self, role: Role, name: &UserName, epoch: u64) -> Option<LoginAttempt<'_>> {
        let user_key = (role, name.clone());
        let mut all_counts = self.counts.lock();
        let counts = all_counts.get_mut(&user_key)?;
        if counts.epoch != epoch || counts.uncommitted == 0 {
            return None;
        }

        counts.in_progress += 1;
        Some(LoginAttempt { throttle: self, user_key, epoch })
    }

    /// Returns the number of a user's failed logins in `epoch` that aren't committed.
    ///
    /// The caller must not hold a lock on the replica. [`Self::start`] locks the replica while it holds the
    /// lock on the counts, so the opposite order could deadlock.
    pub(crate) fn uncommitted(&self, role: Role, name: &UserName, epoch: u64) -> u32 {
        let all_counts = self.counts.lock();
        let counts = all_counts.get(&(role, name.clone())).filter(|counts| counts.epoch == epoch);
        counts.map_or(0, |counts| counts.uncommitted)
    }
}

impl LoginAttempt<'_> {
    /// Keeps other logins from committing failure counts until the returned guard is dropped.
    pub(super) fn lock_commits(&self) -> MutexGuard<'_, ()> {
        self.throttle.commit_lock.lock()
    }

    /// Returns the number of the user's failed logins that aren't committed.
    pub(super) fn uncommitted(&self) -> u32 {
        let (role, name) = &self.user_key;
        self.throttle.uncommitted(*role, name, self.epoch)
    }

    /// Sets the number of the user's failed logins that aren't committed. Does nothing if a login with
    /// another epoch has started in the meantime.
    pub(super) fn set_uncommitted(&self, uncommitted: u32) {
        let mut all_counts = self.throttle.counts.lock();
        let counts = self.own_counts(&mut all_counts);
        if counts.epoch == self.epoch {
            counts.uncommitted = uncommitted;
        }
    }

    fn own_counts<'c>(&self, all_counts: &'c mut HashMap<UserKey, LoginCounts>) -> &'c mut LoginCounts {
        all_counts.get_mut(&self.user_key).expect("a tally stays while a login is under way")
    }
}

impl Drop for LoginAttempt<'_> {
    fn drop(&mut self) {
        let mut all_counts = self.throttle.counts.lock();
        self.own_counts(&mut all_counts).in_progress -= 1;
        remove_if_idle(&mut all_counts, &self.user_key);
        drop(all_counts);

        self.throttle.attempt_finished.notify_all();
    }
}

/// Removes a user's entry if the user has neither uncommitted failures nor logins in progress.
fn remove_if_idle(all_counts: &mut HashMap<UserKey, LoginCounts>, user_key: &UserKey) {
    if all_counts.get(user_key).is_some_and(|counts| counts.uncommitted == 0 && counts.in_progress == 0) {
        all_counts.remove(user_key);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;
    use std::time::Duration;

    use super::*;

    const ROLE: Role = Role::CryptoUser;

    fn app() -> UserName {
        "app".parse().unwrap()
    }

    #[test]
    fn no_more_passwords_are_checked_at_once_than_the_limit_has_left() {
        let throttle = LoginThrottle::default();
        let start = || throttle.start(ROLE, &app(), 1, 3, || 1).unwrap();
        let (first, second) = (start(), start());
        let (begun, third) = channel();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let _third = start();
                begun.send(()).unwrap();
            });
            let early = third.recv_timeout(Duration::from_millis(100));
            drop(first);
            assert!(early.is_err(), "it didn't wait");
            third.recv_timeout(Duration::from_secs(60)).unwrap();
        });
        drop(second);
        assert!(throttle.counts.lock().is_empty());
    }

    #[test]
    fn counts_in_memory_belong_to_one_password() {
        let throttle = LoginThrottle::default();
        let can_commit = |epoch| throttle.start_commit(ROLE, &app(), epoch).is_some();
        let old = throttle.start(ROLE, &app(), 1, 6, || 0).unwrap();
        assert!(!can_commit(1));
        old.set_uncommitted(2);
        assert!(can_commit(1) && !can_commit(2));
        assert_eq!(throttle.counts.lock()[&(ROLE, app())].in_progress, 1);
        let new = throttle.start(ROLE, &app(), 2, 6, || 0).unwrap();
        old.set_uncommitted(3);
        assert_eq!(new.uncommitted(), 0);
    }
}
