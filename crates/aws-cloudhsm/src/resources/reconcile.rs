//! The state transitions of clusters and HSMs that happen without an API call. A transitional state such as
//! `CREATE_IN_PROGRESS` ends after its delay, and a cluster can be initialized from the command line.

use strongroom_aws::{DAY, is_period_running};

use super::ResourceManager;
use super::records::{ClusterRecord, HsmRecord, Kind};
use super::stored::{Attempt, save_cluster};
use crate::shapes::{ClusterState, HsmState, Timestamp};

/// The time between two sweeps for expired backups, in seconds.
const SWEEP_INTERVAL_SECONDS: i64 = 60;
/// How long a deleted cluster can still be listed by its ID, in seconds.
const DELETED_LISTING_SECONDS: i64 = DAY;
/// How long a cluster can return to its previous HSM type, in seconds. AWS allows 24 hours.
const ROLLBACK_WINDOW_SECONDS: i64 = DAY;

impl ResourceManager {
    /// Brings the records up to date. This method runs before every API call and must be fast, so slow work
    /// is left to [`Self::next_work`].
    pub(super) fn advance(&self, resources: &mut Attempt<'_>, now: Timestamp) {
        self.tag_new_backups(resources);

        let ids: Vec<_> = resources.clusters.keys().cloned().collect();
        for id in ids {
            while let Some(next) =
                resources.clusters.get(&id).and_then(|record| self.next_transition(record, now))
            {
                if save_cluster(resources, next).is_err() {
                    // `save_cluster` has logged the error, and the next API call tries again.
                    return;
                }
            }
        }

        let last_sweep = self.progress.lock().last_sweep;
        let is_sweep_due = last_sweep.is_none_or(|last| {
            !is_period_running(SWEEP_INTERVAL_SECONDS, last.plus_seconds(SWEEP_INTERVAL_SECONDS), now)
        });
        if is_sweep_due {
            self.progress.lock().last_sweep = Some(now);
            self.sweep(resources, now);
        }
    }

    /// Returns a cluster's record after its next transition, or `None` if no transition is possible yet.
    fn next_transition(&self, record: &ClusterRecord, now: Timestamp) -> Option<ClusterRecord> {
        let mut next = record.clone();
        self.advance_hsms(&mut next.hsms, now);
        // The option to roll back a change of the HSM type expires. `confirmed` ignores a sudden clock jump,
        // so a wrong clock can't end the option early.
        next.rollback = next.rollback.filter(|(_, expires)| self.clock.confirmed() < *expires);
        if next != *record {
            return Some(next);
        }

        if record.state == ClusterState::Uninitialized {
            // Start the initialization if the cluster has a certificate that its record doesn't show. That
            // happens after `strongroom cluster initialize`, or if a crash interrupted `InitializeCluster`.
            let certificate = self.plane.certificates(record.id.as_str()).ok()?.cluster_certificate?;
            return Some(self.start_initialization(next, certificate, now));
        }

        let end = record.until.filter(|until| self.is_transition_over(*until, now))?;
        // `end` can be in the future if the transition started while the clock was wrongly ahead.
        self.finish_transition(next, end.min(now))
    }

    /// Activates the HSMs whose node has been created, and removes the HSMs whose node has been removed. Both
    /// changes wait for the HSM's transition delay.
    fn advance_hsms(&self, hsms: &mut Vec<HsmRecord>, now: Timestamp) {
        let is_delay_over =
            |hsm: &HsmRecord| hsm.until.is_none_or(|until| self.is_transition_over(until, now));

        hsms.retain(|hsm| {
            let is_gone = hsm.state == HsmState::DeleteInProgress && hsm.node.is_none() && is_delay_over(hsm);
            !is_gone
        });
        for hsm in hsms {
            if hsm.state == HsmState::CreateInProgress && hsm.node.is_some() && is_delay_over(hsm) {
                hsm.state = HsmState::Active;
                hsm.until = None;
            }
        }
    }

    /// Moves a cluster out of a transitional state that ended at `end`. Returns `None` for any other state.
    fn finish_transition(&self, record: ClusterRecord, end: Timestamp) -> Option<ClusterRecord> {
        // A cluster from a backup already has its certificate and its users, so it becomes active without
        // `InitializeCluster` or an activation.
        let is_from_backup = record.source_backup.is_some();

        let (state, until) = match record.state {
            ClusterState::CreateInProgress if is_from_backup => {
                (ClusterState::InitializeInProgress, Some(self.transition_end(end)))
            }
            ClusterState::CreateInProgress => (ClusterState::Uninitialized, None),
            ClusterState::InitializeInProgress if is_from_backup => (ClusterState::Active, None),
            ClusterState::InitializeInProgress => (ClusterState::Initialized, None),
            ClusterState::DeleteInProgress => {
                (ClusterState::Deleted, Some(end.plus_seconds(DELETED_LISTING_SECONDS)))
            }
            ClusterState::ModifyInProgress | ClusterState::RollbackInProgress => {
                return self.finish_type_change(record, end);
            }
            _ => return None,
        };
        Some(ClusterRecord { state, until, ..record })
    }

    /// Switches a cluster to its new HSM type. Returns `None` if the data plane can't make the change yet.
    fn finish_type_change(&self, mut record: ClusterRecord, end: Timestamp) -> Option<ClusterRecord> {
        self.check_available(&record).ok()?;
        let target = record.target.take()?;
        let kind = Kind { hsm: target, ..record.kind };

        if self.plane.nodes(record.id.as_str()).is_some()
            && let Err(error) = self.plane.change_kind(record.id.as_str(), kind.options())
        {
            tracing::warn!("cluster {} can't change to {target}, retrying: {error}", record.id);
            return None;
        }

        // A rollback can't itself be rolled back.
        let rollback = if record.state == ClusterState::ModifyInProgress {
            Some((record.kind.hsm, end.plus_seconds(ROLLBACK_WINDOW_SECONDS)))
        } else {
            None
        };
        Some(ClusterRecord { kind, rollback, state: ClusterState::Active, until: None, ..record })
    }
}

/// Returns whether a deleted cluster can still be listed by its ID.
pub(super) fn is_recently_deleted(record: &ClusterRecord, now: Timestamp) -> bool {
    record.until.is_some_and(|until| is_period_running(DELETED_LISTING_SECONDS, until, now))
}
