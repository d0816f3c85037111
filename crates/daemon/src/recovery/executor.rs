//! Carries out a restore's plan, and decides nothing. What it replaces is moved away, never deleted.

use std::path::Path;
use std::sync::Arc;

use strongroom_cluster::{Image, RestoreOptions, SystemClock};
use strongroom_daemon_audit::OwnerAction;
use strongroom_daemon_backups::OpenedImage;
use strongroom_daemon_control::{Part, RestoreRequest, Restored, Selection};
use strongroom_daemon_home::{AwsApi, Home, HomeError, ListedFile, files};
use strongroom_model::{NodeId, is_managed_cluster};

use super::api_records::is_of_cloudhsm_api;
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

/// A restore that is under way.
struct Run<'a> {
    request: &'a RestoreRequest,
    plan: &'a Plan,
    opened: &'a mut OpenedImage,
    quarantine: Quarantine,
    done: Restored,
}

/// Plans a restore, and carries it out unless it's a dry run.
pub(super) fn restore(manager: &ClusterManager, request: &RestoreRequest) -> Result<Restored, RecoveryError> {
    let given = request.keys.as_ref().map(parse_key_copies).transpose()?.map(Arc::new);
    // The schedule does this within seconds anyway. A dry run that skipped it would plan another restore.
    let copied = manager.follow_key_files(true)?;

    // The whole image is checked before anything is created or moved. Backups don't wait for its download.
    let opened = manager.backups().read_with(&request.source, given.or(copied).as_ref())?;
    Recovery::begin(manager).restore(request, opened)
}

impl Recovery<'_> {
    fn restore(&self, request: &RestoreRequest, mut opened: OpenedImage) -> Result<Restored, RecoveryError> {
        let manager = self.manager;
        let image = ArchiveInfo::new(&opened, manager.is_own_key_ring(&opened.keys))?;
        // Records that another machine has just restored must count as intact.
        if let Some(apis) = manager.apis() {
            apis.retry();
        }
        let with_apis = !image.has_own_keys
            || !matches!(&request.selection, Selection::Cluster(wanted) if AwsApi::of_cluster(&wanted.name).is_none());
        let home = self.survey(&image, &opened.keys, with_apis);
        let first = plan(&image, &home, request)?;
        if first.keys != KeyStep::Adopt {
            manager.check_sealing()?;
        }
        if request.is_dry_run {
            return Ok(first.report(&image, &home));
        }
        if !first.pauses_apis() {
            return self.execute(request, &first, &mut opened, &image, &home);
        }
        let (mut done, plan) = self.without_apis(|| {
            // A client may have created something before the APIs stopped.
            let home =
                HomeState { api_clusters: home.api_clusters, ..self.survey(&image, &opened.keys, true) };
            let plan = plan(&image, &home, request)?;
            Ok((self.execute(request, &plan, &mut opened, &image, &home)?, plan))
        })?;
        if plan.restored().iter().any(is_of_cloudhsm_api) {
            let skipped = plan.skipped.into_iter().map(|(name, _)| name);
            done.warnings.extend(self.match_hsms(skipped.collect()));
        }
        Ok(done)
    }

    fn execute(
        &self,
        request: &RestoreRequest,
        plan: &Plan,
        opened: &mut OpenedImage,
        image: &ArchiveInfo,
        home: &HomeState,
    ) -> Result<Restored, RecoveryError> {
        let run = Run {
            request,
            plan,
            opened,
            quarantine: self.create_quarantine()?,
            done: plan.report(image, home),
        };
        let outcome = if plan.is_single { self.run_or_undo(run) } else { self.run_with_marker(run) };

        // The image may lack a cluster, and a failed restore may have moved one away.
        self.manager.register_lost_clusters();
        outcome
    }

    /// Restores one cluster. After a failure, the former one has its files back.
    fn run_or_undo(&self, mut run: Run<'_>) -> Result<Restored, RecoveryError> {
        let plan = run.plan;
        let reservations = match self.clear_places(plan, &mut run.quarantine) {
            Ok(reservations) => reservations,
            Err(error) => {
                run.quarantine.undo();
                return Err(error);
            }
        };
        if let Err(error) = self.write_parts(&mut run, reservations) {
            // The former files need the former root keys.
            if plan.keys != KeyStep::Adopt || !self.manager.is_own_key_ring(&run.opened.keys) {
                self.put_back(&plan.clusters[0].options.name, run.quarantine);
            }
            return Err(error);
        }
        Ok(Restored { set_aside: run.quarantine.finish(), ..run.done })
    }

    /// Restores several parts. Until all are complete, a marker keeps the daemon from relying on them.
    fn run_with_marker(&self, mut run: Run<'_>) -> Result<Restored, RecoveryError> {
        let home = self.manager.home();
        let earlier = RestoreMarker::read(home);
        let mut marker = earlier.unwrap_or_else(|| RestoreMarker::new(run.done.plan.backup.clone()));
        marker.parts.extend(run.plan.restored());
        marker.save(home)?;
        let written = self
            .clear_places(run.plan, &mut run.quarantine)
            .and_then(|places| self.write_parts(&mut run, places));
        let Run { request, opened, quarantine, mut done, .. } = run;
        done.set_aside = quarantine.finish();
        written.map_err(|error| RecoveryError::Halfway(Box::new(error)))?;

        // Another backup may lack a cluster of the interrupted one. Incomplete records stay unserved.
        let is_everything = request.selection == Selection::Everything && opened.image.installation.is_whole;
        let is_given_up = |part: &Part| is_everything && matches!(part, Part::Cluster(_));
        marker.parts.retain(|part| !done.plan.restored.contains(part) && !is_given_up(part));
        marker.save(home)?;
        Ok(done)
    }

    /// Reserves the names of the plan's clusters, and moves away what has them.
    fn clear_places<'a>(
        &'a self,
        plan: &'a Plan,
        quarantine: &mut Quarantine,
    ) -> Result<Vec<NameReservation<'a>>, RecoveryError> {
        let restored =
            plan.clusters.iter().map(|step| (&step.options.name, step.occupant == Occupant::Empty));
        let mut reservations = Vec::new();
        for (name, may_end) in restored.chain(plan.displaced.iter().map(|name| (name, true))) {
            let mut reservation = self.reserve(name, may_end)?;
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

    fn write_parts(
        &self,
        run: &mut Run<'_>,
        mut reservations: Vec<NameReservation<'_>>,
    ) -> Result<(), RecoveryError> {
        let Run { plan, opened: OpenedImage { image, keys, .. }, quarantine, done, .. } = run;
        let manager = self.manager;
        let home = manager.home();
        match plan.keys {
            KeyStep::Keep => {}
            KeyStep::Merge { changes_first } => self.merge_keys(keys, changes_first)?,
            KeyStep::Adopt => {
                // Both describe the clusters that were just moved away.
                for file in [home.client_config(), home.secrets()].into_iter().filter(|_| !plan.is_single) {
                    quarantine.move_in(file).map_err(|error| quarantine.move_error(error))?;
                }
                if !plan.is_single {
                    manager.inventory().change(|inventory| inventory.slots.clear());
                }
                manager.adopt(keys, quarantine)?;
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
                .change(|inventory| inventory.recreated.retain(|file| !has_complete_file(image, *file)));
        }

        for (step, reservation) in plan.clusters.iter().zip(reservations) {
            self.restore_cluster(image, step, reservation, &mut done.warnings)?;
        }
        for api in &plan.apis {
            self.restore_records(*api, image, quarantine)?;
        }
        Ok(())
    }

    /// Writes all files but `client.toml` and `secrets.json`, which the command writes.
    fn write_files(&self, plan: &FilePlan, quarantine: &mut Quarantine) -> Result<(), RecoveryError> {
        let manager = self.manager;
        let home = manager.home();

        // Somebody may have removed the directory of the CAs while the daemon runs.
        home.prepare()?;
        if let Some(chain) = plan.listed.get(&ListedFile::ApiChain) {
            quarantine.move_in(home.api_chain()).map_err(|error| quarantine.move_error(error))?;
            write(&home.api_chain(), chain, files::PUBLIC)?;
        }
        manager.authorities.import(&plan.listed, |path| quarantine.move_in(path))?;
        manager.authorities.repair();
        if let Some(chain) = manager.api_chain() {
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

        manager.add_files_to_inventory(&ListedFile::OF_AUTHORITIES);
        manager.inventory().confirm();
        Ok(())
    }

    fn restore_cluster(
        &self,
        image: &mut Image,
        ClusterStep { index, options, .. }: &ClusterStep,
        reservation: NameReservation<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<(), RecoveryError> {
        let manager = self.manager;
        let name = &options.name;
        let cluster = &image.clusters[*index];
        for node in options.nodes.iter().copied().filter(|_| options.is_in_place) {
            let former = cluster.layout.nodes.iter().find(|(other, _)| *other == node);
            if let Some(former) = former.and_then(|(_, address)| address.as_ref()?.parse().ok()) {
                let address = manager.addresses.reclaim(name, NodeId(node), former)?;
                if address != former {
                    warnings.push(format!(
                        "Node {node} of cluster {name} listens on {address}, not on {former} as before"
                    ));
                }
            } else if is_managed_cluster(name) {
                // Each HSM has an address.
                manager.addresses.assign(name, NodeId(node), None)?;
            }
        }
        let options =
            RestoreOptions { skips_handles_until: Some(SystemClock::since_epoch()), ..options.clone() };
        manager.restore_and_serve(reservation, image, *index, &options)?;
        manager.audit(name, &OwnerAction::RestoreBackup { id: image.header.id.clone() });
        Ok(())
    }

    /// Reserves the name of a cluster. With `may_end`, ends the one that has it, unless it has objects.
    fn reserve<'a>(&'a self, name: &'a str, may_end: bool) -> Result<NameReservation<'a>, RecoveryError> {
        let clusters = &self.manager.clusters;
        let Some(service) = clusters.find(name).filter(|_| may_end) else {
            return Ok(clusters.reserve_or_take_over(name)?);
        };
        // An application may create a key until the last call has ended.
        service.shut_down(|| match service.cluster().info().objects as u64 {
            0 => Ok(()),
            objects => {
                Err(RecoveryError::Rejected(RestorePlanError::HasObjects { name: name.to_owned(), objects }))
            }
        })?;
        drop(service);
        let cause = "it was to be replaced by a backup, which failed: restart the daemon".to_owned();
        let part = Part::Cluster(name.to_owned());
        Ok(clusters
            .replace(name, UnavailableError::new(part, cause, RecoveryHint::InCause, self.manager.backups())))
    }

    pub(super) fn create_quarantine(&self) -> Result<Quarantine, HomeError> {
        let home = self.manager.home();
        Quarantine::create(home, &self.manager.keys())
            .map_err(|error| HomeError::io("write", &home.replaced(), error))
    }

    /// Moves the files of a former cluster away, and its records in etcd.
    pub(super) fn move_cluster(&self, name: &str, quarantine: &mut Quarantine) -> Result<(), RecoveryError> {
        // A cluster here and one in etcd can have the same name. Then the one here is meant.
        if !self.manager.home().cluster(name).exists() {
            self.take_from_etcd(name, quarantine)?;
        }
        quarantine.move_cluster(name).map_err(|error| RecoveryError::NotQuarantined(name.to_owned(), error))
    }

    /// Deletes what a failed restore has left, and moves the files of the former cluster back.
    fn put_back(&self, name: &str, quarantine: Quarantine) {
        let home = self.manager.home();
        let marked = if home.cluster(name).exists() { deletion::mark(home, name) } else { Ok(()) };
        match marked.and_then(|()| deletion::finish_removal(home, name)) {
            Ok(()) => quarantine.undo(),
            Err(error) => tracing::error!(
                "a restore of cluster {name} failed, and what is left of it can't be deleted: {error}. The former cluster is in {}",
                quarantine.path().display()
            ),
        }
    }
}

fn write(path: &Path, content: &[u8], mode: u32) -> Result<(), HomeError> {
    files::replace(path, content, mode).map_err(|error| HomeError::io("write", path, error))
}

/// Returns whether an image has a file, and doesn't mark the file as incomplete.
fn has_complete_file(image: &Image, file: ListedFile) -> bool {
    let installation = &image.installation;
    installation.file(file.name()).is_some() && !installation.missing.iter().any(|name| name == file.name())
}
