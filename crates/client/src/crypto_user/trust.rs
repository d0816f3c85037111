//! Filters search results down to the objects that the user can trust.
//!
//! A matching label proves nothing about a key's origin. Any client can create a public object with any
//! label, even without a login (unless the cluster has the `cloudhsm` profile). In addition, any user can
//! share a key with any other user.

use strongroom_model::{Handle, ObjectInfo, UserName};
use strongroom_wire::{Ownership, Request};

use super::calls::options_for_object;
use super::{Attempt, CallError};

/// The kind of attribute that identifies the key of a query. It determines whose keys are trusted, and how
/// several matches are treated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum KeyIdentifier {
    /// A label. Only the user's own keys are trusted, and several matches are an error.
    #[default]
    Label,
    /// An ID that the caller has assigned to one key. Only the user's own keys are trusted, and several
    /// matches are treated as copies of that key.
    Id,
    /// The public key. The user's own keys and those that are shared with the user are trusted, and several
    /// matches are treated as copies.
    PublicKey,
}

impl Attempt<'_> {
    /// Returns the objects in `found` that can be trusted for a query with this kind of identifier.
    pub(super) fn trusted_for(
        &self,
        identifier: KeyIdentifier,
        found: Vec<ObjectInfo>,
    ) -> Result<Vec<ObjectInfo>, CallError> {
        match identifier {
            KeyIdentifier::Label | KeyIdentifier::Id => {
                self.retain_trusted(found, is_session_object, is_owner)
            }
            KeyIdentifier::PublicKey => self.own_or_shared(found),
        }
    }

    /// Returns the objects in `found` that the user owns, or that are shared with the user.
    pub(super) fn own_or_shared(&self, found: Vec<ObjectInfo>) -> Result<Vec<ObjectInfo>, CallError> {
        // A private object (`CKA_PRIVATE`) needs no ownership check, because a search finds it only for its
        // owner and the users it is shared with. With the `cloudhsm` profile, every user can find public
        // keys, but CloudHSM treats those as shared with all users.
        self.retain_trusted(
            found,
            |object| is_session_object(object) || object.private,
            |ownership, user| is_owner(ownership, user) || ownership.acl.share_with.contains(user),
        )
    }

    /// Keeps the objects for which `is_implicitly_trusted` is true. For every other object, fetches its
    /// ownership from a node, and keeps the object if `is_trusted_ownership` accepts that.
    fn retain_trusted(
        &self,
        found: Vec<ObjectInfo>,
        is_implicitly_trusted: impl Fn(&ObjectInfo) -> bool,
        is_trusted_ownership: impl Fn(&Ownership, &UserName) -> bool,
    ) -> Result<Vec<ObjectInfo>, CallError> {
        // Return early if possible, because getting the user's name may take a request.
        if found.iter().all(&is_implicitly_trusted) {
            return Ok(found);
        }

        let user = self.user_name()?;
        let mut trusted = Vec::new();
        for object in found {
            if is_implicitly_trusted(&object) {
                trusted.push(object);
                continue;
            }

            if let Some(ownership) = self.fetch_ownership(object.handle)?
                && let Some(user) = &user
                && is_trusted_ownership(&ownership, user)
            {
                trusted.push(object);
            }
        }
        Ok(trusted)
    }

    /// Returns the name of the user who is logged in. For a login without a name,
    /// that is the default user's name.
    fn user_name(&self) -> Result<Option<UserName>, CallError> {
        let client = &self.user.client;
        if let Some(name) = client.login_name() {
            return Ok(Some(name));
        }

        let cluster = client.probe_with_reconnect().map_err(CallError::Search)?;
        Ok(cluster.default_user.clone())
    }

    /// Fetches an object's owner and ACL. Returns `None` if the object has been deleted since the search.
    fn fetch_ownership(&self, handle: Handle) -> Result<Option<Ownership>, CallError> {
        match self.send(None, &Request::Ownership { handle }, options_for_object(handle)) {
            Err(error) if error.is_missing_object() => Ok(None),
            response => Ok(Some(response.map_err(CallError::Search)?.into_ownership()?)),
        }
    }
}

/// Returns whether an object is a session object. Such an object needs no ownership check, because a search
/// finds only the session objects of this process.
fn is_session_object(object: &ObjectInfo) -> bool {
    !object.token
}

fn is_owner(ownership: &Ownership, user: &UserName) -> bool {
    ownership.owner.as_ref() == Some(user)
}
