//! Restores the records of an AWS API.

use strongroom_aws_private_ca::Restoration;
use strongroom_cluster::{ClusterError, Image, SystemClock};
use strongroom_daemon_backups::wiping_stack;
use strongroom_daemon_control::Part;
use strongroom_daemon_home::AwsApi;
use strongroom_model::is_managed_cluster;
use strongroom_store::{Revision, SledStore, Snapshot, Store, Write};

use super::corrupt_in_etcd::save_raw_records;
use super::{Recovery, RecoveryError};
use crate::manager::quarantine::Quarantine;

/// The first format whose certificates all have check digits in their serial numbers.
const WITH_CHECK_DIGITS: u32 = 5;

impl Recovery<'_> {
    /// Replaces the records of an API by those of an image. The APIs must be stopped.
    pub(super) fn restore_records(
        &self,
        api: AwsApi,
        image: &mut Image,
        quarantine: &mut Quarantine,
    ) -> Result<(), RecoveryError> {
        let manager = self.manager;
        if api == AwsApi::CloudHsm {
            manager.backups().add_nested(image)?;
        }
        // A deletion that is due by now may have been canceled after the backup.
        let confirmed = manager.confirmed_time();
        confirmed.set(image.header.created.min(confirmed.now()));
        let home = manager.home();
        quarantine.move_records(api).map_err(|error| quarantine.move_error(error))?;

        let revision = image.installation.api(api.name()).map_or(0, |records| records.revision);
        let restoration = Restoration {
            millis: SystemClock::since_epoch().as_millis() as u64,
            may_lack_check_digits: image.format < WITH_CHECK_DIGITS,
        };
        let records = image.api_records(api.name()).map(|record| {
            let (key, value) = record?;
            let value = if api == AwsApi::PrivateCa { restoration.adapt(&key, value) } else { value };
            Ok((key, value))
        });
        let Some(stores) = manager.stores() else {
            let store = SledStore::open(&home.records_of(api))?;
            manager.inventory().change(|inventory| inventory.apis.insert(api));
            manager.local_stores.replace(Part::Api(api), &store);
            return wiping_stack(|| replace_records(&store, records, revision));
        };
        manager.inventory().change(|inventory| inventory.apis.remove(&api));
        if let Some(damaged) = stores.damaged_records(api.name())? {
            let records = wiping_stack(|| records.collect::<Result<_, ClusterError>>())?;
            // No cluster's name has a dot.
            save_raw_records(quarantine, &format!("{}.api", api.name()), &damaged.raw)?;
            return Ok(damaged.replace(Snapshot { revision, records })?);
        }
        let store = stores.records(api.name())?;
        let written = wiping_stack(|| replace_records(&*store, records, revision));
        if let Some(shared) = store.shared() {
            shared.leave();
        }
        written
    }

    /// Has the CloudHSM API describe the nodes that exist now. Those of `absent` that were closed lose their
    /// HSMs. Returns a warning if that fails.
    pub(super) fn match_hsms(&self, mut absent: Vec<String>) -> Option<String> {
        let manager = self.manager;
        absent.retain(|name| {
            !manager.inventory().get().clusters.contains_key(name)
                && manager.problem_of(&Part::Cluster(name.clone())).is_none()
        });
        let error = manager.apis()?.service(AwsApi::CloudHsm)?.follow_restore(&absent).err()?;
        Some(format!("The CloudHSM API may list other HSMs than its clusters have: {}", error.message))
    }
}

/// Returns whether a part is the records of the CloudHSM API, or one of its clusters.
pub(super) fn is_of_cloudhsm_api(part: &Part) -> bool {
    match part {
        Part::Cluster(name) => is_managed_cluster(name),
        part => *part == Part::Api(AwsApi::CloudHsm),
    }
}

/// Replaces all records of a store. Its revision is at least the backup's, so that the two stay comparable.
fn replace_records(
    store: &dyn Store,
    records: impl Iterator<Item = Result<(Vec<u8>, Vec<u8>), ClusterError>>,
    backed_up: Revision,
) -> Result<(), RecoveryError> {
    let Snapshot { mut revision, records: present } = store.load()?;
    let mut unreadable = None;
    let deleted = present.into_iter().map(|(key, _)| Write { key, value: None });
    let added = records.map_while(|record| record.map_err(|error| unreadable = Some(error)).ok());
    let added = added.map(|(key, value)| Write { key, value: Some(value) });
    let mut batches = store.batch_limit().split(deleted.chain(added)).peekable();
    while let Some(batch) = batches.next() {
        let next = if batches.peek().is_some() { revision + 1 } else { backed_up.max(revision + 1) };
        store.copy(revision, batch, next)?;
        revision = next;
    }
    drop(batches);
    unreadable.map_or(Ok(()), |error| Err(error.into()))
}
