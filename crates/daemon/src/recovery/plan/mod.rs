//! Decides what a restore does, as a pure function of the image, the installation and the request.
//!
//! A restore fills in what is missing or damaged, and keeps what works. So the same command serves a new
//! machine, repairs one part, and continues after a crash.

mod refusal;
mod summary;
#[cfg(test)]
mod tests;

use strongroom_cluster::RestoreOptions;
use strongroom_daemon_control::{Part, Selection};
use strongroom_daemon_home::{AwsApi, OtherKeysError};
use strongroom_model::{is_managed_cluster, is_service_cluster};

pub(crate) use self::refusal::Refusal;
use super::facts::{BackedUpCluster, HomeFacts, ImageFacts, PresentCluster, PresentRecords, Problem};

const MIB: u64 = 1024 * 1024;

/// What a restore does.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Plan {
    /// Whether it only creates the one cluster that the user has named. After a failure that is undone, while
    /// other restores are continued.
    pub(super) is_single: bool,
    pub(super) keys: KeyStep,
    pub(super) clusters: Vec<ClusterStep>,
    /// Clusters without objects that aren't in the backup, and go with the former root keys.
    pub(super) displaced: Vec<String>,
    /// The APIs whose records come back.
    pub(super) apis: Vec<AwsApi>,
    /// Whether the CAs, the configuration and the saved passwords come back, as far as they are missing.
    pub(super) has_files: bool,
    pub(super) kept: Vec<Part>,
    /// Clusters of the CloudHSM API that the image has in an outdated state.
    pub(super) skipped: Vec<(String, Skip)>,
}

/// What happens to the root keys of the home directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum KeyStep {
    #[default]
    Keep,
    /// It learns the former keys that the backup knows.
    Merge,
    /// It takes over those of the backup.
    Adopt,
}

/// The restore of one cluster.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ClusterStep {
    /// Its place in the image.
    pub(super) index: usize,
    pub(super) options: RestoreOptions,
    pub(super) former: Former,
}

/// What has a restored cluster's name so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Former {
    Nothing,
    /// A working cluster without objects.
    Empty,
    /// The same cluster, which isn't served.
    Damaged,
    /// Another cluster, which isn't served.
    Namesake,
}

/// Why a cluster doesn't come back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Skip {
    /// The API has deleted it, or its last HSM.
    Deleted,
    /// The backup with this ID has a later state.
    NewerBackup(String),
}

/// Returns the plan for a request, or why there is none.
pub(super) fn plan(
    image: &ImageFacts,
    home: &HomeFacts,
    selection: &Selection,
    replace: bool,
) -> Result<Plan, Refusal> {
    let planner = Planner { image, home, replace };
    match selection {
        Selection::Everything => planner.parts(None),
        Selection::Only(part) => planner.parts(Some(part)),
        Selection::Cluster { name, source, nodes } => planner.single(name, source.as_deref(), *nodes),
    }
}

impl Plan {
    /// Returns the clusters and records that come back.
    pub(super) fn restored(&self) -> Vec<Part> {
        let clusters = self.clusters.iter().map(|step| Part::Cluster(step.options.name.clone()));
        clusters.chain(self.apis.iter().copied().map(Part::Api)).collect()
    }

    /// Returns whether it changes anything that an AWS API uses.
    pub(super) fn pauses_apis(&self) -> bool {
        let is_of_api = |step: &ClusterStep| AwsApi::of_cluster(&step.options.name).is_some();
        self.keys == KeyStep::Adopt || !self.apis.is_empty() || self.clusters.iter().any(is_of_api)
    }
}

struct Planner<'a> {
    image: &'a ImageFacts,
    home: &'a HomeFacts,
    replace: bool,
}

impl Planner<'_> {
    /// Plans the restore of all parts that need it, or of one.
    fn parts(&self, only: Option<&Part>) -> Result<Plan, Refusal> {
        let Self { image, home, .. } = self;
        let mut plan =
            Plan { has_files: image.is_whole && is_selected(&Part::Files, only), ..Plan::default() };
        let mut kept_apis = Vec::new();
        for (api, has_data) in image.apis.iter().filter(|(api, _)| is_selected(&Part::Api(**api), only)) {
            match home.apis.get(api) {
                Some(PresentRecords::Unserved(problem)) => {
                    self.check_not_intact(problem)?;
                    plan.apis.push(*api);
                }
                None if *has_data => plan.apis.push(*api),
                _ => kept_apis.push(Part::Api(*api)),
            }
        }
        for (index, cluster) in image.clusters.iter().enumerate() {
            if cluster.name.is_empty() {
                return Err(Refusal::NoName);
            }
            let part = Part::Cluster(cluster.name.clone());
            if !is_selected(&part, only) {
                continue;
            }
            if let Some(skip) = self.skip(cluster, only.is_some() || plan.apis.contains(&AwsApi::CloudHsm)) {
                plan.skipped.push((cluster.name.clone(), skip));
            } else if let Some(former) = self.place_of(cluster)? {
                plan.clusters.push(ClusterStep {
                    index,
                    options: self.options(cluster, &cluster.name, None),
                    former,
                });
            } else {
                plan.kept.push(part);
            }
        }
        plan.kept.extend(kept_apis);
        if let Some(part) = only.filter(|_| plan == Plan::default()) {
            return Err(Refusal::NotInImage(part.to_string()));
        }
        plan.keys = if image.has_own_keys { KeyStep::Merge } else { KeyStep::Adopt };
        if plan.keys == KeyStep::Adopt {
            plan.displaced = self.displaced_by_adoption(&plan, self.replace)?;
        }
        self.check_space(plan.restored().len() as u64)?;
        Ok(plan)
    }

    /// Plans the restore of one cluster under a name.
    fn single(&self, name: &str, source: Option<&str>, nodes: u16) -> Result<Plan, Refusal> {
        let Self { image, home, replace } = self;
        let is_in_image = image.clusters.iter().any(|cluster| cluster.name == name);
        // KMS and Private CA need their records with it.
        let api = AwsApi::of_cluster(name).filter(|_| is_service_cluster(name) && is_in_image);
        if let Some(api) = api.filter(|_| source.is_none_or(|source| source == name)) {
            let plan = self.parts(Some(&Part::Api(api)))?;
            return if plan.restored().is_empty() && !home.is_resuming {
                Err(Refusal::Exists)
            } else {
                Ok(plan)
            };
        }
        match home.clusters.get(name) {
            Some(PresentCluster::Served { .. }) if !replace => return Err(Refusal::Exists),
            Some(PresentCluster::Served { is_shared: true, .. }) => {
                return Err(Refusal::InEtcd(name.to_owned()));
            }
            Some(PresentCluster::Served { objects: objects @ 1.., .. }) => {
                return Err(Refusal::HasObjects { name: name.to_owned(), objects: *objects });
            }
            _ => {}
        }
        let index = self.source(name, source)?;
        let cluster = &image.clusters[index];
        let former = match home.clusters.get(name) {
            Some(PresentCluster::Served { .. }) => Former::Empty,
            Some(PresentCluster::Unserved(problem)) => {
                self.unserved_place(name, cluster, problem, source.is_some_and(|source| source != name))?
            }
            None => Former::Nothing,
        };
        let step = ClusterStep { index, options: self.options(cluster, name, Some(nodes)), former };
        let mut plan = Plan { is_single: true, clusters: vec![step], ..Plan::default() };
        let is_idle = !home.clusters.values().any(|cluster| matches!(cluster, PresentCluster::Served { .. }));
        if image.has_own_keys {
            plan.keys = if is_idle && !home.uses_etcd { KeyStep::Merge } else { KeyStep::Keep };
        } else if self.displaced_by_adoption(&plan, false).is_ok_and(|displaced| displaced.is_empty()) {
            plan.keys = KeyStep::Adopt;
        }
        Ok(plan)
    }

    /// Returns the place in the image of the cluster that gets a name. It never chooses among several.
    fn source(&self, name: &str, source: Option<&str>) -> Result<usize, Refusal> {
        let clusters = &self.image.clusters;
        let position = |name: &str| clusters.iter().position(|cluster| cluster.name == name);
        let absent = |name: &str| Refusal::NotInImage(Part::Cluster(name.to_owned()).to_string());
        // An image of format 1 or 2 has one cluster, without a name.
        if let Some(index) =
            position(source.unwrap_or(name)).filter(|_| !is_service_cluster(name)).or(position(""))
        {
            return Ok(index);
        }
        if source.is_some() || is_service_cluster(name) || clusters.is_empty() {
            return Err(absent(source.filter(|_| !is_service_cluster(name)).unwrap_or(name)));
        }
        let is_choice =
            |cluster: &&BackedUpCluster| clusters.len() == 1 || !is_service_cluster(&cluster.name);
        let choices: Vec<_> = clusters.iter().filter(is_choice).map(|cluster| cluster.name.clone()).collect();
        // Whoever names a cluster that has had keys wants those back, and no others.
        let has_had_keys = self.home.identities.contains_key(name)
            && !matches!(self.home.clusters.get(name), Some(PresentCluster::Served { .. }));
        let is_meant = has_had_keys
            || matches!(self.home.clusters.get(name), Some(PresentCluster::Unserved(_)))
            || self.image.missing.contains(&Part::Cluster(name.to_owned()).to_string());
        match &choices[..] {
            [] => Err(absent(name)),
            [only] if !is_meant => position(only).ok_or_else(|| absent(name)),
            _ => Err(Refusal::NoSource { name: name.to_owned(), choices }),
        }
    }

    /// Returns why a cluster of the CloudHSM API that isn't served must not come back from this image.
    /// Without HSMs it lives in its newest backup. `is_repair` says that the user hasn't asked for this point
    /// in time.
    fn skip(&self, cluster: &BackedUpCluster, is_repair: bool) -> Option<Skip> {
        let name = &cluster.name;
        let present = self.home.clusters.get(name);
        if !is_managed_cluster(name) || matches!(present, Some(PresentCluster::Served { .. })) {
            return None;
        }
        if present.is_none() && self.home.api_clusters.get(name) == Some(&false) {
            return Some(Skip::Deleted);
        }
        let newer = self.home.newer_backup(self.image, |info| info.cluster == *name).filter(|_| is_repair)?;
        Some(Skip::NewerBackup(newer.id.clone()))
    }

    /// Returns what a cluster of the image replaces, or `None` if it works here.
    fn place_of(&self, cluster: &BackedUpCluster) -> Result<Option<Former>, Refusal> {
        let name = &cluster.name;
        let (lineage, objects, is_shared) = match self.home.clusters.get(name) {
            None => return Ok(Some(Former::Nothing)),
            Some(PresentCluster::Unserved(problem)) => {
                return self.unserved_place(name, cluster, problem, false).map(Some);
            }
            Some(PresentCluster::Served { lineage, objects, is_shared }) => (lineage, objects, is_shared),
        };
        match (objects, lineage.is_related(&cluster.lineage)) {
            (0, true) if self.replace && cluster.objects > 0 => {}
            (_, true) => return Ok(None),
            // A service creates its cluster by itself, so nobody misses an empty one.
            (0, false) if self.replace || is_service_cluster(name) => {}
            (0, false) => return Err(Refusal::NeedsReplace(name.clone())),
            (_, false) => return Err(Refusal::OtherData(format!("a cluster {name} with objects"))),
        }
        if *is_shared { Err(Refusal::InEtcd(name.clone())) } else { Ok(Some(Former::Empty)) }
    }

    /// Checks that a cluster of the image may replace one that isn't served. `is_chosen` says that the user
    /// has named another cluster as the source.
    fn unserved_place(
        &self,
        name: &str,
        cluster: &BackedUpCluster,
        problem: &Problem,
        is_chosen: bool,
    ) -> Result<Former, Refusal> {
        self.check_not_intact(problem)?;
        let identity = self.home.identities.get(name).filter(|_| !is_managed_cluster(name));
        match identity.filter(|identity| identity.serial != cluster.lineage.serial) {
            None if !is_chosen => Ok(Former::Damaged),
            Some(identity) if !(is_chosen || self.replace || self.home.is_resuming) => {
                Err(Refusal::Namesake {
                    name: name.to_owned(),
                    here: identity.serial.clone(),
                    in_backup: cluster.lineage.serial.clone(),
                })
            }
            _ => Ok(Former::Namesake),
        }
    }

    /// Fails if a part can come back without a loss, unless the user insists.
    fn check_not_intact(&self, problem: &Problem) -> Result<(), Refusal> {
        match problem {
            Problem::Intact(advice) if !self.replace && !self.home.is_resuming => {
                Err(Refusal::Intact(advice.clone()))
            }
            _ => Ok(()),
        }
    }

    /// Returns the options with which a cluster of the image gets a name, and a number of nodes if the user
    /// has one. In its own place it keeps its serial number and its nodes, which applications know.
    fn options(&self, cluster: &BackedUpCluster, name: &str, count: Option<u16>) -> RestoreOptions {
        let identities = &self.home.identities;
        let serial = &cluster.lineage.serial;
        let is_taken = identities.iter().any(|(other, identity)| other != name && identity.serial == *serial);
        let is_in_place = (cluster.name == name || cluster.name.is_empty()) && !is_taken;
        let is_managed = is_managed_cluster(name);
        let last = identities.get(name).filter(|identity| identity.serial == *serial || is_managed);
        let former =
            last.map(|identity| &identity.nodes).filter(|nodes| !nodes.is_empty()).unwrap_or(&cluster.nodes);
        // The CloudHSM API decides on the nodes of its clusters.
        let keeps_nodes = |count: &u16| {
            is_in_place && !former.is_empty() && (is_managed || former.len() == usize::from(*count))
        };
        match count.filter(|count| !keeps_nodes(count)) {
            Some(count) => RestoreOptions { is_in_place, ..RestoreOptions::new(name, 0..count) },
            None => RestoreOptions {
                is_in_place,
                next_node: cluster.next_node,
                ..RestoreOptions::new(name, former.clone())
            },
        }
    }

    /// Checks that nothing of value needs the present root keys. Returns the empty clusters that go with
    /// them.
    fn displaced_by_adoption(&self, plan: &Plan, replace: bool) -> Result<Vec<String>, Refusal> {
        let home = self.home;
        if home.uses_etcd {
            return Err(Refusal::OtherKeysInEtcd);
        }
        if let Some(source) = &home.fixed_key_source {
            return Err(Refusal::FixedKeys(OtherKeysError::External(source.clone()).to_string()));
        }
        let other = |what| Err(Refusal::OtherData(what));
        if let Some(api) = home.apis.keys().find(|api| !plan.apis.contains(api)) {
            return other(format!("data in {}", api.title()));
        }
        let restored = plan.restored();
        let mut displaced = Vec::new();
        for (name, cluster) in &home.clusters {
            let part = Part::Cluster(name.clone());
            match cluster {
                _ if restored.contains(&part) => {}
                PresentCluster::Unserved(_) => return other(part.to_string()),
                PresentCluster::Served { objects, .. } if *objects > 0 || plan.kept.contains(&part) => {
                    return other(format!("a cluster {name} under another root key"));
                }
                PresentCluster::Served { .. } => displaced.push(name.clone()),
            }
        }
        if let Some(name) = displaced.iter().find(|name| !replace && !is_service_cluster(name)) {
            return Err(Refusal::NeedsReplace(name.clone()));
        }
        home.backups.iter().find(|info| info.has_data()).map_or(Ok(displaced), |info| other(info.id.clone()))
    }

    /// Refuses a restore that would fill the disk halfway. A store takes up to three times the size of its
    /// records, and needs a reserve for each commit.
    fn check_space(&self, parts: u64) -> Result<(), Refusal> {
        let image = self.image.bytes;
        let needed = 3 * image + (4 * image).min(32 * MIB) + (16 + parts) * MIB;
        match self.home.free_bytes {
            Some(free) if parts > 0 && free < needed => {
                Err(Refusal::NoSpace { home: self.home.path.clone(), needed, free })
            }
            _ => Ok(()),
        }
    }
}

/// Returns whether a restore includes a part. An API comes with its clusters.
fn is_selected(part: &Part, only: Option<&Part>) -> bool {
    match (part, only) {
        (Part::Cluster(name), Some(Part::Api(api))) => AwsApi::of_cluster(name) == Some(*api),
        _ => only.is_none_or(|only| only == part),
    }
}
