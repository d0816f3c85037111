//! Backups: what comes back, and what is refused.

use std::sync::Arc;
use std::time::Duration;

use strongroom_crypto::password::HashCost;
use strongroom_formats::v2::NamedBytes;
use strongroom_model::{Blob, CloudHsmOptions, HsmType, NodeId, Role};
use strongroom_node::state::{Change, Expect, Record, RecordKey};
use strongroom_store::Fault;

use super::{Fixture, HandClock, TestStore, content, empty, options, user, user_key};
use crate::{Backup, BackupRoots, Cluster, ClusterError, Image, RestoreOptions};

fn roots(maker: u8, service: u8) -> BackupRoots {
    BackupRoots::new(&Blob::from([maker; 32]), &Blob::from([service; 32]))
}

fn named(name: &str) -> RestoreOptions {
    RestoreOptions { name: name.to_owned(), nodes: 3, first_node: 0, cloudhsm_options: None }
}

fn restore(fixture: &Fixture, backup: &Backup, options: &RestoreOptions) -> Result<Cluster, ClusterError> {
    Cluster::restore(
        Arc::<TestStore>::clone(&fixture.store),
        backup,
        options,
        &fixture.root,
        Arc::<HandClock>::clone(&fixture.clock),
        HashCost::Fast,
    )
}

fn refusal(image: &[u8], by: &BackupRoots) -> String {
    match Backup::read(by, image) {
        Err(error @ (ClusterError::Backup(_) | ClusterError::OtherBackupKeys)) => error.to_string(),
        Err(error) => panic!("{error}"),
        Ok(_) => panic!("it was read"),
    }
}

fn epoch(cluster: &Cluster, name: &str) -> u64 {
    match cluster.coordinator.read(|state| state.get(&user_key(name))).unwrap().1 {
        Record::User(user) => user.epoch,
        other => panic!("{other:?}"),
    }
}

#[test]
fn restored_cluster_is_complete_and_independent() {
    let fixture = Fixture::new();
    let cluster = fixture.create(&options()).unwrap();
    let handle = cluster.coordinator.fresh_handle().unwrap();
    let failures = RecordKey::Failures(NodeId(1), Role::CryptoUser, "app".parse().unwrap());
    let change = Change::of(user_key("ben"), Expect::Absent, user(7));
    cluster.coordinator.commit(change.and(failures, Expect::Absent, Some(Record::Failures(4)))).unwrap();

    let image = cluster.back_up(&roots(1, 2), "backup-one", 99).unwrap();
    cluster.coordinator.commit(Change::of(user_key("late"), Expect::Absent, user(8))).unwrap();
    let backup = Backup::read(&roots(1, 2), &image).unwrap();
    let header = Image::read(&roots(1, 2), &image).unwrap().header;
    assert_eq!((header.id.as_str(), header.created), ("backup-one", 99));
    assert_eq!(header.serial, cluster.info().serial);
    assert_eq!((backup.summary().users, backup.summary().objects), (3, 0));

    let elsewhere = Fixture::new();
    let clone = restore(&elsewhere, &backup, &named("clone")).unwrap();
    assert_eq!((clone.name(), clone.info().label.as_str(), clone.nodes().len()), ("clone", "default", 3));
    assert_ne!(clone.info().serial, cluster.info().serial);
    let keys: Vec<_> = content(&clone).into_iter().map(|(key, _)| key).collect();
    assert!(keys.contains(&user_key("ben")) && !keys.contains(&user_key("late")));
    // A count of wrong passwords isn't lost by way of a backup: every node goes on from the highest.
    for node in 0..3 {
        assert!(keys.contains(&RecordKey::Failures(NodeId(node), Role::CryptoUser, "app".parse().unwrap())));
    }
    // Logins of the old cluster are void in the new one, and its handles go on.
    assert_ne!(epoch(&clone, "ben"), 7);
    assert!(clone.coordinator.fresh_handle().unwrap() > handle);

    let expected = content(&clone);
    drop(clone);
    assert_eq!(content(&elsewhere.open().unwrap()), expected);
    assert!(matches!(restore(&elsewhere, &backup, &named("clone")), Err(ClusterError::Exists)));
    assert_eq!(content(&elsewhere.open().unwrap()), expected);
}

#[test]
fn modified_or_truncated_image_is_refused() {
    let fixture = Fixture::new();
    let cluster = fixture.create(&empty()).unwrap();
    let image = cluster.back_up(&roots(1, 2), "backup-one", 99).unwrap();
    Backup::read(&roots(1, 2), &image).unwrap();
    for at in 0..image.len() {
        for bit in [1, 0x80] {
            let mut touched = image.clone();
            touched[at] ^= bit;
            refusal(&touched, &roots(1, 2));
        }
        refusal(&image[..at], &roots(1, 2));
    }
    refusal(&[image.as_slice(), &[0]].concat(), &roots(1, 2));
    assert!(refusal(b"not a backup at all", &roots(1, 2)).contains("isn't a backup"));
    let mut old = image.clone();
    old[16] = 0;
    assert!(refusal(&old, &roots(1, 2)).contains("format 0"));
    let later = [&image[..16], &[200, 0], b"10.20.30\0\0\0\0\0\0\0\0", b"anything else"].concat();
    let said = refusal(&later, &roots(1, 2));
    assert!(said.contains("format 200") && said.contains("Strongroom 10.20.30 or later"), "{said}");
    for other in [roots(9, 2), roots(1, 9), roots(2, 1)] {
        assert!(refusal(&image, &other).contains("--keys FOLDER"));
    }
}

#[test]
fn image_with_duplicates_is_refused() {
    let fixture = Fixture::new();
    let cluster = fixture.create(&empty()).unwrap();
    let refused = |change: &dyn Fn(&mut Image)| {
        let sealed = cluster.back_up(&roots(1, 2), "backup-one", 99).unwrap();
        let mut image = Image::read(&roots(1, 2), &sealed).unwrap();
        change(&mut image);
        refusal(&image.seal(&roots(1, 2)).unwrap(), &roots(1, 2))
    };
    let file = || NamedBytes { name: "config.toml".to_owned(), content: Blob::new() };
    assert!(refused(&|image| image.clusters.push(cluster.snapshot().unwrap())).contains("two clusters"));
    assert!(refused(&|image| image.clusters[0].layout.nodes.push((0, None))).contains("two nodes"));
    assert!(refused(&|image| image.clusters[0].layout.next_node = 0).contains("counts as unused"));
    assert!(refused(&|image| image.installation.files = vec![file(), file()]).contains("two files"));
}

#[test]
fn image_is_encrypted_with_fresh_randomness() {
    let fixture = Fixture::new();
    let cluster = fixture.create(&options()).unwrap();
    let first = cluster.back_up(&roots(1, 2), "backup-x", 1).unwrap();
    let second = cluster.back_up(&roots(1, 2), "backup-x", 1).unwrap();
    assert_ne!(first[first.len() - 64..], second[second.len() - 64..]);
    for word in ["admin", "app", "default", "argon2"] {
        assert!(!first.windows(word.len()).any(|window| window == word.as_bytes()), "{word}");
    }
}

#[test]
fn interrupted_restore_leaves_no_cluster_and_can_be_retried() {
    let fixture = Fixture::new();
    let backup = {
        let cluster = fixture.create(&options()).unwrap();
        Backup::read(&roots(1, 2), &cluster.back_up(&roots(1, 2), "backup-one", 99).unwrap()).unwrap()
    };
    let elsewhere = Fixture::new();
    // The first commit marks, the second writes.
    elsewhere.store.memory.fail(1, Fault::Full);
    assert!(restore(&elsewhere, &backup, &named("clone")).is_err());
    assert!(matches!(elsewhere.open().err(), Some(ClusterError::Empty)));
    let clone = restore(&elsewhere, &backup, &named("clone")).unwrap();
    assert!(clone.info().initialized);
}

#[test]
fn restore_validates_its_options() {
    let fixture = Fixture::new();
    let cluster = fixture.create(&empty()).unwrap();
    let backup = Backup::read(&roots(1, 2), &cluster.back_up(&roots(1, 2), "b", 1).unwrap()).unwrap();
    let elsewhere = Fixture::new();
    for (name, nodes) in [("", 1), ("../x", 1), ("ok", 0), ("ok", 29)] {
        let options = RestoreOptions { name: name.to_owned(), nodes, first_node: 0, cloudhsm_options: None };
        let refused = restore(&elsewhere, &backup, &options).err();
        assert!(matches!(refused, Some(ClusterError::Options(_))), "{name} {nodes}");
    }
    assert!(matches!(elsewhere.open().err(), Some(ClusterError::Empty)));
}

#[test]
fn a_cluster_comes_back_as_another_hsm_with_nodes_of_new_numbers() {
    let fixture = Fixture::new();
    let cluster = fixture.create(&options()).unwrap();
    let newer = CloudHsmOptions { hsm: HsmType::Hsm1, ..CloudHsmOptions::default() };
    assert_ne!(cluster.info().cloudhsm_options, newer);
    cluster.set_cloudhsm_options(newer).unwrap();
    cluster.set_cloudhsm_options(newer).unwrap();
    assert_eq!(cluster.info().cloudhsm_options, newer);
    let image = cluster.back_up(&roots(1, 2), "backup-one", 99).unwrap();
    let backup = Backup::read(&roots(1, 2), &image).unwrap();

    let numbered = RestoreOptions {
        first_node: 7,
        cloudhsm_options: Some(CloudHsmOptions::default()),
        ..named("clone")
    };
    let elsewhere = Fixture::new();
    let clone = restore(&elsewhere, &backup, &numbered).unwrap();
    assert_eq!(clone.info().cloudhsm_options, CloudHsmOptions::default());
    assert_eq!(clone.members(), [NodeId(7), NodeId(8), NodeId(9)]);
    assert_eq!(clone.add_node().unwrap().id(), NodeId(10));
    let same = restore(&Fixture::new(), &backup, &named("clone")).unwrap();
    assert_eq!(same.info().cloudhsm_options, newer);

    let far = RestoreOptions { first_node: 1022, ..named("clone") };
    let error = restore(&Fixture::new(), &backup, &far).err().unwrap().to_string();
    assert!(error.contains("under another name"), "{error}");
}

#[test]
fn repeated_restores_never_share_handles() {
    let cluster = Fixture::new().create(&empty()).unwrap();
    let mut firsts = vec![cluster.coordinator.fresh_handle().unwrap().0];
    // The last two have a clock that was never set.
    for seconds in [1_800_000_000, 1_800_000_001, 5, 5] {
        let mut backup = cluster.snapshot().unwrap();
        backup.skip_handles(Duration::from_secs(seconds));
        let restored = restore(&Fixture::new(), &backup, &named("default")).unwrap();
        firsts.push(restored.coordinator.fresh_handle().unwrap().0);
    }
    firsts.sort_unstable();
    assert!(firsts.windows(2).all(|pair| pair[1] - pair[0] > 100_000), "{firsts:?}");
    assert!(firsts[4] < 1 << 53);
}
