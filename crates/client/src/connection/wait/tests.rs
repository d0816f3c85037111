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

/// A `WaitStrategy` that assumes a second core wherever the test runs.
fn wait(micros: u64) -> WaitStrategy {
    WaitStrategy {
        cores: AtomicUsize::new(2),
        gap_threshold: Duration::MAX,
        time_slice: Duration::MAX,
        ..WaitStrategy::new(micros, None)
    }
}

#[test]
fn timeouts_make_spinning_rare_until_one_succeeds() {
    let wait = wait(1);
    let kind = &wait.histories[history_index(&Request::Info.properties())];
    let (mut ours, mut peer) = pair();
    let mut tried = Vec::new();
    for call in 0..40 {
        let in_flight = wait.start_request();
        let mut reader = in_flight.reply_reader(&mut ours, &Request::Info);
        let spins = reader.spin.is_some();
        if spins {
            tried.push(call);
        }
        std::thread::scope(|scope| {
            scope.spawn(|| {
                wait_until("spinning pauses", TIMEOUT, || !spins || kind.skip.load(Ordering::Relaxed) > 0);
                peer.write_all(b"x").unwrap();
            });
            assert_eq!(reader.read(&mut [0; 9]).unwrap(), 1);
        });
    }
    assert_eq!(tried, [0, 2, 5, 10, 19, 36]);
    let wait = WaitStrategy { spin_budget: Duration::from_secs(60), ..wait };
    let kind = &wait.histories[history_index(&Request::Info.properties())];
    kind.skip.store(0, Ordering::Relaxed);
    peer.write_all(b"x").unwrap();
    assert_eq!(wait.start_request().reply_reader(&mut ours, &Request::Info).read(&mut [0; 9]).unwrap(), 1);
    assert_eq!(kind.penalty.load(Ordering::Relaxed), 1);
    assert!(kind.try_start_spin());
}

#[test]
fn spinning_pauses_when_other_threads_take_the_core_repeatedly() {
    let wait = WaitStrategy { gap_threshold: Duration::ZERO, was_preempted: || true, ..wait(60_000_000) };
    let (mut ours, mut peer) = pair();
    let kind = &wait.histories[history_index(&Request::Info.properties())];
    // Every poll finds a gap.
    let mut call_with_a_gap = |done: &(dyn Fn() -> bool + Sync)| {
        let in_flight = wait.start_request();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                wait_until("spinning pauses", TIMEOUT, done);
                peer.write_all(b"x").unwrap();
            });
            assert_eq!(in_flight.reply_reader(&mut ours, &Request::Info).read(&mut [0; 9]).unwrap(), 1);
        });
    };
    let score = || kind.score.load(Ordering::Relaxed);
    call_with_a_gap(&|| score() == GAP_SCORE);
    for _ in 0..100 {
        assert!((0..GAP_SCORE).all(|_| kind.try_start_spin()), "gaps in a quarter of the calls don't count");
        kind.record_gap(false);
    }
    for _ in 0..3 {
        let before = score();
        call_with_a_gap(&|| score() > before);
        assert_eq!(kind.skip.load(Ordering::Relaxed), 0);
    }
    let rests = || kind.skip.load(Ordering::Relaxed) == SKIPPED_AFTER_GAPS;
    call_with_a_gap(&rests);
    assert!(!kind.try_start_spin());

    let other = SpinHistory::new();
    other.record_gap(true);
    assert!(!other.try_start_spin(), "a full time slice counts at once");
    assert_eq!((0..).take_while(|_| !other.try_start_spin()).count() + 1, SKIPPED_AFTER_GAPS as usize);
    other.record_gap(true);
    assert_eq!(other.skip.load(Ordering::Relaxed), SKIPPED_AFTER_SLICES, "a second one counts far more");
}

#[test]
fn gaps_without_a_context_switch_do_not_end_the_spinning() {
    let timeout = Some(Duration::from_millis(1));
    let wait = WaitStrategy { gap_threshold: Duration::ZERO, was_preempted: || false, timeout, ..wait(100) };
    let (mut ours, _peer) = pair();
    assert!(wait.start_request().reply_reader(&mut ours, &Request::Info).read(&mut [0; 9]).is_err());
    let kind = &wait.histories[history_index(&Request::Info.properties())];
    assert_eq!(kind.score.load(Ordering::Relaxed), 0);
    assert_eq!(kind.penalty.load(Ordering::Relaxed), 2, "it spun until its timeout");
}

#[test]
fn only_a_single_request_with_a_second_core_spins() {
    let (mut ours, _peer) = pair();
    let alone = |wait: &WaitStrategy, channel: &mut Channel| {
        wait.start_request().reply_reader(channel, &Request::Info).spin.is_some()
    };
    assert!(alone(&wait(50), &mut ours));
    assert!(!alone(&wait(0), &mut ours));
    let busy = wait(50);
    let other = busy.start_request();
    assert!(!alone(&busy, &mut ours));
    drop(other);
    assert!(alone(&busy, &mut ours));
    busy.cores.store(1, Ordering::Relaxed);
    assert!(!alone(&busy, &mut ours));
}

#[test]
fn batching_begins_at_two_requests_for_each_core() {
    let wait = wait(50);
    let calls: Vec<_> = (0..6).map(|_| wait.start_request()).collect();
    let batched: Vec<_> = calls.iter().map(InFlight::should_batch).collect();
    assert_eq!(batched, [false, false, false, false, true, true]);
    drop(calls);
    assert!(!wait.start_request().should_batch());
}

#[test]
fn the_wake_policy_depends_on_the_requests_in_flight() {
    let wait = wait(50);
    let calls: Vec<_> = (0..5).map(|_| wait.start_request()).collect();
    let policies: Vec<_> = calls.iter().map(InFlight::wake_policy).collect();
    assert_eq!(policies[..2], [WakePolicy::Anywhere, WakePolicy::NearWaker]);
    assert!(policies[2..].iter().all(|wake_policy| *wake_policy == WakePolicy::Anywhere));
}

#[test]
fn a_second_request_ends_the_spinning() {
    let wait = wait(60_000_000);
    let (mut ours, mut peer) = pair();
    let first = wait.start_request();
    let this_thread = std::fs::read_link("/proc/thread-self").unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let state = || {
                let stat =
                    std::fs::read_to_string(std::path::Path::new("/proc").join(&this_thread).join("stat"));
                stat.unwrap().rsplit(')').next().unwrap().trim_start().chars().next()
            };
            wait_until("the reader runs", TIMEOUT, || state() == Some('R'));
            let _second = wait.start_request();
            wait_until("the reader sleeps", TIMEOUT, || state() == Some('S'));
            peer.write_all(b"x").unwrap();
        });
        assert_eq!(first.reply_reader(&mut ours, &Request::Info).read(&mut [0; 9]).unwrap(), 1);
    });
    assert_eq!(wait.histories[history_index(&Request::Info.properties())].penalty.load(Ordering::Relaxed), 1);
}
