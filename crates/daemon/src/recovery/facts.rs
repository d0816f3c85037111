//! What a restore's plan depends on, as plain values: the content of the image, and that of the installation.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use strongroom_cluster::{ClusterError, ImageCluster, Lineage, RestoreOptions};
use strongroom_daemon_backups::OpenedImage;
use strongroom_daemon_control::{BackupInfo, BackupState, Part};
use strongroom_daemon_home::{AwsApi, Identity, KeyRing, files};

use super::Recovery;
use crate::manager::unserved::Unserved;

/// What an image has.
#[derive(Clone, Debug, Default)]
pub(super) struct ImageFacts {
    pub(super) id: String,
    pub(super) created: u64,
    pub(super) bytes: u64,
    pub(super) is_whole: bool,
    /// Whether its root keys are present or former keys of this installation.
    pub(super) has_own_keys: bool,
    pub(super) clusters: Vec<BackedUpCluster>,
    /// The APIs whose records it has, and whether users have created anything in each.
    pub(super) apis: BTreeMap<AwsApi, bool>,
    /// The parts that couldn't be read, as phrases.
    pub(super) missing: Vec<String>,
}

/// A cluster in an image.
#[derive(Clone, Debug, Default)]
pub(super) struct BackedUpCluster {
    /// Empty in formats 1 and 2, as are the nodes.
    pub(super) name: String,
    pub(super) lineage: Lineage,
    pub(super) nodes: Vec<u16>,
    pub(super) next_node: u16,
    pub(super) objects: u64,
}

/// What an installation has. The default is a new home directory.
#[derive(Clone, Debug, Default)]
pub(super) struct HomeFacts {
    pub(super) path: PathBuf,
    pub(super) clusters: BTreeMap<String, PresentCluster>,
    /// All clusters that weren't deleted, also those whose files are gone.
    pub(super) identities: BTreeMap<String, Identity>,
    /// The APIs that have data or a problem.
    pub(super) apis: BTreeMap<AwsApi, PresentRecords>,
    /// The clusters that the CloudHSM API knows, and whether each has HSMs.
    pub(super) api_clusters: BTreeMap<String, bool>,
    /// The oldest comes first.
    pub(super) backups: Vec<BackupInfo>,
    pub(super) uses_etcd: bool,
    /// The source of the root keys, if the daemon can't make it give those of the image.
    pub(super) fixed_key_source: Option<String>,
    /// Whether an earlier restore was interrupted.
    pub(super) is_resuming: bool,
    pub(super) free_bytes: Option<u64>,
}

#[derive(Clone, Debug)]
pub(super) enum PresentCluster {
    Served { lineage: Lineage, objects: u64, is_shared: bool },
    Unserved(Problem),
}

#[derive(Clone, Debug)]
pub(super) enum PresentRecords {
    WithData,
    Unserved(Problem),
}

/// Why a part isn't served.
#[derive(Clone, Debug)]
pub(super) enum Problem {
    Damaged,
    /// It can come back without a loss, as this message says.
    Intact(String),
}

impl ImageFacts {
    /// Describes an image. Fails if a cluster in it can't have its name or its nodes.
    pub(super) fn of(
        OpenedImage { image, bytes, .. }: &OpenedImage,
        has_own_keys: bool,
    ) -> Result<Self, ClusterError> {
        let describe = |cluster: &ImageCluster| {
            let name = cluster.layout.name.clone();
            let nodes: Vec<_> = cluster.layout.nodes.iter().map(|(node, _)| *node).collect();
            if !name.is_empty() {
                RestoreOptions::new(&name, nodes.clone()).check()?;
            }
            let objects = cluster.summary.objects;
            Ok(BackedUpCluster {
                name,
                lineage: cluster.lineage(),
                nodes,
                next_node: cluster.layout.next_node,
                objects,
            })
        };
        let has_data = |api: AwsApi| Some((api, image.installation.api(api.name())?.has_data()));
        Ok(Self {
            id: image.header.id.clone(),
            created: image.header.created,
            bytes: *bytes,
            is_whole: image.installation.is_whole,
            has_own_keys,
            clusters: image.clusters.iter().map(describe).collect::<Result<_, ClusterError>>()?,
            apis: AwsApi::ALL.into_iter().filter_map(has_data).collect(),
            missing: image.installation.missing.clone(),
        })
    }
}

impl HomeFacts {
    /// Returns the newest usable backup that is newer than an image, among those that `has_part`.
    pub(super) fn newer_backup(
        &self,
        image: &ImageFacts,
        has_part: impl Fn(&BackupInfo) -> bool,
    ) -> Option<&BackupInfo> {
        // The clock can be set back, so the numbers decide if the list has the image.
        let own = self.backups.iter().find(|info| info.id == image.id);
        let is_newer =
            |info: &BackupInfo| own.map_or(info.created > image.created, |own| info.number > own.number);
        let is_usable = |info: &BackupInfo| info.state == BackupState::Ready && info.source.is_none();
        self.backups.iter().rfind(|info| is_usable(info) && is_newer(info) && has_part(info))
    }
}

impl Problem {
    fn of(problem: &Unserved) -> Self {
        if problem.is_intact() { Self::Intact(problem.to_string()) } else { Self::Damaged }
    }
}

impl Recovery<'_> {
    /// Describes the installation, for an image under `keys`. Reading the records of an API that doesn't run
    /// takes time, so that needs `with_apis`.
    pub(super) fn survey(&self, keys: &KeyRing, with_apis: bool) -> HomeFacts {
        let manager = self.manager;
        let served = manager.services().into_iter().map(|service| {
            let cluster = service.cluster();
            let objects = cluster.info().objects as u64;
            let present = PresentCluster::Served {
                lineage: cluster.lineage(),
                objects,
                is_shared: cluster.is_shared(),
            };
            (cluster.name().to_owned(), present)
        });
        let unserved = manager.clusters.problems().into_iter();
        let unserved =
            unserved.map(|(name, problem)| (name, PresentCluster::Unserved(Problem::of(&problem))));
        let records = |api| {
            // An API that doesn't run learns of its damage by this look.
            let has_data = manager.has_api_data(api).then_some(PresentRecords::WithData);
            let problem = manager.problem_of(&Part::Api(api));
            Some((api, problem.map(|problem| PresentRecords::Unserved(Problem::of(&problem))).or(has_data)?))
        };
        let own = manager.keys();
        let home = manager.home();
        HomeFacts {
            path: home.path().to_owned(),
            clusters: served.chain(unserved).collect(),
            identities: manager.backups().identities().all(),
            apis: AwsApi::ALL.into_iter().filter(|_| with_apis).filter_map(records).collect(),
            api_clusters: manager.api_clusters().unwrap_or_default(),
            backups: manager.backups().list(None).into_iter().map(Arc::unwrap_or_clone).collect(),
            uses_etcd: manager.stores().is_some(),
            fixed_key_source: (own.source().is_external() && !own.is_same(keys))
                .then(|| own.source().to_string()),
            is_resuming: home.restoring().exists(),
            free_bytes: files::free_space(home.path()).ok(),
        }
    }
}
