//! What KMS does by itself: connections, deletions, rotations, and the end of imported key material.

use std::time::Duration;

use strongroom_aws::{DAY, Exception, Timestamp, lasts};
use strongroom_store::Revision;

use crate::Kms;
use crate::access::identifiers::aliases_of;
use crate::access::{Found, lookup};
use crate::keys::key_state::KeyState;
use crate::keys::lifecycle::{core_of, is_primary, replicas};
use crate::records::{Deletion, KeyPlace, Rotation, RotationType};
use crate::state::Entry;

/// How often the worker looks for something to do.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// When there can be something to do again. Until then, nobody needs to look through 100,000 keys.
#[derive(Default)]
pub(crate) struct NextCheck {
    /// The records' revision at the last look, if everything that was due then was done.
    revision: Option<Revision>,
    /// The earliest date in the records that was in the future then.
    date: Option<Timestamp>,
    /// The unconfirmed time of the last look, to notice that the clock is set back.
    looked: Option<Timestamp>,
}

impl NextCheck {
    fn is_needed(&self, revision: Revision, now: Timestamp) -> bool {
        self.revision != Some(revision) || self.date.is_some_and(|date| date <= now)
    }

    fn note(&mut self, date: Timestamp, now: Timestamp) {
        if date > now && self.date.is_none_or(|earliest| date < earliest) {
            self.date = Some(date);
        }
    }
}

/// Something that is due.
enum Due {
    /// The deletion of a key.
    Deletion(KeyPlace),
    /// The waiting period of a primary key begins, because its last replica is gone.
    WaitingPeriod(KeyPlace),
    Rotation(Found),
    /// The rotation of the key with this id was scheduled while the clock was ahead.
    Rescheduling(String),
    /// Imported key material expires.
    Expiry(Found, String),
}

impl Kms {
    /// Does what is due now. Returns whether that changed a key, which can make more steps due.
    ///
    /// # Errors
    ///
    /// The first error. The rest is done the next time.
    pub(crate) fn do_due_work(&self) -> Result<bool, Exception> {
        if self.records.check_current().is_err() {
            return Ok(false);
        }
        self.work_on_stores()?;
        if !self.records.leads() {
            return Ok(false);
        }
        // None of these steps can be undone.
        let now = self.clock.confirmed();
        self.end_wrapping_keys(now)?;
        let steps = self.due(now);
        if steps.is_empty() {
            return Ok(false);
        }
        let revision = self.records.revision();
        for due in steps {
            match due {
                Due::Deletion(place) => self.delete(&place, now)?,
                Due::WaitingPeriod(_) if self.clock.is_in_doubt() => {
                    *self.next_check.lock() = NextCheck::default()
                }
                Due::Rescheduling(id) => self.reschedule_rotation(&id)?,
                Due::WaitingPeriod(place) => self.edit(&place, |record| {
                    // Somebody may have cancelled the deletion since.
                    if let Some(Deletion { days, date: date @ None }) = &mut record.deletion {
                        *date = Some(now.plus_seconds(i64::from(*days) * DAY));
                    }
                })?,
                Due::Rotation(found) => {
                    if self.rotate(&found, RotationType::Automatic, now)? {
                        self.record_event(&found, "RotateKey", now);
                        self.record_synchronization(found.place(), now);
                    }
                }
                Due::Expiry(found, material) => {
                    if self.forget_import(&found.core, &material, Some(now))? {
                        self.record_event(&found, "DeleteExpiredKeyMaterial", now);
                    }
                }
            }
        }
        Ok(self.records.revision() != revision)
    }

    fn due(&self, now: Timestamp) -> Vec<Due> {
        let revision = self.records.revision();
        let mut next_check = self.next_check.lock();
        let present = self.clock.now();
        if !next_check.is_needed(revision, now) && next_check.looked <= Some(present) {
            return Vec::new();
        }
        *next_check = NextCheck { revision: Some(revision), date: None, looked: Some(present) };
        let state = self.records.read();
        let mut due = Vec::new();
        for (place, key) in &state.keys {
            match &key.record.deletion {
                Some(Deletion { date: Some(date), .. }) if *date <= now => {
                    due.push(Due::Deletion(place.clone()));
                }
                Some(Deletion { date: Some(date), .. }) => next_check.note(*date, now),
                Some(Deletion { date: None, .. }) if replicas(&state, place).next().is_none() => {
                    due.push(Due::WaitingPeriod(place.clone()));
                }
                _ => {}
            }
            if let Some((_, end)) = key.record.passing {
                next_check.note(end, now);
            }
            let Some(core) = state.cores.get(&place.id) else { continue };
            // Before the key's creation, it's the present time that is wrong.
            if key.record.created <= present
                && core.rotation.as_ref().is_some_and(|rotation| is_too_late(rotation, present))
            {
                due.push(Due::Rescheduling(core.id.clone()));
            }
            let mut has_passed = |end: &Timestamp| {
                next_check.note(*end, now);
                *end <= now
            };
            let expired = core.materials.iter().find(|material| {
                let import = material.import.as_ref().filter(|import| import.is_there);
                import.is_some_and(|import| import.valid_to.as_ref().is_some_and(&mut has_passed))
            });
            let rotates = core.rotation.as_ref().is_some_and(|rotation| has_passed(&rotation.next));
            if expired.is_none() && !rotates {
                continue;
            }
            let Some(found) = lookup(&state, place) else { continue };
            let is_main = core.primary.is_none() || is_primary(&found);
            match expired {
                Some(material) if is_main => due.push(Due::Expiry(found, material.id.clone())),
                // A disabled key is rotated when it's enabled.
                None if is_main && self.key_state(&state, &found, now) == KeyState::Enabled => {
                    due.push(Due::Rotation(found));
                }
                _ => {}
            }
        }
        due
    }

    fn reschedule_rotation(&self, id: &str) -> Result<(), Exception> {
        let now = self.clock.now();
        self.change(|state| {
            let mut core = core_of(state, id)?;
            let Some(rotation) = core.rotation.as_mut().filter(|rotation| is_too_late(rotation, now)) else {
                return Ok((Vec::new(), ()));
            };
            *rotation = Rotation::every(rotation.days, now);
            Ok((vec![Entry::Core(core)], ()))
        })
    }

    /// Deletes a key with its aliases and grants, and its material if no other region has the key. Does
    /// nothing if somebody has cancelled the deletion.
    fn delete(&self, place: &KeyPlace, now: Timestamp) -> Result<(), Exception> {
        let deleted = self.change(|state| {
            let is_due = |found: &Found| {
                let deletion = found.key.record.deletion.as_ref();
                deletion.and_then(|deletion| deletion.date).is_some_and(|date| date <= now)
            };
            let Some(found) = lookup(state, place).filter(is_due) else { return Ok((Vec::new(), None)) };
            let is_last = replicas(state, place).next().is_none();
            let mut entries = vec![Entry::NoKey(place.clone())];
            entries.extend(aliases_of(state, place).cloned().map(Entry::NoAlias));
            let grants = state.grants.get(place).into_iter().flatten();
            entries.extend(grants.map(|(id, _)| Entry::NoGrant(place.clone(), id.clone())));
            if is_last {
                entries.push(Entry::NoCore(place.id.clone()));
            }
            Ok((entries, Some((found, is_last))))
        })?;
        let Some((found, is_last)) = deleted else { return Ok(()) };
        self.last_uses.lock().remove(place);
        if is_last {
            self.forget_material(place, &found.core);
        }
        self.record_event(&found, "DeleteKey", now);
        Ok(())
    }

    fn end_wrapping_keys(&self, now: Timestamp) -> Result<(), Exception> {
        let ended: Vec<_> = {
            let state = self.records.read();
            state.wrapping_keys.values().filter(|key| key.valid_to <= now).cloned().collect()
        };
        if ended.is_empty() {
            return Ok(());
        }
        self.change(|_| Ok((ended.iter().map(|key| Entry::NoWrappingKey(key.id.clone())).collect(), ())))?;
        self.delete_wrapping(&ended);
        Ok(())
    }
}

/// Returns whether the next rotation is more than its period away.
fn is_too_late(rotation: &Rotation, now: Timestamp) -> bool {
    now < rotation.next && !lasts(i64::from(rotation.days) * DAY, rotation.next, now)
}
