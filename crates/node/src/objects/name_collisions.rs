//! Finds labels and IDs that refer to different objects of different users. In this module, a *name* is a
//! label or an ID.

use std::collections::{BTreeMap, BTreeSet};

use strongroom_model::{AttributeType as A, ObjectClass, Profile, Role, UserName};

use super::stored_object::StoredObject;
use crate::state::Replica;

/// A label or an ID that several users' objects have, so that a client's search may return the wrong object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NameCollision {
    /// The attribute whose values collide: `CKA_LABEL` or `CKA_ID`.
    pub attribute: A,
    /// The label or the ID that the objects have in common.
    pub name: Vec<u8>,
    /// The class of the colliding objects.
    pub class: ObjectClass,
    /// The owners of the objects, in alphabetical order.
    pub owners: Vec<UserName>,
}

impl Replica {
    /// Returns the collisions among public objects, and among the private objects that one user can use. The
    /// result is sorted, with labels before IDs.
    ///
    /// The result is empty with the `cloudhsm` profile, because CloudHSM has different rules for searches.
    pub fn name_collisions(&self) -> Vec<NameCollision> {
        let crypto_user_count = self.users().filter(|(role, ..)| *role == Role::CryptoUser).count();
        if crypto_user_count < 2 || self.profile() == Profile::CloudHsm {
            return Vec::new();
        }

        let mut collisions = Vec::new();
        for (attribute, name, objects) in self.repeated_names() {
            let has_one_owner = objects.iter().all(|object| object.owner == objects[0].owner);
            if has_one_owner {
                continue;
            }

            for (class, owners) in visible_collisions(objects) {
                collisions.push(NameCollision { attribute, name: name.to_vec(), class, owners });
            }
        }

        collisions.sort_by_cached_key(|collision| {
            (collision.attribute, collision.name.clone(), collision.class.to_ck())
        });
        // Several users may see the same collision.
        collisions.dedup();
        collisions
    }
}

/// Returns the collisions among objects with the same name, as far as some user can see them. Every user sees
/// the public objects. Private objects of different owners collide only for a user with whom some are shared.
fn visible_collisions(objects: Vec<&StoredObject>) -> Vec<(ObjectClass, Vec<UserName>)> {
    let (private, public): (Vec<_>, Vec<_>) = objects.into_iter().partition(|object| object.is(A::PRIVATE));
    let mut collisions = colliding_classes(public.into_iter());

    let sharees: BTreeSet<_> = private.iter().flat_map(|object| &object.acl.share_with).collect();
    for user in sharees {
        let usable = private.iter().copied().filter(|object| object.has_user(user));
        collisions.extend(colliding_classes(usable));
    }
    collisions
}

/// Returns the classes in which `objects` collide, each with the owners of its objects. Objects collide if
/// they have different owners and aren't merely copies of each other.
pub(crate) fn colliding_classes<'a>(
    objects: impl Iterator<Item = &'a StoredObject>,
) -> Vec<(ObjectClass, Vec<UserName>)> {
    // Maps each class, and then each owner, to the fingerprints of the owner's objects.
    let mut by_class = BTreeMap::<u64, BTreeMap<&UserName, BTreeSet<&[u8]>>>::new();
    for object in objects {
        let Some(owner) = &object.owner else { continue };
        let by_owner = by_class.entry(object.class().to_ck()).or_default();
        by_owner.entry(owner).or_default().insert(fingerprint(object));
    }

    let mut colliding = Vec::new();
    for (class, by_owner) in by_class {
        let first = by_owner.values().next();
        if by_owner.values().any(|fingerprints| Some(fingerprints) != first) {
            let class = ObjectClass::from_ck(class).expect("the number is that of a class");
            colliding.push((class, by_owner.into_keys().cloned().collect()));
        }
    }
    colliding
}

/// Returns bytes that are equal for copies of one object. A secret key's value is encrypted and can't be
/// compared, so its unique ID is used instead. All secret keys therefore count as different.
fn fingerprint(object: &StoredObject) -> &[u8] {
    let attribute = if object.class().is_key() { A::PUBLIC_KEY_INFO } else { A::VALUE };
    object.attributes.bytes(attribute).or(object.attributes.bytes(A::UNIQUE_ID)).unwrap_or_default()
}
