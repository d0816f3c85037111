use std::io::Write;
use std::os::unix::net::UnixStream;

use strongroom_testkit::wait_until;
use strongroom_wire::Stream;

use super::*;

const TIMEOUT: Duration = Duration::from_secs(5);

fn pair() -> (Channel, Stream) {
    let (one, other) = UnixStream::pair().unwrap();
    (Channel::plain(Stream::new(one)).unwrap(), Stream::new(other))
}

/// A `Wait` that assumes a second core wherever the test runs.
fn wait(micros: u64) -> Wait {
    Wait {
        cores: AtomicUsize::new(2),
        gap: Duration::MAX,
        time_slice: Duration::MAX,
        ..Wait::new(micros, None)
    }
}

#[test]
fn timeouts_make_spinning_rare_until_one_succeeds() {
    let wait = wait(1);
    let kind = &wait.kinds[kind_of(&Request::Info.properties())];
    let (mut ours, mut peer) = pair();
    let mut tried = Vec::new();
    for call in 0..40 {
        let in_flight = wait.begin();
        let mut answer = in_flight.answer(&mut ours, &Request::Info);
        let spins = answer.spin.is_some();
        if spins {
            tried.push(call);
        }
        std::thread::scope(|scope| {
            scope.spawn(|| {
                wait_until("spinning pauses", TIMEOUT, || !spins || kind.skip.load(Ordering::Relaxed) > 0);
                peer.write_all(b"x").unwrap();
            });
            assert_eq!(answer.read(&mut [0; 9]).unwrap(), 1);
        });
    }
    assert_eq!(tried, [0, 2, 5, 10, 19, 36]);
    let wait = Wait { budget: Duration::from_secs(60), ..wait };
    let kind = &wait.kinds[kind_of(&Request::Info.properties())];
    kind.skip.store(0, Ordering::Relaxed);
    peer.write_all(b"x").unwrap();
    assert_eq!(wait.begin().answer(&mut ours, &Request::Info).read(&mut [0; 9]).unwrap(), 1);
    assert_eq!(kind.penalty.load(Ordering::Relaxed), 1);
    assert!(kind.is_due());
}

#[test]
fn spinning_pauses_when_other_threads_take_the_core_repeatedly() {
    let wait = Wait { gap: Duration::ZERO, was_preempted: || true, ..wait(60_000_000) };
    let (mut ours, mut peer) = pair();
    let kind = &wait.kinds[kind_of(&Request::Info.properties())];
    // Every poll finds a gap.
    let mut call_with_a_gap = |done: &(dyn Fn() -> bool + Sync)| {
        let in_flight = wait.begin();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                wait_until("spinning pauses", TIMEOUT, done);
                peer.write_all(b"x").unwrap();
            });
            assert_eq!(in_flight.answer(&mut ours, &Request::Info).read(&mut [0; 9]).unwrap(), 1);
        });
    };
    let score = || kind.gaps.load(Ordering::Relaxed);
    call_with_a_gap(&|| score() == GAP_SCORE);
    for _ in 0..100 {
        assert!((0..GAP_SCORE).all(|_| kind.is_due()), "gaps in a quarter of the calls don't count");
        kind.note_gap(false);
    }
    for _ in 0..3 {
        let before = score();
        call_with_a_gap(&|| score() > before);
        assert_eq!(kind.skip.load(Ordering::Relaxed), 0);
    }
    let rests = || kind.skip.load(Ordering::Relaxed) == SKIPPED_AFTER_GAPS;
    call_with_a_gap(&rests);
    assert!(!kind.is_due());

    let other = Kind::new();
    other.note_gap(true);
    assert!(!other.is_due(), "a full time slice counts at once");
    assert_eq!((0..).take_while(|_| !other.is_due()).count() + 1, SKIPPED_AFTER_GAPS as usize);
    other.note_gap(true);
    assert_eq!(other.skip.load(Ordering::Relaxed), SKIPPED_AFTER_SLICES, "a second one counts far more");
}

#[test]
fn gaps_without_a_context_switch_do_not_end_the_spinning() {
    let limit = Some(Duration::from_millis(1));
    let wait = Wait { gap: Duration::ZERO, was_preempted: || false, limit, ..wait(100) };
    let (mut ours, _peer) = pair();
    assert!(wait.begin().answer(&mut ours, &Request::Info).read(&mut [0; 9]).is_err());
    let kind = &wait.kinds[kind_of(&Request::Info.properties())];
    assert_eq!(kind.gaps.load(Ordering::Relaxed), 0);
    assert_eq!(kind.penalty.load(Ordering::Relaxed), 2, "it spun until its timeout");
}

#[test]
fn only_a_single_request_with_a_second_core_spins() {
    let (mut ours, _peer) = pair();
    let alone =
        |wait: &Wait, channel: &mut Channel| wait.begin().answer(channel, &Request::Info).spin.is_some();
    assert!(alone(&wait(50), &mut ours));
    assert!(!alone(&wait(0), &mut ours));
    let busy = wait(50);
    let other = busy.begin();
    assert!(!alone(&busy, &mut ours));
    drop(other);
    assert!(alone(&busy, &mut ours));
    busy.cores.store(1, Ordering::Relaxed);
    assert!(!alone(&busy, &mut ours));
}

#[test]
fn batching_begins_at_two_requests_for_each_core() {
    let wait = wait(50);
    let calls: Vec<_> = (0..6).map(|_| wait.begin()).collect();
    let batched: Vec<_> = calls.iter().map(InFlight::should_batch).collect();
    assert_eq!(batched, [false, false, false, false, true, true]);
    drop(calls);
    assert!(!wait.begin().should_batch());
}

#[test]
fn the_wake_policy_depends_on_the_requests_in_flight() {
    let wait = wait(50);
    let calls: Vec<_> = (0..5).map(|_| wait.begin()).collect();
    let policies: Vec<_> = calls.iter().map(InFlight::wake_policy).collect();
    assert_eq!(policies[..2], [WakePolicy::Anywhere, WakePolicy::NearWaker]);
    assert!(policies[2..].iter().all(|wake_policy| *wake_policy == WakePolicy::Anywhere));
}

#[test]
fn a_second_request_ends_the_spinning() {
    let wait = wait(60_000_000);
    let (mut ours, mut peer) = pair();
    let first = wait.begin();
    let this_thread = std::fs::read_link("/proc/thread-self").unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let state = || {
                let stat =
                    std::fs::read_to_string(std::path::Path::new("/proc").join(&this_thread).join("stat"));
                stat.unwrap().rsplit(')').next().unwrap().trim_start().chars().next()
            };
            wait_until("the reader runs", TIMEOUT, || state() == Some('R'));
            let _second = wait.begin();
            wait_until("the reader sleeps", TIMEOUT, || state() == Some('S'));
            peer.write_all(b"x").unwrap();
        });
        assert_eq!(first.answer(&mut ours, &Request::Info).read(&mut [0; 9]).unwrap(), 1);
    });
    assert_eq!(wait.kinds[kind_of(&Request::Info.properties())].penalty.load(Ordering::Relaxed), 1);
}
