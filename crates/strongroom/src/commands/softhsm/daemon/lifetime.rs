//! Decides when the daemon of a SoftHSM token exits.

use std::time::Duration;

use strongroom_daemon::TokenState;

/// How long a daemon without clients keeps running, so that the next program of a script can reuse it.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);
/// The idle timeout while the daemon is *observed*: the user has manually injected a fault, loaded a fault
/// plan, or started a recording or a console. It's long because these are lost when the daemon exits.
const OBSERVED_TIMEOUT: Duration = Duration::from_secs(3600);
/// The idle timeout for a deleted token. It gives a client that has just completed its handshake time to
/// connect.
const DELETED_TIMEOUT: Duration = Duration::from_millis(100);

/// What has happened to the token's files since the daemon read them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FileState {
    /// The files still match what the daemon serves.
    Current,
    /// The token was deleted. Connected programs can keep reading it, because many tests delete their token
    /// before they log out.
    Deleted,
    /// The files no longer match what the daemon has loaded, so only a new daemon can serve them.
    Replaced,
}

/// The state of the `strongroom run` or `explore` whose options the daemon has applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RunState {
    /// The daemon hasn't applied the options of any run.
    None,
    /// The run is in progress. The daemon must keep running, because the run's fault plan counts calls across
    /// many client processes.
    Running,
    /// The run has ended. The daemon must exit, so that the run's faults don't affect later programs.
    Ended,
}

/// Returns whether the daemon must not serve another call, even to connected clients.
pub(super) fn is_outdated(files: FileState, run: RunState) -> bool {
    files == FileState::Replaced || run == RunState::Ended
}

/// Returns whether the daemon should exit. `idle_time` is the time since it last had a client.
pub(super) fn should_exit(files: FileState, run: RunState, state: TokenState, idle_time: Duration) -> bool {
    is_outdated(files, run) || (!state.has_clients && idle_time >= idle_timeout(files, run, state))
}

fn idle_timeout(files: FileState, run: RunState, state: TokenState) -> Duration {
    if files == FileState::Deleted {
        DELETED_TIMEOUT
    } else if run == RunState::Running {
        Duration::MAX
    } else if state.is_observed {
        OBSERVED_TIMEOUT
    } else {
        IDLE_TIMEOUT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn daemon_stays_only_while_somebody_needs_it() {
        let unused = TokenState::default();
        let connected = TokenState { has_clients: true, ..unused };
        let observed = TokenState { is_observed: true, ..unused };
        for (files, run, state, ends_after) in [
            (FileState::Current, RunState::None, unused, Some(2)),
            (FileState::Current, RunState::None, connected, None),
            (FileState::Current, RunState::None, observed, Some(3600)),
            (FileState::Current, RunState::Running, observed, None),
            (FileState::Current, RunState::Ended, connected, Some(0)),
            (FileState::Deleted, RunState::Running, observed, Some(1)),
            (FileState::Deleted, RunState::None, connected, None),
            (FileState::Replaced, RunState::Running, connected, Some(0)),
        ] {
            let end =
                (0..10_000).find(|seconds| should_exit(files, run, state, Duration::from_secs(*seconds)));
            assert_eq!(end, ends_after, "{files:?}, {run:?}, {state:?}");
        }
    }
}
