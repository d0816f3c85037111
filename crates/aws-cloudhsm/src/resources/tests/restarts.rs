//! Tests of crashes and restarts between any two steps.

use strongroom_aws::HostedService;
use strongroom_store::Fault as StoreFault;

use super::super::DataPlane as _;
use super::*;

#[test]
fn transitional_states_end_after_restart() {
    let mut world = World::slow();
    let me = ann();
    let id = world.create(&me).cluster_id;
    let passes = |world: &mut World, during: ClusterState, after: ClusterState| {
        world.restart();
        assert_eq!(world.cluster(&me, &id).state, during);
        world.clock.pass(10);
        world.restart();
        assert_eq!(world.cluster(&me, &id).state, after);
    };
    passes(&mut world, ClusterState::CreateInProgress, ClusterState::Uninitialized);
    let hsm = world.add_hsm(&me, &id).unwrap();
    world.restart();
    assert_eq!(world.cluster(&me, &id).hsms[0].state, HsmState::CreateInProgress);
    world.clock.pass(10);
    world.restart();
    let cluster = world.cluster(&me, &id);
    assert_eq!((cluster.hsms[0].state, &cluster.hsms[0].eni_ip), (HsmState::Active, &hsm.eni_ip));

    world.initialize(&me, &id).unwrap();
    passes(&mut world, ClusterState::InitializeInProgress, ClusterState::Initialized);
    // The cluster is activated while the daemon doesn't run.
    world.plane.activate(id.as_str());
    world.restart();
    assert_eq!(world.cluster(&me, &id).state, ClusterState::Active);
    assert_eq!(world.backups(&me).len(), 1);

    let source = world.backups(&me)[0].backup_id.to_string();
    world.clock.pass(10);
    let clone = world.clone_of(&me, &source).unwrap().cluster_id;
    world.restart();
    assert_eq!(world.cluster(&me, &clone).state, ClusterState::CreateInProgress);
    world.clock.pass(10);
    world.restart();
    assert_eq!(world.cluster(&me, &clone).state, ClusterState::InitializeInProgress);
    world.clock.pass(10);
    world.restart();
    assert_eq!(world.cluster(&me, &clone).state, ClusterState::Active);

    world.drop_hsm(&me, &id, &hsm.hsm_id).unwrap();
    world.restart();
    assert_eq!(world.cluster(&me, &id).hsms[0].state, HsmState::DeleteInProgress);
    world.clock.pass(10);
    world.restart();
    assert!(world.cluster(&me, &id).hsms.is_empty());
    world.delete(&me, &id).unwrap();
    world.restart();
    assert_eq!(world.cluster(&me, &id).state, ClusterState::DeleteInProgress);
    world.clock.pass(10);
    world.restart();
    assert_eq!(world.cluster(&me, &id).state, ClusterState::Deleted);
}

#[test]
fn interrupted_create_hsm_creates_one_node() {
    // Killed before the node was made, and after that.
    for node_is_made in [false, true] {
        let mut world = World::new();
        let id = world.active(&ann());
        // The request is written, and nothing after it.
        world.store.fail(1, StoreFault::Lost);
        world.manager.create_hsm(&ann(), create_hsm_input(&ann(), &id)).unwrap();
        if node_is_made {
            assert_eq!(world.cluster(&ann(), &id).hsms[1].state, HsmState::CreateInProgress);
            world.add_hsm(&ann(), &id).unwrap_err();
        }
        let nodes = world.plane.nodes(id.as_str()).unwrap().len();
        assert_eq!(nodes, if node_is_made { 2 } else { 1 });
        world.restart();
        world.wait();
        let hsms = world.cluster(&ann(), &id).hsms;
        assert_eq!(hsms.len(), 2);
        assert!(hsms.iter().all(|hsm| hsm.state == HsmState::Active && hsm.eni_ip.is_some()), "{hsms:?}");
        assert_eq!(world.plane.nodes(id.as_str()).unwrap().len(), 2);
    }
}

#[test]
fn interrupted_delete_hsm_removes_one_node() {
    for node_is_gone in [false, true] {
        let mut world = World::new();
        let id = world.active(&ann());
        let hsm = world.cluster(&ann(), &id).hsms[0].hsm_id.clone();
        world.plane.put(id.as_str(), "word");
        world.store.fail(1, StoreFault::Lost);
        world.manager.delete_hsm(&ann(), delete_hsm_input(&id, &hsm)).unwrap();
        if node_is_gone {
            assert_eq!(world.cluster(&ann(), &id).hsms[0].state, HsmState::DeleteInProgress);
        }
        assert_eq!(world.plane.nodes(id.as_str()).is_none(), node_is_gone);
        world.restart();
        world.wait();
        assert!(world.cluster(&ann(), &id).hsms.is_empty());
        assert!(world.plane.nodes(id.as_str()).is_none());
        world.add_hsm(&ann(), &id).unwrap();
        assert_eq!(world.plane.words(id.as_str()).unwrap(), ["word"]);
    }
}

#[test]
fn shutdown_finishes_current_node_and_restart_the_rest() {
    let mut world = World::new();
    let id = world.active(&ann());
    let held = world.plane.hold_nodes();
    for _ in 0..2 {
        world.manager.create_hsm(&ann(), create_hsm_input(&ann(), &id)).unwrap();
    }
    std::thread::scope(|scope| {
        let running = scope.spawn(|| world.manager.run());
        world.wait_for_work();
        world.manager.worker().stop();
        assert!(!running.is_finished());
        drop(held);
    });
    assert_eq!(world.plane.nodes(id.as_str()).unwrap().len(), 2);
    world.restart();
    let hsms = world.cluster(&ann(), &id).hsms;
    assert!(hsms.len() == 3 && hsms.iter().all(|hsm| hsm.state == HsmState::Active), "{hsms:?}");
}

#[test]
fn installed_certificate_counts_without_its_record() {
    let mut world = World::new();
    let id = world.create(&ann()).cluster_id;
    world.add_hsm(&ann(), &id).unwrap();
    world.wait();
    world.store.fail(0, StoreFault::Lost);
    refused(world.initialize(&ann(), &id), INTERNAL, "can't be written");
    world.restart();
    let cluster = world.cluster(&ann(), &id);
    assert_eq!(cluster.state, ClusterState::Initialized);
    assert_eq!(cluster.certificates.unwrap().cluster_certificate.as_deref(), Some("signed"));
}

#[test]
fn failed_write_changes_nothing() {
    let world = World::new();
    let id = world.active(&ann());
    let backup_id = world.backups(&ann())[0].backup_id.clone();
    let (before, images) = (world.cluster(&ann(), &id), world.plane.archives().len());
    world.store.set_full(true);
    let full = |result: Result<(), Exception>| refused(result, INTERNAL, "can't be written");
    full(world.resources().create_cluster(&ann(), create_input()).map(drop));
    full(world.clone_of(&ann(), backup_id.as_str()).map(drop));
    full(world.add_hsm(&ann(), &id).map(drop));
    full(world.drop_hsm(&ann(), &id, &before.hsms[0].hsm_id).map(drop));
    let copy = CopyBackupToRegionInput {
        destination_region: "eu-west-1".parse().unwrap(),
        backup_id: backup_id.clone(),
        tag_list: Some(vec![tag("a", "b")]),
    };
    full(world.resources().copy_backup_to_region(&ann(), copy).map(drop));
    let (resource_id, tag_list) = (id.as_str().parse().unwrap(), vec![tag("a", "b")]);
    full(world.resources().tag_resource(&ann(), TagResourceInput { resource_id, tag_list }).map(drop));
    world.store.set_full(false);
    assert_eq!(world.cluster(&ann(), &id), before);
    assert!(world.backups(&caller("111111111111", "eu-west-1")).is_empty());
    // Images of failed calls are being deleted.
    let kept = world.plane.archives().into_iter().filter(|image| image.delete_at.is_none());
    assert_eq!(kept.count(), images);
    world.add_hsm(&ann(), &id).unwrap();
}
