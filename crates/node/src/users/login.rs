//! Login and logout.

use strongroom_crypto::{ApproverKey, password};
use strongroom_model::{
    AttributeType as A, Error, Handle, Profile, Result, ReturnCode, Role, UserName, limits,
};
use strongroom_wire::{ChallengeKind, EarlierLogin, Login, Response, SignedChallenge};

use super::login_throttle::LoginAttempt;
use crate::access::Caller;
use crate::keys::key_access::KeyRole;
use crate::node::{Node, PasswordLimits};
use crate::state::{Change, Expect, Record, RecordKey, Replica, Revision, Revocation, User};
use crate::users::ticket::Principal;

/// How long a token in SoftHSM's place remembers a logout. Its daemon reads all records at each of its many
/// starts, and only a process that has had the PIN has a ticket.
const SOFTHSM_REVOCATION_SECONDS: u64 = 60;

impl Caller<'_> {
    /// Logs a user in with a password.
    pub(crate) fn login(&self, login: &Login) -> Result<Principal> {
        let name = self.login_name(login.role, login.user.as_ref())?;
        let epoch = self.authenticate(login.role, &name, &login.password, None)?;
        self.principal_of(login.role, &name, epoch)
    }

    /// Logs a user in with a password and a second factor. The signatures are ignored if the user has no second factor.
    pub(crate) fn login_with_key(&self, login: &Login, signed: &[SignedChallenge]) -> Result<Principal> {
        let name = self.login_name(login.role, login.user.as_ref())?;
        let epoch = self.authenticate(login.role, &name, &login.password, Some(signed))?;
        self.principal_of(login.role, &name, epoch)
    }

    /// Returns the caller with a new expiry, for a new ticket.
    pub(crate) fn renew(&self) -> Result<Principal> {
        let principal = self.principal.ok_or(ReturnCode::USER_NOT_LOGGED_IN)?;
        let renewed = principal.renewed(&self.node.replica.read(), self.hello, self.node.clock.now());
        renewed.ok_or_else(|| {
            // The login has ended since the node checked it.
            self.node.wait_for_logout(principal);
            ReturnCode::USER_NOT_LOGGED_IN.into()
        })
    }

    pub(crate) fn logout(&self) -> Result<()> {
        let principal = self.principal.ok_or(ReturnCode::USER_NOT_LOGGED_IN)?;
        let instance = self.session.instance;
        let seconds =
            if self.node.is_softhsm_mode() { SOFTHSM_REVOCATION_SECONDS } else { limits::TICKET_SECONDS };
        let expires = self.node.clock.now() + seconds;
        self.commit(|replica| {
            let record = Record::Revocation(Revocation { expires });
            let change = Change::of(RecordKey::Revocation(instance), Expect::Anything, Some(record));
            Ok((change.without_tokens(replica, |token| token.ends_with(instance)), ()))
        })?;
        self.node.cluster_handle.settle_logout(Revision::MAX, &principal.origin());
        Ok(())
    }

    /// Returns the user who logs in: the one that the PIN names, else the first officer or the default crypto user.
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
        if info.initialized {
            Ok(UserName::first_officer())
        } else {
            Err(Error::new(
                ReturnCode::USER_PIN_NOT_INITIALIZED,
                "the token isn't initialized: run `strongroom cluster activate`, or call C_InitToken",
            ))
        }
    }

    /// Checks the caller's password for one use of a key with `CKA_ALWAYS_AUTHENTICATE` (PKCS#11 3.2 sections 4.10 and 5.6.8).
    ///
    /// # Errors
    ///
    /// `CKR_USER_NOT_LOGGED_IN`, `CKR_OPERATION_NOT_INITIALIZED` for a key without that attribute, and those of a login.
    pub(crate) fn confirm(&self, key: Handle, password: &[u8]) -> Result<Response> {
        let principal = self.principal.ok_or(ReturnCode::USER_NOT_LOGGED_IN)?;
        let located = self.locate(key).map_err(|error| KeyRole::Key.map_missing_key(error))?;
        if !located.object.is(A::ALWAYS_AUTHENTICATE) {
            let message = "the key doesn't have CKA_ALWAYS_AUTHENTICATE, so it needs no login for each use";
            return Err(Error::new(ReturnCode::OPERATION_NOT_INITIALIZED, message));
        }
        let epoch = self.authenticate(principal.role, &principal.user, password, None)?;
        if epoch != principal.epoch() {
            return Err(ReturnCode::USER_NOT_LOGGED_IN.into());
        }
        self.process_group.confirm(self.session, key);
        Ok(Response::Done)
    }

    /// Checks a password, and the signed challenge if the user has a second factor. Returns the user's epoch. For an unknown
    /// user and for a wrong signature it takes the same time as for a wrong password, and returns the same error.
    pub(super) fn authenticate(
        &self,
        role: Role,
        name: &UserName,
        given: &[u8],
        signed: Option<&[SignedChallenge]>,
    ) -> Result<u64> {
        if let Some(host) = self.node.token_host.get() {
            host.unlock(role, given)?;
        }

        let (user, limit) = {
            let replica = self.node.replica.read();
            (replica.user(role, name).cloned(), PasswordLimits::of(replica.profile_settings()).failures)
        };
        let Some(user) = user.map(|user| user.value) else {
            password::verify_dummy(given, self.node.hash_cost);
            return Err(self.incorrect(role, name));
        };
        // This reveals nothing, since anybody can list the users with a second factor. It doesn't count as a failed login.
        if user.mfa && signed.is_none() {
            return Err(Error::new(
                ReturnCode::PIN_INCORRECT,
                format!(
                    "{role} {name} has a second factor, so a PIN isn't enough: log in with `strongroom login mfa-token-sign`"
                ),
            ));
        }
        let is_right = || {
            let right_password = password::verify(given, &user.password, self.node.hash_cost);
            right_password & (!user.mfa || self.answers(role, name, &user, signed.unwrap_or_default()))
        };
        if user.never_locks || self.node.is_softhsm_mode() {
            return if is_right() { Ok(user.epoch) } else { Err(self.incorrect(role, name)) };
        }
        let recorded = || self.node.recorded_failures(&self.node.replica.read(), role, name);
        let attempt = self.node.auth.login_throttle.begin(role, name, user.epoch, limit, recorded);
        let Some(attempt) = attempt else {
            self.commit_count(role, name, user.epoch);
            return Err(locked(&self.node.replica.read(), self.node.cluster_name(), role, name));
        };
        if is_right() {
            self.record_success(&attempt, role, name, limit)?;
            // The next login tries again.
            if let Err(error) = self.rehash(role, name, &user, given) {
                tracing::warn!(user = %name, %role, "the fast password hash can't be replaced yet: {error}");
            }
            Ok(user.epoch)
        } else {
            self.record_failure(&attempt, role, name, limit)?;
            Err(self.incorrect(role, name))
        }
    }

    fn answers(&self, role: Role, name: &UserName, user: &User, signed: &[SignedChallenge]) -> bool {
        let key = user.public_key.as_ref().map(|key| ApproverKey::from_spki(key));
        let Some(Ok(key)) = key else { return false };
        self.verify_challenge(ChallengeKind::Login, role, name, &key, signed).is_ok()
    }

    /// Replaces a hash that is cheaper than this node's, such as one from the backup of a temporary cluster. The epoch stays, so the
    /// user's logins go on.
    fn rehash(&self, role: Role, name: &UserName, verified: &User, given: &[u8]) -> Result<()> {
        let Some(password) = password::rehash(given, &verified.password, self.node.hash_cost)? else {
            return Ok(());
        };
        // Under `cloudhsm`, a node that misses the change would have a stale record until an officer replicates the user.
        let leaves_stale_record =
            self.node.profile() == Profile::CloudHsm && self.node.cluster_handle.has_disconnected_nodes();
        if leaves_stale_record || self.extras.is_rehearsal {
            return Ok(());
        }
        self.commit_if_possible(|replica| {
            // Another request may have set a password, or replaced the hash already.
            let old = replica.user(role, name).filter(|old| old.value.password == verified.password);
            let change = old.map(|old| {
                let new = User { password: password.clone(), ..(*old.value).clone() };
                Change::default().and_user(role, name, Some(old), Some(new.into()))
            });
            Ok((change.unwrap_or_default(), ()))
        })
    }

    /// Resets the failed logins after a right password, unless the user was locked in the meantime.
    fn record_success(
        &self,
        attempt: &LoginAttempt<'_>,
        role: Role,
        name: &UserName,
        limit: u32,
    ) -> Result<()> {
        let recorded = self.node.recorded_failures(&self.node.replica.read(), role, name);
        if recorded >= limit {
            return Err(locked(&self.node.replica.read(), self.node.cluster_name(), role, name));
        }
        if recorded == 0 && attempt.uncommitted() == 0 {
            return Ok(());
        }
        let _commits = attempt.lock_commits();
        let reset = self.commit_if_possible(|replica| {
            let count = self.node.recorded_failures(replica, role, name);
            if count >= limit {
                return Err(locked(replica, self.node.cluster_name(), role, name));
            }
            let change = if count == 0 {
                Some(Change::default())
            } else {
                self.counted(replica, attempt, role, name, 0)
            };
            Ok((change.ok_or_else(|| self.incorrect(role, name))?, ()))
        });
        match reset {
            Ok(()) => attempt.set_uncommitted(0),
            Err(error) if matches!(error.code, ReturnCode::PIN_LOCKED | ReturnCode::PIN_INCORRECT) => {
                return Err(error);
            }
            // A count that is too high only locks the user earlier.
            Err(error) => {
                tracing::warn!(user = %name, %role, "the count of failed logins can't be reset: {error}")
            }
        }
        Ok(())
    }

    /// Counts a wrong password in the cluster's state, or in memory if that fails.
    fn record_failure(
        &self,
        attempt: &LoginAttempt<'_>,
        role: Role,
        name: &UserName,
        limit: u32,
    ) -> Result<()> {
        let _commits = attempt.lock_commits();
        let uncommitted = attempt.uncommitted().saturating_add(1);
        let counted = self.commit_if_possible(|replica| {
            let count = self.node.recorded_failures(replica, role, name);
            if count >= limit {
                return Err(locked(replica, self.node.cluster_name(), role, name));
            }
            let count = count.saturating_add(uncommitted);
            let change = self.counted(replica, attempt, role, name, count);
            Ok((change.ok_or_else(|| self.incorrect(role, name))?, count))
        });
        match counted {
            Ok(failures) => {
                attempt.set_uncommitted(0);
                tracing::warn!(user = %name, %role, failures, "wrong password");
                Ok(())
            }
            Err(error) if matches!(error.code, ReturnCode::PIN_LOCKED | ReturnCode::PIN_INCORRECT) => {
                Err(error)
            }
            Err(error) => {
                attempt.set_uncommitted(uncommitted);
                tracing::warn!(user = %name, %role, uncommitted, "wrong password, counted only in memory: {error}");
                Ok(())
            }
        }
    }

    /// Tries again to commit wrong passwords that are counted only in memory, so that a locked user stays locked when the node
    /// restarts.
    fn commit_count(&self, role: Role, name: &UserName, epoch: u64) {
        let Some(attempt) = self.node.auth.login_throttle.begin_commit(role, name, epoch) else { return };
        let _commits = attempt.lock_commits();
        let uncommitted = attempt.uncommitted();
        let committed = self.commit_if_possible(|replica| {
            let count = self.node.recorded_failures(replica, role, name).saturating_add(uncommitted);
            let change = self.counted(replica, &attempt, role, name, count);
            Ok((change.ok_or_else(|| self.incorrect(role, name))?, ()))
        });
        match committed {
            Ok(()) => attempt.set_uncommitted(0),
            Err(error) => {
                tracing::warn!(user = %name, %role, uncommitted, "the user is locked only in memory: {error}")
            }
        }
    }

    /// Returns the change that sets a user's count of failed logins; `None` if the user has got another password.
    fn counted(
        &self,
        replica: &Replica,
        attempt: &LoginAttempt<'_>,
        role: Role,
        name: &UserName,
        count: u32,
    ) -> Option<Change> {
        let user = replica.user(role, name).filter(|user| user.value.epoch == attempt.epoch)?;
        if replica.profile() != Profile::CloudHsm {
            let counted = User { failures: count, ..(*user.value).clone() };
            return Some(Change::default().and_user(role, name, Some(user), Some(counted.into())));
        }
        let node = self.node.id;
        let old = replica.node_failures(node, role, name);
        let expect = old.map_or(Expect::Absent, |old| Expect::Version(old.version));
        let record = (count > 0).then_some(Record::Failures(count));
        Some(Change::of(RecordKey::Failures(node, role, name.clone()), expect, record))
    }

    fn principal_of(&self, role: Role, name: &UserName, epoch: u64) -> Result<Principal> {
        let earlier = self.extras.earlier_login;
        if earlier != EarlierLogin::None {
            // A ticket with a revision before the last logout would be void on all other machines.
            self.require_logouts()?;
        }
        // The logout also ends the earlier ticket, which may come from any machine.
        let machine = self.node.cluster_handle.machine().filter(|_| earlier != EarlierLogin::MayHold);
        let now = self.node.clock.now();
        Principal::new(&self.node.replica.read(), self.hello, role, name, now, machine)
            .filter(|principal| principal.epoch() == epoch)
            .ok_or_else(|| self.incorrect(role, name))
    }

    fn incorrect(&self, role: Role, name: &UserName) -> Error {
        let message = format!(
            "wrong user or password for {} in cluster {}",
            titled(role, name),
            self.node.cluster_name()
        );
        Error::new(ReturnCode::PIN_INCORRECT, message)
    }
}

impl Node {
    /// If a logout has ended a login, waits until no node serves its ticket any more. Only then may an answer reveal the logout.
    pub(crate) fn wait_for_logout(&self, principal: &Principal) {
        let logout = principal.logout_revision(&self.replica.read());
        if let Some(revision) = logout {
            self.cluster_handle.settle_logout(revision, &principal.origin());
        }
    }
}

fn locked(replica: &Replica, cluster: &str, role: Role, name: &UserName) -> Error {
    let advice = replica.unlock_commands(cluster, role, "");
    let user = titled(role, name);
    Error::new(
        ReturnCode::PIN_LOCKED,
        format!("{user} is locked after too many wrong passwords in cluster {cluster}: {advice}"),
    )
}

/// Returns words such as "officer admin".
fn titled(role: Role, name: &UserName) -> String {
    let role = if role == Role::Admin { "officer" } else { role.name() };
    format!("{role} {name}")
}
