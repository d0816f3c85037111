//! The daemon and its clusters.

use super::{BASICS, ETCD};
use crate::needs::Need::*;
use crate::table::{Group, Level};

#[rustfmt::skip]
pub(super) const GROUPS: &[Group] = &[
    Group {
        subject: "daemon", level: Level::Default,
        tests: &[
            "aws::kms::key_stores", "aws::lifecycle", "cluster", "command", "harness::events",
            "harness::health", "harness::metrics", "harness::operations", "recovery", "released",
        ],
        needs: &[],
        paths: &[
            "crates/cluster/", "crates/daemon-control/", "crates/daemon-home/", "crates/daemon/Cargo.toml",
            "crates/daemon/src/cluster/", "crates/daemon/src/config.rs", "crates/daemon/src/error.rs",
            "crates/daemon/src/logging.rs", "crates/daemon/src/manager/", "crates/daemon/src/requests.rs",
            "crates/formats/", "crates/store/",
        ],
    },
    Group {
        subject: "daemon", level: Level::Larger("the home directories of all formats"),
        tests: &["released::contents", "released::interrupted"],
        needs: &[],
        paths: &["crates/cluster/src/backup/", "crates/daemon-home/", "crates/formats/", "tests/released/"],
    },
    Group {
        subject: "security", level: Level::Default,
        tests: &[
            "cluster::accounts", "cluster::attacks", "cluster::attacks_on_keys",
            "cluster::attacks_on_wrapping", "cluster::hostile", "cluster::key_rules", "cluster::permissions",
            "cluster::quorum_rules", "cluster::secrecy", "cluster::sharing", "cluster::two_users",
            "command::outside_input", "command::saved_settings",
        ],
        needs: &[BASICS, Python],
        paths: &[],
    },
    Group {
        subject: "security", level: Level::Slow("root's use of another user's home directory, by each command"),
        tests: &["command::root"],
        needs: &[Debian(&["strace"])],
        paths: &[
            "crates/os/src/process/", "crates/strongroom/src/args/", "crates/strongroom/src/privileges.rs",
            "crates/strongroom/src/session/selector.rs", "tests/command/root.py",
        ],
    },
    Group {
        subject: "security", level: Level::Slow("the limits of users and tokens"),
        tests: &["cluster::accounts::there_are_1024_users", "cluster::quorum_rules::a_full_store"],
        needs: &[],
        paths: &["crates/node/src/"],
    },
    Group {
        subject: "audit", level: Level::Default,
        tests: &["cluster::audit", "command::transcripts"],
        needs: &[BASICS],
        paths: &["crates/daemon-audit/", "crates/strongroom/src/commands/audit/"],
    },
    Group {
        subject: "backups", level: Level::Default,
        tests: &[
            "cluster::backups", "sdk::bucket", "command::transcripts", "aws::lifecycle",
            "sdk::machines::backups", "released", "manual::operations",
        ],
        needs: &[BASICS, Python],
        paths: &[
            "crates/daemon-backups/", "crates/strongroom/src/commands/backup", "tests/released/",
            "crates/daemon/src/manager/root_keys.rs", "crates/daemon/src/recovery/",
        ],
    },
    Group {
        subject: "recovery", level: Level::Default,
        tests: &["recovery"],
        needs: &[BASICS, ETCD, Python],
        paths: &[
            "crates/daemon-backups/", "crates/strongroom/src/commands/backup",
            "crates/strongroom/src/commands/root_keys.rs", "docs/guides/backups.md",
            "docs/internals/storage.md", "crates/daemon/src/manager/root_keys.rs",
            "crates/daemon/src/recovery/",
        ],
    },
    Group {
        subject: "recovery", level: Level::Slow("every advice about recovery, typed as it's printed"),
        tests: &["recovery::advice", "recovery::with_etcd::Machines"],
        needs: &[],
        paths: &[
            "crates/daemon-machines/src/", "crates/daemon/src/manager/", "crates/daemon/src/recovery/",
            "tests/recovery/advice.py", "tests/recovery/with_etcd.py",
        ],
    },
    Group {
        subject: "recovery", level: Level::Larger("12 random histories of an installation, instead of one"),
        tests: &["recovery::histories"],
        needs: &[],
        paths: &["crates/daemon/src/recovery/", "tests/recovery/histories.py"],
    },
    Group {
        subject: "recovery", level: Level::Larger("every kind of damage to every kind of file, and a crash at every step"),
        tests: &["recovery::damage", "recovery::crashes"],
        needs: &[],
        paths: &[],
    },
    Group {
        subject: "failover", level: Level::Default,
        tests: &["cluster::durability", "cluster::failover", "cluster::restart"],
        needs: &[BASICS],
        paths: &[],
    },
    Group {
        subject: "failover", level: Level::Slow("a slow removal of a node"),
        tests: &["cluster::failover::membership::slow_node_removal"],
        needs: &[],
        paths: &[],
    },
    Group {
        subject: "failover", level: Level::Larger("60 seconds of stopping nodes under load, instead of 6"),
        tests: &["cluster::failover::blackout"],
        needs: &[],
        paths: &["crates/client/src/", "tests/cluster/failover/blackout.rs"],
    },
    Group {
        subject: "failover", level: Level::Larger("420 kills of the daemon and the store, instead of 94"),
        tests: &["cluster::audit::kill", "cluster::durability::kill", "strongroom-store kill"],
        needs: &[],
        paths: &["crates/cluster/src/", "crates/daemon-audit/src/", "crates/store/src/", "*/kill.rs"],
    },
    Group {
        subject: "failover", level: Level::Larger("twice the damaged stores, and a restart at each byte of an audit log"),
        tests: &[
            "strongroom-daemon-audit strongroom_daemon_audit tests::a_killed_daemon_leaves_a_clean_stream",
            "strongroom-store damage damage_is_refused_or_without_effect",
        ],
        needs: &[],
        paths: &["crates/daemon-audit/", "crates/store/"],
    },
    Group {
        subject: "failover", level: Level::Larger("10,000 seeds of the simulator, instead of 1,500"),
        tests: &["strongroom-cluster simulator no_seed_breaks_an_invariant"],
        needs: &[],
        paths: &["crates/cluster/src/", "crates/node/src/"],
    },
    Group {
        subject: "tls", level: Level::Default,
        tests: &["cluster::tls", "command::transcripts"],
        needs: &[BASICS],
        paths: &[
            "crates/tls/", "crates/strongroom/src/commands/configure/",
            "crates/strongroom/src/commands/mtls.rs",
        ],
    },
    Group {
        subject: "tls", level: Level::Slow("memory and descriptors after many connections"),
        tests: &[
            "cluster::tls::hostile::memory_does_not_grow", "cluster::tls::service::exits_and_descriptors",
        ],
        needs: &[],
        paths: &[],
    },
    Group {
        subject: "etcd", level: Level::Default,
        tests: &["sdk::machines", "cluster::several_machines"],
        needs: &[BASICS, ETCD, Python],
        paths: &[
            "crates/etcd/", "crates/daemon-machines/", "crates/strongroom/src/commands/machines.rs",
            "crates/tls/",
        ],
    },
    Group {
        subject: "etcd", level: Level::Slow("long waits for a leader and for other machines"),
        tests: &[
            "cluster::several_machines::election::starting_daemon_waits",
            "cluster::several_machines::logouts::logout_waits_only",
        ],
        needs: &[],
        paths: &[],
    },
    Group {
        subject: "etcd", level: Level::Full("random failures of three machines, and their speed"),
        tests: &["cluster::several_machines::failures", "cluster::several_machines::figures"],
        needs: &[],
        paths: &[
            "crates/cluster/src/", "crates/etcd/", "crates/store/src/", "tests/cluster/several_machines/",
        ],
    },
];
