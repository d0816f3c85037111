//! The option `unique-ids`: no two keys have the same `CKA_ID`, as AWS CloudHSM's older tools require (AWS CloudHSM User Guide,
//! "Key Attribute Reference": <https://docs.aws.amazon.com/cloudhsm/latest/userguide/key-attribute-table.html>).

use strongroom_model::{
    AttributeType as A, Attributes, Error, Handle, ObjectClass, Quirk, Result, ReturnCode,
};

use crate::access::Caller;
use crate::objects::stored_object::StoredObject;
use crate::state::{CommitConstraint, Replica};

impl Caller<'_> {
    /// Checks that no new key has the id of another one: of a new key, a token key, or a session key of the same client.
    ///
    /// # Errors
    ///
    /// `CKR_ATTRIBUTE_VALUE_INVALID`.
    pub(crate) fn check_unique_ids(&self, new: &[(Handle, &StoredObject)]) -> Result<()> {
        for (at, (handle, object)) in new.iter().enumerate() {
            for attributes in self.conflicting_ids(object) {
                let mut taken = new[..at].iter().any(|(_, other)| other.matches(&attributes));
                self.process_group.search(&attributes, None, |other, found| {
                    taken |= other != *handle && found.matches(&attributes);
                    !taken
                });
                if taken {
                    return Err(refusal());
                }
            }
            self.unique_id_constraints(&self.node.replica.read(), *handle, object)?;
        }
        Ok(())
    }

    /// Checks that no other token key has the id of a key. Returns the constraints for the commit.
    ///
    /// # Errors
    ///
    /// `CKR_ATTRIBUTE_VALUE_INVALID`.
    pub(crate) fn unique_id_constraints(
        &self,
        replica: &Replica,
        handle: Handle,
        object: &StoredObject,
    ) -> Result<Vec<CommitConstraint>> {
        let conflicting_ids = self.conflicting_ids(object);
        let is_taken = |attributes: &Attributes| {
            let others = replica.candidates(attributes, None).filter(|other| *other != handle);
            others.filter_map(|other| replica.object(other)).any(|other| other.value.matches(attributes))
        };
        if conflicting_ids.iter().any(is_taken) {
            return Err(refusal());
        }
        Ok(conflicting_ids
            .into_iter()
            .map(|attributes| CommitConstraint::Unlike(handle, attributes))
            .collect())
    }

    /// Returns the attributes that no other object can have. The public and the private key of a pair can have the same id.
    fn conflicting_ids(&self, object: &StoredObject) -> Vec<Attributes> {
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
        let with = |class: &ObjectClass| Attributes::new().with(A::CLASS, class.to_ck()).with(A::ID, id);
        classes.iter().map(with).collect()
    }
}

fn refusal() -> Error {
    Quirk::UniqueIds.refusal(
        ReturnCode::ATTRIBUTE_VALUE_INVALID,
        "another key has this CKA_ID: choose another, or leave it empty",
    )
}
