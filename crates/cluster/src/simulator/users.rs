//! Steps that log in and out, and create, change and delete users.
//!
//! Most users are created and changed by committing what a node would commit, which needs no officer's login.
//! All hashes have the lowest cost, since others take too long for thousands of steps.

use std::collections::BTreeSet;
use std::sync::Arc;

use strongroom_model::{Blob, Profile, ReturnCode, Role, Service, UserName};
use strongroom_node::Node;
use strongroom_node::state::{Change, Expect, Policy, Record, RecordKey, User};
use strongroom_wire::{EarlierLogin, Extras, Login as Credentials, Readiness, Request, Response, Ticket};

use super::action::Action;
use super::client::{Login, ObservedReply};
use super::effects::{Effect, Outcome};
use super::expected_access::ExpectedOperation;
use super::quorum::public_key;
use super::view::View;
use super::world::World;

/// Passwords and their hashes, by Argon2id with 8 KiB and one pass.
pub(super) const PASSWORDS: [(&str, &str); 3] = [
    ("password-0", "$argon2id$v=19$m=8,t=1,p=1$YWFhYWFhYWE$JajvQPBZctn2yGvfmRZryw"),
    ("password-1", "$argon2id$v=19$m=8,t=1,p=1$YmJiYmJiYmI$5bO0AcywhN8ZtDvqETS7RA"),
    ("password-2", "$argon2id$v=19$m=8,t=1,p=1$Y2NjY2NjY2M$XfzYD4K+F5aR4FUaxh0Kjg"),
];
pub(super) const OFFICERS: [&str; 2] = ["admin", "officer"];
pub(super) const CRYPTO_USERS: [&str; 4] = ["app", "ben", "cleo", "dora"];

impl World {
    /// Creates an officer and two crypto users.
    pub(super) fn first_users(&mut self) -> Result<(), String> {
        let mut change = Change::default();
        for (role, name) in [(Role::Admin, "admin"), (Role::CryptoUser, "app"), (Role::CryptoUser, "ben")] {
            change = change.and(
                RecordKey::User(role, named(name)),
                Expect::Absent,
                Some(self.user(role, &named(name), 0)),
            );
        }
        let cluster = self.cluster.as_ref().ok_or("there is no cluster")?;
        cluster.coordinator.commit(change).map(drop).map_err(|error| format!("{error:?}"))
    }

    pub(super) fn log_in(&mut self, client: usize, node: &Arc<Node>) -> Result<Action, String> {
        // The first client is an officer's. The others are applications.
        let officer = self.rng.chance(if client == 0 { 800 } else { 60 });
        let role = if officer { Role::Admin } else { Role::CryptoUser };
        let view = View::of(node);
        let there = view.users.keys().filter(|(found, _)| *found == role);
        let there: Vec<_> = there.map(|(_, name)| name.clone()).collect();
        let user = match self.rng.pick(&there) {
            Some(user) if self.rng.chance(970) => user.clone(),
            _ => self.some_name(role),
        };
        let known = view.user(role, &user).and_then(|user| self.hashes.get(&user.password).copied());
        // Few logins are of unknown users. A user's password is also unknown here if its change was written
        // although the disk reported an error.
        if known.is_none() && (view.user(role, &user).is_some() || !self.rng.chance(5)) {
            return Ok(Action::new("no login", format!("{}: {role} {user} isn't there", self.doing)));
        }
        let right = self.rng.chance(750);
        let at = if right { known.unwrap_or(0) } else { known.map_or(0, |at| (at + 1) % PASSWORDS.len()) };
        let password = Blob::from(PASSWORDS[at].0.as_bytes());
        // Wrong passwords that a disconnected node has counted aren't in its state yet.
        let uncommitted = node.uncommitted_failures(role, &user);
        let request = Request::Login(Credentials { role, user: Some(user.clone()), password });
        // A client may conceal a login that still holds. Its logout then doesn't wait for all machines, as
        // most don't.
        let earlier_login = match self.clients[client].earlier_login {
            EarlierLogin::MayHold if self.rng.chance(800) => EarlierLogin::Ended,
            earlier_login => earlier_login,
        };
        let answer = self.ask(client, node, Some(Extras { earlier_login, ..Extras::default() }), request)?;
        let expected_operation =
            ExpectedOperation::LogIn { node: node.id(), role, user: &user, hashes: self.hashes_of(at) };
        let counts = answer.view.count(node.id(), role, &user) > 0;
        self.judge(
            &answer,
            &expected_operation,
            answer.healthy && uncommitted == 0 && !answer.view.user(role, &user).is_some_and(|user| user.mfa),
        )?;
        let place = (self.profile == Profile::CloudHsm).then_some(node.id());
        let what = format!(
            "{} as {role} {user} by the {} password",
            self.doing,
            if right { "right" } else { "wrong" }
        );
        let action = Action::new(if right { "login" } else { "wrong password" }, what);
        let (word, ok, healthy) = (answer.word(), answer.is_ok(), answer.healthy);
        let was_late = answer.late.is_some();
        let was_sent_on = self.several.is_some() && answer.reply.readiness == Readiness::Disconnected;
        let locked = answer.reply.result.as_ref().is_err_and(|error| error.code == ReturnCode::PIN_LOCKED);
        let counted = Effect::Counted(place, role, user.clone());
        let action = action.ended(word, self.outcome(true));
        let Some(Response::Ticket(ticket)) = answer.response() else {
            // A node that can't write the counter keeps it in memory, and writes it later.
            return Ok(match known {
                Some(_) if !right && !locked && healthy => action.must([counted]),
                // The password was right until a change that the node didn't have.
                Some(_) if right && was_late => action.may([counted, Effect::Reset(place, role, user)]),
                // The node checks the password before it asks etcd for the client's logouts.
                Some(_) if right && was_sent_on => action.may([counted, Effect::Reset(place, role, user)]),
                _ => action.may([counted]),
            });
        };
        self.record_login(client, node, role, &user, ticket)?;
        let reset = Effect::Reset(place, role, user);
        Ok(if ok && counts && healthy { action.must([reset]) } else { action.may([reset]) })
    }

    /// Stores the ticket of a successful login in the client, and attaches the login to its connection.
    fn record_login(
        &mut self,
        client: usize,
        node: &Arc<Node>,
        role: Role,
        user: &UserName,
        ticket: Ticket,
    ) -> Result<(), String> {
        let view = View::of(node);
        let epoch = view.user(role, user).map(|user| user.epoch).ok_or("who logged in isn't there")?;
        if view.revision < self.clients[client].logged_out && self.profile != Profile::CloudHsm {
            return Err("the last logout voids the new ticket".to_owned());
        }

        self.next_login += 1;
        let login = Login {
            number: self.next_login,
            role,
            user: user.clone(),
            epoch,
            revision: view.revision,
            ticket,
        };
        let speaker = &mut self.clients[client];
        if let Some(conn) = speaker.connections.get_mut(&node.id()) {
            conn.attached_login = Some(login.clone());
        }
        (speaker.login, speaker.earlier_login) = (Some(login), EarlierLogin::MayHold);
        Ok(())
    }

    pub(super) fn log_out(&mut self, client: usize, node: &Arc<Node>) -> Result<Action, String> {
        let answer = self.ask(client, node, None, Request::Logout)?;
        self.judge(&answer, &ExpectedOperation::AnyLogin, answer.healthy)?;
        let instance = self.clients[client].instance();
        let action =
            Action::new("logout", self.doing.clone()).ended(answer.word(), self.outcome(answer.is_ok()));
        self.end_session_keys(instance, node.id(), answer.is_ok());
        if answer.is_ok() {
            let speaker = &mut self.clients[client];
            (speaker.login, speaker.earlier_login) = (None, EarlierLogin::Ended);
            speaker.logged_out = self.disk.state().0;
            if let Some(conn) = speaker.connections.get_mut(&node.id()) {
                conn.attached_login = None;
            }
            answer.who.iter().try_for_each(|login| self.show_ended_ticket(client, login))?;
        }
        Ok(action.must([Effect::LoggedOut(instance)]))
    }

    pub(super) fn make_user(&mut self, client: usize, node: &Arc<Node>) -> Result<Action, String> {
        let role = if self.rng.chance(300) { Role::Admin } else { Role::CryptoUser };
        let name = self.some_name(role);
        let at = self.rng.below(PASSWORDS.len());
        let effects = [Effect::UserMade(role, name.clone())];
        let action = Action::new("new user", format!("{}: {role} {name}", self.doing));
        if self.rng.chance(10) {
            let password = Blob::from(PASSWORDS[at].0.as_bytes());
            let request = Request::CreateUser(Credentials { role, user: Some(name.clone()), password });
            let answer = self.ask(client, node, None, request)?;
            self.judge(&answer, &ExpectedOperation::Officer(Some(Service::User), 0), false)?;
            if let Some(user) = View::of(node).user(role, &name) {
                self.hashes.entry(user.password.clone()).or_insert(at);
            }
            let action = action.ended(answer.word(), self.outcome(answer.is_ok()));
            return Ok(action.must(effects).may([Effect::PolicyChanged]));
        }
        let mut change =
            Change::of(RecordKey::User(role, name.clone()), Expect::Absent, Some(self.user(role, &name, at)));
        let mut action = action.must(effects);
        if let Some((version, policy)) = node.read(|state| state.get(&RecordKey::Policy))
            && let Record::Policy(policy) = policy
            && policy.default_user.is_none()
            && role == Role::CryptoUser
        {
            let policy = Policy { default_user: Some(name), ..(*policy).clone() };
            change = change.and(
                RecordKey::Policy,
                Expect::Version(version),
                Some(Record::Policy(Arc::new(policy))),
            );
            action = action.must([Effect::PolicyChanged]);
        }
        self.commit_at(node, change, action)
    }

    pub(super) fn change_password(&mut self, client: usize, node: &Arc<Node>) -> Result<Action, String> {
        let role = if self.rng.chance(300) { Role::Admin } else { Role::CryptoUser };
        let name = self.some_name(role);
        if self.rng.chance(25) {
            return self.ask_for_password(client, node, role, name);
        }
        let view = View::of(node);
        let action = Action::new("new password", format!("{}: {role} {name}", self.doing));
        let Some((version, old)) = view.users.get(&(role, name.clone())) else {
            return Ok(action.ended("isn't there", Outcome::Refused));
        };
        let at = self.rng.below(PASSWORDS.len());
        let fresh = User { epoch: self.rng.next(), password: self.hash(at), failures: 0, ..(**old).clone() };
        let key = RecordKey::User(role, name.clone());
        let mut change = Change::of(key, Expect::Version(*version), Some(Record::User(Arc::new(fresh))));
        for (counter, version) in view.counts(role, &name) {
            change =
                change.and(RecordKey::Failures(counter, role, name.clone()), Expect::Version(version), None);
        }
        self.commit_at(node, change, action.must([Effect::UserChanged(role, name)]))
    }

    fn ask_for_password(
        &mut self,
        client: usize,
        node: &Arc<Node>,
        role: Role,
        name: UserName,
    ) -> Result<Action, String> {
        let at = self.rng.below(PASSWORDS.len());
        let password = Blob::from(PASSWORDS[at].0.as_bytes());
        let request = Request::ChangePassword(Credentials { role, user: Some(name.clone()), password });
        let answer = self.ask(client, node, None, request)?;
        let own = answer.who.as_ref().is_some_and(|login| (login.role, &login.user) == (role, &name));
        if !own {
            self.judge(&answer, &ExpectedOperation::Officer(Some(Service::User), 0), false)?;
        }
        if let Some(user) = View::of(node).user(role, &name) {
            self.hashes.entry(user.password.clone()).or_insert(at);
        }
        let action = Action::new("asked password", format!("{}: {role} {name}", self.doing));
        let action = action.ended(answer.word(), self.outcome(answer.is_ok()));
        Ok(action.must([Effect::UserChanged(role, name)]))
    }

    pub(super) fn delete_user(&mut self, client: usize, node: &Arc<Node>) -> Result<Action, String> {
        let role = if self.rng.chance(200) { Role::Admin } else { Role::CryptoUser };
        let user = self.some_name(role);
        let request = Request::DeleteUser { role, user: user.clone() };
        let answer = self.ask(client, node, None, request)?;
        self.judge(&answer, &ExpectedOperation::Officer(Some(Service::User), 0), false)?;
        let ended = self.outcome(answer.is_ok());
        Ok(self.deletion(&answer, role, &user)?.ended(answer.word(), ended))
    }

    /// Returns the effects of deleting a user.
    pub(super) fn deletion(
        &self,
        answer: &ObservedReply,
        role: Role,
        user: &UserName,
    ) -> Result<Action, String> {
        let objects =
            || answer.views().flat_map(|view| &view.objects).map(|(handle, (_, object))| (handle, object));
        let last = answer.late.as_ref().unwrap_or(&answer.view);
        if answer.is_ok() {
            let owns = last.objects.values().any(|(_, object)| object.owner.as_ref() == Some(user));
            if role == Role::CryptoUser && owns {
                return Err(format!("{user} owned keys and was deleted"));
            }
            let officers = last.users.keys().filter(|(role, _)| *role == Role::Admin).count();
            if role == Role::Admin && officers < 2 {
                return Err("the last officer was deleted".to_owned());
            }
        }
        let shared = objects().filter(|(_, object)| object.acl.share_with.contains(user));
        let shared = shared.map(|(handle, _)| Effect::ObjectChanged(*handle));
        let action = Action::new("delete user", format!("{}: {role} {user}", self.doing));
        Ok(action.must([Effect::UserGone(role, user.clone())]).may([Effect::PolicyChanged]).may(shared))
    }

    pub(super) fn list_users(&mut self, client: usize, node: &Arc<Node>) -> Result<Action, String> {
        let answer = self.ask(client, node, None, Request::ListUsers)?;
        let action = Action::new("list users", self.doing.clone());
        let Ok(Response::Users(users)) = &answer.reply.result else {
            let refused = self.outcome(false);
            return Ok(action.ended(answer.word(), refused));
        };
        for (role, name) in answer.view.users.keys() {
            if !users.iter().any(|user| (user.role, &user.name) == (*role, name)) {
                return Err(format!("{role} {name} isn't listed"));
            }
        }
        Ok(action.ended(format!("{} users", users.len()), self.outcome(true)))
    }

    /// Returns a new record of a user, which differs from all earlier ones.
    pub(super) fn user(&mut self, role: Role, name: &UserName, password: usize) -> Record {
        let (password, epoch) = (self.hash(password), self.rng.next());
        let public_key = Some(public_key(role, name));
        Record::User(Arc::new(User {
            password,
            epoch,
            failures: 0,
            public_key,
            mfa: false,
            never_locks: false,
            id: None,
        }))
    }

    fn hash(&mut self, password: usize) -> String {
        let hash = PASSWORDS[password].1.to_owned();
        self.hashes.insert(hash.clone(), password);
        hash
    }

    /// Returns the known hashes of one of [`PASSWORDS`].
    pub(super) fn hashes_of(&self, password: usize) -> BTreeSet<String> {
        self.hashes.iter().filter(|(_, at)| **at == password).map(|(hash, _)| hash.clone()).collect()
    }

    pub(super) fn some_name(&mut self, role: Role) -> UserName {
        let names: &[&str] = if role == Role::Admin { &OFFICERS } else { &CRYPTO_USERS };
        named(names[self.rng.below(names.len())])
    }
}

/// Converts a valid user name.
pub(super) fn named(name: &str) -> UserName {
    name.parse().unwrap_or_else(|_| unreachable!("{name} is a user's name"))
}
