//! What is made when, what goes when, and what can be had back.

use std::collections::BTreeSet;
use std::sync::Arc;

use strongroom_cluster::{Cluster, CreateOptions, SystemClock};
use strongroom_crypto::password::HashCost;
use strongroom_daemon_control::{BackupInfo, BackupReason, BackupState};
use strongroom_daemon_home::{AwsApi, Home, Inventory, KeyRing, KeySource, ListedCluster};
use strongroom_model::{Blob, Profile};
use strongroom_store::MemoryStore;

use super::catalog::{Catalog, new_id};
use super::inventory::inventory_from_entries;
use super::lineage::{backups_with_cluster, protected_ids};
use super::policy::{BackupPolicy, DELETION_DELAY_SECS};
use super::{BackupError, Backups};

const DAY: u64 = 24 * 3600;

fn backup(serial: &str, created: u64) -> BackupInfo {
    BackupInfo {
        id: new_id(),
        state: BackupState::Ready,
        cluster: "default".to_owned(),
        serial: serial.to_owned(),
        created,
        millis: 0,
        reason: BackupReason::Scheduled,
        never_expires: false,
        delete_at: None,
        source: None,
        bytes: 1,
        users: 2,
        objects: 3,
        number: 0,
        cloudhsm_options: None,
        origin: None,
        parts: Default::default(),
    }
}

fn add(catalog: &Catalog, info: &BackupInfo, image: &[u8]) -> Result<(), BackupError> {
    let mut draft = catalog.archives().create_draft().unwrap();
    std::io::Write::write_all(&mut draft, image).unwrap();
    catalog.add(info, draft)
}

fn content(catalog: &Catalog, id: &str) -> String {
    std::io::read_to_string(catalog.open_archive(id).unwrap()).unwrap()
}

#[test]
fn a_cluster_is_backed_up_when_it_has_users_and_once_a_day() {
    let policy = BackupPolicy::default();
    let all = [backup("other", 50 * DAY)].map(Arc::new);
    assert_eq!(policy.reason_to_back_up(&all, "mine", false, 50 * DAY), None);
    assert_eq!(policy.reason_to_back_up(&all, "mine", true, 50 * DAY), Some(BackupReason::Activated));
    let all = [backup("mine", DAY), backup("mine", 50 * DAY)].map(Arc::new);
    assert_eq!(policy.reason_to_back_up(&all, "mine", true, 51 * DAY - 1), None);
    assert_eq!(policy.reason_to_back_up(&all, "mine", true, 51 * DAY), Some(BackupReason::Scheduled));
    assert_eq!(
        BackupPolicy { every_hours: 0, ..policy.clone() }.reason_to_back_up(&[], "mine", true, 9),
        None
    );
    assert!(policy.validate().is_ok());
    assert!(BackupPolicy { retention_days: 6, ..policy.clone() }.validate().is_err());
    assert!(BackupPolicy { retention_days: 380, ..policy.clone() }.validate().is_err());
}

#[test]
fn retention_keeps_last_backup_pinned_backups_and_copies() {
    let policy = BackupPolicy::default();
    let [old, older] = [backup("mine", 2 * DAY), backup("mine", DAY)];
    let kept = BackupInfo { never_expires: true, ..backup("mine", 0) };
    let copy = BackupInfo { source: Some(old.id.clone()), ..backup("mine", 0) };
    let only = backup("gone", 0);
    let all = [kept, copy, only, older.clone(), old.clone()].map(Arc::new);
    assert_eq!(policy.expired(&all, 90 * DAY, &BTreeSet::new()), Vec::<String>::new());
    assert_eq!(policy.expired(&all, 91 * DAY, &BTreeSet::new()), std::slice::from_ref(&older.id));
    // The newest is the last, however old it is.
    assert_eq!(policy.expired(&all, 9_000 * DAY, &BTreeSet::new()), [older.id]);

    let deleted = BackupInfo { state: BackupState::PendingDeletion, delete_at: Some(9 * DAY), ..old };
    assert_eq!(
        policy.expired(&[Arc::new(deleted.clone())], 9 * DAY - 1, &BTreeSet::new()),
        Vec::<String>::new()
    );
    assert_eq!(policy.expired(&[Arc::new(deleted.clone())], 9 * DAY, &BTreeSet::new()), [deleted.id]);
}

/// Or else a cluster would come back as it was earlier, and nothing would be backed up until the clock is
/// there again.
#[test]
fn backup_order_survives_clock_rollback() {
    let policy = BackupPolicy::default();
    let early = BackupInfo { number: 1, ..backup("mine", 900 * DAY) };
    let late = BackupInfo { number: 2, ..backup("mine", 50 * DAY) };
    assert_eq!(
        policy.reason_to_back_up(&[Arc::new(early.clone())], "mine", true, 50 * DAY),
        Some(BackupReason::Scheduled)
    );
    let all = [early.clone(), late.clone()].map(Arc::new);
    assert_eq!(policy.reason_to_back_up(&all, "mine", true, 50 * DAY + 1), None);
    assert_eq!(policy.expired(&all, 990 * DAY, &BTreeSet::new()), std::slice::from_ref(&early.id));

    let folder = tempfile::tempdir().unwrap();
    let catalog = Catalog::open(folder.path(), None).unwrap();
    for info in &all {
        add(&catalog, info, b"image").unwrap();
    }
    assert_eq!(catalog.list(), [early, late].map(Arc::new));
}

/// Or else a cluster without nodes would come back as it was when the copy's source was made.
#[test]
fn a_copy_is_no_newer_than_its_source() {
    let dir = tempfile::tempdir().unwrap();
    let home = Home::new(dir.path().join("home"));
    home.prepare().unwrap();
    let keys = Arc::new(KeyRing::open(&home, &KeySource::Files).unwrap());
    let options = CreateOptions {
        name: "default".to_owned(),
        label: None,
        nodes: 1,
        first_node: 0,
        profile: Profile::Standard,
        cloudhsm_options: Default::default(),
        officer_password: Some(Blob::from(*b"officer-password")),
        officers: Default::default(),
        crypto_users: vec![("app".parse().unwrap(), Blob::from(*b"app-password"))],
        uninitialized: false,
        password_reset: None,
        certificates: Default::default(),
    };
    let store = Arc::new(MemoryStore::default());
    let cluster =
        Cluster::create(store, &options, &keys.root, Arc::new(SystemClock), HashCost::Fast).unwrap();
    let backups = Backups::open(&home, &keys, BackupPolicy::default()).unwrap();
    let [old, new] = [0, 1].map(|_| backups.create(&cluster, BackupReason::Requested).unwrap());
    backups.copy(&old.id).unwrap();
    let all = backups.list(None);
    assert_eq!((all.len(), all.last()), (3, Some(&Arc::new(new))));
}

#[test]
fn catalog_survives_restart() {
    let folder = tempfile::tempdir().unwrap();
    let catalog = Catalog::open(folder.path(), None).unwrap();
    let (first, second) = (backup("mine", 2), backup("mine", 1));
    add(&catalog, &first, b"image one").unwrap();
    add(&catalog, &second, b"image two").unwrap();
    catalog.schedule_deletion(&first.id, 5 + DELETION_DELAY_SECS).unwrap();
    catalog.set_never_expires(&second.id, true).unwrap();
    std::fs::write(folder.path().join("backup-x.new"), b"half").unwrap();
    std::fs::write(folder.path().join("backup-y.json"), b"{}").unwrap();

    let again = Catalog::open(folder.path(), None).unwrap();
    assert_eq!(again.list(), catalog.list());
    assert_eq!(again.list()[0].id, second.id);
    assert_eq!(content(&again, &second.id), "image two");
    assert!(!folder.path().join("backup-x.new").exists());
    assert!(folder.path().join("backup-y.json").exists());

    assert!(matches!(again.schedule_deletion(&first.id, 1), Err(BackupError::BeingDeleted { .. })));
    assert!(matches!(again.set_never_expires(&first.id, true), Err(BackupError::BeingDeleted { .. })));
    assert!(matches!(again.undelete(&second.id, |_| false), Err(BackupError::NotBeingDeleted { .. })));
    assert!(matches!(again.schedule_deletion("backup-none", 1), Err(BackupError::Unknown { .. })));
    again.undelete(&first.id, |_| false).unwrap();
    assert_eq!(again.find_active(&first.id).unwrap(), first);
    assert!(again.purge(&first).unwrap());
    assert!(again.open_archive(&first.id).is_err());
    assert_eq!(Catalog::open(folder.path(), None).unwrap().list().len(), 1);
}

/// Its time may come just when somebody has it back.
#[test]
fn restored_backup_is_not_deleted() {
    let folder = tempfile::tempdir().unwrap();
    let catalog = Catalog::open(folder.path(), None).unwrap();
    let made = backup("mine", 1);
    add(&catalog, &made, b"image").unwrap();
    let deleted = catalog.schedule_deletion(&made.id, 2).unwrap();
    catalog.undelete(&made.id, |_| false).unwrap();
    assert!(!catalog.purge(&deleted).unwrap());
    assert_eq!(content(&catalog, &made.id), "image");
}

#[test]
fn ids_look_like_those_of_aws() {
    let id = new_id();
    let letters = id.strip_prefix("backup-").unwrap();
    assert!((11..=16).contains(&letters.len()));
    assert!(letters.bytes().all(|byte| byte.is_ascii_lowercase() || (b'2'..=b'7').contains(&byte)));
    assert_ne!(new_id(), id);
}

#[test]
fn retention_keeps_last_complete_installation_backup() {
    let whole = |number, missing: &[&str], state| {
        let mut info = BackupInfo { number, state, ..backup("mine", DAY) };
        info.parts.is_installation = true;
        info.parts.missing = missing.iter().map(ToString::to_string).collect();
        info
    };
    let all = [
        whole(1, &[], BackupState::Ready),
        whole(2, &[], BackupState::Ready),
        whole(3, &["the records of KMS"], BackupState::Ready),
        whole(4, &[], BackupState::Damaged),
    ]
    .map(Arc::new);
    let policy = BackupPolicy::default();
    assert_eq!(policy.expired(&all, 900 * DAY, &BTreeSet::new()), [all[0].id.clone(), all[3].id.clone()]);
    assert!(!policy.is_installation_due(&all, DAY) && policy.is_installation_due(&all[3..], DAY));
}

#[test]
fn backup_of_a_namesake_is_not_the_clusters() {
    let whole = |serial: Option<&str>| {
        let mut info = BackupInfo { cluster: "first".to_owned(), ..backup("first", 0) };
        info.parts.clusters = vec!["default".to_owned()];
        info.parts.serials.extend(serial.map(|serial| ("default".to_owned(), serial.to_owned())));
        info
    };
    let mut last = backup("deleted", 0);
    last.parts.is_final = true;
    let all = [whole(None), whole(Some("deleted")), last, whole(None), backup("new", 0), whole(Some("new"))]
        .map(Arc::new);
    let found = |serial| -> Vec<_> {
        backups_with_cluster(&all, "default", serial)
            .map(|info| all.iter().position(|other| other == info).unwrap())
            .collect()
    };
    assert_eq!(found(Some("new")), [5, 4, 3]);
    assert_eq!(found(None), [5, 4, 3]);
    assert_eq!(found(Some("deleted")), [2, 1]);
    assert!(found(Some("newest")).is_empty());
}

/// Returns a backup of the installation. Each cluster's serial number is its name.
fn installation(others: &[&str], missing: &[&str]) -> BackupInfo {
    let mut info = backup("default", 0);
    info.parts.is_installation = true;
    info.parts.clusters = others.iter().map(ToString::to_string).collect();
    info.parts.serials = info.clusters().map(|name| (name.to_owned(), name.to_owned())).collect();
    info.parts.missing = missing.iter().map(ToString::to_string).collect();
    info
}

fn listing(name: &str, serial: &str) -> Inventory {
    let cluster = ListedCluster { serial: Some(serial.to_owned()), ..ListedCluster::default() };
    Inventory { clusters: [(name.to_owned(), cluster)].into(), ..Inventory::default() }
}

fn first_expires(all: &[BackupInfo], inventory: &Inventory, is_shared: bool) -> bool {
    let all = Vec::from_iter(all.iter().cloned().map(Arc::new));
    BackupPolicy::default()
        .expired(&all, 900 * DAY, &protected_ids(&all, inventory, is_shared))
        .contains(&all[0].id)
}

#[test]
fn last_backup_expires_only_after_its_cluster_was_deleted() {
    let mut all = [backup("mine", 0), backup("other", 1)];
    for is_deleted in [false, true] {
        all[0].parts.is_final = is_deleted;
        assert_eq!(first_expires(&all, &Inventory::default(), false), is_deleted);
        assert_eq!(first_expires(&all, &listing("default", "other"), false), is_deleted);
        assert!(!first_expires(&all, &listing("default", "mine"), false), "it was restored");
    }
}

#[test]
fn newest_backup_with_a_lost_part_does_not_expire() {
    let mut all = [installation(&["pay"], &["cluster web"]), installation(&[], &["cluster pay"])];
    assert!(!first_expires(&all, &listing("pay", "pay"), false));
    assert!(first_expires(&all, &listing("pay", "namesake"), false));
    assert!(!first_expires(&all, &Inventory::default(), true), "another machine may have it");

    all[0].parts.apis.push("kms".to_owned());
    assert!(!first_expires(&all, &Inventory::default(), false));
}

#[test]
fn inventory_from_the_list_has_missing_parts_but_no_paths() {
    let missing = ["cluster pay", "cluster ../x", "the records of KMS"];
    let inventory = inventory_from_entries(
        &[installation(&["given-up"], &[]), installation(&[], &missing)].map(Arc::new),
    );
    assert_eq!(Vec::from_iter(inventory.clusters.keys()), ["default", "pay"]);
    assert_eq!(inventory.apis, [AwsApi::Kms].into());
}
