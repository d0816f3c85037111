//! Conditions on the whole state that a change requires, such as a limit on the number of keys.
//!
//! Other changes may be committed after a node has built its change. The cluster therefore checks the
//! constraints again at the commit, when the order of the changes is known.

use std::collections::HashMap;

use strongroom_model::{Attributes, Handle, ObjectClass, UserName};

use super::{Record, RecordKey, Replica};
use crate::objects::stored_object::StoredObject;

/// A condition that must hold after a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommitConstraint {
    /// No object is owned by this crypto user or shared with the user. Deleting a user requires this, because
    /// a later user with the same name would get the object.
    NothingOf(UserName),
    /// No user and no object exists, except for the record with this key.
    NothingBut(RecordKey),
    /// No object except the one with this handle has all of these attributes.
    Unlike(Handle, Attributes),
    /// The number of users or objects of this kind doesn't exceed the given maximum.
    AtMost(Counted, usize),
}

/// The kind of users or objects that a limit counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Counted {
    /// Users of all roles.
    Users,
    /// Token objects.
    Objects,
    /// Keys on the token.
    Keys,
    /// Public and private keys on the token.
    AsymmetricKeys,
    /// Certificates on the token.
    Certificates,
}

/// The writes of users and objects that aren't applied to the replica yet. A deleted record has the value
/// `None`.
#[derive(Clone, Debug, Default)]
pub struct Pending(HashMap<RecordKey, Option<Record>>);

impl Pending {
    /// Records a write. Writes of records other than users and objects are ignored, because no constraint
    /// depends on them.
    pub fn note(&mut self, key: &RecordKey, record: Option<&Record>) {
        if key.is_user_or_object() {
            self.0.insert(key.clone(), record.cloned());
        }
    }
}

impl CommitConstraint {
    /// Returns whether the constraint holds after two sets of writes are applied to `replica`: first the
    /// writes of `earlier` changes, and then this change's `own` writes.
    pub fn holds(&self, replica: &Replica, earlier: &Pending, own: &Pending) -> bool {
        let state = StateAfterChange { replica, earlier, own };
        match self {
            Self::NothingOf(user) => !state.has_object_of(user),
            Self::NothingBut(kept) => !state.has_user_or_object_except(kept),
            Self::Unlike(handle, template) => !state.has_other_match(*handle, template),
            Self::AtMost(counted, max) => state.is_within_limit(*counted, *max),
        }
    }
}

/// A view of the state after a change: a replica, overlaid with writes that aren't applied yet.
struct StateAfterChange<'a> {
    replica: &'a Replica,
    /// The writes of the changes that are ordered before this change.
    earlier: &'a Pending,
    /// The writes of this change.
    own: &'a Pending,
}

impl StateAfterChange<'_> {
    fn has_object_of(&self, user: &UserName) -> bool {
        if self.written_objects().any(|(_, object)| object.has_user(user)) {
            return true;
        }

        self.replica.objects().any(|(handle, object)| {
            object.value.has_user(user) && !self.is_written(&RecordKey::Object(handle))
        })
    }

    fn has_user_or_object_except(&self, kept: &RecordKey) -> bool {
        // Unlike the replica's keys below, the pending writes aren't filtered with `is_user_or_object`,
        // because they contain only users and objects.
        if self.writes().any(|(key, record)| record.is_some() && key != kept) {
            return true;
        }

        self.replica.keys().any(|key| key.is_user_or_object() && key != *kept && !self.is_written(&key))
    }

    /// Returns whether an object other than `handle` matches a template.
    fn has_other_match(&self, handle: Handle, template: &Attributes) -> bool {
        let own_key = RecordKey::Object(handle);
        if self.written_objects().any(|(key, object)| *key != own_key && object.matches(template)) {
            return true;
        }

        self.replica.candidate_objects(template, None).any(|(other, object)| {
            other != handle && !self.is_written(&RecordKey::Object(other)) && object.matches(template)
        })
    }

    fn is_within_limit(&self, counted: Counted, max: usize) -> bool {
        let current = counted.count(self.replica);

        // The limit usually holds even if every write adds a record. In that case the writes needn't be
        // inspected.
        if current.saturating_add(self.own.0.len()).saturating_add(self.earlier.0.len()) <= max {
            return true;
        }

        // A write that replaces a record counts as both an addition and a removal.
        let mut added = 0;
        let mut removed = 0;
        for (key, record) in self.writes() {
            added += usize::from(record.as_ref().is_some_and(|record| counted.includes_record(record)));
            removed +=
                usize::from(self.replica.get(key).is_some_and(|(_, old)| counted.includes_record(&old)));
        }
        (current + added).saturating_sub(removed) <= max
    }

    /// Returns the last pending write of each record.
    fn writes(&self) -> impl Iterator<Item = (&RecordKey, &Option<Record>)> {
        let not_overwritten = self.earlier.0.iter().filter(|(key, _)| !self.own.0.contains_key(key));
        self.own.0.iter().chain(not_overwritten)
    }

    /// Returns the objects that the pending writes create or replace.
    fn written_objects(&self) -> impl Iterator<Item = (&RecordKey, &StoredObject)> {
        self.writes().filter_map(|(key, record)| match record {
            Some(Record::Object(object)) => Some((key, &**object)),
            _ => None,
        })
    }

    /// Returns whether a pending write replaces or deletes the replica's record.
    fn is_written(&self, key: &RecordKey) -> bool {
        self.own.0.contains_key(key) || self.earlier.0.contains_key(key)
    }
}

impl Counted {
    /// Returns the number of users or objects of this kind in a replica.
    pub(crate) fn count(self, replica: &Replica) -> usize {
        let classes: &[ObjectClass] = match self {
            Self::Users => return replica.users().count(),
            Self::Objects => return replica.object_count(),
            Self::Keys => &[ObjectClass::PublicKey, ObjectClass::PrivateKey, ObjectClass::SecretKey],
            Self::AsymmetricKeys => &[ObjectClass::PublicKey, ObjectClass::PrivateKey],
            Self::Certificates => &[ObjectClass::Certificate],
        };
        classes.iter().map(|class| replica.count_by_class(*class)).sum()
    }

    /// Returns whether objects of a class belong to this kind.
    pub(crate) const fn includes(self, class: ObjectClass) -> bool {
        match self {
            Self::Users => false,
            Self::Objects => true,
            Self::Keys => class.is_key(),
            Self::AsymmetricKeys => matches!(class, ObjectClass::PublicKey | ObjectClass::PrivateKey),
            Self::Certificates => matches!(class, ObjectClass::Certificate),
        }
    }

    fn includes_record(self, record: &Record) -> bool {
        match record {
            Record::User(_) => self == Self::Users,
            Record::Object(object) => self.includes(object.class()),
            _ => false,
        }
    }
}
