//! Enforces the optional rule (or *quirk*) `unique-ids`: no two keys have the same `CKA_ID`. AWS CloudHSM's
//! older tools require this (AWS CloudHSM User Guide, "Key Attribute Reference":
//! <https://docs.aws.amazon.com/cloudhsm/latest/userguide/key-attribute-table.html>).

use strongroom_model::{
    AttributeType as A, Attributes, Error, Handle, ObjectClass, Quirk, Result, ReturnCode,
};

use crate::access::Caller;
use crate::objects::stored_object::StoredObject;
use crate::state::{CommitConstraint, Replica};

impl Caller<'_> {
    /// Checks that no new key has the ID of another new key, of a token key, or of one of the client's
    /// session keys.
    ///
    /// # Errors
    ///
    /// `CKR_ATTRIBUTE_VALUE_INVALID` if an ID is taken.
    pub(crate) fn check_unique_ids(&self, new_objects: &[(Handle, &StoredObject)]) -> Result<()> {
        for (position, (handle, object)) in new_objects.iter().enumerate() {
            let earlier_objects = &new_objects[..position];
            for template in self.conflict_templates(object) {
                if earlier_objects.iter().any(|(_, other)| other.matches(&template))
                    || self.has_other_session_match(*handle, &template)
                {
                    return Err(duplicate_id());
                }
            }

            // This call fails if a token key already has the ID. On success it returns constraints for a
            // commit, which aren't needed because nothing is committed here.
            self.unique_id_constraints(&self.node.replica.read(), *handle, object)?;
        }
        Ok(())
    }

    /// Checks that no other token key has the ID of `object`. Returns constraints that make the commit fail
    /// if another request takes the ID in the meantime.
    ///
    /// # Errors
    ///
    /// `CKR_ATTRIBUTE_VALUE_INVALID` if the ID is taken.
    pub(crate) fn unique_id_constraints(
        &self,
        replica: &Replica,
        handle: Handle,
        object: &StoredObject,
    ) -> Result<Vec<CommitConstraint>> {
        let mut constraints = Vec::new();
        for template in self.conflict_templates(object) {
            let mut candidates = replica.candidate_objects(&template, None);
            if candidates.any(|(other_handle, other)| other_handle != handle && other.matches(&template)) {
                return Err(duplicate_id());
            }
            constraints.push(CommitConstraint::Unlike(handle, template));
        }
        Ok(constraints)
    }

    /// Returns whether one of the client's session objects, other than `handle`, matches a template.
    fn has_other_session_match(&self, handle: Handle, template: &Attributes) -> bool {
        let mut has_match = false;
        self.process_group.search(template, None, |other_handle, other| {
            has_match = other_handle != handle && other.matches(template);
            // The search continues while the closure returns `true`.
            !has_match
        });
        has_match
    }

    /// Returns the search templates that match the keys whose ID would conflict with that of `object`. The
    /// public and the private key of a pair may have the same ID. The list is empty if the rule is off, or if
    /// the object has no ID.
    fn conflict_templates(&self, object: &StoredObject) -> Vec<Attributes> {
        use ObjectClass::{PrivateKey, PublicKey, SecretKey};

        let id = object.attributes.bytes(A::ID).unwrap_or_default();
        if !self.profile_settings.has(Quirk::UniqueIds) || id.is_empty() {
            return Vec::new();
        }

        let classes: &[ObjectClass] = match object.class() {
            PublicKey => &[PublicKey, SecretKey],
            PrivateKey => &[PrivateKey, SecretKey],
            SecretKey => &[PublicKey, PrivateKey, SecretKey],
            _ => &[],
        };
        classes.iter().map(|class| Attributes::new().with(A::CLASS, class.to_ck()).with(A::ID, id)).collect()
    }
}

fn duplicate_id() -> Error {
    Quirk::UniqueIds.refusal(
        ReturnCode::ATTRIBUTE_VALUE_INVALID,
        "another key has this CKA_ID: choose another, or leave it empty",
    )
}
