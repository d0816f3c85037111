//! Decides when a token's daemon ends.

use std::time::Duration;

use strongroom_daemon::TokenState;

/// How long an unused daemon waits for a script's next program.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);
/// The same with a plan or a console that somebody has started by hand.
const OBSERVED_TIMEOUT: Duration = Duration::from_secs(3600);
/// The same for a deleted token, so that a client can connect after its handshake.
const DELETED_TIMEOUT: Duration = Duration::from_millis(100);

/// What has happened to a token's files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Files {
    Current,
    /// Programs that use the token can go on reading, since many tests delete it before they log out.
    Deleted,
    /// Another daemon must read them.
    Replaced,
}

/// The state of the `run` or `explore` whose options the daemon has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RunState {
    None,
    /// Its plan counts the calls of many processes.
    Running,
    /// Its faults must end with it.
    Ended,
}

/// Returns whether the daemon must not serve another call.
pub(super) fn is_outdated(files: Files, run: RunState) -> bool {
    files == Files::Replaced || run == RunState::Ended
}

/// Returns whether the daemon ends, after it has had no client for some time.
pub(super) fn is_over(files: Files, run: RunState, state: TokenState, idle: Duration) -> bool {
    let timeout = match (files, run) {
        (Files::Deleted, _) => DELETED_TIMEOUT,
        (_, RunState::Running) => Duration::MAX,
        _ if state.is_observed => OBSERVED_TIMEOUT,
        _ => IDLE_TIMEOUT,
    };
    is_outdated(files, run) || !state.has_clients && idle >= timeout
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
            (Files::Current, RunState::None, unused, Some(2)),
            (Files::Current, RunState::None, connected, None),
            (Files::Current, RunState::None, observed, Some(3600)),
            (Files::Current, RunState::Running, observed, None),
            (Files::Current, RunState::Ended, connected, Some(0)),
            (Files::Deleted, RunState::Running, observed, Some(1)),
            (Files::Deleted, RunState::None, connected, None),
            (Files::Replaced, RunState::Running, connected, Some(0)),
        ] {
            let end = (0..10_000).find(|seconds| is_over(files, run, state, Duration::from_secs(*seconds)));
            assert_eq!(end, ends_after, "{files:?}, {run:?}, {state:?}");
        }
    }
}
