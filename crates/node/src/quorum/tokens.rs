//! Creates, lists and deletes quorum tokens.

use std::sync::Arc;

use strongroom_crypto::random;
use strongroom_model::{Blob, Error, Handle, Result, ReturnCode, Service, limits};
use strongroom_wire::{InstanceId, QuorumTokenInfo, Response};

use super::data::{self, TokenPart};
use super::{messages, token};
use crate::access::Caller;
use crate::node::Node;
use crate::state::{Change, CommitError, Expect, QuorumToken, Record, RecordKey, Replica, Versioned};
use crate::users::permissions::Permission;

impl Caller<'_> {
    /// Creates a token for the caller in a process, or a [detached](super::DETACHED) one.
    pub(crate) fn create_quorum_token(
        &self,
        service: Service,
        key: Option<Handle>,
        instance: InstanceId,
    ) -> Result<Response> {
        let principal = self.principal.ok_or(ReturnCode::USER_NOT_LOGGED_IN)?;
        self.check_policy_not_stale()?;
        self.check_key(service, key)?;
        let created = self.node.clock.now();
        let parts = self.node.cluster_handle.members().0.len().max(1);
        let data: Vec<u8> = (0..parts)
            .flat_map(|position| {
                let user = &principal.user;
                let part = TokenPart {
                    service: service.number(),
                    id: 0,
                    key,
                    nonce: random::bytes(),
                    user,
                    time: created,
                };
                data::with_mark(part.encode(), position, self.node.serial())
            })
            .collect();

        self.commit(|replica| {
            // The token keeps these lifetimes, so that `set-timeout` can't revive it.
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
            let change = make_room(replica, &token)?;
            let record = Record::Token(Arc::new(token));
            Ok((change.and(RecordKey::Token(token::id(&data)), Expect::Absent, Some(record)), ()))
        })?;
        Ok(Response::Bytes(Blob::from(data)))
    }

    /// Lists the tokens that haven't expired: the caller's own, or all if it may manage them.
    pub(crate) fn list_quorum_tokens(&self) -> Result<Response> {
        let principal = self.principal.ok_or(ReturnCode::USER_NOT_LOGGED_IN)?;
        let now = self.node.clock.now();
        let replica = self.node.replica.read();
        let settings = token::settings(&replica);
        let mut tokens: Vec<QuorumTokenInfo> = replica
            .tokens()
            .map(|(_, record)| &record.value)
            .filter(|token| {
                self.may(Permission::ManageAllTokens)
                    || (token.role, &token.user) == (principal.role, &principal.user)
            })
            .filter_map(|token| {
                let left = token.expires().checked_sub(now).filter(|left| *left > 0)?;
                let object = token.key.and_then(|key| self.find_object(&replica, key));
                let required = token::needed(&settings, token.service, object.as_deref());
                Some(QuorumTokenInfo {
                    user: token.user.clone(),
                    role: token.role,
                    service: token.service,
                    key: token.key,
                    required,
                    approvals: if token.approved.is_some() { required } else { 0 },
                    seconds_left: u32::try_from(left).unwrap_or(u32::MAX),
                })
            })
            .collect();
        tokens.sort_by(|one, other| {
            (one.service, &one.user, one.key, one.seconds_left).cmp(&(
                other.service,
                &other.user,
                other.key,
                other.seconds_left,
            ))
        });
        Ok(Response::QuorumTokens(tokens))
    }

    pub(crate) fn delete_quorum_tokens(&self, all: bool) -> Result<Response> {
        let principal = self.principal.ok_or(ReturnCode::USER_NOT_LOGGED_IN)?;
        self.commit(|replica| {
            let change = Change::default().without_tokens(replica, |token| {
                all || (token.role, &token.user) == (principal.role, &principal.user)
            });
            Ok((change, ()))
        })?;
        Ok(Response::Done)
    }

    /// Notes when the approved tokens of a failed request were approved. From then on their second lifetime counts.
    pub(crate) fn record_approval_times(&self) {
        if self.principal.is_none() {
            return;
        }
        let kept = self.commit(|replica| {
            let settings = token::settings(replica);
            let mut change = Change::default();
            for approval in self.approvals.iter() {
                let Some(id) = approval.token else { continue };
                let written = change.writes.iter().any(|write| write.key == RecordKey::Token(id));
                let unapproved = |record: &&Versioned<Arc<QuorumToken>>| record.value.approved.is_none();
                let Some(record) = replica.token(&id).filter(unapproved).filter(|_| !written) else {
                    continue;
                };
                let QuorumToken { service, key, .. } = *record.value;
                let object = key.and_then(|key| self.find_object(replica, key));
                let needed = token::needed(&settings, service, object.as_deref());
                let token = self.usable_token(replica, approval, service, key);
                let is_approved = |token| self.count_approvals(replica, token, approval, needed).is_ok();
                if needed > 1 && token.is_ok_and(is_approved) {
                    let token =
                        QuorumToken { approved: Some(self.node.clock.now()), ..(*record.value).clone() };
                    let record = (Expect::Version(record.version), Record::Token(Arc::new(token)));
                    change = change.and(RecordKey::Token(id), record.0, Some(record.1));
                }
            }
            Ok((change, ()))
        });
        if let Err(error) = kept {
            tracing::debug!("the time of an approval wasn't stored: {error}");
        }
    }

    fn check_key(&self, service: Service, key: Option<Handle>) -> Result<()> {
        let bad = |why: String| Err(Error::new(ReturnCode::ARGUMENTS_BAD, why));
        match (service.is_for_a_key(), key) {
            (false, None) => Ok(()),
            (false, Some(_)) => {
                bad(format!("a quorum token for {service} can't name a key: leave the key out"))
            }
            (true, None) => bad(format!(
                "a quorum token for {service} needs a key: name it with `--filter key-reference=...`"
            )),
            (true, Some(key)) => {
                let object = self.locate(key)?.object;
                if token::needed(&Default::default(), service, Some(&object)) > 1 {
                    Ok(())
                } else {
                    bad(format!("key {key} has no quorum value for {service}, so it needs no token"))
                }
            }
        }
    }
}

impl Node {
    /// Deletes the tokens of a process that has closed its last connection, because a token is valid for one connection
    /// only. If this fails, they expire.
    pub(crate) fn delete_process_tokens(&self, instance: InstanceId) {
        for _ in 0..3 {
            let change = {
                let replica = self.replica.read();
                Change::default().without_tokens(&replica, |token| token.ends_with(instance))
            };
            if change.writes.is_empty()
                || !matches!(self.cluster_handle.commit(change), Err(CommitError::Conflict))
            {
                return;
            }
        }
    }
}

/// Checks that a cluster can have a new token, and returns the change that evicts expired ones. They stay
/// until the cluster is at its limit, so that their users learn that they have expired.
fn make_room(replica: &Replica, new: &QuorumToken) -> Result<Change> {
    let is_expired = |token: &QuorumToken| token.expires() <= new.created;

    let mut live = 0;
    for other in replica.tokens().map(|(_, other)| &other.value).filter(|other| !is_expired(other)) {
        let is_same = (other.role, &other.user, other.service) == (new.role, &new.user, new.service);
        if is_same && other.is_exclusive() && new.is_exclusive() {
            return Err(messages::second_token(&new.user, new.service));
        }
        live += 1;
    }
    if live >= limits::MAX_QUORUM_TOKENS {
        return Err(Error::new(
            ReturnCode::DEVICE_MEMORY,
            format!(
                "the cluster has reached its limit of {live} quorum tokens: delete some, or wait until they expire"
            ),
        ));
    }

    let is_full = replica.tokens().count() >= limits::MAX_QUORUM_TOKENS;
    Ok(Change::default().without_tokens(replica, |token| is_full && is_expired(token)))
}
