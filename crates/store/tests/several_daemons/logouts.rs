//! For which daemons a logout waits: its issuer, and those that have its program as a guest.

use super::*;

/// Two daemons. The first commits logouts; the second doesn't apply them.
struct Logouts {
    clients: [Arc<Altered>; 2],
    one: Arc<EtcdStore>,
    two: Arc<EtcdStore>,
}

const GUEST: ProgramId = ProgramId([1; 16]);
const OTHER: ProgramId = ProgramId([2; 16]);

impl Logouts {
    fn new() -> Self {
        let etcd = Arc::default();
        let client = || Arc::new(Altered::skipping_waits(&etcd));
        let clients = [client(), client()];
        let [one, two] = [1, 2].map(|daemon: u8| {
            let client = &clients[usize::from(daemon) - 1];
            let store = open_at(client, daemon, &[daemon], &MemoryMarker::default()).unwrap();
            store.set_applied(store.load().unwrap().revision);
            store.heartbeat_now();
            store
        });
        Self { clients, one, two }
    }

    /// Commits the first logout, and returns whether it has waited until the second daemon doesn't answer any
    /// more.
    fn waits(&self, program: ProgramId, issuer: u8) -> bool {
        self.one.commit(0, &[put("logout", b"")]).unwrap();
        self.one.set_applied(1);
        self.one.sync_logout(1, program, DaemonId([issuer; 16]));
        !self.two.is_current()
    }
}

#[test]
fn logout_waits_for_issuer_and_guest_hosts() {
    for (program, issuer, waits) in [(OTHER, 1, false), (OTHER, 2, true), (GUEST, 1, true)] {
        let logouts = Logouts::new();
        let _guest = logouts.two.register_remote_login(GUEST).unwrap();
        assert_eq!(logouts.waits(program, issuer), waits, "{program:?} of daemon {issuer}");
    }
}

#[test]
fn daemon_reads_missed_logout_before_admitting_client() {
    let logouts = Logouts::new();
    assert!(!logouts.waits(GUEST, 1));
    assert_eq!(logouts.two.register_remote_login(GUEST).unwrap().revision, 1);
    // If it stays silent, later commits needn't wait for it either.
    logouts.clients[0].etcd.advance_clock(Duration::from_secs(1));
    logouts.one.heartbeat_now();
    assert!(!logouts.one.others()[0].is_reachable);
}

#[test]
fn a_guest_costs_one_write_and_leaves_the_list_when_it_has_gone() {
    let logouts = Logouts::new();
    let calls = || logouts.clients[1].calls.load(Ordering::Relaxed);
    let before = calls();
    drop([GUEST, GUEST].map(|program| logouts.two.register_remote_login(program).unwrap()));
    assert_eq!(calls(), before + 1);
    let _other = logouts.two.register_remote_login(OTHER).unwrap();
    assert!(!logouts.waits(GUEST, 1));
    assert_eq!(logouts.two.register_remote_login(GUEST).unwrap().revision, 1);
}

#[test]
fn a_late_list_of_guests_does_not_replace_a_newer_one() {
    for arrives_first in [true, false] {
        let logouts = Logouts::new();
        let client = &logouts.clients[1];
        client.is_late.store(true, Ordering::Relaxed);
        assert!(logouts.two.register_remote_login(OTHER).is_err());
        client.is_late.store(false, Ordering::Relaxed);
        let late = client.late.lock().remove(0);
        if arrives_first {
            client.transact(&late).unwrap();
        }
        let _guest = logouts.two.register_remote_login(GUEST).unwrap();
        client.transact(&late).unwrap();
        assert!(logouts.waits(GUEST, 1));
    }
}

#[test]
fn every_logout_waits_for_a_daemon_without_a_list_of_guests() {
    // While etcd is full, a daemon can only delete its list.
    let logouts = Logouts::new();
    logouts.clients[1].is_full.store(true, Ordering::Relaxed);
    let _guest = logouts.two.register_remote_login(GUEST).unwrap();
    assert!(logouts.waits(OTHER, 1));

    // An earlier version writes none, and leaves that of the last start.
    let logouts = Logouts::new();
    let key = [&b"/c/g"[..], &[2; 16]].concat();
    let transact = |operation| {
        logouts.clients[0].transact(&Transaction { then: vec![operation], ..Transaction::default() }).unwrap()
    };
    let mut list = transact(Operation::Get(key.clone())).records.remove(0).value;
    list[0] ^= 1;
    transact(Operation::Put(key, list));
    assert!(logouts.waits(OTHER, 1));
}
