//! Tests of calls that come while a node is made or removed, and of work that fails.

use strongroom_aws::HostedService;

use super::*;

#[test]
fn other_calls_are_answered_while_a_slow_node_is_made() {
    let world = World::new();
    let (id, other) = (world.active(&ann()), world.active(&ann()));
    let held = world.plane.hold_nodes();
    let hsm = world.manager.create_hsm(&ann(), create_hsm_input(&ann(), &id)).unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| world.manager.reconcile());
        world.wait_for_work();
        let manager = &world.manager;
        let clusters = manager.describe_clusters(&ann(), DescribeClustersInput::default()).unwrap().items;
        let shown = clusters.iter().flat_map(|cluster| &cluster.hsms).find(|one| one.hsm_id == hsm.hsm_id);
        assert_eq!(shown, Some(&hsm));
        assert_eq!((hsm.state, hsm.eni_ip.is_some()), (HsmState::CreateInProgress, true));
        manager.create_cluster(&ann(), create_input()).unwrap();
        assert!(manager.describe_backups(&ann(), Default::default()).unwrap().items.len() >= 2);
        // The same cluster can get and lose other HSMs, but not the one that is being made.
        let deletion = manager.delete_hsm(&ann(), delete_hsm_input(&id, &hsm.hsm_id));
        refused(deletion, INVALID, "CREATE_IN_PROGRESS");
        let deletion = manager.delete_cluster(&ann(), DeleteClusterInput { cluster_id: id.clone() });
        refused(deletion, INVALID, "2 HSMs");
        let first = clusters.iter().find(|cluster| cluster.cluster_id == id).unwrap().hsms[0].hsm_id.clone();
        manager.delete_hsm(&ann(), delete_hsm_input(&id, &first)).unwrap();
        let third = manager.create_hsm(&ann(), create_hsm_input(&ann(), &id)).unwrap();
        assert_ne!(third.eni_ip, hsm.eni_ip);
        manager.create_hsm(&ann(), create_hsm_input(&ann(), &other)).unwrap();
        drop(held);
    });
    for id in [&id, &other] {
        let hsms = world.cluster(&ann(), id).hsms;
        assert!(hsms.len() == 2 && hsms.iter().all(|hsm| hsm.state == HsmState::Active), "{hsms:?}");
    }
}

#[test]
fn other_calls_are_answered_while_a_backup_is_copied() {
    let world = World::new();
    let id = world.active(&ann());
    let backup_id = world.backups(&ann())[0].backup_id.clone();
    let manager = &world.manager;
    let copy = || {
        let destination_region = "eu-west-1".parse().unwrap();
        let input =
            CopyBackupToRegionInput { destination_region, backup_id: backup_id.clone(), tag_list: None };
        manager.copy_backup_to_region(&ann(), input)
    };
    let clone = || {
        let source_backup_id = Some(backup_id.as_str().parse().unwrap());
        manager.create_cluster(&ann(), CreateClusterInput { source_backup_id, ..create_input() })
    };
    let held = world.plane.hold_copies();
    let cloned = std::thread::scope(|scope| {
        let copied = scope.spawn(copy);
        let cloned = scope.spawn(clone);
        while manager.progress.lock().seeding.is_empty() {
            std::thread::yield_now();
        }
        let clusters = manager.describe_clusters(&ann(), DescribeClustersInput::default()).unwrap().items;
        assert_eq!(clusters.iter().map(|cluster| &cluster.cluster_id).collect::<Vec<_>>(), [&id]);
        manager.create_hsm(&ann(), create_hsm_input(&ann(), &id)).unwrap();
        manager.reconcile();
        drop(held);
        copied.join().unwrap().unwrap();
        cloned.join().unwrap().unwrap()
    });
    // Its copy outlives the next look for what has expired.
    world.clock.pass(HOUR);
    manager.reconcile();
    world.add_hsm(&ann(), &cloned.cluster_id).unwrap();
    assert_eq!(world.backups(&caller("111111111111", "eu-west-1")).len(), 1);
    assert!(manager.progress.lock().seeding.is_empty());
}

#[test]
fn failed_hsm_change_reports_reason_and_is_retried() {
    let world = World::new();
    let id = world.active(&ann());
    let hsms = || world.cluster(&ann(), &id).hsms;
    let first = hsms().remove(0);
    let fails = |hsm: &Hsm, state: HsmState| {
        assert_eq!(hsm.state, state);
        assert!(hsm.state_message.as_ref().unwrap().contains("out of order"), "{hsm:?}");
    };
    world.plane.set_failing(true);
    let never_made = world.add_hsm(&ann(), &id).unwrap().hsm_id;
    fails(&hsms()[1], HsmState::CreateInProgress);
    let [problem] = &world.manager.problems()[..] else { panic!("one problem") };
    assert_eq!(problem.cluster, id.as_str());
    assert!(
        problem.text.contains(never_made.as_str()) && problem.cause.contains("out of order"),
        "{problem:?}"
    );
    world.drop_hsm(&ann(), &id, &never_made).unwrap();
    assert_eq!(hsms(), std::slice::from_ref(&first));

    let second = world.add_hsm(&ann(), &id).unwrap();
    world.drop_hsm(&ann(), &id, &first.hsm_id).unwrap();
    fails(&hsms()[0], HsmState::DeleteInProgress);
    fails(&hsms()[1], HsmState::CreateInProgress);
    world.plane.set_failing(false);
    world.clock.pass(9);
    assert_eq!(hsms().len(), 2);
    world.clock.pass(1);
    let [left] = &hsms()[..] else { panic!("one HSM") };
    assert_eq!((&left.hsm_id, left.state, &left.state_message), (&second.hsm_id, HsmState::Active, &None));
    assert_eq!(world.manager.problems(), []);
}
