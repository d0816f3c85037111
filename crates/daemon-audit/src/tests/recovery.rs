//! Streams whose files expire, or are damaged while they are open.

use strongroom_daemon_home::Home;

use super::*;

const DAY: u64 = 24 * 60 * 60;
/// The time of a bench's records, in seconds.
const WRITTEN: u64 = 1_513_717_277;

type Damage = fn(&Bench);

fn records(bench: &Bench) -> Vec<Record> {
    bench.stream().lines().filter_map(|(.., line)| bench.key.open(line)).collect()
}

#[test]
fn records_after_damage_to_an_open_stream_are_readable() {
    let cases: [(&str, Damage); 5] = [
        ("removed", |bench| fs::remove_file(bench.log()).unwrap()),
        ("removed", |bench| fs::remove_dir_all(&bench.dir).unwrap()),
        ("truncated", |bench| fs::write(bench.log(), "{").unwrap()),
        ("extended", |bench| fs::write(bench.log(), [b'x'; 10_000]).unwrap()),
        ("replaced", |bench| {
            fs::copy(bench.log(), bench.dir.join("copy")).unwrap();
            fs::rename(bench.dir.join("copy"), bench.log()).unwrap();
        }),
    ];
    for (change, damage) in cases {
        let bench = Bench::new();
        bench.five();
        let (sink, _) = bench.open(0);
        sink.reserve().unwrap();
        damage(&bench);
        let evidence = fs::read(bench.log()).ok();
        sink.write(&[event(77)]).unwrap();
        assert_eq!(records(&bench).pop().unwrap().secret_key_handle, Some(77), "{change}");
        assert_eq!(fs::read(bench.log()).ok(), evidence, "{change}");
        bench.assert_found(|flaw| matches!(flaw, VerifyError::EarlierDamage { sequence: 5, .. }));
        drop(sink);
        let (sink, _) = bench.open(1);
        assert!(sink.check_for_damage().unwrap().contains(change));
        fs::remove_file(sink.notice_path()).unwrap();
        assert_eq!(sink.check_for_damage(), None);
    }
}

#[test]
fn removed_head_of_an_open_stream_is_written_again() {
    let bench = Bench::new();
    bench.five();
    let (sink, _) = bench.open(0);
    fs::remove_file(bench.head()).unwrap();
    sink.sync();
    bench.assert_clean(5);
}

#[test]
fn failure_is_reported_until_its_cause_is_gone() {
    let bench = Bench::new();
    let (sink, _) = bench.open(0);
    fs::remove_dir_all(&bench.dir).unwrap();
    fs::write(&bench.dir, "").unwrap();
    assert!(sink.write(&[event(77)]).is_err() && sink.check_for_write_error().is_some());
    fs::remove_file(&bench.dir).unwrap();
    assert_eq!(sink.check_for_write_error(), None);
    assert_eq!(records(&bench).pop().unwrap().secret_key_handle, Some(77));
}

#[test]
fn stream_of_a_moved_home_leaves_the_old_path_alone() {
    let bench = Bench::new();
    let (sink, _) = bench.open(0);
    let sink = sink.with_home(&Arc::new((bench.dir.clone(), fs::File::open(&bench.dir).unwrap())));
    fs::rename(&bench.dir, bench.dir.with_extension("moved")).unwrap();
    sink.write(&[event(0)]).unwrap();
    assert!(!bench.dir.exists());
}

#[test]
fn damaged_files_keep_their_bytes_when_a_stream_opens() {
    let cases: [Damage; 4] = [
        |bench| fs::write(bench.head(), [b'x'; 1000]).unwrap(),
        |bench| fs::write(bench.log(), "{").unwrap(),
        |bench| fs::remove_file(bench.head()).and_then(|()| fs::write(bench.log(), "{")).unwrap(),
        |bench| fs::remove_file(bench.log()).and_then(|()| fs::create_dir(bench.log())).unwrap(),
    ];
    for damage in cases {
        let bench = Bench::new();
        bench.five();
        damage(&bench);
        let found = [bench.log(), bench.head()].map(|path| fs::read(path).ok());
        let (sink, _) = bench.open(1);
        assert_eq!([bench.log(), bench.dir.join("head.found-1")].map(|path| fs::read(path).ok()), found);
        fs::remove_file(sink.notice_path()).unwrap();
        assert_eq!(bench.open(2).0.check_for_damage(), None);
    }
}

#[test]
fn verification_accepts_expired_files_but_not_removed_ones() {
    let bench = Bench::new();
    bench.five();
    let old = fs::read(bench.log()).unwrap();
    let open = |clock| FileSink::open(&bench.dir, HSM, &bench.key, 0, clock).unwrap().0;
    let sink = open(|| (WRITTEN + 31 * DAY) * 1_000_000);
    sink.expire(0, u64::MAX).unwrap();
    sink.expire(30, WRITTEN + 30 * DAY).unwrap();
    bench.assert_clean(5);

    sink.expire(30, WRITTEN + 31 * DAY).unwrap();
    let assert_begins_at_five = || {
        let exported = verify_export(&bench.key, &bench.stream().export(), 0, &BTreeMap::new());
        for report in exported.into_iter().chain([bench.check()]) {
            assert_eq!((report.first, report.problems), (Some(5), Vec::new()));
        }
    };
    assert_begins_at_five();
    // The daemon was killed before it deleted the file.
    fs::write(bench.log(), old).unwrap();
    bench.assert_clean(6);

    // The second file gets a young record, so it stays.
    let sink = open(|| (WRITTEN + 62 * DAY) * 1_000_000);
    sink.write(&[event(6)]).unwrap();
    sink.expire(30, WRITTEN + 62 * DAY).unwrap();
    assert_begins_at_five();
    fs::remove_file(bench.dir.join("00000001.log")).unwrap();
    bench.assert_found(|flaw| *flaw == VerifyError::Missing { first: 5, last: 6 });
    let last = bench.dir.join("00000002.log");
    fs::write(&last, fs::read_to_string(&last).unwrap().replace("before 0x5", "before 0x7")).unwrap();
    assert!(!bench.check().is_clean());
}

#[test]
fn password_reset_is_recorded_with_its_user() {
    let bench = Bench::new();
    let reset =
        OwnerAction::ResetPassword { role: Role::Admin, user: "eva".parse().unwrap(), removed_mfa: false };
    bench.open(0).0.write(&[reset.event()]).unwrap();
    let record = records(&bench).remove(0);
    assert!(record.is_password_reset());
    assert_eq!((record.user_name.as_deref(), record.session_user), (Some("eva"), None));
}

#[test]
fn only_an_ended_stream_makes_way_for_a_new_node() {
    let mut bench = Bench::new();
    let home = Home::new(bench.dir.clone());
    let node = NodeId(0);
    bench.dir = home.audit_of_node("shop", node);
    fs::create_dir_all(&bench.dir).unwrap();
    for retired in ["shop.deleted-1", "shop.deleted-2"] {
        bench.five();
        ended_streams::retire(&home, "shop", node, &bench.key).unwrap();
        bench.open(0).0.write(&[strongroom_node::audit::end()]).unwrap();
        ended_streams::retire(&home, "shop", node, &bench.key).unwrap();
        let report = verify(&bench.key, &streams(&home, retired, None).unwrap()[0], None, 0, &[]);
        assert_eq!((report.records, report.problems), (6, Vec::new()));
    }
}
