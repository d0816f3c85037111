//! Tests of several machines, whose records are in etcd.

use std::collections::BTreeSet;

use strongroom_aws::HostedService;
use strongroom_store::StoreFollower;
use strongroom_store::etcd::MemoryEtcd;

use super::super::DataPlane as _;
use super::*;

/// A machine with its own resource manager.
struct Machine {
    // Dropped first, so that it doesn't outlive the manager.
    _follower: StoreFollower,
    manager: Arc<ResourceManager>,
}

struct Machines {
    etcd: Arc<MemoryEtcd>,
    plane: Arc<MemoryPlane>,
    clock: Arc<ManualClock>,
}

impl Machines {
    fn new() -> Self {
        let clock = Arc::new(ManualClock::at(START));
        Self { etcd: Arc::default(), plane: Arc::new(MemoryPlane::new(&clock)), clock }
    }

    fn start(&self, number: u8) -> Machine {
        let store = self.etcd.store(number);
        let (plane, clock) = (Arc::<MemoryPlane>::clone(&self.plane), Arc::<ManualClock>::clone(&self.clock));
        let config = ResourceConfig {
            clusters_per_account: 1000,
            hsms_per_account: 1000,
            ..ResourceConfig::default()
        };
        let manager = Arc::new(ResourceManager::open(Arc::clone(&store), plane, clock, config).unwrap());
        let followed = Arc::clone(&manager);
        let catch_up = move || followed.catch_up();
        let follower = StoreFollower::start(&store, catch_up).unwrap().expect("a store that is shared");
        Machine { _follower: follower, manager }
    }
}

impl Machine {
    fn create(&self) -> ClusterId {
        self.manager.create_cluster(&ann(), create_input()).unwrap().cluster_id
    }

    fn clusters(&self) -> Vec<Cluster> {
        let (mut all, mut next_token) = (Vec::new(), None);
        loop {
            let input = DescribeClustersInput { next_token, ..Default::default() };
            let output = self.manager.describe_clusters(&ann(), input).unwrap();
            all.extend(output.items);
            next_token = output.next_token;
            if next_token.is_none() {
                return all;
            }
        }
    }

    /// Returns the machines of a cluster's HSMs.
    fn places(&self, id: &ClusterId) -> Vec<Option<String>> {
        let resources = self.manager.records.read();
        resources.clusters[id.as_str()].hsms.iter().map(|hsm| hsm.machine.clone()).collect()
    }
}

#[test]
fn concurrent_writes_of_machines_are_all_kept() {
    const EACH: usize = 20;
    let machines = Machines::new();
    let all = [1, 2, 3].map(|number| machines.start(number));
    let made: Vec<BTreeSet<_>> = std::thread::scope(|scope| {
        let create = |machine: &Machine| (0..EACH).map(|_| machine.create()).collect();
        let threads: Vec<_> = all.iter().map(|machine| scope.spawn(move || create(machine))).collect();
        threads.into_iter().map(|thread| thread.join().unwrap()).collect()
    });
    let made: BTreeSet<_> = made.into_iter().flatten().collect();
    assert_eq!(made.len(), 3 * EACH);
    for machine in &all {
        let listed: BTreeSet<_> = machine.clusters().into_iter().map(|cluster| cluster.cluster_id).collect();
        assert_eq!(listed, made);
    }
    let first = made.first().unwrap();
    all[1].manager.delete_cluster(&ann(), DeleteClusterInput { cluster_id: first.clone() }).unwrap();
    assert!(!all[2].clusters().iter().any(|cluster| cluster.cluster_id == *first));
    // A machine that starts later has everything.
    assert_eq!(machines.start(4).clusters().len(), 3 * EACH - 1);
}

#[test]
fn hsms_spread_over_machines_and_fail_over() {
    let machines = Machines::new();
    let (one, two) = (machines.start(1), machines.start(2));
    let id = one.create();
    let add = |machine: &Machine| machine.manager.create_hsm(&ann(), create_hsm_input(&ann(), &id)).unwrap();
    let state = |machine: &Machine| machine.clusters().remove(0).state;
    add(&two);
    one.manager.reconcile();
    assert!(machines.plane.words(id.as_str()).is_none(), "the machine that was asked makes the HSM");
    two.manager.reconcile();
    assert_eq!(one.clusters()[0].hsms[0].state, HsmState::Active);
    one.manager.initialize_cluster(&ann(), initialize_input(&id)).unwrap();
    assert_eq!(state(&two), ClusterState::Initialized);
    machines.plane.activate(id.as_str());
    one.manager.reconcile();
    assert_eq!(state(&two), ClusterState::Active);

    add(&two);
    assert_eq!(one.places(&id), [2, 1].map(|number| Some(format!("{number:02x}").repeat(16))));
    // The other machine ends before it has made the HSM.
    drop(one);
    two.manager.reconcile();
    let hsms = two.clusters().remove(0).hsms;
    assert_eq!(hsms.iter().map(|hsm| hsm.state).collect::<Vec<_>>(), [HsmState::Active; 2]);
    assert_eq!(two.places(&id), [2, 2].map(|number| Some(format!("{number:02x}").repeat(16))));
}

#[test]
fn initialize_cluster_survives_race_with_another_machine() {
    let machines = Machines::new();
    let (one, two) = (machines.start(1), machines.start(2));
    let id = one.create();
    one.manager.create_hsm(&ann(), create_hsm_input(&ann(), &id)).unwrap();
    one.manager.reconcile();
    let held = machines.plane.hold_certificates();
    let output = std::thread::scope(|scope| {
        let initializing = scope.spawn(|| one.manager.initialize_cluster(&ann(), initialize_input(&id)));
        while machines.plane.certificates(id.as_str()).unwrap().cluster_certificate.is_none() {
            std::thread::yield_now();
        }
        scope.spawn(|| two.manager.reconcile());
        while two.manager.records.read().clusters[id.as_str()].state == ClusterState::Uninitialized {
            std::thread::yield_now();
        }
        drop(held);
        initializing.join().unwrap()
    });
    assert_eq!(output.unwrap().state, ClusterState::InitializeInProgress);
    assert_eq!([one, two].map(|machine| machine.clusters()[0].state), [ClusterState::Initialized; 2]);
}
