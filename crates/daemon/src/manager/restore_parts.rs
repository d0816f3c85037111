//! Restores an installation, or some of its parts, as they were: with their names, nodes and addresses.

use std::fs;

use serde::{Deserialize, Serialize};
use strongroom_cluster::{Backup, Cluster, SystemClock};
use strongroom_daemon_audit::OwnerAction;
use strongroom_daemon_backups::OpenedImage;
use strongroom_daemon_control::{Part, RestoredParts};
use strongroom_daemon_home::{AwsApi, Home, HomeError, files};
use strongroom_formats::v2::{ApiRecords, RawRecord};
use strongroom_model::NodeId;
use strongroom_store::{SledStore, Snapshot, Store, StoreError, Write};

use super::damaged_in_etcd::keep_raw;
use super::registry::NameReservation;
use super::restore_cluster::RestoreError;
use super::restore_files::Settings;
use super::restore_plan::{RestorePlan, is_selected};
use super::set_aside::SetAside;
use super::{ClusterManager, ManagerError};

/// The content of `restoring.json`. While it exists, the records that it names may be incomplete.
#[derive(Serialize, Deserialize)]
struct Unfinished {
    id: String,
    parts: Vec<Part>,
}

impl Unfinished {
    fn read(home: &Home) -> Option<Self> {
        let text = fs::read(home.restoring()).ok()?;
        let unknown = || Self { id: "a backup".to_owned(), parts: Vec::new() };
        Some(serde_json::from_slice(&text).unwrap_or_else(|_| unknown()))
    }
}

/// Returns whether a crash has interrupted the restore of a cluster, which then may have no audit logs yet.
pub(super) fn was_being_restored(home: &Home, cluster: &str) -> bool {
    Unfinished::read(home).is_some_and(|found| found.parts.contains(&Part::Cluster(cluster.to_owned())))
}

impl ClusterManager {
    /// Restores the parts of an image that are missing or damaged. The caller holds `maintenance`.
    pub(super) fn restore_parts(
        &self,
        opened: OpenedImage,
        only: Option<&Part>,
        replace: bool,
        settings: Settings,
    ) -> Result<RestoredParts, ManagerError> {
        // Records that another machine has just restored must count as intact.
        if let Some(apis) = self.apis() {
            apis.retry();
        }
        let plan = self.plan_restore(&opened, only, replace)?;
        let is_of_api =
            |part: &Part| !matches!(part, Part::Cluster(name) if AwsApi::of_cluster(name).is_none());
        if !plan.adopts_keys && !plan.restored.iter().any(is_of_api) {
            return self.execute_restore(opened, plan, only, settings);
        }
        self.without_apis(|| {
            // A client may have created something before the APIs stopped.
            let plan = self.plan_restore(&opened, only, replace)?;
            self.execute_restore(opened, plan, only, settings)
        })
    }

    /// Fails while a restore is unfinished: any restore, or that of one part.
    pub(crate) fn check_restored(&self, part: Option<&Part>) -> Result<(), RestoreError> {
        match Unfinished::read(&self.home) {
            Some(Unfinished { id, parts }) if part.is_none_or(|part| parts.contains(part)) => {
                Err(RestoreError::Interrupted(id))
            }
            _ => Ok(()),
        }
    }

    fn note_unfinished(&self, unfinished: &Unfinished) -> Result<(), HomeError> {
        let path = self.home.restoring();
        let text = serde_json::to_vec(unfinished).expect("it has only texts");
        let noted = match unfinished.parts[..] {
            [] => files::remove(&path),
            _ => files::replace(&path, &text, files::PRIVATE),
        };
        noted.map_err(|error| HomeError::io("write", &path, error))
    }

    fn execute_restore(
        &self,
        opened: OpenedImage,
        plan: RestorePlan,
        only: Option<&Part>,
        settings: Settings,
    ) -> Result<RestoredParts, ManagerError> {
        let earlier = Unfinished::read(&self.home);
        let mut done = RestoredParts {
            created: opened.image.header.created,
            // The interrupted restore may have written the configuration.
            needs_restart: earlier.is_some(),
            ..RestoredParts::default()
        };
        let mut unfinished =
            earlier.unwrap_or_else(|| Unfinished { id: opened.image.header.id.clone(), parts: Vec::new() });
        unfinished.parts.extend(plan.restored.iter().cloned());
        let begun = SetAside::begin(&self.home, &self.keys());
        let mut aside = begun.map_err(|error| HomeError::io("write", &self.home.replaced(), error))?;
        self.note_unfinished(&unfinished)?;
        let is_everything = only.is_none() && opened.image.installation.is_whole;
        let written = self.write_parts(opened, &plan, only, settings, &mut aside, &mut done);
        done.set_aside = aside.finish();
        written.map_err(|error| RestoreError::Halfway(Box::new(error)))?;

        let parts = plan.restored.into_iter().chain(plan.kept);
        (done.restored, done.kept) = parts.partition(|part| unfinished.parts.contains(part));
        // Another backup may lack a cluster of the interrupted one. Incomplete records stay unserved.
        let is_given_up = |part: &Part| is_everything && matches!(part, Part::Cluster(_));
        unfinished.parts.retain(|part| !done.restored.contains(part) && !is_given_up(part));
        self.note_unfinished(&unfinished)?;
        Ok(done)
    }

    fn write_parts(
        &self,
        OpenedImage { image, keys, .. }: OpenedImage,
        plan: &RestorePlan,
        only: Option<&Part>,
        settings: Settings,
        aside: &mut SetAside,
        done: &mut RestoredParts,
    ) -> Result<(), ManagerError> {
        let mut clusters = image.clusters;
        let mut installation = image.installation;
        let in_image: Vec<_> = clusters.iter().map(|backup| backup.layout.name.clone()).collect();
        clusters.retain(|backup| plan.restored.contains(&Part::Cluster(backup.layout.name.clone())));
        let names: Vec<_> = clusters.iter().map(|backup| backup.layout.name.clone()).collect();
        let mut reservations = Vec::new();
        for name in names.iter().chain(&plan.displaced) {
            let (mut reservation, _) = self.reserve_for_restore(name, true)?;
            self.move_cluster(name, aside)?;
            reservation.forget_unserved();
            reservations.push(reservation);
        }
        let unmoved = |error| HomeError::io("move files to", &self.home.replaced(), error);
        if plan.adopts_keys {
            // Both describe the clusters that were just moved away.
            aside
                .take(self.home.client_config())
                .and_then(|()| aside.take(self.home.secrets()))
                .map_err(unmoved)?;
            self.adopt(&keys, aside)?;
        } else {
            done.needs_restart |= self.merge_keys(&keys)?;
        }
        if installation.is_whole && is_selected(&Part::Files, only) {
            self.restore_files(&installation, &in_image, settings, aside, done)?;
        }
        for (backup, reservation) in clusters.into_iter().zip(reservations) {
            let name = reservation.name();
            self.restore_cluster(backup, reservation, &mut done.warnings)?;
            self.audit(name, &OwnerAction::RestoreBackup { id: image.header.id.clone() });
        }
        for api in AwsApi::ALL.into_iter().filter(|api| plan.restored.contains(&Part::Api(*api))) {
            if api == AwsApi::CloudHsm {
                installation.backups.iter().try_for_each(|nested| self.backups.add_nested(nested))?;
            }
            // A deletion that is due by now may have been canceled after the backup.
            self.confirmed_time.set(image.header.created.min(self.confirmed_time.now()));
            aside.take_records(api).map_err(unmoved)?;
            let index = installation.apis.iter().position(|records| records.name == api.name());
            self.write_records(
                api,
                installation.apis.remove(index.expect("the plan found the records")),
                aside,
            )?;
        }
        if self.confirmed_time.lag() > 0 {
            let warning = "For 24 hours, deletions and the numbers of CRLs go by the backup's time. Cancel deletions \
                           that you no longer want, then run `strongroom clock confirm`";
            done.warnings.push(warning.to_owned());
        }
        let lacks = |part| format!("The backup lacks {part}, which the daemon couldn't read at that time");
        done.warnings.extend(installation.missing.iter().map(lacks));
        Ok(())
    }

    fn restore_cluster(
        &self,
        mut backup: Backup,
        reservation: NameReservation<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<(), ManagerError> {
        backup.skip_handles(SystemClock::since_epoch());
        let name = reservation.name();
        let nodes = &backup.layout.nodes;
        for (node, former) in nodes {
            let Some(former) = former.as_ref().and_then(|address| address.parse().ok()) else { continue };
            let address = self.addresses.reclaim(name, NodeId(*node), former)?;
            if address != former {
                warnings.push(format!(
                    "Node {node} of cluster {name} listens on {address}, not on {former} as before"
                ));
            }
        }
        let last_node = nodes.last().map_or(0, |(node, _)| *node);
        let restore = |store| {
            Cluster::restore_layout(store, &backup, &self.keys().root, self.clocks.of(name), self.hash_cost)
        };
        self.create_and_serve(reservation, last_node, true, restore).map(drop)
    }

    fn write_records(
        &self,
        api: AwsApi,
        backup: ApiRecords,
        aside: &mut SetAside,
    ) -> Result<(), ManagerError> {
        let records = backup.records.into_iter().map(|RawRecord { key, value }| (key, value)).collect();
        let backup = Snapshot { revision: backup.revision, records };
        let Some(stores) = self.stores() else {
            return Ok(replace_records(&SledStore::open(&self.home.records_of(api))?, backup)?);
        };
        if let Some(damaged) = stores.damaged_records(api.name())? {
            // No cluster's name has a dot.
            keep_raw(aside, &format!("{}.api", api.name()), &damaged.raw)?;
            return Ok(damaged.replace(backup)?);
        }
        let store = stores.records(api.name())?;
        let written = replace_records(&*store, backup);
        if let Some(shared) = store.shared() {
            shared.leave();
        }
        Ok(written?)
    }
}

/// Replaces all records of a store. Its revision is at least the backup's, so that the two stay comparable.
fn replace_records(store: &dyn Store, backup: Snapshot) -> Result<(), StoreError> {
    let Snapshot { mut revision, records } = store.load()?;
    let deleted = records.into_iter().map(|(key, _)| Write { key, value: None });
    let added = backup.records.into_iter().map(|(key, value)| Write { key, value: Some(value) });
    let mut batches = store.batch_limit().split(deleted.chain(added)).peekable();
    while let Some(batch) = batches.next() {
        let next = if batches.peek().is_some() { revision + 1 } else { backup.revision.max(revision + 1) };
        store.copy(revision, batch, next)?;
        revision = next;
    }
    Ok(())
}
