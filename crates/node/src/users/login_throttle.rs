//! Counts failed logins, so that nobody can try more passwords than the limit allows: not with many requests at once, and not
//! while the node can't commit the count (docs/reference/attacks.md, A19).

use std::collections::HashMap;

use parking_lot::{Condvar, Mutex, MutexGuard};
use strongroom_model::{Role, UserName};

/// The logins that this node is checking, and the failed ones that it couldn't commit.
#[derive(Default)]
pub(crate) struct LoginThrottle {
    tallies: Mutex<HashMap<UserKey, LoginCounts>>,
    done: Condvar,
    commits: Mutex<()>,
}

type UserKey = (Role, UserName);

/// The counts of one user. Only existing users have them, so there are few.
#[derive(Clone, Copy, Default)]
struct LoginCounts {
    /// The user's epoch. A new password changes it, which invalidates the counts.
    epoch: u64,
    uncommitted: u32,
    in_progress: u32,
}

/// A login that the node is checking. It ends when this is dropped.
pub(super) struct LoginAttempt<'a> {
    login_throttle: &'a LoginThrottle,
    user_key: UserKey,
    pub(super) epoch: u64,
}

impl LoginThrottle {
    /// Begins a login. Waits for others as long as all of them together could exceed the limit. Returns `None` if the user is
    /// locked.
    ///
    /// `recorded` returns how many failed logins are committed.
    pub(super) fn begin(
        &self,
        role: Role,
        name: &UserName,
        epoch: u64,
        limit: u32,
        recorded: impl Fn() -> u32,
    ) -> Option<LoginAttempt<'_>> {
        let user_key = (role, name.clone());
        let mut tallies = self.tallies.lock();
        loop {
            let tally = tallies.entry(user_key.clone()).or_default();
            if tally.epoch != epoch {
                tally.epoch = epoch;
                tally.uncommitted = 0;
            }
            let count = recorded().saturating_add(tally.uncommitted);
            if count.saturating_add(tally.in_progress) < limit {
                tally.in_progress += 1;
                return Some(LoginAttempt { login_throttle: self, user_key, epoch });
            }
            if count >= limit {
                forget_if_idle(&mut tallies, &user_key);
                return None;
            }
            self.done.wait(&mut tallies);
        }
    }

    /// Begins to commit failed logins that are counted only in memory; returns `None` if there are none.
    pub(super) fn begin_commit(&self, role: Role, name: &UserName, epoch: u64) -> Option<LoginAttempt<'_>> {
        let user_key = (role, name.clone());
        let mut tallies = self.tallies.lock();
        let tally =
            tallies.get_mut(&user_key).filter(|tally| tally.epoch == epoch && tally.uncommitted > 0)?;
        tally.in_progress += 1;
        Some(LoginAttempt { login_throttle: self, user_key, epoch })
    }

    /// Returns how many failed logins of a user with this epoch aren't committed. Must not be called with a lock on the replica,
    /// because [`Self::begin`] locks both in the other order.
    pub(crate) fn uncommitted(&self, role: Role, name: &UserName, epoch: u64) -> u32 {
        let tallies = self.tallies.lock();
        let tally = tallies.get(&(role, name.clone())).filter(|tally| tally.epoch == epoch);
        tally.map_or(0, |tally| tally.uncommitted)
    }
}

impl LoginAttempt<'_> {
    /// Locks the counts while one login commits its result.
    pub(super) fn lock_commits(&self) -> MutexGuard<'_, ()> {
        self.login_throttle.commits.lock()
    }

    pub(super) fn uncommitted(&self) -> u32 {
        self.login_throttle.uncommitted(self.user_key.0, &self.user_key.1, self.epoch)
    }

    /// Sets how many failed logins aren't committed.
    pub(super) fn set_uncommitted(&self, uncommitted: u32) {
        let mut tallies = self.login_throttle.tallies.lock();
        let tally = self.tally(&mut tallies);
        if tally.epoch == self.epoch {
            tally.uncommitted = uncommitted;
        }
    }

    fn tally<'t>(&self, tallies: &'t mut HashMap<UserKey, LoginCounts>) -> &'t mut LoginCounts {
        tallies.get_mut(&self.user_key).expect("a tally stays while a login is under way")
    }
}

impl Drop for LoginAttempt<'_> {
    fn drop(&mut self) {
        let mut tallies = self.login_throttle.tallies.lock();
        self.tally(&mut tallies).in_progress -= 1;
        forget_if_idle(&mut tallies, &self.user_key);
        drop(tallies);
        self.login_throttle.done.notify_all();
    }
}

fn forget_if_idle(tallies: &mut HashMap<UserKey, LoginCounts>, user_key: &UserKey) {
    if tallies.get(user_key).is_some_and(|tally| tally.uncommitted == 0 && tally.in_progress == 0) {
        tallies.remove(user_key);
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
        let begin = || throttle.begin(ROLE, &app(), 1, 3, || 1).unwrap();
        let (first, second) = (begin(), begin());
        let (begun, third) = channel();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let _third = begin();
                begun.send(()).unwrap();
            });
            let early = third.recv_timeout(Duration::from_millis(100));
            drop(first);
            assert!(early.is_err(), "it didn't wait");
            third.recv_timeout(Duration::from_secs(60)).unwrap();
        });
        drop(second);
        assert!(throttle.tallies.lock().is_empty());
    }

    #[test]
    fn counts_in_memory_belong_to_one_password() {
        let throttle = LoginThrottle::default();
        let can_commit = |epoch| throttle.begin_commit(ROLE, &app(), epoch).is_some();
        let old = throttle.begin(ROLE, &app(), 1, 6, || 0).unwrap();
        assert!(!can_commit(1));
        old.set_uncommitted(2);
        assert!(can_commit(1) && !can_commit(2));
        assert_eq!(throttle.tallies.lock()[&(ROLE, app())].in_progress, 1);
        let new = throttle.begin(ROLE, &app(), 2, 6, || 0).unwrap();
        old.set_uncommitted(3);
        assert_eq!(new.uncommitted(), 0);
    }
}
