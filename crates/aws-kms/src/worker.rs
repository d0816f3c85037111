//! The background work of KMS: connecting key stores, deleting and rotating keys, and removing expired import
//! tokens and key material.
//!
//! Deletions and rotations can't be undone, so they use the clock's *confirmed time*. It normally equals the
//! system time, but ignores a forward jump of the system clock for a day.
//!
//! If several machines share the records, only one of them, the leader, changes keys. A key's *place*
//! ([`KeyPlace`]) is the account, region and ID that identify it.

use std::time::Duration;

use strongroom_aws::{DAY, Exception, Timestamp, is_period_running};
use strongroom_store::Revision;

use crate::Kms;
use crate::access::{ResolvedKey, lookup_key};
use crate::keys::DeletionCause;
use crate::keys::key_state::KeyState;
use crate::records::{Deletion, KeyPlace, KeyRecord, Material, Rotation, RotationType, SharedProperties};
use crate::state::{Entry, State};

/// How often the worker looks for something to do.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The conditions under which the worker must scan the keys again. They avoid scanning what may be 100,000
/// keys on every poll. The default value forces a scan.
#[derive(Default)]
pub(crate) struct NextScan {
    /// The revision (change counter) of the records at the last scan. It's `None` if that scan must be
    /// repeated.
    revision: Option<Revision>,
    /// The earliest date in the records that was still in the future at the last scan.
    earliest_date: Option<Timestamp>,
    /// The system time at the last scan. An earlier time now means that the clock was set back.
    scanned_at: Option<Timestamp>,
}

impl NextScan {
    fn is_needed(&self, revision: Revision, now: Timestamp, system_time: Timestamp) -> bool {
        self.revision != Some(revision)
            || self.earliest_date.is_some_and(|date| date <= now)
            || self.scanned_at > Some(system_time)
    }

    /// Requests a scan at `date`, if that date is in the future.
    fn schedule(&mut self, date: Timestamp, now: Timestamp) {
        if date > now && self.earliest_date.is_none_or(|earliest| date < earliest) {
            self.earliest_date = Some(date);
        }
    }
}

/// A piece of work that a scan of the keys has found.
enum Task {
    /// Deletes a key whose waiting period is over.
    Delete(KeyPlace),
    /// Starts the waiting period of a primary key whose last replica has been deleted.
    StartWaitingPeriod(KeyPlace),
    /// Rotates a key on its schedule.
    Rotate(ResolvedKey),
    /// Corrects the next rotation of the key with this ID, which was scheduled while the clock was ahead.
    RescheduleRotation(String),
    /// Deletes the expired imported key material with this ID.
    ExpireMaterial(ResolvedKey, String),
}

impl Kms {
    /// Runs the background work whose time has come. Returns whether a key changed, in which case the caller
    /// should call again at once, because the change can enable further tasks.
    ///
    /// # Errors
    ///
    /// Stops at the first error. The remaining tasks run on the next call.
    pub(crate) fn run_background_tasks(&self) -> Result<bool, Exception> {
        // This machine may have missed changes to the records, so it waits for the next poll.
        if self.records.check_current().is_err() {
            return Ok(false);
        }
        self.update_store_connections()?;
        if !self.records.leads() {
            return Ok(false);
        }

        // The remaining work can't be undone, so it uses the confirmed time, which ignores a sudden clock
        // jump.
        let now = self.clock.confirmed();
        self.expire_wrapping_keys(now)?;

        let tasks = self.scan_keys(now);
        if tasks.is_empty() {
            return Ok(false);
        }

        let revision = self.records.revision();
        for task in tasks {
            self.run_task(task, now)?;
        }
        Ok(self.records.revision() != revision)
    }

    /// Returns the tasks whose time has come, and records when the next scan is needed.
    fn scan_keys(&self, now: Timestamp) -> Vec<Task> {
        let revision = self.records.revision();
        let mut next_scan = self.next_scan.lock();
        let system_time = self.clock.now();
        if !next_scan.is_needed(revision, now, system_time) {
            return Vec::new();
        }
        *next_scan =
            NextScan { revision: Some(revision), earliest_date: None, scanned_at: Some(system_time) };

        let state = self.records.read();
        let mut tasks = Vec::new();
        for (place, key) in &state.keys {
            tasks.extend(deletion_task(&state, &key.record, &mut next_scan, now));
            // Scan again when a transient key state ends, because it may have delayed a rotation.
            if let Some((_, end)) = key.record.transient_state {
                next_scan.schedule(end, now);
            }

            let Some(properties) = state.properties_by_id.get(&place.id) else { continue };
            // If the next rotation is more than one rotation period away, it was scheduled while the clock
            // was ahead, so reschedule it. Don't if the system time precedes the key's creation, because then
            // it's the clock that is wrong now.
            if key.record.created <= system_time
                && properties
                    .rotation
                    .as_ref()
                    .is_some_and(|rotation| is_too_far_ahead(rotation, system_time))
            {
                tasks.push(Task::RescheduleRotation(properties.id.clone()));
            }
            tasks.extend(self.material_task(&state, place, properties, &mut next_scan, now));
        }
        tasks
    }

    /// Returns the task for a key whose imported material has expired, or whose rotation date has come.
    fn material_task(
        &self,
        state: &State,
        place: &KeyPlace,
        properties: &SharedProperties,
        next_scan: &mut NextScan,
        now: Timestamp,
    ) -> Option<Task> {
        let expired = first_expired_material(properties, next_scan, now);
        if let Some(rotation) = &properties.rotation {
            next_scan.schedule(rotation.next, now);
        }
        if expired.is_none() && !properties.is_rotation_due(now) {
            return None;
        }

        // Replicas share the material of their primary key, so skip them to run the task only once.
        let key = lookup_key(state, place)?;
        if properties.primary.is_some() && !key.is_primary() {
            return None;
        }

        if let Some(material) = expired {
            return Some(Task::ExpireMaterial(key, material.id.clone()));
        }
        // The rotation of a disabled key waits until the key is enabled again.
        if self.key_state(state, &key, now) != KeyState::Enabled {
            return None;
        }
        Some(Task::Rotate(key))
    }

    fn run_task(&self, task: Task, now: Timestamp) -> Result<(), Exception> {
        match task {
            Task::Delete(place) => self.delete_key(&place, now)?,
            Task::StartWaitingPeriod(place) => self.start_waiting_period(&place, now)?,
            Task::RescheduleRotation(key_id) => self.reschedule_rotation(&key_id)?,
            Task::Rotate(key) => {
                let was_rotated = self.rotate(&key, RotationType::Automatic, now)?;
                if was_rotated {
                    self.log_service_event(&key, "RotateKey", now);
                    self.log_synchronization(key.place(), now);
                }
            }
            Task::ExpireMaterial(key, material_id) => {
                let was_deleted = self.delete_imported_material(
                    &key.properties,
                    &material_id,
                    DeletionCause::ExpiredAt(now),
                )?;
                if was_deleted {
                    self.log_service_event(&key, "DeleteExpiredKeyMaterial", now);
                }
            }
        }
        Ok(())
    }

    /// Deletes a key with its aliases and grants, and its material if no other region has the key. Does
    /// nothing if `CancelKeyDeletion` was called after the scan.
    fn delete_key(&self, place: &KeyPlace, now: Timestamp) -> Result<(), Exception> {
        let deleted = self.change(|state| {
            let Some(key) = lookup_key(state, place).filter(|key| key.record().is_deletion_due(now)) else {
                return Ok((Vec::new(), None));
            };

            let mut entries = vec![Entry::DeleteKey(place.clone())];
            entries.extend(state.aliases_of(place).cloned().map(Entry::DeleteAlias));
            for grant in state.grants_of(place) {
                entries.push(Entry::DeleteGrant(place.clone(), grant.id.clone()));
            }

            let is_last_region = !state.has_related_keys(place);
            if is_last_region {
                entries.push(Entry::DeleteProperties(place.id.clone()));
            }
            Ok((entries, Some((key, is_last_region))))
        })?;
        let Some((key, is_last_region)) = deleted else { return Ok(()) };

        self.last_uses.lock().remove(place);
        if is_last_region {
            self.delete_material(place, &key.properties);
        }
        self.log_service_event(&key, "DeleteKey", now);
        Ok(())
    }

    fn start_waiting_period(&self, place: &KeyPlace, now: Timestamp) -> Result<(), Exception> {
        // After an unconfirmed clock jump it's unknown which time is right, so the period could become too
        // long or too short. Skip the task for now, and force another scan so that the next poll retries it.
        if self.clock.is_in_doubt() {
            *self.next_scan.lock() = NextScan::default();
            return Ok(());
        }

        self.edit_key(place, |record| {
            // Check the record again, because `CancelKeyDeletion` may have been called after the scan.
            if let Some(deletion) = &mut record.deletion
                && deletion.date.is_none()
            {
                deletion.start_waiting_period(now);
            }
        })
    }

    fn reschedule_rotation(&self, key_id: &str) -> Result<(), Exception> {
        let now = self.clock.now();
        self.change(|state| {
            let mut properties = state.clone_properties(key_id)?;
            let Some(rotation) =
                properties.rotation.as_mut().filter(|rotation| is_too_far_ahead(rotation, now))
            else {
                return Ok((Vec::new(), ()));
            };

            *rotation = Rotation::every(rotation.days, now);
            Ok((vec![Entry::Properties(properties)], ()))
        })
    }

    /// Deletes the wrapping keys of expired import tokens.
    fn expire_wrapping_keys(&self, now: Timestamp) -> Result<(), Exception> {
        let expired: Vec<_> =
            self.records.read().wrapping_keys.values().filter(|key| key.valid_to <= now).cloned().collect();
        if expired.is_empty() {
            return Ok(());
        }

        self.change(|_| {
            let deletions = expired.iter().map(|key| Entry::DeleteWrappingKey(key.id.clone()));
            Ok((deletions.collect(), ()))
        })?;
        self.destroy_wrapping_keys(&expired);
        Ok(())
    }
}

/// Returns the task that advances the scheduled deletion of a key, if its time has come.
fn deletion_task(
    state: &State,
    record: &KeyRecord,
    next_scan: &mut NextScan,
    now: Timestamp,
) -> Option<Task> {
    let Deletion { date, .. } = record.deletion.as_ref()?;
    match *date {
        Some(date) if date <= now => Some(Task::Delete(record.place.clone())),
        Some(date) => {
            next_scan.schedule(date, now);
            None
        }
        None if state.has_related_keys(&record.place) => None,
        None => Some(Task::StartWaitingPeriod(record.place.clone())),
    }
}

/// Returns the first imported material that has expired but is still in the cluster. Also schedules a scan
/// for the expiry of each material that precedes it in the list.
fn first_expired_material<'a>(
    properties: &'a SharedProperties,
    next_scan: &mut NextScan,
    now: Timestamp,
) -> Option<&'a Material> {
    for material in &properties.materials {
        if let Some(import) = &material.import
            && import.is_in_cluster
            && let Some(valid_to) = import.valid_to
        {
            if valid_to <= now {
                return Some(material);
            }
            next_scan.schedule(valid_to, now);
        }
    }
    None
}

/// Returns whether the next rotation is more than one rotation period away, which means that it was scheduled
/// while the clock was ahead.
fn is_too_far_ahead(rotation: &Rotation, now: Timestamp) -> bool {
    now < rotation.next && !is_period_running(i64::from(rotation.days) * DAY, rotation.next, now)
}
