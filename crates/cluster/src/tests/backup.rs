//! Backups: what comes back, and what is refused.

use std::io::Cursor;
use std::sync::Arc;
use std::time::Duration;

use strongroom_crypto::password::HashCost;
use strongroom_formats::v2::{ApiRecords, Installation, NamedBytes};
use strongroom_model::{Blob, CloudHsmOptions, HsmType, NodeId, Role};
use strongroom_node::state::{Change, Expect, Record, RecordKey};
use strongroom_store::Fault;

use super::{Fixture, HandClock, TestStore, content, empty, options, user, user_key};
use crate::{
    Archive, ArchiveWriter, Backup, BackupHeader, BackupRoots, Cluster, ClusterError, RestoreOptions,
    SealedArchive,
};

fn roots(maker: u8, service: u8) -> BackupRoots {
    BackupRoots::new(&Blob::from([maker; 32]), &Blob::from([service; 32]))
}

fn named(name: &str) -> RestoreOptions {
    RestoreOptions::new(name, 0..3)
}

fn written(
    by: &BackupRoots,
    clusters: &[Backup],
    write: impl FnOnce(ArchiveWriter<&mut Vec<u8>>) -> std::io::Result<()>,
) -> Vec<u8> {
    let header =
        BackupHeader { id: "backup-one".to_owned(), created: 99, serial: clusters[0].serial().to_owned() };
    let mut image = Vec::new();
    let mut writer = ArchiveWriter::new(&mut image, by, header).unwrap();
    for cluster in clusters {
        writer.add_cluster(cluster).unwrap();
    }
    write(writer).unwrap();
    image
}

pub(super) fn back_up(cluster: &Cluster, by: &BackupRoots) -> Vec<u8> {
    written(by, &[cluster.snapshot()], |writer| writer.finish(Installation::default()))
}

pub(super) fn read(by: &BackupRoots, image: &[u8]) -> Result<Archive, ClusterError> {
    SealedArchive::parse(Cursor::new(image.to_vec()))?.open(by)
}

fn image_of(cluster: &Cluster) -> Archive {
    read(&roots(1, 2), &back_up(cluster, &roots(1, 2))).unwrap()
}

fn listed(api: &str) -> Installation {
    let records =
        ApiRecords { name: api.to_owned(), revision: 1, inventory: Vec::new(), records: Vec::new() };
    Installation { apis: vec![records], ..Installation::default() }
}

fn restore(
    fixture: &Fixture,
    image: &mut Archive,
    options: &RestoreOptions,
) -> Result<Cluster, ClusterError> {
    Cluster::restore(
        Arc::<TestStore>::clone(&fixture.store),
        image,
        0,
        options,
        &fixture.root,
        Arc::<HandClock>::clone(&fixture.clock),
        HashCost::Fast,
    )
}

fn refusal(image: &[u8], by: &BackupRoots) -> String {
    match read(by, image) {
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

    let image = back_up(&cluster, &roots(1, 2));
    cluster.coordinator.commit(Change::of(user_key("late"), Expect::Absent, user(8))).unwrap();
    let mut backup = read(&roots(1, 2), &image).unwrap();
    let header = read(&roots(1, 2), &image).unwrap().header;
    assert_eq!((header.id.as_str(), header.created), ("backup-one", 99));
    assert_eq!(header.serial, cluster.info().serial);
    assert_eq!((backup.clusters[0].summary.users, backup.clusters[0].summary.objects), (3, 0));

    let elsewhere = Fixture::new();
    let clone = restore(&elsewhere, &mut backup, &named("clone")).unwrap();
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
    assert!(matches!(restore(&elsewhere, &mut backup, &named("clone")), Err(ClusterError::Exists)));
    assert_eq!(content(&elsewhere.open().unwrap()), expected);
}

#[test]
fn modified_or_truncated_image_is_refused() {
    let fixture = Fixture::new();
    let cluster = fixture.create(&empty()).unwrap();
    let image = back_up(&cluster, &roots(1, 2));
    read(&roots(1, 2), &image).unwrap();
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
        assert!(refusal(&image, &other).contains("--keys DIR"));
    }
}

#[test]
fn image_with_duplicates_is_refused() {
    let fixture = Fixture::new();
    let cluster = fixture.create(&empty()).unwrap();
    let by = roots(1, 2);
    let of_clusters = |change: &dyn Fn(&mut Vec<Backup>)| {
        let mut clusters = vec![cluster.snapshot()];
        change(&mut clusters);
        refusal(&written(&by, &clusters, |writer| writer.finish(Installation::default())), &by)
    };
    assert!(of_clusters(&|clusters| clusters.push(cluster.snapshot())).contains("two clusters"));
    assert!(of_clusters(&|clusters| clusters[0].layout.nodes.push((0, None))).contains("two nodes"));
    assert!(of_clusters(&|clusters| clusters[0].layout.next_node = 0).contains("was never assigned"));

    let of_rest = |keys: &[u8], installation| {
        let records = keys.iter().map(|key| (vec![*key], Vec::new()));
        let image = written(&by, &[cluster.snapshot()], |mut writer| {
            writer.add_api("kms", records).and_then(|()| writer.finish(installation))
        });
        refusal(&image, &by)
    };
    let file = || NamedBytes { name: "config.toml".to_owned(), content: Blob::new() };
    assert!(
        of_rest(&[1], Installation { files: vec![file(), file()], ..listed("kms") }).contains("two files")
    );
    assert!(of_rest(&[1, 2, 1], listed("kms")).contains("a duplicate record in an API"));
    assert!(of_rest(&[1], listed("cloudhsm")).contains("don't match its list of APIs"));
}

#[test]
fn parts_of_many_chunks_come_back_and_no_chunk_can_move() {
    let cluster = Fixture::new().create(&empty()).unwrap();
    let by = roots(1, 2);
    let records = || (0..8).map(|key| (vec![key], vec![key; 150_000]));
    let nested = vec![7; 600_000];
    let bytes = written(&by, &[cluster.snapshot()], |mut writer| {
        writer.add_api("kms", records())?;
        writer.add_nested(b"entry".to_vec(), &nested[..])?;
        writer.finish(listed("kms"))
    });
    let mut image = read(&by, &bytes).unwrap();
    assert!(image.api_records("kms").map(Result::unwrap).eq(records()));
    let mut copied = Vec::new();
    image.copy_nested(0, &mut copied).unwrap();
    assert!(copied == nested && image.nested_entries() == [b"entry"]);

    let len_at = |at: usize| 4 + u32::from_le_bytes(bytes[at..at + 4].try_into().unwrap()) as usize;
    let first = 34 + len_at(34) + 40;
    let starts: Vec<_> =
        std::iter::successors(Some(first), |at| (*at < bytes.len()).then(|| at + len_at(*at))).collect();
    let chunks: Vec<_> = starts.windows(2).map(|pair| &bytes[pair[0]..pair[1]]).collect();
    assert!(chunks.len() > 8);
    let is_authentic = |chunks: &[&[u8]]| {
        let image = Cursor::new([&bytes[..first], &chunks.concat()].concat());
        SealedArchive::parse(image).unwrap().authenticate(&by).is_ok()
    };
    assert!(is_authentic(&chunks));
    for at in 1..chunks.len() {
        let mut swapped = chunks.clone();
        swapped.swap(at - 1, at);
        assert!(
            !is_authentic(&swapped) && !is_authentic(&chunks[..at]) && !is_authentic(&chunks[at..]),
            "{at}"
        );
    }
}

#[test]
fn restore_in_place_keeps_the_token_and_tells_clients_of_the_change() {
    let cluster = Fixture::new().create(&empty()).unwrap();
    let options = RestoreOptions { is_in_place: true, ..named("default") };
    let elsewhere = Fixture::new();
    drop(restore(&elsewhere, &mut image_of(&cluster), &options).unwrap());
    let first = elsewhere.open().unwrap();
    let second = restore(&Fixture::new(), &mut image_of(&first), &options).unwrap();
    let reported = [&cluster, &first, &second].map(|cluster| cluster.nodes()[0].serial().to_owned());
    assert!(reported[0] != reported[1] && reported[1] != reported[2]);
    assert!(reported.iter().all(|serial| strongroom_model::split_serial(serial).0 == cluster.info().serial));
    assert_eq!(second.lineage(), cluster.lineage());
}

#[test]
fn image_is_encrypted_with_fresh_randomness() {
    let fixture = Fixture::new();
    let cluster = fixture.create(&options()).unwrap();
    let first = back_up(&cluster, &roots(1, 2));
    let second = back_up(&cluster, &roots(1, 2));
    assert_ne!(first[first.len() - 64..], second[second.len() - 64..]);
    for word in ["admin", "app", "default", "argon2"] {
        assert!(!first.windows(word.len()).any(|window| window == word.as_bytes()), "{word}");
    }
}

#[test]
fn interrupted_restore_leaves_no_cluster_and_can_be_retried() {
    let fixture = Fixture::new();
    let mut backup = image_of(&fixture.create(&options()).unwrap());
    let elsewhere = Fixture::new();
    // The first commit marks, the second writes.
    elsewhere.store.memory.fail(1, Fault::Full);
    assert!(restore(&elsewhere, &mut backup, &named("clone")).is_err());
    assert!(matches!(elsewhere.open().err(), Some(ClusterError::Empty)));
    let clone = restore(&elsewhere, &mut backup, &named("clone")).unwrap();
    assert!(clone.info().initialized);
}

#[test]
fn restore_validates_its_options() {
    let fixture = Fixture::new();
    let cluster = fixture.create(&empty()).unwrap();
    let mut backup = image_of(&cluster);
    let elsewhere = Fixture::new();
    for (name, nodes) in [("", 1), ("../x", 1), ("ok", 0), ("ok", 29)] {
        let options = RestoreOptions::new(name, 0..nodes);
        let refused = restore(&elsewhere, &mut backup, &options).err();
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
    let image = back_up(&cluster, &roots(1, 2));
    let mut backup = read(&roots(1, 2), &image).unwrap();

    let numbered = RestoreOptions {
        nodes: vec![7, 8, 9],
        cloudhsm_options: Some(CloudHsmOptions::default()),
        ..named("clone")
    };
    let elsewhere = Fixture::new();
    let clone = restore(&elsewhere, &mut backup, &numbered).unwrap();
    assert_eq!(clone.info().cloudhsm_options, CloudHsmOptions::default());
    assert_eq!(clone.members(), [NodeId(7), NodeId(8), NodeId(9)]);
    assert_eq!(clone.add_node().unwrap().id(), NodeId(10));
    let same = restore(&Fixture::new(), &mut backup, &named("clone")).unwrap();
    assert_eq!(same.info().cloudhsm_options, newer);

    let far = RestoreOptions::new("clone", 1022..1025);
    let error = restore(&Fixture::new(), &mut backup, &far).err().unwrap().to_string();
    assert!(error.contains("under another name"), "{error}");
}

#[test]
fn repeated_restores_never_share_handles() {
    let cluster = Fixture::new().create(&empty()).unwrap();
    let mut firsts = vec![cluster.coordinator.fresh_handle().unwrap().0];
    // The last two have a clock that was never set.
    for seconds in [1_800_000_000, 1_800_000_001, 5, 5] {
        let options =
            RestoreOptions { skips_handles_until: Some(Duration::from_secs(seconds)), ..named("default") };
        let restored = restore(&Fixture::new(), &mut image_of(&cluster), &options).unwrap();
        firsts.push(restored.coordinator.fresh_handle().unwrap().0);
    }
    firsts.sort_unstable();
    assert!(firsts.windows(2).all(|pair| pair[1] - pair[0] > 100_000), "{firsts:?}");
    assert!(firsts[4] < 1 << 53);
}
