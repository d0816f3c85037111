//! Logs in and out, and renews the login.

use std::sync::atomic::Ordering;

use strongroom_model::{Blob, Result, ReturnCode, Role, UserName};
use strongroom_wire::{EarlierLogin, Extras, Login, Request, SignedChallenge, Ticket};

use super::NEVER;
use crate::client::Client;
use crate::client::login;
use crate::client::state::State;
use crate::connection::{Generation, NOBODY};
use crate::nodes::selection::Route;
use crate::output::log::Level;
use crate::send::{Patience, SendOptions};

/// The officer's name in a login without a name.
const OFFICER: &str = "admin";
/// The pause after a renewal that failed, in milliseconds.
const RENEWAL_PAUSE_MS: u64 = 1000;
/// For requests that aren't worth waiting for.
const PROBE: SendOptions<'static> = SendOptions {
    route: Route::Any,
    session: 0,
    extras: None,
    patience: Patience::Probe,
    long_data: &[],
    destination: None,
};

impl Client {
    /// Logs in. The client keeps the ticket and shows it to each node that it uses.
    ///
    /// # Errors
    ///
    /// The node's, such as `CKR_PIN_INCORRECT`, and those of [`Self::send`].
    pub fn login(&self, session: u64, login: Login) -> Result<()> {
        let (role, user) = (login.role, login.user.clone());
        self.log_in(session, role, user, &Request::Login(login))
    }

    /// Logs in a user with a second factor, with the signed challenges of nodes.
    ///
    /// # Errors
    ///
    /// As [`Self::login`].
    pub fn login_with_key(&self, session: u64, login: Login, signed: Vec<SignedChallenge>) -> Result<()> {
        let (role, user) = (login.role, login.user.clone());
        self.log_in(session, role, user, &Request::LoginWithKey { login, signed })
    }

    fn log_in(&self, session: u64, role: Role, user: Option<UserName>, request: &Request) -> Result<()> {
        let extras = Extras { earlier_login: self.state.read().earlier_login, ..Extras::default() };
        let options = SendOptions { session, extras: Some(&extras), ..SendOptions::default() };
        let ticket = self.send(request, options)?.response.into_ticket()?;
        self.state.write(|state| self.adopt(state, role, user, ticket));
        Ok(())
    }

    /// Changes the password of the user in `login`, which has the current password (`C_SetPIN`). The cluster
    /// then rejects the user's tickets. If that user is logged in, the client logs in again with the new
    /// password.
    ///
    /// # Errors
    ///
    /// The node's, such as `CKR_PIN_INCORRECT` or `CKR_PIN_LEN_RANGE`, and those of [`Self::send`].
    pub fn set_pin(&self, session: u64, login: Login, new: Blob) -> Result<()> {
        let (role, user) = (login.role, login.user.clone());
        let is_own = self.is_logged_in_as(role, user.as_ref());
        let again = Login { role, user, password: new.clone() };
        self.send(&Request::SetPin { login, new }, SendOptions { session, ..SendOptions::default() })?;
        if is_own {
            self.forget();
            // The password has changed even if this login fails.
            if let Err(error) = self.login(session, again) {
                self.log.say(
                    Level::Warn,
                    format_args!("the password was changed, but the login with it failed: {error}"),
                );
            }
        }
        Ok(())
    }

    fn is_logged_in_as(&self, role: Role, user: Option<&UserName>) -> bool {
        let state = self.state.read();
        let default = match role {
            Role::CryptoUser => state.cluster.as_ref().and_then(|cluster| cluster.default_user.clone()),
            Role::Admin => OFFICER.parse().ok(),
            Role::UnactivatedAdmin | Role::Appliance => None,
        };
        let named = |user: Option<&UserName>| user.cloned().or_else(|| default.clone());
        let same = |login: &login::Login| login.role == role && named(login.user.as_ref()) == named(user);
        state.login.as_ref().is_some_and(same)
    }

    /// Logs out: a node revokes the tickets of this process, and the client forgets its own. It does the
    /// latter even if no node can be reached. A ticket inherited from the parent process is only forgotten,
    /// since the parent still uses it.
    ///
    /// # Errors
    ///
    /// `CKR_USER_NOT_LOGGED_IN`.
    pub fn logout(&self) -> Result<()> {
        let generation = self.generation.load(Ordering::Acquire);
        let inherited = match &self.state.read().login {
            Some(login) => login.inherited,
            None => return Err(ReturnCode::USER_NOT_LOGGED_IN.into()),
        };
        match (!inherited).then(|| self.send(&Request::Logout, PROBE)) {
            Some(Ok(_)) => self.state.write(|state| {
                if state.login.as_ref().is_some_and(|login| login.generation == generation) {
                    state.earlier_login = EarlierLogin::Ended;
                }
            }),
            Some(Err(error)) => {
                self.log.say(Level::Warn, format_args!("no node could be told about the logout: {error}"));
            }
            None => {}
        }
        self.forget_login(generation);
        Ok(())
    }

    /// Returns the name that the login has given; `None` for the default user, and without a login.
    pub(crate) fn login_name(&self) -> Option<UserName> {
        self.state.read().login.as_ref()?.user.clone()
    }

    /// Returns the role of the user who is logged in.
    pub fn identity(&self) -> Option<Role> {
        if self.generation.load(Ordering::Acquire) == NOBODY {
            return None;
        }
        self.state.read().login.as_ref().map(|login| login.role)
    }

    /// Forgets the login without telling a node. The next request on each connection ends the login there.
    pub fn forget(&self) {
        self.forget_login(self.generation.load(Ordering::Acquire));
    }

    /// Forgets the login unless there has been another since.
    pub(crate) fn forget_login(&self, generation: Generation) {
        self.state.write(|state| {
            if state.login.as_ref().is_some_and(|login| login.generation == generation) {
                state.login = None;
                self.generation.store(NOBODY, Ordering::Release);
                self.renew_at.store(NEVER, Ordering::Release);
            }
        });
    }

    fn adopt(&self, state: &mut State, role: Role, user: Option<UserName>, ticket: Ticket) {
        let generation = self.generations.fetch_add(1, Ordering::Relaxed) + 1;
        self.renew_at.store(login::renewal(&ticket, self.now_ms()), Ordering::Release);
        state.login = Some(login::Login { generation, role, user, ticket, inherited: false });
        state.earlier_login = EarlierLogin::MayHold;
        self.generation.store(generation, Ordering::Release);
    }

    /// Exchanges the ticket for a new one if it's time. One thread does that, the others go on with the old
    /// ticket. [`Self::send`] begins with it. Call it also before [`Self::identity`] if no request came
    /// before: a forked child has its parent's login until then, and that login may have ended with the
    /// parent.
    pub fn renew_if_due(&self) {
        let due = self.renew_at.load(Ordering::Acquire);
        if due == NEVER {
            return;
        }
        let now = self.now_ms();
        let later = now + RENEWAL_PAUSE_MS;
        if now < due
            || self.renew_at.compare_exchange(due, later, Ordering::AcqRel, Ordering::Acquire).is_err()
        {
            return;
        }
        let generation = self.generation.load(Ordering::Acquire);
        match self.send(&Request::Renew, PROBE).and_then(|answer| Ok(answer.response.into_ticket()?)) {
            Ok(ticket) => self.state.write(|state| {
                if let Some(login) = state.login.take_if(|login| login.generation == generation) {
                    self.adopt(state, login.role, login.user, ticket);
                }
            }),
            Err(error) => self.log.say(Level::Warn, format_args!("the login can't be renewed: {error}")),
        }
    }
}
