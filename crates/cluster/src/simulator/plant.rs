//! Plants the faults that don't concern messages or the store.

use std::sync::Arc;

use strongroom_node::state::{Change, Expect, Record, RecordKey, Replica, Revocation, User};
use strongroom_wire::InstanceId;

use super::action::Action;
use super::planted::Planted;
use super::world::World;
use crate::commit::draft::Draft;

impl World {
    /// Causes the planted fault once, as soon as possible.
    pub(super) fn plant(&mut self) -> Option<Action> {
        let coordinator = Arc::clone(&self.cluster.as_ref()?.coordinator);
        let commit =
            |key: RecordKey, record| coordinator.commit(Change::of(key, Expect::Anything, record)).ok();
        match self.planted? {
            Planted::HandleTwice => drop(coordinator.rewind_handles().then_some(())?),
            Planted::ResetCount => {
                let (key, record) = coordinator
                    .read(|state| state.records().find_map(|(key, _, record)| reset(key, &record)))?;
                commit(key, record)?;
            }
            Planted::Resurrect => {
                let (key, record) = self.last_deleted.clone()?;
                commit(key, Some(record))?;
            }
            Planted::TokenAgain => {
                let (key, record) = self.last_token.clone()?;
                commit(key, Some(record))?;
            }
            Planted::WriteUnasked => {
                let record = Record::Revocation(Revocation { expires: u64::MAX });
                commit(RecordKey::Revocation(InstanceId([99; 16])), Some(record))?;
            }
            Planted::ForgetLag => {
                let stale_records: Vec<_> =
                    coordinator.stale_records.read().iter().map(|(node, key)| (node, key.clone())).collect();
                if stale_records.is_empty() {
                    return None;
                }
                coordinator.commit_draft(Draft::default().refreshing(stale_records)).ok()?;
            }
            Planted::FalseConnection => {
                let head = coordinator.read(Replica::revision);
                let links = coordinator.roster.read().links.clone();
                links.iter().find(|link| link.is_cut() && link.acked() < head)?.set_cut(false);
            }
            Planted::SlowClock => self.slow_clock()?,
            // The network or the store causes these.
            Planted::SkipOnHeal | Planted::ForgetDeletion | Planted::ForgetLogout | Planted::LoseCommit => {
                return None;
            }
        }
        self.planted = None;
        self.struck += 1;
        Some(Action::new("planted", "a fault"))
    }
}

fn reset(key: RecordKey, record: &Record) -> Option<(RecordKey, Option<Record>)> {
    match record {
        Record::User(user) if user.failures > 0 => {
            let user = User { failures: 0, ..(**user).clone() };
            Some((key, Some(Record::User(Arc::new(user)))))
        }
        Record::Failures(_) => Some((key, None)),
        _ => None,
    }
}
