//! Counts a slot's sessions and records its login. The counts and the login share a lock, because PKCS#11
//! forbids read-only sessions while the security officer is logged in.

use std::sync::Mutex;

use strongroom_model::{Error, Result, ReturnCode, Role, UserName};

use crate::state;
use crate::sync::lock;

/// The role and name of a logged-in user. Without a name, the user is the role's default user.
pub(crate) type User = (Role, Option<UserName>);

/// The number of a slot's open sessions, and the user who is logged in.
#[derive(Default)]
pub(crate) struct LoginState(Mutex<Inner>);

/// The numbers of a slot's open sessions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SessionCounts {
    pub(crate) read_only: usize,
    pub(crate) read_write: usize,
}

impl SessionCounts {
    pub(crate) fn total(self) -> usize {
        self.read_only + self.read_write
    }
}

#[derive(Default)]
struct Inner {
    sessions: SessionCounts,
    user: Option<User>,
    /// Whether the officer's login request is in flight.
    officer_login_pending: bool,
}

impl LoginState {
    /// Adds a new session to the count. The caller must hold [`state::block_forks`].
    ///
    /// # Errors
    ///
    /// `CKR_SESSION_COUNT` if `limit` sessions are open already. `CKR_SESSION_READ_WRITE_SO_EXISTS` for a
    /// read-only session while the officer is logged in or is logging in.
    pub(crate) fn add_session(
        &self,
        read_write: bool,
        is_officer_logged_in: bool,
        limit: usize,
    ) -> Result<()> {
        let mut inner = lock(&self.0);
        if inner.sessions.total() >= limit {
            let message = format!("{limit} sessions are open, which is the maximum; close some");
            return Err(Error::new(ReturnCode::SESSION_COUNT, message));
        }

        if read_write {
            inner.sessions.read_write += 1;
        } else if is_officer_logged_in || inner.officer_login_pending {
            let message = "while the officer is logged in, only read-write sessions can be opened";
            return Err(Error::new(ReturnCode::SESSION_READ_WRITE_SO_EXISTS, message));
        } else {
            inner.sessions.read_only += 1;
        }
        Ok(())
    }

    /// Removes a session from the count. The caller must hold [`state::block_forks`].
    ///
    /// Returns whether the caller must log the user out, because this was the last session.
    pub(crate) fn remove_session(&self, read_write: bool) -> bool {
        let mut inner = lock(&self.0);
        let count = if read_write { &mut inner.sessions.read_write } else { &mut inner.sessions.read_only };
        *count = count.saturating_sub(1);

        inner.sessions.total() == 0 && inner.user.is_some()
    }

    pub(crate) fn sessions(&self) -> SessionCounts {
        lock(&self.0).sessions
    }

    /// Returns the user who has logged in and hasn't logged out.
    pub(crate) fn user(&self) -> Option<User> {
        lock(&self.0).user.clone()
    }

    /// Rejects new read-only sessions until [`Self::set_user`] records the outcome of the officer's login.
    ///
    /// # Errors
    ///
    /// `CKR_SESSION_READ_ONLY_EXISTS` if a read-only session is open.
    pub(crate) fn start_officer_login(&self) -> Result<()> {
        let _fork_guard = state::block_forks();
        let mut inner = lock(&self.0);
        if inner.sessions.read_only > 0 {
            let message = "the officer can't log in while read-only sessions are open";
            return Err(Error::new(ReturnCode::SESSION_READ_ONLY_EXISTS, message));
        }

        inner.officer_login_pending = true;
        Ok(())
    }

    /// Records a login, or a logout or failed login if `user` is `None`.
    pub(crate) fn set_user(&self, user: Option<User>) {
        let _fork_guard = state::block_forks();
        let mut inner = lock(&self.0);
        inner.user = user;
        inner.officer_login_pending = false;
    }

    /// Copies the login for a forked child. The counts start at zero, and the child adds the sessions that it
    /// inherits.
    pub(crate) fn for_forked_child(&self) -> Self {
        let user = self.0.try_lock().ok().and_then(|inner| inner.user.clone());
        Self(Mutex::new(Inner { user, ..Inner::default() }))
    }
}

#[cfg(test)]
mod tests {
    use strongroom_model::limits::MAX_SESSIONS;

    use super::*;

    fn code(result: Result<()>) -> Option<ReturnCode> {
        result.err().map(|error| error.code)
    }

    #[test]
    fn the_officer_and_read_only_sessions_exclude_each_other() {
        let login_state = LoginState::default();
        login_state.add_session(false, false, MAX_SESSIONS).unwrap();
        assert_eq!(code(login_state.start_officer_login()), Some(ReturnCode::SESSION_READ_ONLY_EXISTS));
        assert!(!login_state.remove_session(false));
        login_state.start_officer_login().unwrap();
        assert_eq!(
            code(login_state.add_session(false, false, MAX_SESSIONS)),
            Some(ReturnCode::SESSION_READ_WRITE_SO_EXISTS)
        );
        login_state.add_session(true, false, MAX_SESSIONS).unwrap();
        login_state.set_user(Some((Role::Admin, None)));
        assert_eq!(
            code(login_state.add_session(false, true, MAX_SESSIONS)),
            Some(ReturnCode::SESSION_READ_WRITE_SO_EXISTS)
        );
        assert_eq!(login_state.sessions(), SessionCounts { read_only: 0, read_write: 1 });
        assert!(login_state.remove_session(true));
        login_state.set_user(None);
        login_state.add_session(false, false, MAX_SESSIONS).unwrap();
    }

    #[test]
    fn sessions_are_limited_and_a_child_starts_with_none() {
        let login_state = LoginState::default();
        login_state.set_user(Some((Role::CryptoUser, None)));
        for _ in 0..1024 {
            login_state.add_session(false, false, 1024).unwrap();
        }
        assert_eq!(code(login_state.add_session(true, false, 1024)), Some(ReturnCode::SESSION_COUNT));
        login_state.add_session(true, false, MAX_SESSIONS).unwrap();
        let child = login_state.for_forked_child();
        let no_sessions = SessionCounts { read_only: 0, read_write: 0 };
        assert_eq!((child.sessions(), child.user()), (no_sessions, Some((Role::CryptoUser, None))));
    }
}
