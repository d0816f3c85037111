//! Creates, lists and deletes quorum tokens. A quorum token is the data that approvers sign to allow one
//! operation of one user.

use std::sync::Arc;

use strongroom_crypto::random;
use strongroom_model::{Blob, Error, Handle, Result, ReturnCode, Service, UserName, limits};
use strongroom_wire::{InstanceId, QuorumSettings, QuorumTokenInfo, Response};

use super::data::{self, TokenPart};
use super::verified::VerifiedApproval;
use super::{messages, token};
use crate::access::Caller;
use crate::node::Node;
use crate::state::{Change, CommitError, Expect, QuorumToken, Record, RecordKey, Replica};
use crate::users::permissions::Permission;

/// The maximum number of attempts to delete a disconnected process's tokens. Only conflicts are retried.
const MAX_CLEANUP_ATTEMPTS: usize = 3;

impl Caller<'_> {
    /// Creates a token that the caller can use in the process `instance`, or in any process if `instance` is
    /// [`DETACHED`](super::DETACHED). Returns the data that approvers sign.
    pub(crate) fn create_quorum_token(
        &self,
        service: Service,
        key: Option<Handle>,
        instance: InstanceId,
    ) -> Result<Response> {
        let principal = self.require_login()?;
        self.check_policy_not_stale()?;
        self.check_token_key(service, key)?;

        let created = self.node.clock.now();
        let data = self.new_token_data(service, key, &principal.user, created);

        self.commit(|replica| {
            // The token stores its lifetimes, so that a later `set-timeout` can't revive an expired token.
            let settings = token::settings(replica);
            let token = QuorumToken {
                role: principal.role,
                user: principal.user.clone(),
                instance,
                service,
                key,
                created,
                approved: None,
                seconds_to_approve: settings.generated,
                seconds_to_use: settings.approved,
            };
            check_new_token(replica, &token)?;

            let record = Record::Token(Arc::new(token));
            let change = evict_expired_if_full(replica, created);
            Ok((change.and(RecordKey::Token(token::id(&data)), Expect::Absent, Some(record)), ()))
        })?;
        Ok(Response::Bytes(Blob::from(data)))
    }

    /// Returns the data of a new token. It has one part for each node, and each part has a random nonce.
    fn new_token_data(&self, service: Service, key: Option<Handle>, user: &UserName, time: u64) -> Vec<u8> {
        let (members, _epoch) = self.node.cluster_handle.members();
        let node_count = members.len().max(1);

        let parts = (0..node_count).flat_map(|position| {
            // `id: 0` is a placeholder. `with_mark` overwrites it with a hash that identifies this cluster.
            let part =
                TokenPart { service: service.number(), id: 0, key, nonce: random::bytes(), user, time };
            data::with_mark(part.encode(), position, self.node.serial())
        });
        parts.collect()
    }

    /// Checks the key of a new token. A service for keys needs a key that requires approvals, and the other
    /// services accept no key.
    fn check_token_key(&self, service: Service, key: Option<Handle>) -> Result<()> {
        let message = match key {
            None if !service.is_for_a_key() => return Ok(()),
            None => {
                format!(
                    "a quorum token for {service} needs a key: specify it with `--filter key-reference=...`"
                )
            }
            Some(_) if !service.is_for_a_key() => {
                format!("a quorum token for {service} doesn't take a key: omit the key")
            }
            Some(key) => {
                let object = self.locate(key)?.object;
                // A key has its own quorum values, so the cluster's settings are ignored, and the defaults
                // can stand in for them.
                if token::required_approvals(&QuorumSettings::default(), service, Some(&object)) > 1 {
                    return Ok(());
                }
                format!("key {key} has no quorum value for {service}, so it needs no token")
            }
        };
        Err(Error::new(ReturnCode::ARGUMENTS_BAD, message))
    }

    /// Lists the caller's unexpired tokens. A caller who may manage all tokens also gets those of other
    /// users.
    pub(crate) fn list_quorum_tokens(&self) -> Result<Response> {
        let principal = self.require_login()?;
        let now = self.node.clock.now();
        let replica = self.node.replica.read();

        let lists_all = self.may(Permission::ManageAllTokens);
        let mut tokens: Vec<_> = replica
            .tokens()
            .map(|(_, record)| &record.value)
            .filter(|token| lists_all || token.is_requested_by(principal.role, &principal.user))
            .filter(|token| token.expires() > now)
            .map(|token| self.token_info(&replica, token, now))
            .collect();

        tokens.sort_by(|left, right| sort_key(left).cmp(&sort_key(right)));
        Ok(Response::QuorumTokens(tokens))
    }

    /// Describes a token that hasn't expired at the time `now`.
    fn token_info(&self, replica: &Replica, token: &QuorumToken, now: u64) -> QuorumTokenInfo {
        let required = self.required_approvals(replica, token);
        QuorumTokenInfo {
            user: token.user.clone(),
            role: token.role,
            service: token.service,
            key: token.key,
            required,
            // Signatures aren't stored, so the node knows only whether a token had enough of them.
            approvals: if token.approved.is_some() { required } else { 0 },
            seconds_left: u32::try_from(token.expires() - now).unwrap_or(u32::MAX),
        }
    }

    /// Deletes the caller's tokens, or the tokens of all users if `all` is `true`.
    pub(crate) fn delete_quorum_tokens(&self, all: bool) -> Result<Response> {
        let principal = self.require_login()?;

        self.commit(|replica| {
            let change = Change::default().and_delete_tokens(replica, |token| {
                all || token.is_requested_by(principal.role, &principal.user)
            });
            Ok((change, ()))
        })?;
        Ok(Response::Done)
    }

    /// After a failed request, records the time of approval in each token that had enough approvals. From
    /// that time, the user has [`QuorumToken::seconds_to_use`] to retry the operation.
    pub(crate) fn record_approval_times(&self) {
        if self.principal.is_none() {
            return;
        }

        if let Err(error) = self.commit(|replica| Ok((self.approval_times_change(replica), ()))) {
            tracing::debug!("the time of an approval wasn't stored: {error}");
        }
    }

    /// Returns the change that marks the request's newly approved tokens as approved.
    fn approval_times_change(&self, replica: &Replica) -> Change {
        let mut change = Change::default();
        for approval in self.approvals.iter() {
            let Some(id) = approval.token else { continue };
            let Some(record) = replica.token(&id) else { continue };

            // A token is skipped if it already has a time of approval. That includes a token that occurs
            // twice in the request, because a change can write a record only once.
            let key = RecordKey::Token(id);
            let is_recorded =
                record.value.approved.is_some() || change.writes.iter().any(|write| write.key == key);
            if is_recorded || !self.reaches_quorum(replica, &record.value, approval) {
                continue;
            }

            let approved = QuorumToken { approved: Some(self.node.clock.now()), ..(*record.value).clone() };
            change =
                change.and(key, Expect::Version(record.version), Some(Record::Token(Arc::new(approved))));
        }
        change
    }

    /// Returns whether a token needs approvals, the caller can use the token, and `approval` has enough
    /// signatures.
    fn reaches_quorum(&self, replica: &Replica, token: &QuorumToken, approval: &VerifiedApproval) -> bool {
        let required = self.required_approvals(replica, token);
        let Ok(record) = self.usable_token(replica, approval, token.service, token.key) else { return false };
        required > 1 && self.check_signers(replica, record, approval, required).is_ok()
    }

    fn required_approvals(&self, replica: &Replica, token: &QuorumToken) -> u8 {
        let key = self.token_key(replica, token);
        token::required_approvals(&token::settings(replica), token.service, key.as_deref())
    }
}

impl Node {
    /// Deletes the tokens of a process that has closed its last connection, because a token is valid only
    /// while its process is connected. A failure is ignored, since the tokens expire anyway.
    pub(crate) fn delete_process_tokens(&self, instance: InstanceId) {
        for _ in 0..MAX_CLEANUP_ATTEMPTS {
            let change = Change::default()
                .and_delete_tokens(&self.replica.read(), |token| token.is_bound_to(instance));
            if change.writes.is_empty() {
                return;
            }

            let has_conflict = matches!(self.cluster_handle.commit(change), Err(CommitError::Conflict));
            if !has_conflict {
                return;
            }
        }
    }
}

/// Checks the limits on unexpired tokens. The cluster has a maximum number of tokens, and a user can have
/// only one [exclusive](QuorumToken::is_exclusive) token for each service.
fn check_new_token(replica: &Replica, new: &QuorumToken) -> Result<()> {
    let tokens = replica.tokens().map(|(_, record)| &record.value);

    let mut live_count = 0;
    for token in tokens.filter(|token| token.expires() > new.created) {
        let is_duplicate = token.is_requested_by(new.role, &new.user) && token.service == new.service;
        if is_duplicate && token.is_exclusive() && new.is_exclusive() {
            return Err(messages::second_token(&new.user, new.service));
        }
        live_count += 1;
    }

    if live_count >= limits::MAX_QUORUM_TOKENS {
        let message = format!(
            "the cluster has reached its limit of {live_count} quorum tokens: delete some, or wait until they expire"
        );
        return Err(Error::new(ReturnCode::DEVICE_MEMORY, message));
    }
    Ok(())
}

/// Returns the change that evicts the expired tokens. The change is empty unless the cluster is at its limit:
/// expired tokens are kept as long as possible, so that an attempt to use one is reported as expired.
fn evict_expired_if_full(replica: &Replica, now: u64) -> Change {
    if replica.tokens().count() < limits::MAX_QUORUM_TOKENS {
        return Change::default();
    }
    Change::default().and_delete_tokens(replica, |token| token.expires() <= now)
}

fn sort_key(info: &QuorumTokenInfo) -> (Service, &UserName, Option<Handle>, u32) {
    (info.service, &info.user, info.key, info.seconds_left)
}
