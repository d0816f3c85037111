use strongroom_explore::Limit;

use super::*;

const OK: Exit = Exit::Code(0);
const FAILED: Exit = Exit::Code(1);
const TIMES: Times = Times {
    timeout: Duration::from_secs(15),
    recovery: Duration::from_secs(10),
    baseline_startup: Duration::from_secs(1),
    baseline_request: Duration::from_millis(10),
};

/// What a run has done.
struct Played {
    server: ServerRun,
    /// The steps other than requests, with their seconds.
    steps: Vec<(Step, f64)>,
}

/// Plays a run whose second request meets the fault. `server` gets the number and the second of a request,
/// and returns its end and its seconds.
fn play(failure: Option<FailureKind>, server: impl Fn(u64, f64) -> (Exit, f64)) -> Played {
    let mut requests = Requests::new(failure, TIMES);
    let mut now = Duration::ZERO;
    let mut steps = Vec::new();
    while !matches!(steps.last(), Some((Step::Stop, _))) {
        assert!(now.as_secs() < 600, "the run has no end");
        let step = match requests.next(now) {
            Step::SendConcurrently { timeout } => {
                steps.push((Step::SendConcurrently { timeout }, now.as_secs_f64()));
                Step::Send { delay: Duration::ZERO, timeout }
            }
            step => step,
        };
        match step {
            Step::Send { delay, timeout } => {
                let number = requests.server.request_count as u64 + 1;
                let sent = now + delay;
                let (exit, seconds) = server(number, sent.as_secs_f64());
                now = sent + Duration::from_secs_f64(seconds).min(timeout);
                requests.record(&Response {
                    exit: if seconds > timeout.as_secs_f64() { Exit::Stopped(Limit::Time) } else { exit },
                    time: sent..now,
                    calls: number..number + 1,
                    server_exit: exit.crash(),
                    has_fault_fired: number >= 2,
                });
            }
            // As for a server that leaks.
            Step::LookForLeak => requests.extend_load(now),
            step => steps.push((step, now.as_secs_f64())),
        }
    }
    Played { server: requests.server, steps }
}

/// Plays a server whose requests fail from the fault until a second.
fn down_until(failure: FailureKind, end: f64) -> Played {
    play(Some(failure), |number, now| (if number > 1 && now < end { FAILED } else { OK }, 0.01))
}

impl Played {
    fn time_of(&self, wanted: Step) -> Option<f64> {
        self.steps.iter().find(|(step, _)| *step == wanted).map(|(_, time)| *time)
    }

    fn has_recovered(&self) -> bool {
        self.server.recovery.is_some_and(|recovery| recovery.works)
    }
}

#[test]
fn baseline_waits_for_the_start_and_ends_at_a_later_failure() {
    let late = play(None, |_, now| (if now < 4.0 { FAILED } else { OK }, 0.01));
    assert!(late.server.failure_count == 0 && late.time_of(Step::ListObjects) > Some(4.0));
    assert_eq!(play(None, |number, _| (if number == 2 { FAILED } else { OK }, 0.01)).server.request_count, 2);
    assert_eq!(play(None, |_, _| (FAILED, 0.01)).time_of(Step::Stop).map(f64::floor), Some(15.0));
}

#[test]
fn server_with_a_timer_is_suspected_at_once_but_recovers() {
    for seconds in [5.0, 9.9] {
        let played = down_until(FailureKind::Restart, seconds);
        assert!(played.has_recovered() && played.time_of(Step::Diagnose).is_some_and(|time| time < 0.3));
    }
}

#[test]
fn server_stays_down_after_the_recovery_time() {
    let played = down_until(FailureKind::Restart, 10.5);
    assert!(!played.has_recovered());
    assert_eq!(played.time_of(Step::Stop).map(f64::floor), Some(10.0));
}

#[test]
fn removed_token_and_unfinished_start_raise_no_suspicion() {
    let starting = play(Some(FailureKind::Error), |_, now| (if now < 2.5 { FAILED } else { OK }, 0.01));
    for played in [down_until(FailureKind::Removed, 0.5), starting] {
        assert!(played.has_recovered() && played.time_of(Step::Diagnose).is_none());
    }
}

#[test]
fn outage_and_burst_are_ended_but_a_lost_connection_is_not() {
    let is_ended = |failure| down_until(failure, 1.0).time_of(Step::EndFault).is_some();
    assert_eq!(
        [FailureKind::Outage, FailureKind::Busy, FailureKind::Reinitialize].map(is_ended),
        [true, true, false]
    );
}

#[test]
fn request_that_waits_for_the_hsm_ends_the_outage() {
    let played = play(Some(FailureKind::Outage), |number, _| (OK, if number == 2 { 99.0 } else { 0.01 }));
    assert!(played.has_recovered());
    assert_eq!(played.time_of(Step::EndFault).map(f64::floor), Some(3.0));
}

#[test]
fn each_session_of_a_pool_may_fail_once_and_slowly() {
    let pool = |number, _| if (2..10).contains(&number) { (FAILED, 2.5) } else { (OK, 0.01) };
    assert!(play(Some(FailureKind::Restart), pool).has_recovered());
}

#[test]
fn one_sound_worker_is_no_recovery() {
    let workers = |number, _| (if number % 2 == 0 { FAILED } else { OK }, 0.01);
    assert!(!play(Some(FailureKind::Logout), workers).has_recovered());
}

#[test]
fn hang_and_exit_end_the_run() {
    let requests = |later| {
        play(Some(FailureKind::Error), |number, _| if number > 1 { later } else { (OK, 0.01) })
            .server
            .request_count
    };
    assert_eq!([(OK, 99.0), (Exit::Signal(11), 0.01)].map(requests), [3, 2]);
}

#[test]
fn success_despite_a_single_fault_is_checked() {
    let is_checked = |failure| down_until(failure, 0.0).time_of(Step::Check).is_some();
    assert_eq!([FailureKind::Error, FailureKind::Outage].map(is_checked), [true, false]);
}

#[test]
fn growing_server_gets_more_requests_if_they_are_quick() {
    let requests = |seconds| play(Some(FailureKind::Repeated), |_, _| (OK, seconds)).server.request_count;
    assert_eq!([0.01, 1.0].map(requests), [271, 91]);
}

#[test]
fn failed_overlap_is_followed_by_one_single_request() {
    let sent = |failing| {
        let played = play(Some(FailureKind::Parallel), |number, _| {
            (if number == failing { FAILED } else { OK }, 0.01)
        });
        let together = played.steps.iter().filter(|(step, _)| matches!(step, Step::SendConcurrently { .. }));
        (together.count(), played.server.request_count)
    };
    assert_eq!([0, 3].map(sent), [(5, 6), (2, 4)]);
}
