//! Tests of [`ResourceManager`] with clusters in memory.

mod backups;
mod clusters;
mod concurrency;
mod machines;
mod recovery;
mod restarts;
mod service;
mod sharing;
mod states;
mod tagging;

use std::sync::Arc;

use strongroom_aws::{Caller, Exception};
use strongroom_store::MemoryStore;

use super::testing::{ManualClock, MemoryPlane};
use super::{ResourceConfig, ResourceManager};
use crate::shapes::*;

const DENIED: &str = "CloudHsmAccessDeniedException";
const INTERNAL: &str = "CloudHsmInternalFailureException";
const INVALID: &str = "CloudHsmInvalidRequestException";
const LIMIT: &str = "CloudHsmResourceLimitExceededException";
const NOT_FOUND: &str = "CloudHsmResourceNotFoundException";
const SERVICE: &str = "CloudHsmServiceException";
const TAG: &str = "CloudHsmTagException";

const HOUR: i64 = 3600;
const DAY: i64 = 24 * HOUR;
/// 2026-01-01.
const START: i64 = 1_767_225_600;

/// A resource manager, and all that survives its end.
struct World {
    store: Arc<MemoryStore>,
    plane: Arc<MemoryPlane>,
    clock: Arc<ManualClock>,
    config: ResourceConfig,
    manager: ResourceManager,
}

impl World {
    fn new() -> Self {
        Self::with(ResourceConfig { allow_hsm1: true, ..ResourceConfig::default() })
    }

    fn slow() -> Self {
        Self::with(ResourceConfig {
            transition_delay_seconds: 10,
            allow_hsm1: true,
            ..ResourceConfig::default()
        })
    }

    fn with(mut config: ResourceConfig) -> Self {
        // These tests follow an HSM by the address that it's promised.
        config.quirks.push("late-hsm-address=off".parse().unwrap());
        let store = Arc::new(MemoryStore::new());
        let clock = Arc::new(ManualClock::at(START));
        let plane = Arc::new(MemoryPlane::new(&clock));
        let manager = open(&store, &plane, &clock, &config);
        Self { store, plane, clock, config, manager }
    }

    /// Restarts as after a crash, without what was only in memory.
    fn restart(&mut self) {
        self.store.restart();
        self.manager = open(&self.store, &self.plane, &self.clock, &self.config);
    }

    /// Returns the resource manager after it has done all its work, as the daemon's thread makes it do.
    fn resources(&self) -> &ResourceManager {
        self.manager.reconcile();
        &self.manager
    }

    /// Waits until another thread makes or removes a node.
    fn wait_for_work(&self) {
        while self.manager.progress.lock().working_on.is_none() {
            std::thread::yield_now();
        }
    }

    /// Lets all states end that end by themselves.
    fn wait(&self) {
        self.clock.pass(60);
        self.manager.reconcile();
    }

    fn create(&self, caller: &Caller) -> Cluster {
        self.resources().create_cluster(caller, create_input()).unwrap()
    }

    fn cluster(&self, caller: &Caller, id: &ClusterId) -> Cluster {
        self.find(caller, id).unwrap_or_else(|| panic!("there is no {id}"))
    }

    fn find(&self, caller: &Caller, id: &ClusterId) -> Option<Cluster> {
        let filters = ClusterFilters { cluster_ids: Some(vec![id.to_string()]), ..Default::default() };
        let input = DescribeClustersInput { filters, ..Default::default() };
        self.resources().describe_clusters(caller, input).unwrap().items.pop()
    }

    /// Requests an HSM, and has it made.
    fn add_hsm(&self, caller: &Caller, id: &ClusterId) -> Result<Hsm, Exception> {
        let hsm = self.resources().create_hsm(caller, create_hsm_input(caller, id));
        self.manager.reconcile();
        hsm
    }

    /// Requests the deletion of an HSM, and has it removed.
    fn drop_hsm(&self, caller: &Caller, id: &ClusterId, hsm: &HsmId) -> Result<HsmId, Exception> {
        let deleted = self.resources().delete_hsm(caller, delete_hsm_input(id, hsm));
        self.manager.reconcile();
        deleted
    }

    fn initialize(&self, caller: &Caller, id: &ClusterId) -> Result<InitializeClusterOutput, Exception> {
        self.resources().initialize_cluster(caller, initialize_input(id))
    }

    fn delete(&self, caller: &Caller, id: &ClusterId) -> Result<Cluster, Exception> {
        self.resources().delete_cluster(caller, DeleteClusterInput { cluster_id: id.clone() })
    }

    /// Creates a cluster that is `ACTIVE` and has an HSM.
    fn active(&self, caller: &Caller) -> ClusterId {
        let id = self.create(caller).cluster_id;
        self.wait();
        self.add_hsm(caller, &id).unwrap();
        self.wait();
        self.initialize(caller, &id).unwrap();
        self.wait();
        self.plane.activate(id.as_str());
        self.wait();
        assert_eq!(self.cluster(caller, &id).state, ClusterState::Active);
        id
    }

    fn backups(&self, caller: &Caller) -> Vec<Backup> {
        let (mut all, mut next_token) = (Vec::new(), None);
        loop {
            let input = DescribeBackupsInput { next_token, sort_ascending: Some(true), ..Default::default() };
            let output = self.resources().describe_backups(caller, input).unwrap();
            all.extend(output.items);
            next_token = output.next_token;
            if next_token.is_none() {
                return all;
            }
        }
    }

    fn list(&self, caller: &Caller, input: DescribeBackupsInput) -> Vec<Backup> {
        self.resources().describe_backups(caller, input).unwrap().items
    }

    /// Creates a cluster from a backup.
    fn clone_of(&self, caller: &Caller, source: &str) -> Result<Cluster, Exception> {
        let input = CreateClusterInput {
            source_backup_id: Some(source.parse().unwrap()),
            mode: None,
            ..create_input()
        };
        self.resources().create_cluster(caller, input)
    }
}

fn open(
    store: &Arc<MemoryStore>,
    plane: &Arc<MemoryPlane>,
    clock: &Arc<ManualClock>,
    config: &ResourceConfig,
) -> ResourceManager {
    let store = Arc::<MemoryStore>::clone(store);
    let (plane, clock) = (Arc::<MemoryPlane>::clone(plane), Arc::<ManualClock>::clone(clock));
    ResourceManager::open(store, plane, clock, config.clone()).unwrap()
}

fn ann() -> Caller {
    caller("111111111111", "us-east-1")
}

fn caller(account: &str, region: &str) -> Caller {
    Caller::new(account.parse().unwrap(), region.parse().unwrap(), "request")
}

fn create_input() -> CreateClusterInput {
    CreateClusterInput {
        backup_retention_policy: None,
        hsm_type: HsmType::Hsm2mMedium,
        source_backup_id: None,
        subnet_ids: vec!["subnet-0123456789abcdef0".parse().unwrap()],
        network_type: None,
        tag_list: None,
        mode: Some(ClusterMode::Fips),
    }
}

fn create_hsm_input(caller: &Caller, id: &ClusterId) -> CreateHsmInput {
    let availability_zone = format!("{}a", caller.region).parse().unwrap();
    CreateHsmInput { cluster_id: id.clone(), availability_zone, ip_address: None }
}

fn initialize_input(id: &ClusterId) -> InitializeClusterInput {
    InitializeClusterInput {
        cluster_id: id.clone(),
        signed_cert: "signed".parse().unwrap(),
        trust_anchor: "anchor".parse().unwrap(),
    }
}

fn delete_hsm_input(id: &ClusterId, hsm: &HsmId) -> DeleteHsmInput {
    DeleteHsmInput { cluster_id: id.clone(), hsm_id: Some(hsm.clone()), eni_id: None, eni_ip: None }
}

fn tag(key: &str, value: &str) -> Tag {
    Tag { key: key.parse().unwrap(), value: value.parse().unwrap() }
}

/// Checks that an operation failed with an exception, and with these words in its message.
#[track_caller]
fn refused<T: std::fmt::Debug>(result: Result<T, Exception>, name: &str, words: &str) {
    let error = result.unwrap_err();
    assert_eq!(error.name, name, "{error}");
    assert!(error.message.contains(words), "{error}");
}
