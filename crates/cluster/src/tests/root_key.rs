//! New root keys.

use strongroom_store::Fault;

use super::*;

#[test]
fn resealed_cluster_opens_only_under_the_new_root_key() {
    let fixture = Fixture::new();
    let new = SealingKey::generate();
    let cluster = fixture.create(&empty()).unwrap();
    let before = cluster.info().revision;
    for root in [&fixture.root, &new, &new] {
        cluster.reseal(root).unwrap();
    }
    assert_eq!(revisions(&cluster), [before + 1; 3]);
    write(&cluster, "later", 7);
    drop(cluster);
    assert!(matches!(fixture.open(), Err(ClusterError::OtherRoot)));
    assert_eq!(epoch(&fixture.open_under(&new).unwrap(), ZERO, "later"), Some(7));
}

#[test]
fn interrupted_reseal_opens_with_both_root_keys() {
    for fault in [Fault::Full, Fault::Lost, Fault::Unacknowledged] {
        let fixture = Fixture::new();
        let new = SealingKey::generate();
        let cluster = fixture.create(&empty()).unwrap();
        fixture.store.memory.fail(0, fault);
        cluster.reseal(&new).unwrap_err();
        fixture.store.memory.restart();
        let store = Arc::clone(&fixture.store);
        let clock = Arc::clone(&fixture.clock);
        let cluster = Cluster::open_with(store, &[&new, &fixture.root], clock, HashCost::Fast).unwrap();
        cluster.reseal(&new).unwrap();
        fixture.open_under(&new).unwrap();
    }
}
