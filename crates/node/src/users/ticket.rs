//! Logins, and the tickets that prove them.
//!
//! A [`Principal`] describes one login. A [`Ticket`] is a principal that is *sealed* (encrypted and
//! authenticated) under a key that all nodes of the cluster have. The client keeps the ticket, so every node
//! can accept the login, even after a restart.
//!
//! The sealed body is the principal in postcard encoding, optionally followed by the 16-byte ID of a machine.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use strongroom_crypto::digest::digest;
use strongroom_model::{Blob, Error, Hash, Result, ReturnCode, Role, UserName, limits};
use strongroom_wire::{Hello, InstanceId, Ticket};

use crate::state::{LoginId, MaskingKeys, Replica, Revision, TicketOrigin, User, Versioned};

/// The associated data with which every ticket is sealed.
const TICKET_CONTEXT: &[u8] = b"strongroom ticket";

/// One login of a user: who has logged in, from which process, and until when. Its serialized form is the
/// content of a ticket.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Principal {
    pub(crate) role: Role,
    pub(crate) user: UserName,
    /// The user's login epoch when the ticket was issued. The epoch is a random number in the user's record.
    /// A new password replaces it, which invalidates the login.
    epoch: u64,
    /// The process that logged in.
    instance: InstanceId,
    /// Identifies the processes that can use the ticket: a process that loaded the PKCS#11 module, and its
    /// forked children.
    process_group: InstanceId,
    /// The cluster's revision when the ticket was issued. A logout with a later revision invalidates the
    /// login.
    revision: Revision,
    /// When the ticket expires, in seconds since 1970.
    expires: u64,
    /// The machine that checked the password, if the cluster spans several machines (see
    /// [`TicketOrigin::machine`]). It's appended after the serialized fields, so that earlier versions of the
    /// daemon can still read the ticket.
    #[serde(skip)]
    machine: Option<[u8; 16]>,
}

impl Principal {
    /// Creates a login for a user who has just been authenticated, or whose ticket is renewed. Returns `None`
    /// if the user doesn't exist.
    pub(crate) fn new(
        replica: &Replica,
        hello: &Hello,
        role: Role,
        user: &UserName,
        now: u64,
        machine: Option<[u8; 16]>,
    ) -> Option<Self> {
        Some(Self {
            role,
            user: user.clone(),
            epoch: replica.user(role, user)?.value.epoch,
            instance: hello.instance,
            process_group: hello.process_group,
            revision: replica.revision(),
            expires: now + limits::TICKET_SECONDS,
            machine,
        })
    }

    /// Returns the login with a new expiry time, for a process of the same process group. Returns `None` if
    /// the login is no longer valid.
    pub(crate) fn renewed(&self, replica: &Replica, hello: &Hello, now: u64) -> Option<Self> {
        if !self.is_valid(replica) {
            return None;
        }
        Self::new(replica, hello, self.role, &self.user, now, self.machine)
    }

    /// Returns whether the login has expired.
    pub(crate) fn has_expired(&self, now: u64) -> bool {
        self.expires <= now
    }

    /// Returns whether the user still has the same password and hasn't logged out. This doesn't check the
    /// expiry time.
    pub(crate) fn is_valid(&self, replica: &Replica) -> bool {
        self.user_version_if_valid(replica).is_some()
    }

    /// Checks the login like [`Self::is_valid`]. If it's valid, returns the revision that last wrote the
    /// user's record.
    pub(crate) fn user_version_if_valid(&self, replica: &Replica) -> Option<Revision> {
        let user = self.user_record(replica)?;
        if self.logout_revision(replica).is_some() {
            return None;
        }
        Some(user.version)
    }

    /// Returns the user's record, or `None` if the user was deleted or the password was changed since the
    /// login.
    pub(crate) fn user_record<'r>(&self, replica: &'r Replica) -> Option<&'r Versioned<Arc<User>>> {
        replica.user(self.role, &self.user).filter(|user| user.value.epoch == self.epoch)
    }

    /// Returns the revision of the logout that has invalidated this login, or `None` if the process hasn't
    /// logged out since.
    pub(crate) fn logout_revision(&self, replica: &Replica) -> Option<Revision> {
        replica.revoked_at(self.instance).filter(|logout| *logout > self.revision)
    }

    pub(crate) fn origin(&self) -> TicketOrigin {
        TicketOrigin { process_group: self.process_group, machine: self.machine }
    }

    /// Returns whether this is a login of the given user.
    pub(crate) fn is_user(&self, role: Role, name: &UserName) -> bool {
        self.role == role && self.user == *name
    }

    pub(crate) fn role_and_name(&self) -> (Role, UserName) {
        (self.role, self.user.clone())
    }

    /// Returns the process that logged in.
    pub(crate) fn instance(&self) -> InstanceId {
        self.instance
    }

    /// Returns the user's login epoch when the ticket was issued.
    pub(crate) fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Returns the ID of the login, which is the same in all processes of the process group.
    pub(crate) fn id(&self) -> LoginId {
        let user = format!("{} {}", self.role, self.user);
        let hash = digest(Hash::Sha256, &[&self.process_group.0, &self.epoch.to_le_bytes(), user.as_bytes()]);
        *hash.first_chunk().expect("SHA-256 is longer")
    }

    /// Seals the login into a ticket.
    pub(crate) fn to_ticket(&self, masking: &MaskingKeys) -> Result<Ticket> {
        let mut body = postcard::to_vec(self).map_err(|_| ReturnCode::HOST_MEMORY)?;
        body.extend(self.machine.iter().flatten());

        let sealed = Blob::from(masking.ring().current_ticket_key.seal(TICKET_CONTEXT, &body));
        Ok(Ticket { expires: self.expires, sealed })
    }

    /// Unseals a ticket that a client has presented. `hello` identifies that client. The caller must still
    /// check the login with [`Self::is_valid`].
    ///
    /// # Errors
    ///
    /// `CKR_USER_NOT_LOGGED_IN` if the ticket belongs to another cluster or another client, was invalidated
    /// by a new masking key, or has expired.
    pub(crate) fn from_ticket(
        ticket: &Ticket,
        masking: &MaskingKeys,
        hello: &Hello,
        now: u64,
    ) -> Result<Self> {
        let keys = masking.ring();
        let Some(opened) = keys.open_ticket(TICKET_CONTEXT, &ticket.sealed) else {
            return Err(invalid_ticket("belongs to another cluster"));
        };
        let (principal, trailing_bytes) =
            postcard::take_from_bytes(&opened.body).map_err(|_| invalid_ticket("can't be read"))?;
        let principal = Self { machine: trailing_bytes.first_chunk().copied(), ..principal };

        if principal.process_group != hello.process_group {
            return Err(invalid_ticket("belongs to another client"));
        }
        // A replaced key may have leaked, so it's trusted only for the logins that were connected during its
        // replacement.
        if opened.is_from_previous_key && !keys.kept_logins.contains(&principal.id()) {
            return Err(invalid_ticket("dates from before the masking key was replaced"));
        }
        if principal.has_expired(now) {
            return Err(invalid_ticket("has expired"));
        }
        Ok(principal)
    }
}

fn invalid_ticket(reason: &str) -> Error {
    Error::new(ReturnCode::USER_NOT_LOGGED_IN, format!("the login {reason}: log in again"))
}

#[cfg(test)]
mod tests {
    use strongroom_crypto::seal::SealingKey;

    use super::*;

    #[test]
    fn tickets_are_compatible_with_earlier_daemons() {
        type Earlier = (Role, UserName, u64, InstanceId, InstanceId, Revision, u64);
        let (key, id) = (MaskingKeys::new(SealingKey::generate()), InstanceId([1; 16]));
        let read = |ticket: &Ticket| Principal::from_ticket(ticket, &key, &Hello::new(id), 0).unwrap();
        let earlier: Earlier = (Role::CryptoUser, "app".parse().unwrap(), 2, id, id, 3, 4);
        let sealed = Blob::from(
            key.ring().current_ticket_key.seal(TICKET_CONTEXT, &postcard::to_vec(&earlier).unwrap()),
        );
        let principal = read(&Ticket { expires: 4, sealed });
        assert_eq!((principal.revision, principal.machine), (3, None));

        let ticket = Principal { machine: Some([5; 16]), ..principal }.to_ticket(&key).unwrap();
        assert_eq!(read(&ticket).machine, Some([5; 16]));
        let body = key.ring().current_ticket_key.open(TICKET_CONTEXT, &ticket.sealed).unwrap();
        assert_eq!(postcard::from_bytes::<Earlier>(&body).unwrap(), earlier);
    }
}
