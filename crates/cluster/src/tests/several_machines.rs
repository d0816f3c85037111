//! Clusters whose store is in etcd, with daemons on several machines.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use strongroom_crypto::password::HashCost;
use strongroom_crypto::seal::SealingKey;
use strongroom_model::{Blob, NodeId, Profile, Role};
use strongroom_node::state::{Change, ClusterHandle, Expect, Record, RecordKey, Replica};
use strongroom_store::etcd::{DaemonId, EtcdParts, EtcdStore, MemoryEtcd, MemoryMarker};
use strongroom_store::{MemoryStore, Store};
use strongroom_testkit::wait_until;
use strongroom_wire::Member;

use super::{HandClock, ONE, ZERO, cluster_handle, content, empty, epoch, set_user, user, user_key, write};
use crate::replication::transport::Direct;
use crate::{Cluster, ClusterError, CreateOptions, RecordKeyCipher};

const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Default)]
struct Machines {
    etcd: Arc<MemoryEtcd>,
    clock: Arc<HandClock>,
}

impl Machines {
    fn root() -> SealingKey {
        SealingKey::from_bytes(Blob::from([3; 32])).unwrap()
    }

    fn store(&self, machine: u8) -> Arc<dyn Store> {
        let parts = EtcdParts {
            checkpoints: b"/checkpoints/".to_vec(),
            client: Arc::<MemoryEtcd>::clone(&self.etcd),
            prefix: b"/strongroom/c/".to_vec(),
            cipher: Arc::new(RecordKeyCipher::new(&Self::root())),
            daemon: DaemonId([machine; 16]),
            machine: format!("host{machine}"),
            place: vec![machine],
            marker: Box::new(MemoryMarker::default()),
        };
        Arc::new(EtcdStore::open(parts).unwrap())
    }

    fn create(&self, options: &CreateOptions) -> Cluster {
        let clock = Arc::<HandClock>::clone(&self.clock);
        Cluster::create(self.store(1), options, &Self::root(), clock, HashCost::Fast).unwrap()
    }

    /// Opens the cluster on another machine.
    fn open(&self, machine: u8) -> Cluster {
        Cluster::open(
            self.store(machine),
            &Self::root(),
            Arc::<HandClock>::clone(&self.clock),
            HashCost::Fast,
        )
        .unwrap()
    }
}

fn with_address(node: NodeId) -> Member {
    Member { node, socket: format!("/s/{}", node.0), address: Some(format!("10.0.0.{}:2223", node.0)) }
}

#[test]
fn a_change_is_on_all_machines_when_it_returns() {
    let machines = Machines::default();
    let one = machines.create(&empty());
    let two = machines.open(2);
    assert_eq!((one.own_nodes(), two.own_nodes()), (vec![ZERO, ONE], vec![]));
    let added = two.add_node().unwrap();
    assert_eq!((one.members(), two.own_nodes()), (vec![ZERO, ONE, NodeId(2)], vec![NodeId(2)]));
    for round in 1..50 {
        write(&one, "a", round);
        assert_eq!(epoch(&two, NodeId(2), "a"), Some(round));
        write(&two, "b", round);
        assert_eq!(epoch(&one, ONE, "b"), Some(round));
        assert_eq!((added.revision(), content(&one)), (one.info().revision, content(&two)));
    }
    // Decisions on an older state are refused, whoever made the newer one.
    let version = one.coordinator.read(|state| state.version(&user_key("a"))).unwrap();
    let change = || Change::of(user_key("a"), Expect::Version(version), user(1000));
    two.coordinator.commit(change()).unwrap();
    assert!(one.coordinator.commit(change()).is_err());
}

#[test]
fn concurrent_machines_lose_no_write_and_reuse_no_number() {
    const EACH: u64 = 60;
    let machines = Machines::default();
    let first = machines.create(&empty());
    let others = [machines.open(2), machines.open(3)];
    for cluster in &others {
        cluster.add_node().unwrap();
    }
    let handles = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for (machine, cluster) in [&first, &others[0], &others[1]].into_iter().enumerate() {
            for thread in 0..3 {
                let handles = &handles;
                scope.spawn(move || {
                    for n in 0..EACH {
                        write(cluster, &format!("u{machine}-{thread}-{n}"), n);
                        handles.lock().push(cluster.coordinator.fresh_handle().unwrap());
                        // All count in the same record.
                        loop {
                            let (expect, next) = cluster.coordinator.read(|state| {
                                let version = state.version(&user_key("sum"));
                                (version.map_or(Expect::Absent, Expect::Version), sum(state) + 1)
                            });
                            if cluster
                                .coordinator
                                .commit(Change::of(user_key("sum"), expect, user(next)))
                                .is_ok()
                            {
                                break;
                            }
                        }
                    }
                });
            }
        }
    });
    let mut handles = handles.into_inner();
    let count = handles.len();
    handles.sort();
    handles.dedup();
    assert_eq!(handles.len(), count, "a handle was assigned twice");
    assert_eq!(first.coordinator.read(sum), 9 * EACH);
    let expected = content(&first);
    assert_eq!(expected.len() as u64, 2 + 9 * EACH);
    assert!(others.iter().all(|cluster| content(cluster) == expected));
}

/// Returns the number that all threads count up.
fn sum(state: &Replica) -> u64 {
    match state.get(&user_key("sum")) {
        Some((_, Record::User(user))) => user.epoch,
        _ => 0,
    }
}

#[test]
fn clients_learn_the_nodes_of_all_machines() {
    let machines = Machines::default();
    let one = machines.create(&empty());
    one.set_addresses(with_address).unwrap();
    let two = machines.open(2);
    two.set_addresses(with_address).unwrap();
    let node = two.add_node().unwrap();
    wait_until("both know all nodes", TIMEOUT, || one.nodes()[0].info().members.len() == 3);
    let member = |node: u16, socket: &str| Member { socket: socket.to_owned(), ..with_address(NodeId(node)) };
    assert_eq!(one.nodes()[0].info().members, [member(0, "/s/0"), member(1, "/s/1"), member(2, "")]);
    assert_eq!(node.info().members, [member(0, ""), member(1, ""), member(2, "/s/2")]);
    assert_eq!(one.nodes()[0].info().epoch, node.info().epoch);

    // A node can be removed from anywhere. Only its own machine can stop and start it.
    let refused = one.stop_node(NodeId(2)).unwrap_err().to_string();
    assert!(refused.contains("runs on host2"), "{refused}");
    one.remove_node(NodeId(2)).unwrap();
    assert!(!two.coordinator.link(NodeId(2)).unwrap().is_connected());
    assert_eq!((two.drop_removed_nodes(), two.nodes().len()), (vec![NodeId(2)], 0));
    two.remove_node(ONE).unwrap();
    assert_eq!(one.drop_removed_nodes(), [ONE]);
    assert!(matches!(two.remove_node(ZERO), Err(ClusterError::Rejected(_))));
}

#[test]
fn machines_count_for_the_availability_of_keys() {
    let machines = Machines::default();
    let one = machines.create(&empty());
    assert_eq!(one.coordinator.connected_count(), 2, "two nodes, as long as no other machine has any");
    let two = machines.open(2);
    two.add_node().unwrap();
    let counts = |cluster: &Cluster, count| cluster.coordinator.connected_count() == count;
    wait_until("both count two machines", TIMEOUT, || counts(&one, 2) && counts(&two, 2));
    two.cut(NodeId(2)).unwrap();
    wait_until("a machine without a connected node doesn't count", TIMEOUT, || counts(&one, 1));
    two.heal(NodeId(2)).unwrap();
    wait_until("it counts again", TIMEOUT, || counts(&one, 2));
    drop(two);
    wait_until("a machine that has left doesn't count", TIMEOUT, || counts(&one, 1));
}

#[test]
fn under_cloudhsm_users_differ_between_machines_that_were_apart() {
    let machines = Machines::default();
    let one = machines.create(&CreateOptions { profile: Profile::CloudHsm, ..empty() });
    write(&one, "bob", 1);
    let two = machines.open(2);
    two.add_node().unwrap();
    two.cut(NodeId(2)).unwrap();
    wait_until("the other machine knows", TIMEOUT, || one.coordinator.disconnected_nodes() == [NodeId(2)]);
    write(&one, "bob", 2);
    two.heal(NodeId(2)).unwrap();
    wait_until("it has the change itself", TIMEOUT, || two.info().revision == one.info().revision);
    assert_eq!((epoch(&one, ONE, "bob"), epoch(&two, NodeId(2), "bob")), (Some(2), Some(1)));
    wait_until("it counts as connected", TIMEOUT, || one.coordinator.disconnected_nodes().is_empty());
    one.coordinator.replicate_user(Role::CryptoUser, &"bob".parse().unwrap()).unwrap();
    assert_eq!(epoch(&two, NodeId(2), "bob"), Some(2));
}

#[test]
fn a_machine_that_starts_again_has_its_nodes_and_what_it_missed() {
    let machines = Machines::default();
    let (store, clock) = (machines.store(1), Arc::<HandClock>::clone(&machines.clock));
    let one =
        Cluster::create(Arc::clone(&store), &empty(), &Machines::root(), clock, HashCost::Fast).unwrap();
    // A commit waits for these, and for no others.
    let awaited = || store.shared().unwrap().others().len();
    let two = machines.open(2);
    two.add_node().unwrap();
    let boot = two.nodes()[0].boot();
    assert_eq!(awaited(), 1);
    drop(two);
    assert_eq!(awaited(), 0, "commits wait for a machine that has left");
    write(&one, "a", 1);
    let two = machines.open(2);
    assert_eq!((two.own_nodes(), epoch(&two, NodeId(2), "a")), (vec![NodeId(2)], Some(1)));
    assert!(two.nodes()[0].boot() > boot);
    cluster_handle(&two, NodeId(2)).commit(set_user("b", Expect::Absent)).unwrap();
    assert_eq!(epoch(&one, ZERO, "b"), Some(1));
    assert!(one.coordinator.read(|state| state.version(&RecordKey::Policy)).is_some());
}

#[test]
fn a_cluster_does_not_move_to_the_place_of_another() {
    let machines = Machines::default();
    let other = machines.create(&empty());
    write(&other, "bob", 1);
    let expected = content(&other);
    let fixture = super::Fixture::new();
    let one = fixture.create(&empty()).unwrap();
    let refused = one.move_to(machines.store(2), &[], || Ok(()));
    assert!(matches!(refused, Err(ClusterError::Exists)), "{refused:?}");
    assert!(!one.is_shared());
    write(&other, "bob", 2);
    drop(other);
    assert_eq!(content(&machines.open(3)).len(), expected.len());
}

#[test]
fn interrupted_move_resumes_after_root_key_rotation() {
    let (machines, fixture) = (Machines::default(), super::Fixture::new());
    let (one, new) = (fixture.create(&empty()).unwrap(), SealingKey::generate());
    let roots = [&new, &Machines::root()];
    one.move_to(machines.store(1), &roots, || Err(std::io::Error::other("killed"))).unwrap_err();
    one.reseal(&new).unwrap();
    let other = super::Fixture::new().create(&empty()).unwrap();
    assert!(matches!(other.move_to(machines.store(2), &roots, || Ok(())), Err(ClusterError::Exists)));
    one.move_to(machines.store(1), &roots, || Ok(())).unwrap();
}

#[test]
fn a_cluster_moves_to_etcd_and_back_while_its_nodes_answer() {
    let machines = Machines::default();
    let fixture = super::Fixture::new();
    let one = fixture.create(&empty()).unwrap();
    (0..300).for_each(|n| write(&one, &format!("u{n}"), n));
    one.coordinator.commit(Change::of(user_key("u0"), Expect::Present, None)).unwrap();
    let expected = content(&one);
    let handle = cluster_handle(&one, ZERO);
    let fresh = handle.fresh_handle().unwrap();

    // A move that ended early leaves no cluster there, and can be repeated.
    let interrupted = one.move_to(machines.store(1), &[], || Err(std::io::Error::other("killed")));
    assert!(interrupted.unwrap_err().to_string().contains("killed"));
    let opened =
        Cluster::open(machines.store(2), &Machines::root(), Arc::<HandClock>::default(), HashCost::Fast);
    assert!(matches!(opened, Err(ClusterError::Empty)));
    one.move_to(machines.store(1), &[], || Ok(())).unwrap();
    assert_eq!((content(&one), one.is_shared()), (expected.clone(), true));
    let two = machines.open(2);
    two.add_node().unwrap();
    handle.commit(set_user("new", Expect::Absent)).unwrap();
    assert_eq!(epoch(&two, NodeId(2), "new"), Some(1));
    assert!(handle.fresh_handle().unwrap() > fresh && two.coordinator.fresh_handle().unwrap() > fresh);

    let refused = one.move_to(Arc::new(MemoryStore::new()), &[], || Ok(())).unwrap_err().to_string();
    assert!(refused.contains("node 2 of cluster default runs on another machine"), "{refused}");
    two.remove_node(NodeId(2)).unwrap();
    drop(two);
    let back = Arc::new(MemoryStore::new());
    one.move_to(Arc::<MemoryStore>::clone(&back), &[], || Ok(())).unwrap();
    handle.commit(set_user("last", Expect::Absent)).unwrap();
    let expected = content(&one);
    assert!(!one.is_shared() && one.coordinator.registers.read().machines.is_empty());
    drop((one, handle));
    let again = Cluster::open(back, &Machines::root(), Arc::<HandClock>::default(), HashCost::Fast).unwrap();
    assert_eq!((content(&again), again.own_nodes()), (expected, vec![ZERO, ONE]));
}

#[test]
fn machine_without_the_new_root_key_goes_on_serving() {
    let (machines, new) = (Machines::default(), SealingKey::generate());
    let one = machines.create(&empty());
    let two = machines.open(2);
    one.reseal(&new).unwrap();
    write(&two, "a", 1);
    assert_eq!(epoch(&one, ZERO, "a"), Some(1));
    let revision = two.info().revision;
    two.reseal(&new).unwrap();
    assert_eq!(two.info().revision, revision);
}

#[test]
fn masking_key_is_replaced_only_without_other_machines() {
    let machines = Machines::default();
    let one = machines.create(&empty());
    (0..200).for_each(|number| write(&one, &format!("u{number}"), 1));
    let two = machines.open(2);
    wait_until("the first machine knows the second", TIMEOUT, || one.has_other_machines());
    let error = one.replace_masking_key(&Machines::root(), || ()).unwrap_err().to_string();
    assert!(error.contains("strongroom down"), "{error}");
    drop(two);
    wait_until("the second machine has left", TIMEOUT, || !one.has_other_machines());
    one.replace_masking_key(&Machines::root(), || ()).unwrap();
    assert_eq!(content(&machines.open(2)), content(&one));
}

#[test]
fn silent_machine_catches_up_with_a_new_masking_key() {
    let (machines, root) = (Machines::default(), Machines::root());
    let one = machines.create(&empty());
    // Without a follower it never answers, so the next commit gives it up.
    let clock = Arc::clone(&machines.clock);
    let two =
        Cluster::open_with_transport(Arc::new(Direct), machines.store(2), &[&root], clock, HashCost::Fast)
            .unwrap();
    write(&one, "a", 1);
    wait_until("the second machine is given up", TIMEOUT, || !one.has_other_machines());
    one.replace_masking_key(&root, || ()).unwrap();
    two.coordinator.renew_read_lease();
    write(&two, "b", 2);
    assert_eq!((epoch(&one, ZERO, "b"), content(&one)), (Some(2), content(&two)));
}
