//! Restores the records of an AWS API from a backup archive. Each API keeps its resources as records in a
//! store of its own, in the data directory or in etcd.

use strongroom_aws_private_ca::Restoration;
use strongroom_cluster::{Archive, ClusterError, SystemClock};
use strongroom_daemon_backups::wiping_stack;
use strongroom_daemon_control::Part;
use strongroom_daemon_home::AwsApi;
use strongroom_model::is_managed_cluster;
use strongroom_store::{Revision, SledStore, Snapshot, Store, Write};

use super::corrupt_in_etcd::save_raw_records;
use super::{Recovery, RecoveryError};
use crate::manager::quarantine::Quarantine;

/// The first archive format in which all certificates of Private CA have check digits in their serial
/// numbers.
const FIRST_FORMAT_WITH_CHECK_DIGITS: u32 = 5;

impl Recovery<'_> {
    /// Replaces the records of an API with those in an archive. The APIs must be stopped.
    pub(super) fn restore_records(
        &self,
        api: AwsApi,
        archive: &mut Archive,
        quarantine: &mut Quarantine,
    ) -> Result<(), RecoveryError> {
        let manager = self.manager;
        // The CloudHSM API's records refer to backups, whose archives are embedded in this archive.
        if api == AwsApi::CloudHsm {
            manager.backups().add_nested(archive)?;
        }

        // Move the confirmed time, which decides when scheduled deletions take effect, back to the backup's
        // time. The restored records may schedule a deletion that was canceled after the backup, and the user
        // needs time to cancel it again.
        let confirmed = manager.confirmed_time();
        confirmed.set(archive.header.created.min(confirmed.now()));

        let home = manager.home();
        quarantine.move_records(api).map_err(|error| quarantine.move_error(error))?;

        let revision = archive.installation.api(api.name()).map_or(0, |records| records.revision);
        let restoration = Restoration {
            millis: SystemClock::since_epoch().as_millis() as u64,
            may_lack_check_digits: archive.format < FIRST_FORMAT_WITH_CHECK_DIGITS,
        };
        let records = archive.api_records(api.name()).map(|record| {
            let (key, value) = record?;
            let value = if api == AwsApi::PrivateCa { restoration.adapt(&key, value) } else { value };
            Ok((key, value))
        });

        let Some(stores) = manager.stores() else {
            let store = SledStore::open(&home.records_of(api))?;
            manager.inventory().change(|inventory| inventory.apis.insert(api));
            manager.local_stores.watch_new(Part::Api(api), &store);
            return wiping_stack(|| replace_records(&store, records, revision));
        };

        // The records go to etcd. The inventory lists only the APIs whose stores are in the data directory.
        manager.inventory().change(|inventory| inventory.apis.remove(&api));
        if let Some(corrupt) = stores.damaged_records(api.name())? {
            let records = wiping_stack(|| records.collect::<Result<_, ClusterError>>())?;
            // The suffix keeps the file apart from those of clusters, whose names have no dot.
            save_raw_records(quarantine, &format!("{}.api", api.name()), &corrupt.raw)?;
            return Ok(corrupt.replace(Snapshot { revision, records })?);
        }

        let store = stores.records(api.name())?;
        let written = wiping_stack(|| replace_records(&*store, records, revision));
        // Deregister from the store, so that other machines don't wait for this one to apply their commits.
        if let Some(shared) = store.shared() {
            shared.leave();
        }
        written
    }

    /// Makes the CloudHSM API's records describe the nodes that exist after a restore. Returns a warning if
    /// the update fails.
    ///
    /// `absent` names clusters that weren't restored. The HSMs of each are removed from the records, unless
    /// the daemon still expects the cluster or reports it as unavailable.
    pub(super) fn sync_hsm_records(&self, mut absent: Vec<String>) -> Option<String> {
        let manager = self.manager;
        absent.retain(|name| {
            !manager.inventory().get().clusters.contains_key(name)
                && manager.problem_of(&Part::Cluster(name.clone())).is_none()
        });

        let service = manager.apis()?.service(AwsApi::CloudHsm)?;
        let error = service.follow_restore(&absent).err()?;
        Some(format!(
            "The HSMs that the CloudHSM API lists may not match the nodes of its clusters: {}",
            error.message
        ))
    }
}

/// Returns whether `part` denotes the records of the CloudHSM API, or one of that API's clusters.
pub(super) fn belongs_to_cloudhsm_api(part: &Part) -> bool {
    match part {
        Part::Cluster(name) => is_managed_cluster(name),
        part => *part == Part::Api(AwsApi::CloudHsm),
    }
}

/// Replaces all records of a store, in batches. The store's final revision is at least `backup_revision`, so
/// that the store never seems older than the backup. Each item of `records` is a key and its value.
fn replace_records(
    store: &dyn Store,
    records: impl Iterator<Item = Result<(Vec<u8>, Vec<u8>), ClusterError>>,
    backup_revision: Revision,
) -> Result<(), RecoveryError> {
    let Snapshot { mut revision, records: existing } = store.load()?;

    // The records are streamed, so a read error ends the iteration, and is returned after the last batch.
    let mut read_error = None;
    let deletions = existing.into_iter().map(|(key, _)| Write { key, value: None });
    let additions = records.map_while(|record| match record {
        Ok((key, value)) => Some(Write { key, value: Some(value) }),
        Err(error) => {
            read_error = Some(error);
            None
        }
    });

    let mut batches = store.batch_limit().split(deletions.chain(additions)).peekable();
    while let Some(batch) = batches.next() {
        let is_last = batches.peek().is_none();
        let next = if is_last { backup_revision.max(revision + 1) } else { revision + 1 };
        store.copy(revision, batch, next)?;
        revision = next;
    }
    drop(batches);

    match read_error {
        Some(error) => Err(error.into()),
        None => Ok(()),
    }
}
