//! Records that several daemons keep in memory and share in etcd.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use strongroom_store::etcd::MemoryEtcd;
use strongroom_store::{Attempt, RecordSet, Records, RecordsError, StoreFollower, Write};

/// A number for each key.
#[derive(Default)]
struct Counters {
    values: BTreeMap<u8, u8>,
    /// Makes the next write of another daemon fail.
    fails_once: Arc<AtomicBool>,
}

impl RecordSet for Counters {
    type Entry = (u8, u8);
    type Error = RecordsError;

    fn emptied(&self) -> Self {
        Self { values: BTreeMap::new(), fails_once: Arc::clone(&self.fails_once) }
    }

    fn encode(&(key, value): &(u8, u8)) -> Write {
        Write { key: vec![key], value: Some(vec![value]) }
    }

    fn apply(&mut self, (key, value): (u8, u8)) -> Result<(), RecordsError> {
        self.values.insert(key, value);
        Ok(())
    }

    fn receive(&mut self, write: Write) -> Result<(), RecordsError> {
        if self.fails_once.swap(false, Ordering::Relaxed) {
            return Err(RecordsError::unreadable(&write.key));
        }
        self.apply((write.key[0], write.value.unwrap()[0]))
    }
}

impl strongroom_store::Exportable for Counters {
    fn entries(&self) -> impl Iterator<Item = (u8, u8)> + use<> {
        self.values.clone().into_iter()
    }
}

fn machines() -> [(Arc<Records<Counters>>, Option<StoreFollower>); 2] {
    let etcd = Arc::new(MemoryEtcd::default());
    [1, 2].map(|number| {
        let store = etcd.store(number);
        let records = Arc::new(Records::open(Arc::clone(&store), Counters::default()).unwrap());
        let followed = Arc::clone(&records);
        let catch_up = move || followed.catch_up();
        (records, StoreFollower::start(&store, catch_up).unwrap())
    })
}

fn count_up(records: &mut Attempt<'_, Counters>) -> Result<u8, RecordsError> {
    let next = records.values.get(&0).map_or(1, |count| count + 1);
    records.commit(vec![(0, next)]).map(|()| next)
}

#[test]
fn concurrent_changes_reach_other_daemon_before_returning() {
    let [(one, _one), (two, _two)] = machines();
    thread::scope(|scope| {
        for (own, other) in [(&one, &two), (&two, &one)] {
            scope.spawn(move || {
                for _ in 0..20 {
                    let count = own.change(count_up).flatten().unwrap();
                    assert!(other.read().values[&0] >= count || other.check_current().is_err());
                }
            });
        }
    });
    assert_eq!(one.change(count_up).flatten().unwrap(), 41);
}

#[test]
fn a_plan_that_ignores_its_lost_commit_still_decides_again() {
    let [(one, _one), (two, _two)] = machines();
    let mut attempts = 0;
    let changed = one.change(|records| {
        attempts += 1;
        if attempts == 1 {
            two.change_unsynced(count_up).flatten().unwrap();
        }
        let _ = count_up(records);
        records.has_lost()
    });
    assert_eq!((changed.unwrap(), attempts), (false, 2));
    assert_eq!(one.read().values[&0], 2);
}

#[test]
fn a_change_gives_up_if_another_daemon_is_always_faster() {
    let [(one, _one), (two, _two)] = machines();
    let changed = one.change(|records| {
        two.change_unsynced(count_up).flatten().unwrap();
        records.commit(vec![(1, 1)])
    });
    assert!(matches!(changed, Err(RecordsError::Contended)), "{changed:?}");
    assert!(!one.read().values.contains_key(&1));
}

#[test]
fn a_write_that_could_not_be_applied_is_read_again() {
    let [(one, _one), (two, _two)] = machines();
    two.read().fails_once.store(true, Ordering::Relaxed);
    one.change(|records| records.commit(vec![(1, 7)])).flatten().unwrap();
    // The follower's thread or the first of these calls meets the failure.
    two.catch_up().or_else(|_| two.catch_up()).unwrap();
    assert!(!two.read().fails_once.load(Ordering::Relaxed));
    assert_eq!(two.read().values[&1], 7);
}

#[test]
fn export_has_the_commits_of_other_daemons() {
    let [(one, _one), (two, _two)] = machines();
    for _ in 0..5 {
        let count = one.change(count_up).flatten().unwrap();
        let export = two.export().unwrap();
        assert_eq!(export.revision, two.revision());
        // A change neither waits for the export nor gets into it.
        two.change(count_up).flatten().unwrap();
        assert_eq!(export.records.collect::<Vec<_>>(), [(vec![0], vec![count])]);
    }
}
