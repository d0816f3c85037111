//! Logs users in and out, and counts failed logins in the cluster's state.
//!
//! A successful login yields a [`Principal`], which the client receives in encrypted form as a *ticket*. A
//! ticket is valid until it expires, until its process logs out, or until the user's *login epoch* changes.
//! The epoch is a random number in the user's record, and is replaced with each new password.

use std::sync::Arc;

use strongroom_crypto::{ApproverKey, password};
use strongroom_model::{
    AttributeType as A, Error, Handle, Profile, Result, ReturnCode, Role, UserName, limits,
};
use strongroom_wire::{ChallengeKind, EarlierLogin, Login, Response, SignedChallenge};

use super::PasswordLimits;
use super::login_throttle::LoginAttempt;
use super::ticket::Principal;
use crate::access::Caller;
use crate::keys::key_access::KeyRole;
use crate::node::Node;
use crate::state::{Change, Expect, Record, RecordKey, Replica, Revision, Revocation, User};

/// How long the record of a logout is kept in SoftHSM mode, in seconds.
///
/// A ticket becomes valid again when that record is deleted. The time is still kept short, because the daemon
/// starts often in this mode, and reads all records at each start. The risk is small, because a process that
/// has a ticket also had the PIN.
const SOFTHSM_REVOCATION_SECONDS: u64 = 60;

impl Caller<'_> {
    /// Logs a user in with a password, and with the `signed` challenges if the user has a second factor.
    pub(crate) fn login(&self, login: &Login, signed: Option<&[SignedChallenge]>) -> Result<Principal> {
        let name = self.login_name(login.role, login.user.as_ref())?;
        let epoch = self.authenticate(login.role, &name, &login.password, signed)?;
        self.new_principal(login.role, &name, epoch)
    }

    /// Returns the caller's login with a new expiry time, from which the connection issues a new ticket.
    pub(crate) fn renew(&self) -> Result<Principal> {
        let principal = self.require_login()?;
        let renewed = principal.renewed(&self.node.replica.read(), self.hello, self.node.clock.now());
        if let Some(renewed) = renewed {
            return Ok(renewed);
        }

        // The login became invalid after the connection checked it at the start of this request.
        self.node.wait_for_logout(principal);
        Err(ReturnCode::USER_NOT_LOGGED_IN.into())
    }

    /// Invalidates the tickets of the caller's process on all nodes, and deletes the process's quorum tokens.
    pub(crate) fn logout(&self) -> Result<()> {
        let principal = self.require_login()?;
        let instance = self.session.instance;

        // A logout is stored as a revocation record. Except in SoftHSM mode, that record is kept until all
        // tickets that it invalidates have expired.
        let lifetime =
            if self.node.is_softhsm_mode() { SOFTHSM_REVOCATION_SECONDS } else { limits::TICKET_SECONDS };
        let expires = self.node.clock.now() + lifetime;

        self.commit(|replica| {
            let record = Record::Revocation(Revocation { expires });
            let change = Change::of(RecordKey::Revocation(instance), Expect::Anything, Some(record));
            Ok((change.and_delete_tokens(replica, |token| token.is_bound_to(instance)), ()))
        })?;

        // The commit doesn't wait for other machines, but the logout must not return while one of them
        // accepts the ticket.
        self.node.cluster_handle.sync_logout(Revision::MAX, &principal.origin());
        Ok(())
    }

    /// Returns the name of the user who logs in. If the PIN contains no name, that user is the first officer
    /// or the default crypto user.
    pub(crate) fn login_name(&self, role: Role, user: Option<&UserName>) -> Result<UserName> {
        if matches!(role, Role::UnactivatedAdmin | Role::Appliance) {
            return Err(Error::new(
                ReturnCode::USER_TYPE_INVALID,
                format!("the role {role} can't log in: log in as an officer or a crypto user"),
            ));
        }
        if let Some(name) = user {
            return Ok(name.clone());
        }

        let info = self.node.info();
        if self.profile == Profile::CloudHsm {
            return Err(Error::new(ReturnCode::PIN_INCORRECT, "the PIN must be user:password"));
        }

        if role == Role::CryptoUser {
            return info.default_user.ok_or_else(|| {
                Error::new(
                    ReturnCode::USER_PIN_NOT_INITIALIZED,
                    "there is no crypto user: create one with `strongroom user create` or C_InitPIN",
                )
            });
        }

        if !info.initialized {
            return Err(Error::new(
                ReturnCode::USER_PIN_NOT_INITIALIZED,
                "the token isn't initialized: run `strongroom cluster activate`, or call C_InitToken",
            ));
        }
        Ok(UserName::first_officer())
    }

    /// Handles a context-specific login: checks the caller's password, and allows the session one use of a
    /// key with `CKA_ALWAYS_AUTHENTICATE` (PKCS#11 3.2 sections 4.10 and 5.6.8).
    ///
    /// # Errors
    ///
    /// `CKR_USER_NOT_LOGGED_IN` without a valid login, `CKR_OPERATION_NOT_INITIALIZED` if the key doesn't
    /// have the attribute, and the errors of a login.
    pub(crate) fn confirm(&self, key: Handle, password: &[u8]) -> Result<Response> {
        let principal = self.require_login()?;
        let located = self.locate(key).map_err(|error| KeyRole::Key.map_missing_key(error))?;
        if !located.object.is(A::ALWAYS_AUTHENTICATE) {
            let message = "the key doesn't have CKA_ALWAYS_AUTHENTICATE, so it needs no login for each use";
            return Err(Error::new(ReturnCode::OPERATION_NOT_INITIALIZED, message));
        }

        let epoch = self.authenticate(principal.role, &principal.user, password, None)?;

        // Another epoch means that the password has changed since the login, which has therefore ended.
        if epoch != principal.epoch() {
            return Err(ReturnCode::USER_NOT_LOGGED_IN.into());
        }

        self.process_group.confirm(self.session, key);
        Ok(Response::Done)
    }

    /// Checks a user's password, and the signed challenges if the user has a second factor. Returns the
    /// user's login epoch.
    ///
    /// An unknown user and a wrong signature cause the same error as a wrong password, and take the same
    /// time.
    pub(super) fn authenticate(
        &self,
        role: Role,
        name: &UserName,
        password: &[u8],
        signed: Option<&[SignedChallenge]>,
    ) -> Result<u64> {
        // In SoftHSM mode, the token's data may still be encrypted under the PIN.
        if let Some(host) = self.node.token_host.get() {
            host.unlock(role, password)?;
        }

        let replica = self.node.replica.read();
        let user = replica.user(role, name).map(|user| Arc::clone(&user.value));
        let max_failures = PasswordLimits::of(replica.profile_settings()).failures;
        drop(replica);

        let Some(user) = user else {
            // A dummy hash makes this case take as long as a wrong password.
            password::verify_dummy(password, self.node.hash_cost);
            return Err(self.wrong_credentials(role, name));
        };

        // This specific error reveals nothing, because any client can list the users who have a second
        // factor. The password isn't checked, so the attempt doesn't count as a failed login.
        if user.mfa && signed.is_none() {
            return Err(second_factor_required(role, name));
        }
        let signed = signed.unwrap_or_default();

        // Failures aren't counted for a user who can't be locked.
        if user.never_locks || self.node.is_softhsm_mode() {
            if !self.verify_credentials(role, name, &user, password, signed) {
                return Err(self.wrong_credentials(role, name));
            }
            return Ok(user.epoch);
        }

        let attempt = self.start_attempt(role, name, user.epoch, max_failures)?;
        if !self.verify_credentials(role, name, &user, password, signed) {
            self.record_failure(&attempt, role, name, max_failures)?;
            return Err(self.wrong_credentials(role, name));
        }
        self.record_success(&attempt, role, name, max_failures)?;

        // The login succeeds even if the upgrade fails, because the next login retries the upgrade.
        if let Err(error) = self.upgrade_hash(role, name, &user, password) {
            tracing::warn!(user = %name, %role, "the fast password hash can't be replaced yet: {error}");
        }
        Ok(user.epoch)
    }

    /// Registers a login attempt with the throttle. The call waits if the user's concurrent attempts could
    /// together exceed the limit on failures.
    ///
    /// # Errors
    ///
    /// `CKR_PIN_LOCKED` if the user is locked.
    fn start_attempt(
        &self,
        role: Role,
        name: &UserName,
        epoch: u64,
        max_failures: u32,
    ) -> Result<LoginAttempt<'_>> {
        let attempt = self.node.auth.login_throttle.start(role, name, epoch, max_failures, || {
            self.node.committed_failures(&self.node.replica.read(), role, name)
        });
        if let Some(attempt) = attempt {
            return Ok(attempt);
        }

        // Earlier failures have locked the user. Some of them may not have reached the store yet.
        self.retry_uncommitted_failures(role, name, epoch);
        Err(self.user_locked(&self.node.replica.read(), role, name))
    }

    fn verify_credentials(
        &self,
        role: Role,
        name: &UserName,
        user: &User,
        password: &[u8],
        signed: &[SignedChallenge],
    ) -> bool {
        // Both factors are always verified, so that the time doesn't reveal which factor was wrong.
        let password_is_valid = password::verify(password, &user.password, self.node.hash_cost);
        let second_factor_is_valid = !user.mfa || self.verify_second_factor(role, name, user, signed);
        password_is_valid & second_factor_is_valid
    }

    fn verify_second_factor(
        &self,
        role: Role,
        name: &UserName,
        user: &User,
        signed: &[SignedChallenge],
    ) -> bool {
        let Some(public_key) = &user.public_key else { return false };
        let Ok(key) = ApproverKey::from_spki(public_key) else { return false };
        self.verify_challenge(ChallengeKind::Login, role, name, &key, signed).is_ok()
    }

    /// Rehashes the password if its stored hash has a lower cost than this node uses, for example because it
    /// came from the backup of a temporary cluster. The login epoch doesn't change, so the user's tickets
    /// stay valid.
    fn upgrade_hash(&self, role: Role, name: &UserName, verified: &User, password: &[u8]) -> Result<()> {
        let Some(new_hash) = password::rehash(password, &verified.password, self.node.hash_cost)? else {
            return Ok(());
        };

        // With the `cloudhsm` profile, a disconnected node would miss the change, and keep the old record
        // until an officer replicates the user. The upgrade is therefore postponed to a later login.
        let leaves_stale_record =
            self.node.profile() == Profile::CloudHsm && self.node.cluster_handle.has_disconnected_nodes();
        if leaves_stale_record || self.extras.is_dry_run {
            return Ok(());
        }

        self.commit_if_possible(|replica| {
            // Another request may already have set a new password, or upgraded the hash.
            let unchanged = replica.user(role, name).filter(|old| old.value.password == verified.password);
            let Some(old) = unchanged else { return Ok((Change::default(), ())) };

            let new = User { password: new_hash.clone(), ..(*old.value).clone() };
            Ok((Change::default().and_user(role, name, Some(old), Some(new.into())), ()))
        })
    }

    /// Resets the count of failed logins after a correct password. Fails if the user was locked or got a new
    /// password in the meantime.
    fn record_success(
        &self,
        attempt: &LoginAttempt<'_>,
        role: Role,
        name: &UserName,
        max_failures: u32,
    ) -> Result<()> {
        let committed = self.node.committed_failures(&self.node.replica.read(), role, name);
        if committed >= max_failures {
            return Err(self.user_locked(&self.node.replica.read(), role, name));
        }
        // Usually there's nothing to reset, so a login needs no commit.
        if committed == 0 && attempt.uncommitted() == 0 {
            return Ok(());
        }

        let _commit_lock = attempt.lock_commits();
        let reset = self.commit_if_possible(|replica| {
            let count = self.node.committed_failures(replica, role, name);
            if count >= max_failures {
                return Err(self.user_locked(replica, role, name));
            }
            if count == 0 {
                return Ok((Change::default(), ()));
            }
            Ok((self.failure_count_change(replica, attempt, role, name, 0)?, ()))
        });

        match reset {
            Ok(()) => attempt.set_uncommitted(0),
            Err(error) if rejects_login(&error) => return Err(error),
            // The login succeeds anyway. That is safe, because a count that stays too high only locks the
            // user earlier.
            Err(error) => {
                tracing::warn!(user = %name, %role, "the count of failed logins can't be reset: {error}");
            }
        }
        Ok(())
    }

    /// Counts a failed login in the cluster's state, or in memory if the commit fails. Returns an error only
    /// if the user was locked, deleted or given a new password in the meantime.
    fn record_failure(
        &self,
        attempt: &LoginAttempt<'_>,
        role: Role,
        name: &UserName,
        max_failures: u32,
    ) -> Result<()> {
        let _commit_lock = attempt.lock_commits();

        // This commit also includes the earlier failures that are counted only in memory.
        let uncommitted = attempt.uncommitted().saturating_add(1);

        let committed = self.commit_if_possible(|replica| {
            let count = self.node.committed_failures(replica, role, name);
            if count >= max_failures {
                return Err(self.user_locked(replica, role, name));
            }
            let count = count.saturating_add(uncommitted);
            Ok((self.failure_count_change(replica, attempt, role, name, count)?, count))
        });

        match committed {
            Ok(failures) => {
                attempt.set_uncommitted(0);
                tracing::warn!(user = %name, %role, failures, "wrong password");
            }
            Err(error) if rejects_login(&error) => return Err(error),
            Err(error) => {
                attempt.set_uncommitted(uncommitted);
                tracing::warn!(user = %name, %role, uncommitted, "wrong password, counted only in memory: {error}");
            }
        }
        Ok(())
    }

    /// Retries the commit of failed logins that are counted only in memory, so that a locked user stays
    /// locked when the node restarts.
    fn retry_uncommitted_failures(&self, role: Role, name: &UserName, epoch: u64) {
        let Some(attempt) = self.node.auth.login_throttle.start_commit(role, name, epoch) else { return };
        let _commit_lock = attempt.lock_commits();
        let uncommitted = attempt.uncommitted();

        let committed = self.commit_if_possible(|replica| {
            let count = self.node.committed_failures(replica, role, name).saturating_add(uncommitted);
            Ok((self.failure_count_change(replica, &attempt, role, name, count)?, ()))
        });

        match committed {
            Ok(()) => attempt.set_uncommitted(0),
            Err(error) => {
                tracing::warn!(user = %name, %role, uncommitted, "the user is locked only in memory: {error}");
            }
        }
    }

    /// Returns the change that sets a user's count of failed logins.
    ///
    /// # Errors
    ///
    /// `CKR_PIN_INCORRECT` if the user was deleted or got a new password after the attempt started.
    fn failure_count_change(
        &self,
        replica: &Replica,
        attempt: &LoginAttempt<'_>,
        role: Role,
        name: &UserName,
        count: u32,
    ) -> Result<Change> {
        let Some(user) = replica.user(role, name).filter(|user| user.value.epoch == attempt.epoch) else {
            return Err(self.wrong_credentials(role, name));
        };

        if replica.profile() != Profile::CloudHsm {
            let updated = User { failures: count, ..(*user.value).clone() };
            return Ok(Change::default().and_user(role, name, Some(user), Some(updated.into())));
        }

        // With the `cloudhsm` profile, each node has its own record of the count. A count of 0 deletes that
        // record.
        let node = self.node.id;
        let old = replica.node_failures(node, role, name);
        let expect = old.map_or(Expect::Absent, |old| Expect::Version(old.version));
        let record = if count > 0 { Some(Record::Failures(count)) } else { None };
        Ok(Change::of(RecordKey::Failures(node, role, name.clone()), expect, record))
    }

    /// Creates the login of an authenticated user. Fails if the user's login epoch is no longer `epoch`.
    fn new_principal(&self, role: Role, name: &UserName, epoch: u64) -> Result<Principal> {
        let earlier_login = self.extras.earlier_login;
        if earlier_login != EarlierLogin::None {
            // The process may have logged out on another machine, and this node may not have that logout yet.
            // The new ticket would then be older than the logout, and the other machines would reject it.
            self.require_no_missed_logout()?;
        }

        // A logout normally waits only for the machines that it knows to accept the ticket. If the process
        // may still hold an earlier ticket, its logout invalidates that one too. Any machine may have issued
        // it, so `None` makes the logout wait for all machines.
        let machine = match earlier_login {
            EarlierLogin::MayHold => None,
            EarlierLogin::None | EarlierLogin::Ended => self.node.cluster_handle.machine(),
        };

        let now = self.node.clock.now();
        Principal::new(&self.node.replica.read(), self.hello, role, name, now, machine)
            .filter(|principal| principal.epoch() == epoch)
            .ok_or_else(|| self.wrong_credentials(role, name))
    }

    fn wrong_credentials(&self, role: Role, name: &UserName) -> Error {
        let user = describe_user(role, name);
        let cluster = self.node.cluster_name();
        Error::new(
            ReturnCode::PIN_INCORRECT,
            format!("wrong user or password for {user} in cluster {cluster}"),
        )
    }

    fn user_locked(&self, replica: &Replica, role: Role, name: &UserName) -> Error {
        let user = describe_user(role, name);
        let cluster = self.node.cluster_name();
        let advice = replica.short_unlock_advice(cluster, role);
        Error::new(
            ReturnCode::PIN_LOCKED,
            format!("{user} is locked after too many wrong passwords in cluster {cluster}: {advice}"),
        )
    }
}

impl Node {
    /// If a logout has invalidated a login, waits until no node accepts the login's ticket. Otherwise a
    /// client could learn of the logout here, and still use the ticket on another node.
    pub(crate) fn wait_for_logout(&self, principal: &Principal) {
        let logout = principal.logout_revision(&self.replica.read());
        if let Some(revision) = logout {
            self.cluster_handle.sync_logout(revision, &principal.origin());
        }
    }
}

/// Returns whether the commit of a failure count has failed because the user was locked, deleted or given a
/// new password. Other errors are failures of the cluster.
fn rejects_login(error: &Error) -> bool {
    matches!(error.code, ReturnCode::PIN_LOCKED | ReturnCode::PIN_INCORRECT)
}

fn second_factor_required(role: Role, name: &UserName) -> Error {
    let message = format!(
        "{role} {name} has a second factor, so a PIN isn't enough: log in with `strongroom login mfa-token-sign`"
    );
    Error::new(ReturnCode::PIN_INCORRECT, message)
}

/// Formats a user's role and name for a message, such as "officer admin".
fn describe_user(role: Role, name: &UserName) -> String {
    let role = if role == Role::Admin { "officer" } else { role.name() };
    format!("{role} {name}")
}
