//! Tickets: proofs of a login that all nodes of the cluster accept, also after a restart.

use serde::{Deserialize, Serialize};
use strongroom_crypto::digest::digest;
use strongroom_model::{Blob, Error, Hash, Result, ReturnCode, Role, UserName, limits};
use strongroom_wire::{Hello, InstanceId, Ticket};

use crate::state::{LoginId, MaskingKeys, Replica, Revision, TicketOrigin};

/// The user of a connection, as the ticket states it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Principal {
    pub(crate) role: Role,
    pub(crate) user: UserName,
    /// The user's epoch when the ticket was issued. A new password changes the epoch.
    epoch: u64,
    /// The process that logged in.
    instance: InstanceId,
    /// The process at the root of its forks.
    process_group: InstanceId,
    /// The cluster's revision when the ticket was issued.
    revision: Revision,
    /// In seconds since 1970.
    expires: u64,
    /// See [`TicketOrigin::machine`]. It follows the other members, where earlier versions ignore it.
    #[serde(skip)]
    machine: Option<[u8; 16]>,
}

impl Principal {
    /// Creates a login for a user who has just given the right password, or whose ticket is renewed.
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

    /// Returns the login with a new expiry, for a process of the same group; `None` if it's no longer valid.
    pub(crate) fn renewed(&self, replica: &Replica, hello: &Hello, now: u64) -> Option<Self> {
        self.is_valid(replica)
            .then(|| Self::new(replica, hello, self.role, &self.user, now, self.machine))
            .flatten()
    }

    /// Returns whether the login has expired.
    pub(crate) fn has_expired(&self, now: u64) -> bool {
        self.expires <= now
    }

    /// Returns whether the user still has the same password and hasn't logged out.
    pub(crate) fn is_valid(&self, replica: &Replica) -> bool {
        self.user_version(replica).is_some()
    }

    /// Returns the version of the user's record; `None` if the login isn't valid any more.
    pub(crate) fn user_version(&self, replica: &Replica) -> Option<Revision> {
        let user = replica.user(self.role, &self.user).filter(|user| user.value.epoch == self.epoch)?;
        self.logout_revision(replica).is_none().then_some(user.version)
    }

    /// Returns the revision of the logout that has ended the login.
    pub(crate) fn logout_revision(&self, replica: &Replica) -> Option<Revision> {
        replica.revoked_at(self.instance).filter(|revoked| self.revision < *revoked)
    }

    /// Returns where the ticket comes from.
    pub(crate) fn origin(&self) -> TicketOrigin {
        TicketOrigin { process_group: self.process_group, machine: self.machine }
    }

    /// Returns the role and the name of the user.
    pub(crate) fn role_and_name(&self) -> (Role, UserName) {
        (self.role, self.user.clone())
    }

    /// Returns the process that logged in.
    pub(crate) fn instance(&self) -> InstanceId {
        self.instance
    }

    /// Returns the user's epoch when the ticket was issued.
    pub(crate) fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Returns the id of the login, which forked processes share.
    pub(crate) fn id(&self) -> LoginId {
        let user = format!("{} {}", self.role, self.user);
        let hash = digest(Hash::Sha256, &[&self.process_group.0, &self.epoch.to_le_bytes(), user.as_bytes()]);
        *hash.first_chunk().expect("SHA-256 is longer")
    }

    /// Creates a ticket for the login.
    pub(crate) fn to_ticket(&self, masking: &MaskingKeys) -> Result<Ticket> {
        let mut body = postcard::to_vec(self).map_err(|_| ReturnCode::HOST_MEMORY)?;
        body.extend(self.machine.iter().flatten());
        Ok(Ticket { expires: self.expires, sealed: Blob::from(masking.ring().tickets.seal(CONTEXT, &body)) })
    }

    /// Reads a ticket.
    ///
    /// # Errors
    ///
    /// `CKR_USER_NOT_LOGGED_IN` if it's another cluster's or another client's, or has expired.
    pub(crate) fn from_ticket(
        ticket: &Ticket,
        masking: &MaskingKeys,
        hello: &Hello,
        now: u64,
    ) -> Result<Self> {
        let refused =
            |why| Error::new(ReturnCode::USER_NOT_LOGGED_IN, format!("the ticket {why}: log in again"));
        let ring = masking.ring();
        let (body, is_former) =
            ring.open_ticket(CONTEXT, &ticket.sealed).ok_or_else(|| refused("belongs to another cluster"))?;
        let (principal, rest) = postcard::take_from_bytes(&body).map_err(|_| refused("can't be read"))?;
        let principal = Self { machine: rest.first_chunk().copied(), ..principal };
        if principal.process_group != hello.process_group {
            return Err(refused("was issued to another client"));
        }
        if is_former && !ring.kept_logins.contains(&principal.id()) {
            return Err(refused("is from before the masking key was replaced"));
        }
        if principal.has_expired(now) {
            return Err(refused("has expired"));
        }
        Ok(principal)
    }
}

const CONTEXT: &[u8] = b"strongroom ticket";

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
        let sealed = Blob::from(key.ring().tickets.seal(CONTEXT, &postcard::to_vec(&earlier).unwrap()));
        let principal = read(&Ticket { expires: 4, sealed });
        assert_eq!((principal.revision, principal.machine), (3, None));

        let ticket = Principal { machine: Some([5; 16]), ..principal }.to_ticket(&key).unwrap();
        assert_eq!(read(&ticket).machine, Some([5; 16]));
        let body = key.ring().tickets.open(CONTEXT, &ticket.sealed).unwrap();
        assert_eq!(postcard::from_bytes::<Earlier>(&body).unwrap(), earlier);
    }
}
