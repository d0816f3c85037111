//! When tests start, and how long they may take.

/// Tests that measure time or fill all cores. They run one by one, after the others.
pub(crate) const ALONE: &[&str] = &[
    "cluster::attacks::a_hidden_handle_takes_as_long_as_none",
    "cluster::durability::kill",
    "command::rsa_keys::Prepared",
    "explore::primes",
    "explore::catalog",
    "cluster::failover::blackout",
    "cluster::failover::membership::a_node_that_is_added_gets_calls_within_a_second",
    "cluster::several_machines::failures",
    "cluster::several_machines::figures",
    "cluster::several_machines::logouts",
    "cluster::several_machines::moves",
    "pkcs11::shared_memory::host_may_replace_module_descriptors",
    "strongroom-crypto contract rsa_timing::",
    "strongroom-crypto contract seal_timing::",
    "strongroom-node sharing hidden_handles::hidden_handle_takes_as_long_as_invalid_one",
    "pkcs11::threads::c_finalize_during_calls_only_ends_their_sessions",
];

/// Tests that bound the time of a wait, and compute little. They run together, after all others.
pub(crate) const QUIET: &[&str] = &[
    "explore::budget",
    "cluster::failover::retries::a_node_that_hangs_is_given_up_after_the_time_that_the_file_allows",
    "cluster::failover::retries::timed_out_request_is_not_executed_later",
    "cluster::failover::retries::without_retries_a_node_that_hangs_is_seen",
    "pkcs11::functions::events::wait_for_slot_event_ends",
    "cluster::restart::frozen",
    "strongroom-client timeouts",
];

/// Long tests. They start first, so that no core waits for them at the end.
pub(crate) const FIRST: &[&str] = &[
    "jce",
    "explore",
    "manual::tutorial",
    "twin",
    "recovery::crashes",
    "recovery::damage",
    "packages",
    "windows",
    "strongroom-cluster simulator",
];

/// Tests that may take an hour. Any other may take ten minutes.
pub(crate) const VERY_LONG: &[&str] = &[
    "twin::tokens",
    "explore::surviving",
    "explore::tokenization",
    "explore::catalog",
    "aws::private_ca::with_terraform",
    "recovery::crashes",
    "recovery::damage",
];
