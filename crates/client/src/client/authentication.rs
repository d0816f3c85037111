//! The methods of [`Client`] that log in, log out and renew the login.
//!
//! A node responds to a login with a *ticket*, which the client then presents in place of the password. Each
//! ticket that the client stores gets a new [`LoginGeneration`], by which threads detect that another thread
//! has changed the login.

use std::sync::atomic::Ordering;

use strongroom_model::{Blob, Result, ReturnCode, Role, UserName};
use strongroom_wire::{EarlierLogin, Extras, Login, Request, SignedChallenge, Ticket};

use super::NEVER;
use super::login::{ActiveLogin, renewal_time_ms};
use crate::client::Client;
use crate::client::state::State;
use crate::connection::{LoginGeneration, NO_LOGIN};
use crate::nodes::selection::Route;
use crate::output::log::Level;
use crate::send::SendOptions;

/// The user name that is assumed if an officer (the role `admin`) logs in without a name.
const DEFAULT_OFFICER: &str = "admin";
/// The delay before a failed renewal is retried, in milliseconds.
const RENEWAL_RETRY_DELAY_MS: u64 = 1000;

impl Client {
    /// Logs in with a password. The client keeps the resulting ticket, and presents it to each node that it
    /// uses.
    ///
    /// # Errors
    ///
    /// Returns the node's error, such as `CKR_PIN_INCORRECT`, or a delivery error of [`Self::send`].
    pub fn login(&self, session: u64, login: Login) -> Result<()> {
        self.send_login(session, login.role, login.user.clone(), &Request::Login(login))
    }

    /// Logs in with a password and a second factor. `signed` contains challenges from the nodes, which the
    /// user has signed with the second factor's key.
    ///
    /// # Errors
    ///
    /// Fails in the same cases as [`Self::login`].
    pub fn login_with_key(&self, session: u64, login: Login, signed: Vec<SignedChallenge>) -> Result<()> {
        self.send_login(session, login.role, login.user.clone(), &Request::LoginWithKey { login, signed })
    }

    /// Sends a login request for `role` and `user`, and stores the resulting ticket.
    fn send_login(&self, session: u64, role: Role, user: Option<UserName>, request: &Request) -> Result<()> {
        let extras = Extras { earlier_login: self.state.read().earlier_login, ..Extras::default() };
        let options = SendOptions { session, extras: Some(&extras), ..SendOptions::default() };
        let ticket = self.send(request, options)?.response.into_ticket()?;

        self.state.write(|state| self.store_ticket(state, role, user, ticket));
        Ok(())
    }

    /// Changes the password of the user in `login`, which contains the current password (`C_SetPIN`).
    ///
    /// The change invalidates all of the user's tickets. If this client is logged in as that user, it logs in
    /// again with the new password.
    ///
    /// # Errors
    ///
    /// Returns the node's error, such as `CKR_PIN_INCORRECT` or `CKR_PIN_LEN_RANGE`, or a delivery error of
    /// [`Self::send`].
    pub fn set_pin(&self, session: u64, login: Login, new: Blob) -> Result<()> {
        let is_current_user = self.is_logged_in_as(login.role, login.user.as_ref());
        let new_login = Login { role: login.role, user: login.user.clone(), password: new.clone() };
        self.send(&Request::SetPin { login, new }, SendOptions { session, ..SendOptions::default() })?;

        if is_current_user {
            self.discard_login();
            // The password has already changed, so a failed login must not make this call fail.
            if let Err(error) = self.login(session, new_login) {
                self.log.write(
                    Level::Warn,
                    format_args!("the password was changed, but the login with it failed: {error}"),
                );
            }
        }
        Ok(())
    }

    /// Returns whether the current login is that of `user`, where `None` means the role's default user.
    fn is_logged_in_as(&self, role: Role, user: Option<&UserName>) -> bool {
        let state = self.state.read();
        let Some(login) = &state.login else { return false };

        let default_user = match role {
            Role::CryptoUser => state.cluster.as_ref().and_then(|cluster| cluster.default_user.clone()),
            Role::Admin => DEFAULT_OFFICER.parse().ok(),
            Role::UnactivatedAdmin | Role::Appliance => None,
        };
        let default_user = default_user.as_ref();
        login.role == role && login.user.as_ref().or(default_user) == user.or(default_user)
    }

    /// Logs out. A node revokes the tickets of this process, and the client discards its ticket even if no
    /// node is reachable.
    ///
    /// A ticket inherited from the parent process is discarded but not revoked, because the parent still uses
    /// it.
    ///
    /// # Errors
    ///
    /// Returns `CKR_USER_NOT_LOGGED_IN` if there is no login.
    pub fn logout(&self) -> Result<()> {
        let generation = self.login_generation.load(Ordering::Acquire);
        let is_inherited = match &self.state.read().login {
            Some(login) => login.is_inherited,
            None => return Err(ReturnCode::USER_NOT_LOGGED_IN.into()),
        };

        if !is_inherited {
            self.revoke_tickets(generation);
        }
        self.discard_login_if_current(generation);
        Ok(())
    }

    /// Sends the logout request. If it succeeds, the next login can report that this login has ended.
    fn revoke_tickets(&self, generation: LoginGeneration) {
        match self.send(&Request::Logout, SendOptions::probe(Route::Any)) {
            Ok(_) => self.state.write(|state| {
                if state.has_login(generation) {
                    state.earlier_login = EarlierLogin::Ended;
                }
            }),
            Err(error) => {
                self.log.write(Level::Warn, format_args!("the logout didn't reach any node: {error}"));
            }
        }
    }

    /// Returns the user name of the current login. It's `None` for a role's default user,
    /// and without a login.
    pub(crate) fn login_name(&self) -> Option<UserName> {
        self.state.read().login.as_ref()?.user.clone()
    }

    /// Returns the role of the user who is logged in, or `None` without a login.
    pub fn identity(&self) -> Option<Role> {
        if self.login_generation.load(Ordering::Acquire) == NO_LOGIN {
            return None;
        }
        self.state.read().login.as_ref().map(|login| login.role)
    }

    /// Discards the login without notifying a node. Each connection loses its login with its next request.
    pub fn discard_login(&self) {
        self.discard_login_if_current(self.login_generation.load(Ordering::Acquire));
    }

    /// Discards the login with this generation, unless another thread has replaced it in the meantime.
    pub(crate) fn discard_login_if_current(&self, generation: LoginGeneration) {
        self.state.write(|state| {
            if state.has_login(generation) {
                state.login = None;
                self.login_generation.store(NO_LOGIN, Ordering::Release);
                self.renew_at_ms.store(NEVER, Ordering::Release);
            }
        });
    }

    /// Makes a ticket the current login under a new generation, and schedules its renewal.
    fn store_ticket(&self, state: &mut State, role: Role, user: Option<UserName>, ticket: Ticket) {
        let generation = self.last_login_generation.fetch_add(1, Ordering::Relaxed) + 1;
        self.renew_at_ms.store(renewal_time_ms(&ticket, self.now_ms()), Ordering::Release);

        state.login = Some(ActiveLogin { generation, role, user, ticket, is_inherited: false });
        state.earlier_login = EarlierLogin::MayHold;
        self.login_generation.store(generation, Ordering::Release);
    }

    /// Exchanges the ticket for a new one if its renewal time has come. One thread renews the ticket, while
    /// the other threads continue with the old ticket.
    ///
    /// [`Self::send`] calls this method automatically. In a forked child that hasn't sent a request yet, also
    /// call it before [`Self::identity`]. Until the renewal, the child reports its parent's login, which may
    /// have ended with the parent.
    pub fn renew_if_due(&self) {
        let renew_at = self.renew_at_ms.load(Ordering::Acquire);
        if renew_at == NEVER {
            return;
        }
        let now = self.now_ms();
        if now < renew_at {
            return;
        }

        // Postponing the renewal time claims the renewal for this thread, and schedules a retry in case it
        // fails.
        let retry_at = now + RENEWAL_RETRY_DELAY_MS;
        if self.renew_at_ms.compare_exchange(renew_at, retry_at, Ordering::AcqRel, Ordering::Acquire).is_err()
        {
            return;
        }

        if let Err(error) = self.renew_ticket() {
            self.log.write(Level::Warn, format_args!("the login can't be renewed: {error}"));
        }
    }

    fn renew_ticket(&self) -> Result<()> {
        let generation = self.login_generation.load(Ordering::Acquire);
        let ticket = self.send(&Request::Renew, SendOptions::probe(Route::Any))?.response.into_ticket()?;

        // Another thread may have logged out or in during the request. In that case, drop the new ticket.
        self.state.write(|state| {
            if let Some(login) = state.login.take_if(|login| login.generation == generation) {
                self.store_ticket(state, login.role, login.user, ticket);
            }
        });
        Ok(())
    }
}
