//! Constraints of a change that concern more than single records, such as limits.
//!
//! The cluster checks them when it orders the change, since other changes may be committed after a node decided on it.

use std::collections::HashMap;

use strongroom_model::{Attributes, Handle, ObjectClass, UserName};

use super::{Record, RecordKey, Replica};

/// A condition that must hold after a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommitConstraint {
    /// No object is owned by this crypto user or shared with it. A later user with the same name mustn't get them.
    NothingOf(UserName),
    /// No user and no object exists except this record.
    NothingBut(RecordKey),
    /// No object except this one has all of these attributes.
    Unlike(Handle, Attributes),
    /// The cluster has at most so many of a kind.
    AtMost(Counted, usize),
}

/// A kind of users or objects that a limit counts.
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

/// Users and objects that changes wrote which aren't applied yet; `None` for deleted ones.
#[derive(Clone, Debug, Default)]
pub struct Pending(HashMap<RecordKey, Option<Record>>);

impl Pending {
    /// Adds a write.
    pub fn note(&mut self, key: &RecordKey, record: Option<&Record>) {
        if matches!(key, RecordKey::User(..) | RecordKey::Object(_)) {
            self.0.insert(key.clone(), record.cloned());
        }
    }
}

impl CommitConstraint {
    /// Returns whether it holds after the changes `before` and the change `own`, which has the constraint.
    pub fn holds(&self, state: &Replica, before: &Pending, own: &Pending) -> bool {
        let written = || own.0.iter().chain(before.0.iter().filter(|(key, _)| !own.0.contains_key(key)));
        let untouched = |key: &RecordKey| !own.0.contains_key(key) && !before.0.contains_key(key);
        match self {
            Self::NothingOf(user) => {
                let has_user = |record: &Option<Record>| matches!(record, Some(Record::Object(object)) if object.has_user(user));
                !written().any(|(_, record)| has_user(record))
                    && !state.objects().any(|(handle, object)| {
                        object.value.has_user(user) && untouched(&RecordKey::Object(handle))
                    })
            }
            Self::NothingBut(kept) => {
                let counts = |key: &RecordKey| {
                    matches!(key, RecordKey::User(..) | RecordKey::Object(_)) && key != kept
                };
                !written().any(|(key, record)| record.is_some() && counts(key))
                    && !state.keys().any(|key| counts(&key) && untouched(&key))
            }
            Self::Unlike(handle, like) => {
                let is_like = |record: &Option<Record>| matches!(record, Some(Record::Object(object)) if object.matches(like));
                let others = state.candidates(like, None).filter(|other| other != handle);
                !written().any(|(key, record)| *key != RecordKey::Object(*handle) && is_like(record))
                    && !others
                        .filter(|other| untouched(&RecordKey::Object(*other)))
                        .any(|other| state.object(other).is_some_and(|found| found.value.matches(like)))
            }
            Self::AtMost(counted, most) => {
                let now = counted.count(state);
                // Usually the limit is far away, so the written records needn't be counted.
                if now.saturating_add(own.0.len()).saturating_add(before.0.len()) <= *most {
                    return true;
                }
                let (mut more, mut fewer) = (0, 0);
                for (key, record) in written() {
                    more += usize::from(record.as_ref().is_some_and(|record| counted.counts(record)));
                    fewer += usize::from(state.get(key).is_some_and(|(_, record)| counted.counts(&record)));
                }
                (now + more).saturating_sub(fewer) <= *most
            }
        }
    }
}

impl Counted {
    /// Returns how many there are.
    pub(crate) fn count(self, state: &Replica) -> usize {
        let of = |classes: &[ObjectClass]| classes.iter().map(|class| state.count_by_class(*class)).sum();
        match self {
            Self::Users => state.users().count(),
            Self::Objects => state.object_count(),
            Self::Keys => of(&[ObjectClass::PublicKey, ObjectClass::PrivateKey, ObjectClass::SecretKey]),
            Self::AsymmetricKeys => of(&[ObjectClass::PublicKey, ObjectClass::PrivateKey]),
            Self::Certificates => of(&[ObjectClass::Certificate]),
        }
    }

    /// Returns whether an object of a class counts.
    pub(crate) const fn includes(self, class: ObjectClass) -> bool {
        match self {
            Self::Users => false,
            Self::Objects => true,
            Self::Keys => class.is_key(),
            Self::AsymmetricKeys => matches!(class, ObjectClass::PublicKey | ObjectClass::PrivateKey),
            Self::Certificates => matches!(class, ObjectClass::Certificate),
        }
    }

    fn counts(self, record: &Record) -> bool {
        match record {
            Record::User(_) => self == Self::Users,
            Record::Object(object) => self.includes(object.class()),
            _ => false,
        }
    }
}
