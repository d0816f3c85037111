//! Turns a request and its result into events. `request_table.rs` has the opcode and the target of each kind of request.

use strongroom_model::{
    Handle, ObjectClass, ObjectInfo, ObjectLocation, Profile, Result, Role, UserName, limits,
};
use strongroom_wire::{Approval, Response};

use super::event::Event;
use super::hsm_return::HsmReturn;
use super::opcode::{self, Opcode};
use crate::state::Replica;

/// How the log records a kind of request.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) opcode: Opcode,
    pub(crate) target: Target,
}

/// The keys or the user that a request concerns.
#[derive(Clone, Debug)]
pub(crate) enum Target {
    /// Nothing that the log has a field for.
    None,
    /// The user who is logged in.
    Caller,
    /// A user; without a name the default user of the role.
    User(Role, Option<UserName>),
    /// An existing object.
    Object(Handle),
    /// An existing object and the user whom it's shared with.
    Shared(Handle, UserName),
    /// The objects that the response names.
    Created,
    /// A key and the key that wraps it.
    Wrapped { key: Handle, with: Handle, symmetric: bool },
    /// The key that the response names, and the key that unwraps it.
    Unwrapped { with: Handle, symmetric: bool },
}

/// A request that the log will record, with the state before the request is carried out.
pub(crate) struct AuditedRequest {
    entry: Option<Entry>,
    session: u32,
    profile: Profile,
    /// The user that it concerns.
    user: Option<(Role, Option<UserName>)>,
    /// Whether there is no such user.
    unknown_user: bool,
    approvers: Vec<(Role, UserName)>,
}

impl AuditedRequest {
    /// Collects what the events need. `actor` is the user who is logged in.
    pub(crate) fn new(
        entry: Option<Entry>,
        approvals: &[Approval],
        session: u32,
        actor: Option<&(Role, UserName)>,
        state: &Replica,
    ) -> Self {
        let user = match entry.as_ref().map(|entry| &entry.target) {
            Some(Target::Caller) => actor.map(|(role, name)| (*role, Some(name.clone()))),
            Some(Target::User(role, Some(name))) => Some((*role, Some(name.clone()))),
            Some(Target::User(role, None)) => Some((*role, default_user(*role, state))),
            Some(Target::Shared(_, name)) => Some((Role::CryptoUser, Some(name.clone()))),
            _ => None,
        };
        let unknown_user = match &user {
            Some((role, Some(name))) => state.user(*role, name).is_none(),
            Some((_, None)) => true,
            None => false,
        };
        let signatures = approvals.iter().flat_map(|approval| &approval.signatures);
        // Files of signatures needn't contain roles. Two users never have the same name.
        let role_of = |name: &UserName| match state.user(Role::Admin, name) {
            Some(_) => Role::Admin,
            None => Role::CryptoUser,
        };
        let approvers = signatures.take(limits::MAX_SIGNATURES).map(|signature| {
            let role = signature.role.unwrap_or_else(|| role_of(&signature.user));
            (role, signature.user.clone())
        });
        let mut requested = Self {
            session,
            profile: state.profile(),
            user,
            unknown_user,
            approvers: approvers.collect(),
            entry,
        };
        requested.correct_opcode();
        requested
    }

    /// Corrects the opcode of `C_InitPIN`, which creates the default user or changes its password.
    fn correct_opcode(&mut self) {
        if let Some(entry) = &mut self.entry
            && entry.opcode == opcode::CREATE_USER
            && matches!(entry.target, Target::User(_, None))
            && !self.unknown_user
        {
            entry.opcode = opcode::CHANGE_PSWD;
        }
    }

    /// Returns the events, given the request's result. `copies`: other nodes get copies of new token objects.
    pub(crate) fn events(
        self,
        result: &Result<Response>,
        actor: Option<(Role, UserName)>,
        copies: bool,
    ) -> Vec<Event> {
        let outcome = match result {
            Ok(_) => HsmReturn::SUCCESS,
            Err(error) => HsmReturn::from_error(error, self.unknown_user, self.profile),
        };
        let event = |opcode| Event {
            session: self.session,
            actor: actor.clone(),
            outcome: outcome.clone(),
            ..Event::by_node(opcode)
        };
        let mut events: Vec<Event> = self
            .approvers
            .iter()
            .map(|(role, name)| event(opcode::APPROVE_TOKEN).about_user(*role, name))
            .collect();
        let Some(Entry { opcode, target }) = &self.entry else { return events };
        let created = created(result);
        let about = Event { user: self.user.clone(), ..event(*opcode) };
        let with_keys = |keys| Event { keys: Some(keys), ..about.clone() };
        match target {
            Target::None | Target::Caller | Target::User(..) => events.push(about),
            Target::Object(handle) | Target::Shared(handle, _) => events.push(with_keys((handle.0, 0))),
            Target::Created => events.push(with_keys(handles(&created))),
            Target::Wrapped { key, with, symmetric: false } => events.push(with_keys((key.0, with.0))),
            Target::Wrapped { key, with, symmetric: true } => {
                events.push(with_keys((key.0, 0)));
                if result.is_ok() {
                    events.push(event(opcode::NIST_AES_WRAP).about_key(*with));
                }
            }
            Target::Unwrapped { with, symmetric } => {
                if *symmetric && result.is_ok() {
                    events.push(event(opcode::NIST_AES_WRAP).about_key(*with));
                }
                events.push(with_keys(handles(&created)));
            }
        }
        let new = matches!(target, Target::Created | Target::Unwrapped { .. });
        if copies && new {
            let token = created.iter().filter(|info| info.handle.location() == ObjectLocation::Cluster);
            events.extend(token.map(|info| event(opcode::EXTRACT_MASKED_OBJECT_USER).about_key(info.handle)));
        }
        events
    }
}

fn default_user(role: Role, state: &Replica) -> Option<UserName> {
    match role {
        Role::CryptoUser => state.policy().and_then(|policy| policy.default_user.clone()),
        _ => Some(UserName::first_officer()),
    }
}

/// Returns the objects that a response names.
fn created(result: &Result<Response>) -> Vec<&ObjectInfo> {
    match result {
        Ok(Response::Object(info) | Response::Encapsulated { object: info, .. }) => vec![info],
        Ok(Response::Pair { public, private }) => vec![public, private],
        _ => Vec::new(),
    }
}

/// Returns the handles of the private or secret key and of the public key; 0 for none.
fn handles(created: &[&ObjectInfo]) -> (u64, u64) {
    let find = |public: bool| {
        let found = created.iter().find(|info| (info.class == ObjectClass::PublicKey) == public);
        found.map_or(0, |info| info.handle.0)
    };
    (find(false), find(true))
}
