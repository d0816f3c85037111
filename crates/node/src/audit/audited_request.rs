//! Turns a request and its result into audit events. `requests/request_table.rs` defines the opcode and the
//! target for each kind of request.

use strongroom_model::{
    Handle, ObjectClass, ObjectInfo, ObjectLocation, Profile, Result, Role, UserName, limits,
};
use strongroom_wire::{Approval, Response, Signature};

use super::event::{Event, NO_KEY};
use super::hsm_return::HsmReturn;
use super::opcode::{self, Opcode};
use crate::state::Replica;

/// How the log records a kind of request.
#[derive(Clone, Debug)]
pub(crate) struct AuditRule {
    pub(crate) opcode: Opcode,
    pub(crate) target: Target,
}

/// The keys or the user that a request affects.
#[derive(Clone, Debug)]
pub(crate) enum Target {
    /// The request affects neither a key nor a user.
    None,
    /// The user who is logged in.
    Caller,
    /// A user. If the name is `None`, the target is the role's default user, who is assumed when a PIN
    /// contains no name.
    User(Role, Option<UserName>),
    /// An existing object.
    Object(Handle),
    /// An existing key, and the user with whom it's shared or unshared.
    Shared(Handle, UserName),
    /// The new objects in the response.
    Created,
    /// A key and the key that wraps it. `symmetric` is `true` if the wrapping key is a secret key.
    Wrapped { key: Handle, wrapping_key: Handle, symmetric: bool },
    /// The new key in the response, and the key that unwraps it. `symmetric` is `true` if the unwrapping key
    /// is a secret key.
    Unwrapped { unwrapping_key: Handle, symmetric: bool },
}

/// The data for a request's events that must be collected before the request changes the state.
pub(crate) struct AuditedRequest {
    /// How the request is logged. `None` means that the request has no event of its own, and only its
    /// approvers are logged.
    rule: Option<AuditRule>,
    session: u32,
    profile: Profile,
    /// The user whom the request affects.
    user: Option<(Role, Option<UserName>)>,
    /// Whether the affected user doesn't exist.
    is_unknown_user: bool,
    /// The users whose signatures the request presents. The signatures aren't necessarily valid.
    approvers: Vec<(Role, UserName)>,
}

/// The fields that all events of one request have in common.
struct CommonFields {
    session: u32,
    actor: Option<(Role, UserName)>,
    outcome: HsmReturn,
}

impl AuditedRequest {
    /// Collects the data for a request's events. `actor` is the user who is logged in.
    pub(crate) fn new(
        mut rule: Option<AuditRule>,
        approvals: &[Approval],
        session: u32,
        actor: Option<&(Role, UserName)>,
        replica: &Replica,
    ) -> Self {
        let user = rule.as_ref().and_then(|rule| rule.target.user(actor, replica));
        let is_unknown_user = match &user {
            Some((role, Some(name))) => replica.user(*role, name).is_none(),
            Some((_, None)) => true,
            None => false,
        };

        // `C_InitPIN` without a name creates the default user. If that user already exists, the call only
        // changes the password, and is logged as such.
        if let Some(rule) = &mut rule
            && rule.opcode == opcode::CREATE_USER
            && matches!(rule.target, Target::User(_, None))
            && !is_unknown_user
        {
            rule.opcode = opcode::CHANGE_PSWD;
        }

        let approvers = approvals
            .iter()
            .flat_map(|approval| &approval.signatures)
            .take(limits::MAX_SIGNATURES)
            .map(|signature| (approver_role(signature, replica), signature.user.clone()))
            .collect();

        Self { rule, session, profile: replica.profile(), user, is_unknown_user, approvers }
    }

    /// Returns the events of the finished request. If `has_other_nodes` is `true`, the events include the
    /// transfer of each new token object to the other nodes.
    pub(crate) fn events(
        self,
        result: &Result<Response>,
        actor: Option<(Role, UserName)>,
        has_other_nodes: bool,
    ) -> Vec<Event> {
        let outcome = match result {
            Ok(_) => HsmReturn::SUCCESS,
            Err(error) => HsmReturn::from_error(error, self.is_unknown_user, self.profile),
        };
        let common = CommonFields { session: self.session, actor, outcome };

        let mut events = Vec::new();
        for (role, name) in &self.approvers {
            events.push(common.event(opcode::APPROVE_TOKEN).about_user(*role, name));
        }
        let Some(AuditRule { opcode, target }) = self.rule else { return events };

        // If a secret key has successfully wrapped or unwrapped, its use is logged as an additional event.
        // That event follows the event of a wrap, but precedes the event of an unwrap.
        let created = created_objects(result);
        let request_event =
            Event { user: self.user, keys: target.key_handles(&created), ..common.event(opcode) };
        match target {
            Target::Wrapped { wrapping_key, symmetric: true, .. } if result.is_ok() => {
                events.push(request_event);
                events.push(common.event(opcode::NIST_AES_WRAP).about_key(wrapping_key));
            }
            Target::Unwrapped { unwrapping_key, symmetric: true } if result.is_ok() => {
                events.push(common.event(opcode::NIST_AES_WRAP).about_key(unwrapping_key));
                events.push(request_event);
            }
            _ => events.push(request_event),
        }

        if has_other_nodes && matches!(target, Target::Created | Target::Unwrapped { .. }) {
            for info in created.iter().filter(|info| info.handle.location() == ObjectLocation::Cluster) {
                events.push(common.event(opcode::EXTRACT_MASKED_OBJECT_USER).about_key(info.handle));
            }
        }
        events
    }
}

impl Target {
    /// Returns the value for [`Event::user`].
    fn user(&self, actor: Option<&(Role, UserName)>, replica: &Replica) -> Option<(Role, Option<UserName>)> {
        match self {
            Self::Caller => actor.map(|(role, name)| (*role, Some(name.clone()))),
            Self::User(role, Some(name)) => Some((*role, Some(name.clone()))),
            Self::User(role, None) => Some((*role, default_user(*role, replica))),
            Self::Shared(_, name) => Some((Role::CryptoUser, Some(name.clone()))),
            _ => None,
        }
    }

    /// Returns the value for [`Event::keys`], given the objects that the request has created: first the
    /// handle of the private or secret key, then that of the public key.
    fn key_handles(&self, created: &[&ObjectInfo]) -> Option<(u64, u64)> {
        match self {
            Self::None | Self::Caller | Self::User(..) => None,
            Self::Object(key) | Self::Shared(key, _) | Self::Wrapped { key, symmetric: true, .. } => {
                Some((key.0, NO_KEY))
            }
            Self::Wrapped { key, wrapping_key, symmetric: false } => Some((key.0, wrapping_key.0)),
            Self::Created | Self::Unwrapped { .. } => {
                let private_or_secret = created.iter().find(|info| info.class != ObjectClass::PublicKey);
                let public = created.iter().find(|info| info.class == ObjectClass::PublicKey);
                Some((
                    private_or_secret.map_or(NO_KEY, |info| info.handle.0),
                    public.map_or(NO_KEY, |info| info.handle.0),
                ))
            }
        }
    }
}

impl CommonFields {
    fn event(&self, opcode: Opcode) -> Event {
        Event {
            session: self.session,
            actor: self.actor.clone(),
            outcome: self.outcome.clone(),
            ..Event::by_node(opcode)
        }
    }
}

/// Returns the role of the user who made a signature. The client may omit the role. It's then looked up by
/// name, which is unambiguous because two users never have the same name.
fn approver_role(signature: &Signature, replica: &Replica) -> Role {
    match signature.role {
        Some(role) => role,
        None if replica.user(Role::Admin, &signature.user).is_some() => Role::Admin,
        None => Role::CryptoUser,
    }
}

fn default_user(role: Role, replica: &Replica) -> Option<UserName> {
    match role {
        Role::CryptoUser => replica.policy().and_then(|policy| policy.default_user.clone()),
        _ => Some(UserName::first_officer()),
    }
}

/// Returns the objects in the response of a successful request.
fn created_objects(result: &Result<Response>) -> Vec<&ObjectInfo> {
    result.iter().flat_map(Response::objects).collect()
}
