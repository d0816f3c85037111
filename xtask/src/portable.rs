//! The tests that run a second time, in portable mode: with the code that Windows and macOS use.

use crate::table::any_matches;

/// Patterns as in the table of tests.
const TESTS: &[&str] = &[
    "cluster::failover",
    "cluster::restart",
    "command::run",
    "harness::calls",
    "harness::plans",
    "strongroom-os",
];

/// Those among them that can't run in portable mode.
const ONLY_LINUX: &[&str] = &[
    // These read a session key's node from its handle, which needs 64 bits.
    "cluster::failover::cuts::under_cloudhsm_a_key_needs_two_nodes",
    "cluster::failover::membership::a_node_that_is_removed_takes_no_call",
    "cluster::failover::retries::a_node_that_hangs_is_given_up",
    "cluster::failover::sessions::a_search_goes_on_at_once",
    "cluster::failover::sessions::session_keys_go_with_their_node",
    // NGINX doesn't pass the variable to its workers.
    "harness::calls::an_hsm_is_lost_during_a_handshake",
];

/// Returns whether a test runs in portable mode, too.
pub(crate) fn runs(id: &str) -> bool {
    any_matches(TESTS, id) && !any_matches(ONLY_LINUX, id)
}

/// Returns all patterns of this file.
pub(crate) fn patterns() -> impl Iterator<Item = &'static str> {
    TESTS.iter().chain(ONLY_LINUX).copied()
}
