//! Clusters that Strongroom 0.1 wrote, in format 1: `tests/released/1` has them.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use strongroom_crypto::seal::SealingKey;
use strongroom_formats::NEWEST;
use strongroom_model::Blob;
use strongroom_node::state::Expect;
use strongroom_store::{Fault, MemoryStore, SledStore, Snapshot, Store};

use super::{Fixture, HandClock, TestStore, content, set_user, user_key, write};

/// The root key of the released data directory, and what each of its clusters' stores holds.
fn released() -> (Blob, Vec<Snapshot>) {
    let folder = tempfile::tempdir().unwrap();
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/released/1/home.tar.gz");
    let unpacked = Command::new("tar").arg("xzf").arg(archive).arg("-C").arg(folder.path()).status().unwrap();
    assert!(unpacked.success());
    let home = folder.path().join("home");
    let stores = std::fs::read_dir(home.join("clusters")).unwrap().map(|entry| entry.unwrap().path());
    let snapshots: Vec<_> = stores
        .filter(|path| path.is_dir())
        .map(|path| SledStore::open(&path).unwrap().load().unwrap())
        .collect();
    assert!(snapshots.len() > 5, "only {} clusters", snapshots.len());
    (Blob::from(std::fs::read(home.join("root.key")).unwrap()), snapshots)
}

fn fixture(root: &Blob, snapshot: &Snapshot) -> Fixture {
    Fixture {
        store: Arc::new(TestStore {
            memory: MemoryStore::from_snapshot(snapshot.clone()),
            ..TestStore::default()
        }),
        clock: Arc::<HandClock>::default(),
        root: SealingKey::from_bytes(root.clone()).unwrap(),
    }
}

/// The formats of the records in a store.
fn formats(fixture: &Fixture) -> BTreeSet<u8> {
    fixture.store.memory.load().unwrap().records.iter().map(|(_, value)| value[0]).collect()
}

#[test]
fn records_go_over_to_the_newest_format_one_by_one() {
    let (root, snapshots) = released();
    for snapshot in snapshots {
        let fixture = fixture(&root, &snapshot);
        assert_eq!(formats(&fixture), BTreeSet::from([1]));
        let cluster = fixture.open().unwrap();
        assert_eq!(formats(&fixture), BTreeSet::from([1, NEWEST]));
        write(&cluster, "new", 1);
        let expected = content(&cluster);
        drop(cluster);
        assert_eq!(content(&fixture.open().unwrap()), expected);
    }
}

#[test]
fn whichever_commit_of_the_first_start_fails_the_cluster_opens_again() {
    let (root, snapshots) = released();
    for snapshot in snapshots {
        let before = content(&fixture(&root, &snapshot).open().unwrap());
        for fault in [Fault::Full, Fault::Lost, Fault::Unacknowledged] {
            for commits in 0..4 {
                let fixture = fixture(&root, &snapshot);
                fixture.store.memory.fail(commits, fault);
                // One commit notes the start, three are made here.
                let opened = fixture.open();
                let written = opened.as_ref().is_ok_and(|cluster| {
                    ["a", "b", "c"]
                        .iter()
                        .all(|name| cluster.coordinator.commit(set_user(name, Expect::Absent)).is_ok())
                });
                assert!(!written, "commit {commits} didn't fail");
                drop(opened);
                fixture.store.memory.restart();
                let mut after = content(&fixture.open().unwrap());
                after.retain(|(key, _)| !["a", "b", "c"].map(user_key).contains(key));
                assert_eq!(after, before);
            }
        }
    }
}
