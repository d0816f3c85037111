//! The effects of steps on the state, and the check that no others occurred.

use std::collections::{BTreeSet, HashSet};

use strongroom_model::{Handle, NodeId, Role, UserName};
use strongroom_node::state::{Record, RecordKey};
use strongroom_wire::InstanceId;

use super::action::Action;
use super::records::{Content, Named};

/// An effect of a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// A new object, or `None` if the caller didn't get its handle.
    ObjectMade(Option<Handle>),
    ObjectChanged(Handle),
    ObjectGone(Handle),
    UserMade(Role, UserName),
    UserChanged(Role, UserName),
    UserGone(Role, UserName),
    /// One or more further wrong passwords, for a node with its own counter.
    Counted(Option<NodeId>, Role, UserName),
    /// A counter of wrong passwords at 0, for a node with its own counter.
    Reset(Option<NodeId>, Role, UserName),
    LoggedOut(InstanceId),
    PolicyChanged,
    TokenMade,
    TokenChanged([u8; 32]),
    TokenGone([u8; 32]),
    /// The removal of a node with its counters.
    NodeGone(NodeId),
}

impl Effect {
    fn is(&self, key: &RecordKey, old: Option<&Record>, new: Option<&Record>) -> bool {
        let (made, gone) = (old.is_none() && new.is_some(), old.is_some() && new.is_none());
        let changed = old.is_some() && new.is_some();
        match (self, key) {
            (Self::ObjectMade(handle), RecordKey::Object(found)) => {
                made && handle.is_none_or(|handle| handle == *found)
            }
            (Self::ObjectChanged(handle), RecordKey::Object(found)) => changed && handle == found,
            (Self::ObjectGone(handle), RecordKey::Object(found)) => gone && handle == found,
            (Self::UserMade(role, name), RecordKey::User(found, other)) => {
                made && (role, name) == (found, other)
            }
            (Self::UserChanged(role, name), RecordKey::User(found, other)) => {
                changed && (role, name) == (found, other)
            }
            (Self::UserGone(role, name), RecordKey::User(found, other)) => {
                gone && (role, name) == (found, other)
            }
            (Self::Counted(None, role, name), RecordKey::User(found, other)) => {
                (role, name) == (found, other) && failures(new) > failures(old) && only_failures(old, new)
            }
            (Self::Reset(None, role, name), RecordKey::User(found, other)) => {
                (role, name) == (found, other) && failures(new) == 0 && only_failures(old, new)
            }
            (Self::Counted(Some(node), role, name), RecordKey::Failures(at, found, other)) => {
                (node, role, name) == (at, found, other) && failures(new) > failures(old)
            }
            (Self::Reset(Some(node), role, name), RecordKey::Failures(at, found, other)) => {
                (node, role, name) == (at, found, other) && gone
            }
            // A new password or a deletion resets the counters on all nodes.
            (
                Self::UserChanged(role, name) | Self::UserGone(role, name),
                RecordKey::Failures(_, found, other),
            ) => (role, name) == (found, other) && gone,
            (Self::LoggedOut(instance), RecordKey::Revocation(found)) => new.is_some() && instance == found,
            (Self::PolicyChanged, RecordKey::Policy) => new.is_some(),
            (Self::TokenMade, RecordKey::Token(_)) => made,
            (Self::TokenChanged(id), RecordKey::Token(found)) => changed && id == found,
            (Self::TokenGone(id), RecordKey::Token(found)) => gone && id == found,
            (Self::NodeGone(node), RecordKey::Failures(at, ..)) => gone && node == at,
            _ => false,
        }
    }
}

/// The result of a change that a step requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// It was acknowledged.
    Done,
    /// It was refused.
    Refused,
    /// It failed, and it's unknown whether the change was made.
    Unknown,
}

/// Deleted records, which must not return.
#[derive(Debug, Default)]
pub(super) struct DeletedRecords {
    objects: HashSet<Handle>,
    /// The epochs of deleted users and of replaced passwords.
    epochs: HashSet<(Role, UserName, u64)>,
    tokens: HashSet<[u8; 32]>,
}

/// Checks that only the effects of a step changed the state from `old` to `new`, and that they are complete
/// if the step was acknowledged. `expired` returns whether a record may be deleted at any time.
pub(super) fn explain(
    old: &Content,
    new: &Content,
    action: &Action,
    deleted: &mut DeletedRecords,
    expired: impl Fn(&RecordKey, &Record) -> bool,
) -> Result<(), String> {
    let keys: BTreeSet<&RecordKey> = old.records.keys().chain(new.records.keys()).collect();
    let mut seen = vec![false; action.must.len()];
    for key in keys {
        let (before, after) = (old.records.get(key), new.records.get(key));
        if before.map(|record| record.version) == after.map(|record| record.version) {
            continue;
        }
        let (before, after) = (before.map(|record| &record.record), after.map(|record| &record.record));
        deleted.bury(key, before, after)?;
        if action.anyway.iter().any(|effect| effect.is(key, before, after)) {
            continue;
        }
        let mut explained = action.may.iter().any(|effect| effect.is(key, before, after));
        for (effect, seen) in action.must.iter().zip(&mut seen) {
            if effect.is(key, before, after) {
                *seen = true;
                explained = true;
            }
        }
        let swept = after.is_none() && before.is_some_and(|record| expired(key, record));
        if !swept && (!explained || action.outcome == Outcome::Refused) {
            let change = match (before, after) {
                (None, _) => "came out of nothing".to_owned(),
                (_, None) => "vanished".to_owned(),
                (Some(old), Some(new)) => format!("changed{}", counts(old, new)),
            };
            return Err(format!("{} {change}, which nobody asked for", Named(key)));
        }
    }
    match action.must.iter().zip(&seen).find(|(_, seen)| !**seen) {
        Some((effect, _)) if action.outcome == Outcome::Done => {
            Err(format!("{effect:?} was acknowledged and isn't there"))
        }
        Some((effect, _)) if seen.contains(&true) => {
            Err(format!("{effect:?} isn't there, but others of the same change are"))
        }
        _ => Ok(()),
    }
}

impl DeletedRecords {
    fn bury(&mut self, key: &RecordKey, old: Option<&Record>, new: Option<&Record>) -> Result<(), String> {
        let back = |there: bool| {
            if there { Err(format!("{} has come back", Named(key))) } else { Ok(()) }
        };
        match (key, old, new) {
            (RecordKey::Object(handle), None, Some(_)) => back(self.objects.contains(handle)),
            (RecordKey::Object(handle), Some(_), None) => back(!self.objects.insert(*handle)),
            (RecordKey::Token(id), None, Some(_)) => back(self.tokens.contains(id)),
            (RecordKey::Token(id), Some(_), None) => back(!self.tokens.insert(*id)),
            (RecordKey::User(role, name), old, new) => {
                let (old, new) = (epoch(old), epoch(new));
                if old != new {
                    let grave = |epoch| (*role, name.clone(), epoch);
                    self.epochs.extend(old.map(grave));
                    return back(new.is_some_and(|epoch| self.epochs.contains(&grave(epoch))));
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

fn epoch(record: Option<&Record>) -> Option<u64> {
    match record {
        Some(Record::User(user)) => Some(user.epoch),
        _ => None,
    }
}

fn failures(record: Option<&Record>) -> u32 {
    match record {
        Some(Record::User(user)) => user.failures,
        Some(Record::Failures(count)) => *count,
        _ => 0,
    }
}

fn only_failures(old: Option<&Record>, new: Option<&Record>) -> bool {
    match (old, new) {
        (Some(Record::User(old)), Some(Record::User(new))) => {
            let mut same = (**old).clone();
            same.failures = new.failures;
            same == **new
        }
        _ => false,
    }
}

fn counts(old: &Record, new: &Record) -> String {
    match (failures(Some(old)), failures(Some(new))) {
        (same, again) if same == again => String::new(),
        (old, new) => format!(" (its count from {old} to {new})"),
    }
}
