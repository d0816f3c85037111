//! Steps that commit changes directly, one or several at a time, and `C_InitToken`, which changes nearly
//! everything.

use std::sync::Arc;

use strongroom_model::{Blob, Profile, ReturnCode, Role};
use strongroom_node::Node;
use strongroom_node::state::{Change, ClusterHandle, CommitError, Expect, Record, RecordKey, Revision};
use strongroom_wire::Request;

use super::action::Action;
use super::effects::Effect;
use super::expected_access::ExpectedOperation;
use super::users::{PASSWORDS, named};
use super::view::View;
use super::world::World;
use crate::commit::draft::Draft;
use crate::replication::cluster_handle::NodeClusterHandle;

impl World {
    /// Commits several changes at the same time, some of which conflict.
    pub(super) fn change_users_together(&mut self) -> Result<Action, String> {
        let mut action = Action::new("together", "changes that share a flush");
        let (mut drafts, mut effects) = (Vec::new(), Vec::new());
        let Some(cluster) = self.cluster.take() else { return Ok(action) };
        for _ in 0..2 + self.rng.below(3) {
            let name = self.some_name(Role::CryptoUser);
            let key = RecordKey::User(Role::CryptoUser, name.clone());
            let at = self.rng.below(PASSWORDS.len());
            let record = self.user(Role::CryptoUser, &name, at);
            let (expect, effect) = match cluster.coordinator.read(|state| state.version(&key)) {
                Some(version) => (Expect::Version(version), Effect::UserChanged(Role::CryptoUser, name)),
                None => (Expect::Absent, Effect::UserMade(Role::CryptoUser, name)),
            };
            let change = Change::of(key, expect, Some(record));
            drafts.push(Draft::from_change(change).map_err(|error| error.to_string())?);
            effects.push(effect);
        }
        self.cluster = Some(cluster);
        let was_stale = self.is_stale();
        let Some(cluster) = &self.cluster else { return Ok(action) };
        let outcomes = cluster.coordinator.commit_batch(drafts);
        let mut failed = false;
        for (at, (outcome, effect)) in outcomes.iter().zip(&effects).enumerate() {
            let again = effects[..at].contains(effect);
            match outcome {
                Ok(_) if again => return Err(format!("two changes built on the same record: {effect:?}")),
                Err(CommitError::Conflict) if !again && !was_stale => {
                    return Err(format!("{effect:?} conflicts with nothing"));
                }
                Err(CommitError::Failed(_)) => failed = true,
                Ok(_) => {}
                Err(CommitError::Conflict) => continue,
            }
            action = action.must([effect.clone()]);
        }
        Ok(action.ended(if failed { "failed" } else { "ok" }, self.outcome(!failed)))
    }

    /// Commits a change as a node does.
    pub(super) fn commit_at(
        &mut self,
        node: &Arc<Node>,
        change: Change,
        action: Action,
    ) -> Result<Action, String> {
        let cluster = self.cluster.as_ref().ok_or("there is no cluster")?;
        let link = cluster.coordinator.link(node.id()).ok_or("a node that runs has no link")?;
        let (gets_messages, healthy) = (link.is_reachable(), self.is_healthy(node.id()));
        let cluster_handle = NodeClusterHandle::new(Arc::clone(&cluster.coordinator), link);
        let outcome: Result<Revision, CommitError> = cluster_handle.commit(change);
        let word = match &outcome {
            Ok(_) => "ok".to_owned(),
            Err(CommitError::Conflict) => "conflict".to_owned(),
            Err(CommitError::Failed(error)) => error.code.to_string(),
        };
        if outcome.is_ok() && !gets_messages {
            return Err("a disconnected node had a change committed".to_owned());
        }
        if let (Err(CommitError::Failed(error)), true) = (&outcome, healthy)
            && error.code != ReturnCode::FUNCTION_FAILED
            && self.is_healthy(node.id())
        {
            return Err(format!("{action}: a change failed although all is well: {error}"));
        }
        Ok(action.ended(word, self.outcome(outcome.is_ok())))
    }

    /// Calls `C_InitToken` on a token in use. It deletes all token objects and all users except the officer,
    /// who gets a new password.
    pub(super) fn init_token(&mut self, client: usize, node: &Arc<Node>) -> Result<Action, String> {
        let officer = named("admin");
        let view = View::of(node);
        let known =
            view.user(Role::Admin, &officer).and_then(|user| self.hashes.get(&user.password).copied());
        let Some(at) = known.filter(|_| self.profile == Profile::Standard) else {
            return Ok(Action::new("no login", self.doing.clone()));
        };
        let right = self.rng.chance(700);
        let at = if right { at } else { (at + 1) % PASSWORDS.len() };
        let password = Blob::from(PASSWORDS[at].0.as_bytes());
        let answer =
            self.ask(client, node, None, Request::InitToken { password, label: "again".to_owned() })?;
        let expected_operation = ExpectedOperation::LogIn {
            node: node.id(),
            role: Role::Admin,
            user: &officer,
            hashes: self.hashes_of(at),
        };
        self.judge(&answer, &expected_operation, false)?;
        let action = Action::new("init token", format!("{}, {right}", self.doing));
        let action = action.ended(answer.word(), self.outcome(answer.is_ok()));
        let action = action.anyway([
            Effect::Counted(None, Role::Admin, officer.clone()),
            Effect::Reset(None, Role::Admin, officer.clone()),
        ]);
        // The store's record is used, because the node may not have the change yet.
        let key = RecordKey::User(Role::Admin, officer.clone());
        let stored =
            self.cluster.as_ref().and_then(|cluster| cluster.coordinator.read(|state| state.get(&key)));
        if let Some((_, Record::User(user))) = stored {
            self.hashes.entry(user.password.clone()).or_insert(at);
        }
        let last = answer.late.as_ref().unwrap_or(&answer.view);
        let others = last.users.keys().filter(|(role, name)| (*role, name) != (Role::Admin, &officer));
        let users = others.map(|(role, name)| Effect::UserGone(*role, name.clone()));
        let objects = last.objects.keys().map(|handle| Effect::ObjectGone(*handle));
        let kept = [Effect::UserChanged(Role::Admin, officer.clone()), Effect::PolicyChanged];
        Ok(action.must(kept).must(users).must(objects))
    }
}
