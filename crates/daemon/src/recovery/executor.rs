//! Executes the plan of a restore. All decisions are made in `plan/`.
//!
//! A restore writes one or more *parts*: clusters, the records of an AWS API, or the configuration files.
//! Whatever it replaces is never deleted, but moved into a *quarantine*, a new directory in `replaced/`.

use std::path::Path;
use std::sync::Arc;

use strongroom_cluster::{Archive, ArchivedCluster, RestoreOptions, SystemClock};
use strongroom_daemon_audit::OwnerAction;
use strongroom_daemon_backups::OpenedArchive;
use strongroom_daemon_control::{Part, RestoreRequest, Restored, Selection};
use strongroom_daemon_home::{AwsApi, Home, HomeError, ListedFile, files};
use strongroom_model::{NodeId, is_managed_cluster};

use super::api_records::belongs_to_cloudhsm_api;
use super::inputs::{ArchiveInfo, HomeState};
use super::plan::{ClusterStep, FilePlan, KeyStep, Occupant, Plan, RestorePlanError, plan};
use super::{Recovery, RecoveryError};
use crate::manager::ClusterManager;
use crate::manager::inventory::listed_files::read_intact;
use crate::manager::lifecycle::deletion;
use crate::manager::quarantine::Quarantine;
use crate::manager::registry::NameReservation;
use crate::manager::restore_marker::RestoreMarker;
use crate::manager::root_keys::parse_key_copies;
use crate::manager::unavailable::{RecoveryHint, UnavailableError};

/// The state of a restore that is being executed.
struct Run<'a> {
    request: &'a RestoreRequest,
    plan: &'a Plan,
    opened: &'a mut OpenedArchive,
    quarantine: Quarantine,
    /// The report for the user, to which the execution adds warnings.
    report: Restored,
}

/// Plans a restore, and executes the plan unless the request is a dry run.
pub(super) fn restore(manager: &ClusterManager, request: &RestoreRequest) -> Result<Restored, RecoveryError> {
    let given_keys = request.keys.as_ref().map(parse_key_copies).transpose()?.map(Arc::new);
    // Check whether a user has replaced the root key files. Do so even in a dry run, which would otherwise
    // plan a different restore than the real one. The check can change files, but the backup schedule would
    // make the same changes within seconds anyway.
    let copied_keys = manager.reconcile_key_files()?;

    // Read and verify the whole archive before anything is changed, and before taking the maintenance lock,
    // so that backups don't wait for a download.
    let opened = manager.backups().read_with(&request.source, given_keys.or(copied_keys).as_ref())?;
    Recovery::start(manager).restore(request, opened)
}

impl Recovery<'_> {
    fn restore(
        &self,
        request: &RestoreRequest,
        mut opened: OpenedArchive,
    ) -> Result<Restored, RecoveryError> {
        let manager = self.manager;
        let archive = ArchiveInfo::new(&opened, manager.is_own_key_ring(&opened.keys))?;

        // Retry the APIs first, so that records which another machine has just restored count as intact.
        if let Some(apis) = manager.apis() {
            apis.retry();
        }

        // Skip the slow survey of the APIs' records if they don't matter, which is when a cluster that
        // belongs to no API is restored from the installation's own backup.
        let is_ordinary_cluster = matches!(
            &request.selection,
            Selection::Cluster(selection) if AwsApi::of_cluster(&selection.name).is_none()
        );
        let with_apis = !(archive.has_own_keys && is_ordinary_cluster);
        let home = self.survey(&archive, &opened.keys, with_apis);
        let first_plan = plan(&archive, &home, request)?;
        if first_plan.keys != KeyStep::Adopt {
            manager.check_sealing()?;
        }

        if request.is_dry_run {
            return Ok(first_plan.report(&archive, &home));
        }
        if !first_plan.pauses_apis() {
            return self.execute(request, &first_plan, &mut opened, &archive, &home);
        }

        let (mut report, plan) = self.without_apis(|| {
            // Plan again, because a client may have created something before the APIs stopped.
            let with_apis = true;
            let current = self.survey(&archive, &opened.keys, with_apis);
            // Keep the earlier list of the CloudHSM API's clusters, because the stopped API can't provide
            // one.
            let home = HomeState { api_clusters: home.api_clusters, ..current };
            let plan = plan(&archive, &home, request)?;
            Ok((self.execute(request, &plan, &mut opened, &archive, &home)?, plan))
        })?;

        if plan.restored().iter().any(belongs_to_cloudhsm_api) {
            let skipped = plan.skipped.into_iter().map(|(name, _)| name);
            report.warnings.extend(self.sync_hsm_records(skipped.collect()));
        }
        Ok(report)
    }

    fn execute(
        &self,
        request: &RestoreRequest,
        plan: &Plan,
        opened: &mut OpenedArchive,
        archive: &ArchiveInfo,
        home: &HomeState,
    ) -> Result<Restored, RecoveryError> {
        let quarantine = self.create_quarantine()?;
        let run = Run { request, plan, opened, quarantine, report: plan.report(archive, home) };
        let outcome = if plan.is_single { self.run_or_undo(run) } else { self.run_with_marker(run) };

        // Register the expected clusters that don't exist now. The archive may have been missing one, or a
        // failed restore may have moved one away.
        self.manager.register_lost_clusters();
        outcome
    }

    /// Restores one cluster. After a failure, the previous cluster's files are moved back.
    fn run_or_undo(&self, mut run: Run<'_>) -> Result<Restored, RecoveryError> {
        let plan = run.plan;
        let reservations = match self.vacate_names(plan, &mut run.quarantine) {
            Ok(reservations) => reservations,
            Err(error) => {
                run.quarantine.undo();
                return Err(error);
            }
        };

        if let Err(error) = self.write_parts(&mut run, reservations) {
            // Don't undo the restore once the backup's root keys were adopted, because the previous cluster's
            // files can't be decrypted with them.
            let has_adopted_keys =
                plan.keys == KeyStep::Adopt && self.manager.is_own_key_ring(&run.opened.keys);
            if !has_adopted_keys {
                self.put_back(&plan.clusters[0].options.name, run.quarantine);
            }
            return Err(error);
        }
        Ok(Restored { set_aside: run.quarantine.finish(), ..run.report })
    }

    /// Restores several parts. Until all are complete, a marker file keeps the daemon from relying on them.
    fn run_with_marker(&self, mut run: Run<'_>) -> Result<Restored, RecoveryError> {
        let home = self.manager.home();
        let earlier = RestoreMarker::read(home);
        let mut marker = earlier.unwrap_or_else(|| RestoreMarker::new(run.report.plan.backup.clone()));
        marker.parts.extend(run.plan.restored());
        marker.save(home)?;

        let written = self
            .vacate_names(run.plan, &mut run.quarantine)
            .and_then(|reservations| self.write_parts(&mut run, reservations));
        let Run { request, opened, quarantine, mut report, .. } = run;
        report.set_aside = quarantine.finish();
        written.map_err(|error| RecoveryError::Halfway(Box::new(error)))?;

        // The marker may still list parts from an earlier, interrupted restore. After a restore of
        // everything, drop all clusters from the marker, because this backup may not contain them. API
        // records that weren't restored remain listed, which keeps their incomplete stores unavailable.
        let is_everything =
            request.selection == Selection::Everything && opened.archive.installation.is_whole;
        if is_everything {
            marker.parts.retain(|part| !matches!(part, Part::Cluster(_)));
        }
        marker.parts.retain(|part| !report.plan.restored.contains(part));
        marker.save(home)?;
        Ok(report)
    }

    /// Reserves the names of the plan's clusters, and quarantines the clusters that have those names.
    fn vacate_names<'a>(
        &'a self,
        plan: &'a Plan,
        quarantine: &mut Quarantine,
    ) -> Result<Vec<NameReservation<'a>>, RecoveryError> {
        let restored =
            plan.clusters.iter().map(|step| (&step.options.name, step.occupant == Occupant::Empty));

        let mut reservations = Vec::new();
        for (name, may_shut_down) in restored.chain(plan.displaced.iter().map(|name| (name, true))) {
            let mut reservation = self.reserve(name, may_shut_down)?;
            if plan.displaced.contains(name) {
                self.manager.remove_cluster_from_inventory(name);
            }
            self.move_cluster(name, quarantine)?;
            if !plan.is_single {
                reservation.clear_unavailable();
            }
            reservations.push(reservation);
        }
        Ok(reservations)
    }

    /// Writes everything that the plan restores: root keys, files, clusters and API records, in that order.
    fn write_parts(
        &self,
        run: &mut Run<'_>,
        mut reservations: Vec<NameReservation<'_>>,
    ) -> Result<(), RecoveryError> {
        let Run { plan, opened: OpenedArchive { archive, keys, .. }, quarantine, report, .. } = run;
        let manager = self.manager;

        match plan.keys {
            KeyStep::Keep => {}
            KeyStep::Merge { changes_first } => self.merge_keys(keys, changes_first)?,
            KeyStep::Adopt => {
                if !plan.is_single {
                    self.quarantine_client_files(quarantine)?;
                }
                manager.adopt_root_keys(keys, quarantine)?;
                for reservation in &mut reservations {
                    reservation.clear_unavailable();
                }
            }
        }

        manager.inventory().change(|inventory| inventory.extend(plan.expected.clone()));
        if plan.has_files {
            self.write_files(&plan.files, quarantine)?;
            manager
                .inventory()
                .change(|inventory| inventory.recreated.retain(|file| !has_complete_file(archive, *file)));
        }

        for (step, reservation) in plan.clusters.iter().zip(reservations) {
            self.restore_cluster(archive, step, reservation, &mut report.warnings)?;
        }
        for api in &plan.apis {
            self.restore_records(*api, archive, quarantine)?;
        }
        Ok(())
    }

    /// Quarantines `client.toml` and `secrets.json`, and clears the inventory's list of slots. All three
    /// describe the clusters that were just moved away.
    fn quarantine_client_files(&self, quarantine: &mut Quarantine) -> Result<(), HomeError> {
        let home = self.manager.home();
        for file in [home.client_config(), home.secrets()] {
            quarantine.move_in(file).map_err(|error| quarantine.move_error(error))?;
        }

        self.manager.inventory().change(|inventory| inventory.slots.clear());
        Ok(())
    }

    /// Writes the plan's files, except `client.toml` and `secrets.json`. Those two are returned to the
    /// `strongroom` command, which writes them.
    fn write_files(&self, plan: &FilePlan, quarantine: &mut Quarantine) -> Result<(), RecoveryError> {
        let manager = self.manager;
        let home = manager.home();

        // Recreate the directory of the CAs, in case a user has removed it while the daemon was running.
        home.prepare()?;
        if let Some(chain) = plan.listed.get(&ListedFile::ApiChain) {
            quarantine.move_in(home.api_chain()).map_err(|error| quarantine.move_error(error))?;
            write(&home.api_chain(), chain, files::PUBLIC)?;
        }
        manager.authorities.import(&plan.listed, |path| quarantine.move_in(path))?;
        manager.authorities.repair();
        if let Some(chain) = manager.read_api_chain() {
            write(&home.api_ca(), chain.root.to_pem().as_bytes(), files::PUBLIC)?;
        }

        for (path, content) in &plan.twins {
            let (cluster, name) = Home::parse_twin_path(path).expect("the survey has checked the path");
            home.write_twin(cluster, name, content)?;
        }
        for (path, content) in &plan.inactive {
            write(path, content, files::PRIVATE)?;
        }
        if let Some(content) = &plan.config {
            if read_intact(ListedFile::DaemonConfig, &home.config()).is_none() {
                quarantine.move_in(home.config()).map_err(|error| quarantine.move_error(error))?;
            }
            write(&home.config(), content, files::PRIVATE)?;
        }

        manager.add_files_to_inventory(&ListedFile::AUTHORITY_FILES);
        manager.inventory().confirm();
        Ok(())
    }

    fn restore_cluster(
        &self,
        archive: &mut Archive,
        ClusterStep { index, options, .. }: &ClusterStep,
        reservation: NameReservation<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<(), RecoveryError> {
        if options.is_in_place {
            self.restore_addresses(&archive.clusters[*index], options, warnings)?;
        }

        let options =
            RestoreOptions { skips_handles_until: Some(SystemClock::since_epoch()), ..options.clone() };
        self.manager.restore_and_serve(reservation, archive, *index, &options)?;
        self.manager.audit(&options.name, &OwnerAction::RestoreBackup { id: archive.header.id.clone() });
        Ok(())
    }

    /// Gives the nodes of a cluster their previous TCP addresses, and warns of each address that is no longer
    /// free.
    fn restore_addresses(
        &self,
        cluster: &ArchivedCluster,
        options: &RestoreOptions,
        warnings: &mut Vec<String>,
    ) -> Result<(), RecoveryError> {
        let addresses = &self.manager.addresses;
        let name = &options.name;

        for &node in &options.nodes {
            let saved = cluster.layout.nodes.iter().find(|(other, _)| *other == node);
            if let Some(previous) = saved.and_then(|(_, address)| address.as_ref()?.parse().ok()) {
                let address = addresses.reclaim(name, NodeId(node), previous)?;
                if address != previous {
                    warnings.push(format!(
                        "Node {node} of cluster {name} now listens on {address} instead of {previous}"
                    ));
                }
            } else if is_managed_cluster(name) {
                // Each HSM of the CloudHSM API must have an address.
                addresses.assign(name, NodeId(node), None)?;
            }
        }
        Ok(())
    }

    /// Reserves the name of a cluster. With `may_shut_down`, a served cluster with that name is shut down,
    /// unless it has objects.
    fn reserve<'a>(
        &'a self,
        name: &'a str,
        may_shut_down: bool,
    ) -> Result<NameReservation<'a>, RecoveryError> {
        let clusters = &self.manager.clusters;
        let occupant = if may_shut_down { clusters.wait_and_find(name) } else { None };
        let Some(service) = occupant else { return Ok(clusters.reserve_or_take_over(name)?) };

        // Count the objects again after the last call has ended, because an application may have created a
        // key since the restore was planned.
        service.shut_down(|| match service.cluster().info().objects as u64 {
            0 => Ok(()),
            objects => {
                Err(RecoveryError::Rejected(RestorePlanError::HasObjects { name: name.to_owned(), objects }))
            }
        })?;
        drop(service);

        let cause = "an attempt to replace it with a backup failed: restart the daemon".to_owned();
        let part = Part::Cluster(name.to_owned());
        Ok(clusters
            .replace(name, UnavailableError::new(part, cause, RecoveryHint::InCause, self.manager.backups())))
    }

    /// Creates a quarantine with the current root keys.
    pub(super) fn create_quarantine(&self) -> Result<Quarantine, HomeError> {
        let home = self.manager.home();
        Quarantine::create(home, &self.manager.keys())
            .map_err(|error| HomeError::io("write", &home.replaced(), error))
    }

    /// Quarantines the files of a cluster that is being replaced, and its records in etcd.
    pub(super) fn move_cluster(&self, name: &str, quarantine: &mut Quarantine) -> Result<(), RecoveryError> {
        // A local cluster and a cluster in etcd can have the same name. In that case the restore replaces
        // only the local one, so leave etcd alone.
        if !self.manager.home().cluster(name).exists() {
            self.quarantine_from_etcd(name, quarantine)?;
        }
        quarantine.move_cluster(name).map_err(|error| RecoveryError::NotQuarantined(name.to_owned(), error))
    }

    /// Deletes what a failed restore has left, and moves the files of the previous cluster back.
    fn put_back(&self, name: &str, quarantine: Quarantine) {
        let home = self.manager.home();
        let marked = if home.cluster(name).exists() { deletion::mark(home, name) } else { Ok(()) };
        match marked.and_then(|()| deletion::finish_removal(home, name)) {
            Ok(()) => quarantine.undo(),
            Err(error) => tracing::error!(
                "a restore of cluster {name} failed, and the partly restored files can't be deleted: \
                 {error}. The previous cluster is in {}",
                quarantine.path().display()
            ),
        }
    }
}

fn write(path: &Path, content: &[u8], mode: u32) -> Result<(), HomeError> {
    files::replace(path, content, mode).map_err(|error| HomeError::io("write", path, error))
}

/// Returns whether an archive has a file, and doesn't mark the file as incomplete.
fn has_complete_file(archive: &Archive, file: ListedFile) -> bool {
    let installation = &archive.installation;
    installation.file(file.name()).is_some() && !installation.missing.iter().any(|name| name == file.name())
}
