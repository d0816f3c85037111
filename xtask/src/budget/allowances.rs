//! The budget of the default level, in CPU seconds of the reference machine, a Xeon of 2.0 GHz.
//!
//! Patterns are as in the table of tests. `target/test-times.txt` has the times of the last run, which ends
//! with the number to divide them by.

/// The seconds that a group of tests may take together.
#[derive(Debug)]
pub(super) struct Allowance {
    pub(super) name: &'static str,
    pub(super) seconds: u32,
    pub(super) tests: &'static [&'static str],
}

/// The sum of all allowances. It never rises: a new feature takes its seconds from another group.
pub(super) const SUM: u32 = 1450;

/// The name of the allowance for the second run of some tests, in portable mode.
pub(super) const PORTABLE: &str = "portable";

/// The last one has all tests that no other has.
pub(super) const ALLOWANCES: &[Allowance] = &[
    Allowance { name: "aws", seconds: 152, tests: &["aws"] },
    Allowance { name: "clients", seconds: 162, tests: &["clients", "jce", "kits", "openssl", "softhsm"] },
    Allowance { name: "cloudhsm", seconds: 40, tests: &["cloudhsm"] },
    Allowance { name: "cluster", seconds: 260, tests: &["cluster"] },
    Allowance { name: "command", seconds: 168, tests: &["command", "manual", "workspace"] },
    Allowance { name: "faults", seconds: 82, tests: &["explore", "harness"] },
    Allowance { name: "module", seconds: 102, tests: &["pkcs11"] },
    Allowance { name: PORTABLE, seconds: 43, tests: &[] },
    Allowance { name: "recovery", seconds: 140, tests: &["recovery", "released"] },
    Allowance { name: "twin", seconds: 40, tests: &["twin"] },
    Allowance { name: "crates", seconds: 261, tests: &[] },
];

/// The slow tests that stay at the default level because they protect users, and their seconds.
#[rustfmt::skip]
pub(super) const SLOW_TESTS: &[(&str, u16)] = &[
    ("aws::lifecycle::crashes::operations_resume_after_daemon_is_killed", 13),
    ("aws::lifecycle::refusals::delete_hsm_keeps_hsm_if_backup_fails", 6),
    ("aws::private_ca::chains::Chains", 6),
    ("cloudhsm::installation::Installation", 10),
    ("cluster::attacks::wrong_pins_lock_their_user", 6),
    ("cluster::attacks_on_wrapping::by_no_mechanism_comes_a_key_back_weaker_under_strict", 10),
    ("cluster::audit::kill::kills_lose_no_record_of_what_was_acknowledged", 6),
    ("cluster::durability::kill::kills_lose_nothing_that_was_acknowledged", 13),
    ("cluster::failover::blackout::no_call_fails_while_a_node_is_stopped_and_started_every_second", 27),
    ("cluster::hostile::death::killed_client_leaks_nothing", 6),
    ("cluster::hostile::flood::connection_limit_rejects_new_clients_temporarily", 8),
    ("cluster::several_machines::damage::the_advised_command_restores_it_for_all_machines", 6),
    ("command::team::Officers", 9),
    ("explore::mistaken::Mistaken", 46),
    ("jce::services::Services", 17),
    ("kits::maven::Guide", 14),
    ("manual::readme::Readme", 26),
    ("manual::team::Team", 8),
    ("pkcs11::functions::client::a_client_in_c_calls_every_function_well_and_badly", 6),
    ("recovery::crashes::Crashes", 12),
    ("recovery::damage::Damage", 12),
    ("recovery::histories::Histories", 6),
    ("recovery::lost_disk::LostDisk", 10),
    ("recovery::root_keys::RootKeys", 5),
    ("recovery::with_etcd::WithEtcd", 13),
    ("released::contents::everything_is_as_the_list_says_and_stays_after_restarts", 27),
    ("released::contents::old_records_can_be_changed_and_old_backups_restored", 13),
    ("released::interrupted::interrupted_migration_resumes_on_next_start", 13),
    ("strongroom-cluster simulator no_seed_breaks_an_invariant", 27),
    ("strongroom-daemon-audit strongroom_daemon_audit tests::a_killed_daemon_leaves_a_clean_stream", 8),
    ("strongroom-store damage damage_is_refused_or_without_effect", 17),
    ("strongroom-store kill kill_keeps_acknowledged_commits", 7),
    ("twin::safety::ForeignKeys", 28),
];
