use std::io;

use super::*;
use crate::{MAX_KEY, MAX_VALUE};

/// What a test makes happen, or wants to know.
#[derive(Debug, Default)]
pub(super) struct Hooks {
    fail_flush: bool,
    /// The commit marker's revision at each flush of the data.
    flushes: Vec<Revision>,
}

impl Hooks {
    pub(super) fn before_flush(&mut self, marker: &CommitMarker) -> io::Result<()> {
        self.flushes.push(marker.revision());
        if self.fail_flush { Err(io::Error::from_raw_os_error(5)) } else { Ok(()) }
    }
}

fn put(key: &str, value: &str) -> Vec<Write> {
    vec![Write { key: key.into(), value: Some(value.into()) }]
}

#[test]
fn data_is_flushed_once_per_commit_and_before_the_commit_marker() {
    let home = tempfile::tempdir().unwrap();
    let store = SledStore::open(&home.path().join("store")).unwrap();
    store.commit(0, &[put("a", "1"), put("b", "1"), put("c", "1")]).unwrap();
    store.commit(3, &[put("a", "2")]).unwrap();
    let inner = store.inner.lock().unwrap();
    assert_eq!(inner.hooks.flushes, [0, 3]);
    assert_eq!(inner.marker.revision(), 4);
}

#[test]
fn a_failed_flush_poisons_the_store_and_is_never_tried_again() {
    let home = tempfile::tempdir().unwrap();
    let dir = home.path().join("store");
    let store = SledStore::open(&dir).unwrap();
    store.commit(0, &[put("a", "1")]).unwrap();
    store.inner.lock().unwrap().hooks.fail_flush = true;
    let failed = store.commit(1, &[put("a", "2")]).unwrap_err();
    assert!(matches!(failed, StoreError::Io { operation: "flush", .. }), "{failed}");
    store.inner.lock().unwrap().hooks.fail_flush = false;
    for _ in 0..2 {
        assert!(matches!(store.commit(1, &[put("a", "3")]), Err(StoreError::Poisoned)));
        assert!(matches!(store.load(), Err(StoreError::Poisoned)));
    }
    assert_eq!(store.inner.lock().unwrap().hooks.flushes.len(), 2);
    drop(store);

    // It was never acknowledged; that it's durable all the same is allowed, and half of it isn't.
    let snapshot = SledStore::open(&dir).unwrap().load().unwrap();
    let value = if snapshot.revision == 1 { b"1" } else { b"2" };
    assert_eq!(snapshot.records, [(b"a".to_vec(), value.to_vec())]);
}

#[test]
fn a_record_changed_behind_the_stores_back_is_damage() {
    let home = tempfile::tempdir().unwrap();
    let dir = home.path().join("store");
    type Tamper = fn(&sled::Db) -> sled::Result<Option<sled::IVec>>;
    let tampers: [(&str, Tamper); 5] = [
        ("a changed value", |db| db.insert(entry_key(b"a", 0), b"2")),
        ("a missing record", |db| db.remove(entry_key(b"b", 0))),
        ("another record", |db| db.insert(entry_key(b"c", 0), b"1")),
        ("a part too many", |db| db.insert(entry_key(b"b", 1), b"")),
        ("an unknown entry", |db| db.insert(b"x", b"1")),
    ];
    for (at, (what, tamper)) in tampers.iter().enumerate() {
        let dir = dir.join(at.to_string());
        let store = SledStore::open(&dir).unwrap();
        store.commit(0, &[put("a", "1"), put("b", "1")]).unwrap();
        tamper(store.inner.lock().unwrap().database().unwrap().db().unwrap()).unwrap();
        assert!(
            matches!(store.load(), Err(StoreError::Damaged { .. })) || *what == "a part too many",
            "{what}"
        );
        drop(store);
        let refused = SledStore::open(&dir).map(drop);
        assert!(matches!(refused, Err(StoreError::Damaged { .. })), "{what}: {refused:?}");
    }
}

#[test]
fn no_page_ever_grows_into_a_file_of_its_own() {
    let home = tempfile::tempdir().unwrap();
    let dir = home.path().join("store");
    let store = SledStore::open(&dir).unwrap();
    let mut revision = 0;
    // The longest keys, differing at both ends, so that nothing is saved by common prefixes.
    let key = |n: usize| [&[(n * 37 % 251) as u8][..], &vec![n as u8; MAX_KEY - 2], &[n as u8]].concat();
    for round in 0..6 {
        for n in 0..25 {
            let value = (n + round) % 4 != 3;
            let value = value.then(|| vec![round as u8; MAX_VALUE - 4096 * (n % 5)]);
            revision = store.commit(revision, &[vec![Write { key: key(n), value }]]).unwrap();
        }
        let small = (0..400).map(|n| Write { key: key(n + 25 + round), value: Some(vec![1; 10]) }).collect();
        revision = store.commit(revision, &[small]).unwrap();
    }
    assert_eq!(std::fs::read_dir(dir.join("blobs")).unwrap().count(), 0);
    let before = store.load().unwrap();
    drop(store);
    assert_eq!(SledStore::open(&dir).unwrap().load().unwrap(), before);
}

#[test]
fn unflushed_store_reuses_its_space_and_outlasts_closing() {
    let home = tempfile::tempdir().unwrap();
    let dir = files::canonical(home.path()).unwrap().join("store");
    files::skip_flushes_in(&dir);
    let store = SledStore::open(&dir).unwrap();

    // 40 MB replace each other, between small records that stay and so keep old segments in use.
    let large = "x".repeat(100_000);
    for revision in 0..400 {
        let writes = [put("large", &large), put(&format!("small {revision}"), "1")].concat();
        store.commit(revision, &[writes]).unwrap();
    }
    let len = disk::file_len(&dir.join("db")).unwrap();
    assert!(len < 16 << 20, "{len} bytes");

    drop(store);
    assert_eq!(SledStore::open(&dir).unwrap().load().unwrap().records.len(), 401);
}

#[test]
fn first_load_has_the_commits_since_opening() {
    let home = tempfile::tempdir().unwrap();
    let open = || SledStore::open(&home.path().join("store")).unwrap();
    open().commit(0, &[put("b", "1"), put("aa", "1")]).unwrap();
    let store = open();
    store.commit(2, &[put("b", "2")]).unwrap();
    let expected =
        Snapshot { revision: 3, records: vec![("aa".into(), "1".into()), ("b".into(), "2".into())] };
    assert_eq!(store.load().unwrap(), expected);
    drop(store);
    assert_eq!(open().load().unwrap(), expected);
}

#[test]
fn copy_for_a_full_disk_is_read_with_the_data_file_unlocked() {
    let home = tempfile::tempdir().unwrap();
    let store = SledStore::open(&home.path().join("store")).unwrap();
    store.commit(0, &[put("a", "1")]).unwrap();
    let expected = store.load().unwrap();
    assert_eq!(store.lock().unwrap().load_copy(&store.dir), Some(expected));
    Database::wait_until_closed(&store.dir).unwrap();
    assert_eq!(store.commit(1, &[put("a", "2")]).unwrap(), 2);
}

#[test]
#[cfg(unix)]
fn no_commit_is_acknowledged_after_a_file_was_removed_or_replaced() {
    use std::fs;

    type Harm = fn(&Path, &[u8]) -> io::Result<()>;
    let harms: [Harm; 4] = [
        |file, _| fs::remove_file(file),
        |file, _| fs::write(file, ""),
        |file, earlier| fs::write(file, earlier),
        |file, earlier| fs::remove_file(file).and_then(|()| fs::write(file, earlier)),
    ];
    for name in ["store/db", "store.witness"] {
        for (number, harm) in harms.iter().enumerate() {
            let home = tempfile::tempdir().unwrap();
            let file = files::canonical(home.path()).unwrap().join(name);
            let store = SledStore::open(&home.path().join("store")).unwrap();
            store.commit(0, &[put("a", "1")]).unwrap();
            let earlier = fs::read(&file).unwrap();
            store.commit(1, &[put("a", "2")]).unwrap();
            assert_eq!(store.watch().detached_file(), None);

            harm(&file, &earlier).unwrap();
            let refused = store.commit(2, &[put("a", "3")]);
            assert!(matches!(refused, Err(StoreError::Detached { .. })), "{name}, {number}: {refused:?}");
            assert_eq!(store.watch().detached_file(), Some(file));
        }
    }
}

#[test]
#[cfg(unix)]
fn store_continues_when_its_file_is_moved_back() {
    let home = tempfile::tempdir().unwrap();
    let store = SledStore::open(&home.path().join("store")).unwrap();
    let [file, away] = ["store/db", "away"].map(|name| home.path().join(name));

    std::fs::rename(&file, &away).unwrap();
    store.commit(0, &[put("a", "1")]).unwrap_err();
    std::fs::rename(&away, &file).unwrap();
    store.commit(0, &[put("a", "1")]).unwrap();
}
