//! Steps that create, use, share, change, copy and destroy keys.

use std::sync::Arc;

use strongroom_model::{
    AttributeType as A, Attributes, Blob, Handle, KeyAcl, Mechanism, MechanismType, NodeId, ObjectLocation,
    Profile, Role,
};
use strongroom_node::Node;
use strongroom_wire::{Extras, Operation, Request, Response};

use super::action::Action;
use super::client::{Login, ObservedReply};
use super::effects::Effect;
use super::expected_access::ExpectedOperation;
use super::sessions::SessionKey;
use super::view::View;
use super::world::World;

impl World {
    pub(super) fn make_key(&mut self, client: usize, node: &Arc<Node>) -> Result<Action, String> {
        let token = self.rng.chance(650);
        let terms = if token && self.rng.chance(300) { self.terms() } else { KeyAcl::default() };
        self.make_key_under(client, node, token, terms)
    }

    pub(super) fn make_key_under(
        &mut self,
        client: usize,
        node: &Arc<Node>,
        token: bool,
        terms: KeyAcl,
    ) -> Result<Action, String> {
        // Without a login, a session key is public unless its template says otherwise.
        let template = Attributes::new()
            .with(A::TOKEN, token)
            .with(A::PRIVATE, true)
            .with(A::VALUE_LEN, 16)
            .with(A::SIGN, true)
            .with(A::LABEL, b"sim".as_slice());
        let mechanism = Mechanism::plain(MechanismType::GENERIC_SECRET_KEY_GEN);
        let extras = Extras { acl: terms.clone(), ..Extras::default() };
        let request = Request::GenerateKey { mechanism, template };
        let answer = self.ask(client, node, Some(extras), request)?;
        let available = !token || self.is_available(client, &answer);
        let sure =
            (answer.healthy || !token && self.is_connected(node.id())) && available && terms.is_empty();
        self.judge(&answer, &ExpectedOperation::Make, sure)?;
        let (kind, word) = (if token { "token key" } else { "session key" }, answer.word());
        let action =
            Action::new(kind, format!("{} makes one", self.doing)).ended(word, self.outcome(answer.is_ok()));
        let (who, here) = (answer.who.clone(), node.id());
        let handle = match answer.response() {
            Some(Response::Object(info)) => Some(info.handle),
            Some(other) => return Err(format!("a key was asked for, and {other:?} came")),
            None => None,
        };
        let Some(handle) = handle else {
            return Ok(if token { action.must([Effect::ObjectMade(None)]) } else { action });
        };
        if (handle.location() == ObjectLocation::Cluster) != token {
            return Err(format!("{handle} isn't the handle of a {kind}"));
        }
        self.made(client, here, handle, who, action)
    }

    /// Records a new token or session object.
    fn made(
        &mut self,
        client: usize,
        here: NodeId,
        handle: Handle,
        who: Option<Login>,
        action: Action,
    ) -> Result<Action, String> {
        if !self.handles.insert(handle) {
            return Err(format!("handle {handle} was given out twice"));
        }
        if handle.location() == ObjectLocation::Cluster {
            return Ok(action.must([Effect::ObjectMade(Some(handle))]));
        }
        if handle.location() != ObjectLocation::Node(here) {
            return Err(format!("handle {handle} leads to another node"));
        }
        let instance = self.clients[client].instance();
        let owner = who.map(|login| login.user).ok_or("nobody made a key")?;
        // A disconnected node may later get an earlier logout, which ends the client's objects there.
        let doomed = !self.is_connected(here) || self.is_stale();
        let session = self.session;
        self.session_keys.push(SessionKey { handle, node: here, instance, session, owner, doomed });
        Ok(action)
    }

    pub(super) fn use_key(&mut self, client: usize, node: &Arc<Node>) -> Result<Action, String> {
        let Some(handle) = self.some_key(client, node) else { return Ok(self.nothing_there()) };
        let mechanism = Mechanism::plain(MechanismType::SHA256_HMAC);
        let operation = Operation { key: handle, mechanism, data: Blob::from(*b"data") };
        let answer = self.ask(client, node, None, Request::Sign { operation, digested: false })?;
        self.judge_key(client, &answer, handle, &ExpectedOperation::Use(handle, 0), true)?;
        Ok(self.concluded("signature", &answer, handle))
    }

    pub(super) fn relabel(&mut self, client: usize, node: &Arc<Node>) -> Result<Action, String> {
        let Some(handle) = self.some_key(client, node) else { return Ok(self.nothing_there()) };
        let label = self.rng.next().to_string();
        let template = Attributes::new().with(A::LABEL, label.as_bytes());
        let answer = self.ask(client, node, None, Request::SetAttributes { handle, template })?;
        let sure = self.profile != Profile::CloudHsm;
        self.judge_key(client, &answer, handle, &ExpectedOperation::Manage(handle, 0), sure)?;
        let action = self.concluded("label", &answer, handle);
        Ok(if handle.location() == ObjectLocation::Cluster {
            action.must([Effect::ObjectChanged(handle)])
        } else {
            action
        })
    }

    pub(super) fn share(&mut self, client: usize, node: &Arc<Node>) -> Result<Action, String> {
        let Some(handle) = self.some_key(client, node) else { return Ok(self.nothing_there()) };
        let (user, shared) = (self.some_name(Role::CryptoUser), self.rng.chance(600));
        let request = Request::Share { handle, user: user.clone(), shared };
        let answer = self.ask(client, node, None, request)?;
        let expected_operation = if shared {
            ExpectedOperation::ShareWith(handle, &user, 0)
        } else {
            ExpectedOperation::Manage(handle, 0)
        };
        let shares = |view: &View| {
            view.objects.get(&handle).is_some_and(|(_, object)| object.acl.share_with.contains(&user))
        };
        let sure = shares(&answer.view) != shared && self.is_available(client, &answer);
        let sure = sure && handle.location() == ObjectLocation::Cluster && !guarded(&answer.view, handle);
        if handle.location() == ObjectLocation::Cluster {
            self.judge(&answer, &expected_operation, answer.healthy && sure)?;
        } else if answer.is_ok() {
            return Err("a session key was shared".to_owned());
        }
        let kind = if shared { "share" } else { "unshare" };
        Ok(self.concluded(kind, &answer, handle).must([Effect::ObjectChanged(handle)]))
    }

    pub(super) fn destroy(&mut self, client: usize, node: &Arc<Node>) -> Result<Action, String> {
        let Some(handle) = self.some_key(client, node) else { return Ok(self.nothing_there()) };
        let old = self.record(handle);
        let answer = self.ask(client, node, None, Request::Destroy { handle })?;
        self.judge_key(client, &answer, handle, &ExpectedOperation::Manage(handle, usize::MAX), true)?;
        let action = self.concluded("destruction", &answer, handle);
        if handle.location() != ObjectLocation::Cluster {
            if answer.is_ok() {
                self.session_keys.retain(|key| key.handle != handle);
            }
            return Ok(action);
        }
        if answer.is_ok() {
            self.last_deleted = old;
        }
        Ok(action.must([Effect::ObjectGone(handle)]))
    }

    pub(super) fn persist(&mut self, client: usize, node: &Arc<Node>) -> Result<Action, String> {
        let keys: Vec<_> = self.session_keys.iter().map(|key| key.handle).collect();
        let Some(handle) = self.rng.pick(&keys).copied() else { return Ok(self.nothing_there()) };
        let answer = self.ask(client, node, None, Request::Persist { handle })?;
        self.judge_key(client, &answer, handle, &ExpectedOperation::Manage(handle, 0), false)?;
        let action = self.concluded("persist", &answer, handle);
        let Some(Response::Object(info)) = answer.response() else {
            return Ok(action.must([Effect::ObjectMade(None)]));
        };
        self.session_keys.retain(|key| key.handle != handle);
        if info.handle.location() != ObjectLocation::Cluster {
            return Err("a key that was persisted is a session key".to_owned());
        }
        self.made(client, node.id(), info.handle, None, action)
    }

    pub(super) fn copy(&mut self, client: usize, node: &Arc<Node>) -> Result<Action, String> {
        let Some(handle) = self.some_key(client, node) else { return Ok(self.nothing_there()) };
        let answer = self.ask(client, node, None, Request::Copy { handle, template: Attributes::new() })?;
        self.judge_key(client, &answer, handle, &ExpectedOperation::Manage(handle, usize::MAX), true)?;
        let action = self.concluded("copy", &answer, handle);
        if answer.is_ok() && answer.views().all(|view| guarded(view, handle)) {
            return Err("a key that is guarded by a quorum was copied".to_owned());
        }
        let who = answer.who.clone();
        match answer.response() {
            Some(Response::Object(info)) => self.made(client, node.id(), info.handle, who, action),
            Some(other) => Err(format!("a copy was asked for, and {other:?} came")),
            None => Ok(action.must([Effect::ObjectMade(None)])),
        }
    }

    /// Checks the answer to an operation on a token key or a session key.
    fn judge_key(
        &self,
        client: usize,
        answer: &ObservedReply,
        handle: Handle,
        expected_operation: &ExpectedOperation<'_>,
        sure: bool,
    ) -> Result<(), String> {
        if handle.location() == ObjectLocation::Cluster {
            let certain =
                answer.healthy && !guarded(&answer.view, handle) && self.is_available(client, answer);
            return self.judge(answer, expected_operation, sure && certain);
        }
        match self.may_touch(client, answer, handle) {
            Some(false) if answer.is_ok() => {
                Err(format!("session key {handle} was there for who may not have it, or is dead"))
            }
            Some(true) if !answer.is_ok() && sure && answer.healthy => {
                Err(format!("session key {handle} is refused to its owner: {}", answer.word()))
            }
            _ => Ok(()),
        }
    }

    /// Returns whether the caller has a session key on this node, or `None` if that isn't certain.
    pub(super) fn may_touch(&self, client: usize, answer: &ObservedReply, handle: Handle) -> Option<bool> {
        let instance = self.clients[client].instance();
        let key = self.session_keys.iter().find(|key| key.handle == handle);
        let key = key.filter(|key| key.node == answer.node.id() && key.instance == instance);
        let owned = key.filter(|key| {
            let owns = |login: &&Login| login.role == Role::CryptoUser && login.user == key.owner;
            answer.who.as_ref().filter(owns).is_some()
        });
        match owned {
            None => Some(false),
            Some(key) if key.doomed => None,
            Some(_) => Some(true),
        }
    }

    /// Chooses the sharing and the quorum values of a new key.
    fn terms(&mut self) -> KeyAcl {
        let share_with = vec![self.some_name(Role::CryptoUser)];
        let quorum = if self.rng.chance(500) { 2 } else { 0 };
        KeyAcl { share_with, manage_quorum: quorum, use_quorum: quorum }
    }

    /// Chooses a key: mostly one that the node has, sometimes a deleted one or one of another node.
    pub(super) fn some_key(&mut self, client: usize, node: &Node) -> Option<Handle> {
        let view = View::of(node);
        let mine = self.clients[client].login.as_ref();
        let mut from: Vec<Handle> = match self.rng.below(20) {
            0..9 => view
                .objects
                .keys()
                .copied()
                .filter(|key| view.allows(mine, &ExpectedOperation::See(*key)))
                .collect(),
            9..13 => view.objects.keys().copied().collect(),
            13..18 => self.session_keys.iter().map(|key| key.handle).collect(),
            _ => self.handles.iter().copied().collect(),
        };
        if from.is_empty() {
            from = view.objects.keys().chain(&self.handles).copied().collect();
        }
        from.sort_unstable();
        self.rng.pick(&from).copied()
    }

    pub(super) fn nothing_there(&self) -> Action {
        Action::new("no key", self.doing.clone())
    }

    pub(super) fn concluded(&self, kind: &'static str, answer: &ObservedReply, handle: Handle) -> Action {
        let what = format!("{} for {handle}", self.doing);
        Action::new(kind, what).ended(answer.word(), self.outcome(answer.is_ok()))
    }

    /// Returns whether enough nodes have the token keys for the client's availability check.
    pub(super) fn is_available(&self, client: usize, answer: &ObservedReply) -> bool {
        let two = self.clients[client].hello.availability.needs_two_nodes(answer.view.profile());
        !two || answer.connected_count >= 2
    }
}

/// Returns whether a key needs approvals.
pub(super) fn guarded(view: &View, handle: Handle) -> bool {
    view.objects
        .get(&handle)
        .is_some_and(|(_, object)| object.acl.use_quorum > 1 || object.acl.manage_quorum > 1)
}
