//! Tests of wrong clocks, and of records that don't match the clusters.

use strongroom_aws::HostedService;
use strongroom_model::BackupReason;

use super::super::DataPlane as _;
use super::*;

#[test]
fn clock_that_is_years_ahead_leaves_nothing_behind() {
    let world = World::slow();
    let id = world.active(&ann());
    for _ in 0..2 {
        world.plane.back_up(id.as_str(), BackupReason::NodeAdded).unwrap();
    }
    world.wait();
    let backup_id = world.backups(&ann())[0].backup_id.clone();
    world.manager.delete_backup(&ann(), DeleteBackupInput { backup_id }).unwrap();
    let before = world.backups(&ann());

    world.clock.jump(1826 * DAY);
    assert_eq!(world.backups(&ann()), before);
    let new = world.create(&ann()).cluster_id;
    world.clock.jump(0);
    world.wait();
    assert_eq!(world.backups(&ann()), before);
    assert_eq!(world.cluster(&ann(), &new).state, ClusterState::Uninitialized);
    world.clock.pass(400 * DAY);
    assert_eq!(world.backups(&ann())[0].backup_state, BackupState::PendingDeletion);
}

#[test]
fn unserved_cluster_is_neither_restored_nor_forgotten() {
    let world = World::new();
    let id = world.active(&ann());
    world.plane.put(id.as_str(), "after the backup");
    let first = world.cluster(&ann(), &id).hsms[0].hsm_id.clone();
    world.plane.set_unavailable(true);
    world.add_hsm(&ann(), &id).unwrap();
    world.drop_hsm(&ann(), &id, &first).unwrap();
    world.wait();
    let problems = world.manager.problems();
    assert_eq!(problems.iter().filter(|problem| problem.cause.contains("can't serve")).count(), 2);
    world.plane.set_unavailable(false);
    world.wait();
    assert_eq!(world.cluster(&ann(), &id).hsms.len(), 1);
    assert_eq!(world.plane.words(id.as_str()).unwrap(), ["after the backup"]);
}

#[test]
fn lost_records_end_no_cluster_and_delete_no_only_copy() {
    let mut world = World::new();
    let id = world.active(&ann());
    let backup_id = world.backups(&ann())[0].backup_id.clone();
    world.clone_of(&ann(), backup_id.as_str()).unwrap();
    world.manager.delete_backup(&ann(), DeleteBackupInput { backup_id }).unwrap();
    let images = world.plane.archives();
    let counted = |world: &World| world.manager.managed_clusters().len();
    assert_eq!(counted(&world), 2);
    world.store = Arc::new(MemoryStore::new());
    world.restart();
    world.wait();
    assert_eq!(counted(&world), 0);
    assert_eq!(world.plane.archives(), images);
    assert!(world.plane.nodes(id.as_str()).is_some());
}

#[test]
fn missing_cluster_keeps_its_hsms_unless_it_was_closed() {
    let world = World::new();
    let id = world.active(&ann()).to_string();
    world.plane.close(&id, false).unwrap();
    world.manager.follow_restore(&[]).unwrap();
    assert_eq!(world.manager.managed_clusters(), [(id.clone(), true)]);
    world.manager.follow_restore(std::slice::from_ref(&id)).unwrap();
    assert_eq!(world.manager.managed_clusters(), [(id, false)]);
}

#[test]
fn hsms_follow_the_nodes_after_a_restore() {
    let world = World::new();
    let id = world.active(&ann()).to_string();
    let first = world.plane.nodes(&id).unwrap()[0].node;
    let added = [0, 1].map(|_| Some(world.plane.add_node(&id, None).unwrap().node));
    world.plane.remove_node(&id, first).unwrap();
    world.manager.follow_restore(&[]).unwrap();
    let nodes: Vec<_> = world.manager.records.read().clusters[&id].hsms.iter().map(|hsm| hsm.node).collect();
    assert_eq!(nodes, added);
}

#[test]
fn export_has_what_the_store_has() {
    let world = World::new();
    world.active(&ann());
    let mut exported: Vec<_> = world.manager.export().unwrap().records.collect();
    exported.sort();
    assert_eq!(exported, world.manager.store().load().unwrap().records);
}
