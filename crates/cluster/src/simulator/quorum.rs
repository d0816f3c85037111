//! Steps that request, approve, use and reuse quorum tokens.

use std::sync::{Arc, OnceLock};

use strongroom_crypto::{Input, Key};
use strongroom_model::{
    AttributeType, Attributes, Blob, Handle, Hash, KeyAcl, Mechanism, MechanismType, Role, Service, UserName,
};
use strongroom_node::Node;
use strongroom_node::state::{Record, RecordKey};
use strongroom_wire::{Approval, Extras, Operation, Request, Response, Signature};

use super::action::Action;
use super::client::{Login, ObservedReply};
use super::effects::Effect;
use super::expected_access::ExpectedOperation;
use super::users::{CRYPTO_USERS, OFFICERS, named};
use super::view::View;
use super::world::World;

/// A quorum token that a client received.
#[derive(Clone, Debug)]
pub(super) struct Token {
    id: [u8; 32],
    data: Blob,
    client: usize,
    service: Service,
    key: Option<Handle>,
}

/// The approvals of a request, and their expected value.
struct Approved {
    extras: Extras,
    id: [u8; 32],
    /// The signers, with their role.
    signers: Vec<UserName>,
    role: Role,
    /// Whether the token is for this operation and all signatures are valid.
    fits: bool,
}

struct Pair {
    key: Key,
    spki: Blob,
}

/// Three RSA keys for the whole process, because generating them takes long.
fn pairs() -> &'static [Pair] {
    static PAIRS: OnceLock<Vec<Pair>> = OnceLock::new();
    PAIRS.get_or_init(|| {
        let pair = |_| {
            let mechanism = Mechanism::plain(MechanismType::RSA_PKCS_KEY_PAIR_GEN);
            let public = Attributes::new().with(AttributeType::MODULUS_BITS, 2048);
            let pair = strongroom_crypto::generate_pair(&mechanism, &public).ok()?;
            Some(Pair { spki: Blob::from(pair.public_key.public_key_info().ok()?), key: pair.key })
        };
        (0..3).filter_map(pair).collect()
    })
}

/// Returns the number of a user's key. Two users have the same one.
fn pair_of(role: Role, name: &UserName) -> &'static Pair {
    let names: &[&str] = if role == Role::Admin { &OFFICERS } else { &CRYPTO_USERS };
    let at = names.iter().position(|known| *known == name.as_str()).unwrap_or(0);
    &pairs()[at % pairs().len()]
}

/// Returns the key that a user has registered.
pub(super) fn public_key(role: Role, name: &UserName) -> Blob {
    pair_of(role, name).spki.clone()
}

impl World {
    pub(super) fn quorum(&mut self, client: usize, node: &Arc<Node>) -> Result<Action, String> {
        match self.clients[client].login.as_ref().map(|login| (login.role, login.user.clone())) {
            Some((Role::Admin, _)) => self.officers(client, node),
            Some((_, user)) => self.sharers(client, node, &user),
            None => Ok(Action::new("no login", self.doing.clone())),
        }
    }

    fn sharers(&mut self, client: usize, node: &Arc<Node>, user: &UserName) -> Result<Action, String> {
        let view = View::of(node);
        let mine = |object: &strongroom_node::StoredObject| {
            let terms = &object.acl;
            terms.use_quorum > 1 && (object.owner.as_ref() == Some(user) || terms.share_with.contains(user))
        };
        let keys: Vec<_> =
            view.objects.iter().filter(|(_, (_, object))| mine(object)).map(|(key, _)| *key).collect();
        let Some(key) = self.rng.pick(&keys).copied() else {
            let others = CRYPTO_USERS.map(named).into_iter().filter(|other| other != user);
            let there: Vec<_> = others.filter(|other| view.user(Role::CryptoUser, other).is_some()).collect();
            let share_with: Vec<_> = self.rng.pick(&there).cloned().into_iter().collect();
            let terms = KeyAcl { share_with, manage_quorum: 2, use_quorum: 2 };
            return self.make_key_under(client, node, true, terms);
        };
        let service = if self.rng.chance(650) { Service::KeyUsage } else { Service::KeyManagement };
        let Some(token) = self.some_token(client, service, Some(key)) else {
            return self.ask_for_token(client, node, service, Some(key));
        };
        let approved = self.approve(node, &token, (service, Some(key)))?;
        if service == Service::KeyUsage {
            let mechanism = Mechanism::plain(MechanismType::SHA256_HMAC);
            let operation = Operation { key, mechanism, data: Blob::from(*b"data") };
            let request = Request::Sign { operation, digested: false };
            let answer = self.ask(client, node, Some(approved.extras.clone()), request)?;
            let action = Action::new("approved use", format!("{} of {key}", self.doing));
            let expected_operation = ExpectedOperation::Use(key, self.count(client, &answer, &approved));
            return self.used(action, &answer, &expected_operation, &approved, client);
        }
        let label = self.rng.next().to_string();
        let template = Attributes::new().with(AttributeType::LABEL, label.as_bytes());
        let request = Request::SetAttributes { handle: key, template };
        let answer = self.ask(client, node, Some(approved.extras.clone()), request)?;
        let action = Action::new("approved label", format!("{} of {key}", self.doing));
        let action = action.must([Effect::ObjectChanged(key)]);
        let expected_operation = ExpectedOperation::Manage(key, self.count(client, &answer, &approved));
        self.used(action, &answer, &expected_operation, &approved, client)
    }

    fn officers(&mut self, client: usize, node: &Arc<Node>) -> Result<Action, String> {
        if self.rng.chance(60) {
            let answer = self.ask(client, node, None, Request::DeleteQuorumTokens { all: true })?;
            self.judge(&answer, &ExpectedOperation::Officer(None, 0), answer.healthy)?;
            let ended = self.outcome(answer.is_ok());
            return Ok(Action::new("delete tokens", self.doing.clone()).ended(answer.word(), ended));
        }
        let service = if self.rng.chance(600) { Service::User } else { Service::Quorum };
        let approved = match self.some_token(client, service, None) {
            Some(token) => Some(self.approve(node, &token, (service, None))?),
            None if self.rng.chance(500) => return self.ask_for_token(client, node, service, None),
            None => None,
        };
        let extras = approved.as_ref().map(|approved| approved.extras.clone());
        let (action, answer) = if service == Service::User {
            let user = self.some_name(Role::CryptoUser);
            let request = Request::DeleteUser { role: Role::CryptoUser, user: user.clone() };
            let answer = self.ask(client, node, extras, request)?;
            (self.deletion(&answer, Role::CryptoUser, &user)?, answer)
        } else {
            let (of, value) = (
                *self.rng.pick(&[Service::User, Service::Quorum]).unwrap_or(&service),
                1 + self.rng.below(2) as u8,
            );
            let request = Request::SetQuorumValue { service: of, value };
            let answer = self.ask(client, node, extras, request)?;
            let action = Action::new("quorum value", format!("{}: {of} {value}", self.doing));
            (action.must([Effect::PolicyChanged]), answer)
        };
        let count = approved.as_ref().map_or(0, |approved| self.count(client, &answer, approved));
        let expected_operation = ExpectedOperation::Officer(Some(service), count);
        match approved {
            Some(approved) => self.used(action, &answer, &expected_operation, &approved, client),
            None => {
                self.judge(&answer, &expected_operation, false)?;
                let ended = self.outcome(answer.is_ok());
                Ok(action.ended(answer.word(), ended))
            }
        }
    }

    /// Records that a token may have been used.
    fn used(
        &mut self,
        action: Action,
        answer: &ObservedReply,
        expected_operation: &ExpectedOperation<'_>,
        approved: &Approved,
        client: usize,
    ) -> Result<Action, String> {
        let sure = matches!(expected_operation, ExpectedOperation::Use(..))
            && answer.healthy
            && self.is_available(client, answer);
        self.judge(answer, expected_operation, sure)?;
        let outcome = self.outcome(answer.is_ok());
        let count = self.count(client, answer, approved);
        let action = action.ended(format!("{} by {count} approvals", answer.word()), outcome);
        if !answer.is_ok() || !answer.views().any(|view| view.asks_for_approval(expected_operation)) {
            return Ok(action.anyway([Effect::TokenChanged(approved.id)]));
        }
        if !self.used.insert(approved.id) {
            return Err("a quorum token was used twice".to_owned());
        }
        let token = answer
            .views()
            .find_map(|view| view.tokens.get(&approved.id))
            .map(|token| Record::Token(Arc::clone(token)));
        self.last_token = token.map(|token| (RecordKey::Token(approved.id), token));
        Ok(action.must([Effect::TokenGone(approved.id)]))
    }

    fn ask_for_token(
        &mut self,
        client: usize,
        node: &Arc<Node>,
        service: Service,
        key: Option<Handle>,
    ) -> Result<Action, String> {
        let answer = self.ask(client, node, None, Request::QuorumToken { service, key })?;
        let expected_operation = if service.is_for_a_key() {
            ExpectedOperation::Make
        } else {
            ExpectedOperation::Officer(None, 0)
        };
        self.judge(&answer, &expected_operation, false)?;
        let action = Action::new("token", format!("{} for {service}", self.doing)).must([Effect::TokenMade]);
        let action = action.ended(answer.word(), self.outcome(answer.is_ok()));
        if let Some(Response::Bytes(data)) = answer.response() {
            let mut id = [0; 32];
            id.copy_from_slice(&strongroom_crypto::digest::digest(Hash::Sha256, &[&data]));
            self.tokens.push(Token { id, data, client, service, key });
        }
        Ok(action)
    }

    /// Chooses a token of the client: mostly one for this service, sometimes a used one.
    fn some_token(&mut self, client: usize, service: Service, key: Option<Handle>) -> Option<Token> {
        let any = self.rng.chance(100);
        let fits = |token: &&Token| token.service == service && token.key == key && token.client == client;
        let tokens: Vec<_> = self.tokens.iter().filter(|token| any || fits(token)).cloned().collect();
        // The newest token is probably valid.
        if self.rng.chance(700) { tokens.last().cloned() } else { self.rng.pick(&tokens).cloned() }
    }

    /// Signs a token by one or two users, and sometimes wrongly.
    fn approve(
        &mut self,
        node: &Arc<Node>,
        token: &Token,
        wanted: (Service, Option<Handle>),
    ) -> Result<Approved, String> {
        let role = if token.service.is_for_a_key() { Role::CryptoUser } else { Role::Admin };
        let view = View::of(node);
        let object = token.key.and_then(|key| view.objects.get(&key)).map(|(_, object)| Arc::clone(object));
        let mut signers: Vec<UserName> = match &object {
            Some(object) => object.owner.iter().chain(&object.acl.share_with).cloned().collect(),
            None => OFFICERS.map(named).into(),
        };
        if self.rng.chance(150) {
            signers.truncate(1);
        }
        let forged = self.rng.chance(80);
        let mut signatures = Vec::new();
        for user in &signers {
            let mechanism = Mechanism::plain(MechanismType::SHA256_RSA_PKCS);
            let signed = if forged { [0; 32] } else { token.id };
            let signature =
                strongroom_crypto::sign(&pair_of(role, user).key, &mechanism, Input::Digest(&signed));
            let signature = signature.map_err(|error| error.to_string())?;
            signatures.push(Signature { user: user.clone(), role: None, signature });
        }
        let fits = !forged && (token.service, token.key) == wanted;
        let approvals = vec![Approval { data: token.data.clone(), signatures }];
        Ok(Approved { extras: Extras { approvals, ..Extras::default() }, id: token.id, signers, role, fits })
    }

    /// Returns the number of valid approvals by the node's view.
    fn count(&self, client: usize, answer: &ObservedReply, approved: &Approved) -> usize {
        answer
            .views()
            .map(|view| self.count_by(client, view, answer.who.as_ref(), approved))
            .max()
            .unwrap_or(0)
    }

    fn count_by(&self, client: usize, view: &View, who: Option<&Login>, approved: &Approved) -> usize {
        let Some(token) = view.tokens.get(&approved.id).filter(|_| approved.fits) else { return 0 };
        let quorum = view.policy.as_ref().map_or_else(Default::default, |policy| policy.quorum);
        let until = match token.approved {
            None => token.created + u64::from(quorum.generated),
            Some(approved) => approved + u64::from(quorum.approved),
        };
        let own = who.is_some_and(|login| (login.role, &login.user) == (token.role, &token.user));
        let here = token.instance == self.clients[client].instance();
        if own && here && self.now() < until { view.approvals(approved.role, &approved.signers) } else { 0 }
    }
}
