//! Which tests belong to which level, what they need, and which files they cover.
//!
//! A pattern names tests by the beginning of their ID: `aws` and `aws::kms::keys` for end-to-end tests, and
//! `strongroom-node` or `strongroom-node sharing` for a crate and one of its test programs. The tests of a
//! crate need no group. They belong to the default level, and run when the crate or one of its direct
//! dependencies changes.
//!
//! A file that no group of the default level covers selects that whole level. So the crates that every test
//! depends on, such as `crates/node/`, stand only in groups of the full level.

use crate::conda::{MDBOOK, MONGODB, OPENSSL_3_5, OTHER_JDKS, OTHER_OPENSSLS, TERRAFORM};
use crate::needs::Need::{self, *};

/// Tests with the same level, needs and paths. A test can be in several groups.
#[derive(Debug)]
pub(crate) struct Group {
    /// The name for `cargo xtask test NAME`.
    pub(crate) subject: &'static str,
    pub(crate) level: Level,
    /// Patterns of the tests.
    pub(crate) tests: &'static [&'static str],
    /// A group of the full level names only what it needs beyond the default group of its tests.
    pub(crate) needs: &'static [Need],
    /// The files whose change selects the group: by the beginning of their path, or after `*` by its end. A
    /// file in `tests/` also selects the tests of its own folder.
    pub(crate) paths: &'static [&'static str],
}

/// When the tests of a group run. The text tells what the default level leaves out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Level {
    /// At both levels, unless a group with [`Level::Full`] has them too.
    Default,
    /// At both levels. At the full one they find `STRONGROOM_TEST_FULL`, and use larger counts or more
    /// versions.
    Larger(&'static str),
    /// Only at the full level.
    Full(&'static str),
}

/// The small programs that end-to-end tests of all subjects use.
const BASICS: Need = Debian(&[
    "binutils",
    "bsdutils",
    "curl",
    "iproute2",
    "jq",
    "libengine-pkcs11-openssl",
    "libfaketime",
    "libp11-kit-dev",
    "mount",
    "opensc",
    "openssl",
    "patch",
    "procps",
    "python3",
    "util-linux",
]);
const AWS_CLI: Need = Debian(&["awscli"]);
const ETCD: Need = Debian(&["etcd-server"]);
const GO: Need = Debian(&["golang-github-miekg-pkcs11-dev", "golang-go", "golang-golang-x-crypto-dev"]);
const JAVA: Need = Debian(&["openjdk-17-jdk-headless"]);
const NGINX: Need = Debian(&["apache2-utils", "nginx"]);
const SOFTHSM: Need = Debian(&["softhsm2", "sqlite3"]);
const SSH: Need = Debian(&["openssh-client", "openssh-server"]);

#[rustfmt::skip]
pub(crate) const TABLE: &[Group] = &[
    // The workspace and its manual.
    Group {
        subject: "tidy", level: Level::Default,
        tests: &["workspace::layers", "workspace::numbers", "workspace::systems", "workspace::tidy"],
        needs: &[],
        paths: &[".github/", "benches/", "LICENSE", "rustfmt.toml", ".gitignore", "xtask/unlinted.txt"],
    },
    Group {
        subject: "docs", level: Level::Default,
        tests: &[
            "pkcs11::functions::documented", "manual::each_command", "manual::links", "manual::pages",
            "strongroom strongroom", "strongroom-node peers", "strongroom-node tables", "workspace::wording",
        ],
        needs: &[BASICS, ETCD, JAVA, Python, SOFTHSM, SSH, Debian(&["gnutls-bin", "libnss3-tools"])],
        paths: &["*.md", "crates/strongroom/"],
    },
    Group {
        subject: "docs", level: Level::Default,
        tests: &["manual::readme"],
        needs: &[BASICS, Python, Wheels],
        paths: &["README.md", "kits/python/", "pyproject.toml"],
    },
    Group {
        subject: "docs", level: Level::Default,
        tests: &["manual::site"],
        needs: &[Python, Conda(&[MDBOOK]), Debian(&["chromium", "chromium-driver"])],
        paths: &["*.md", "docs/images/", "docs/site/", "xtask/docs/"],
    },
    Group {
        subject: "docs", level: Level::Larger("all pages of the site on a phone's screen, instead of a sample"),
        tests: &["manual::site"],
        needs: &[],
        paths: &["docs/site/", "xtask/docs/"],
    },
    Group {
        subject: "docs", level: Level::Full("new screenshots of the console and of a report"),
        tests: &["manual::screenshots"],
        needs: &[Python, Debian(crate::docs::TOOLS)],
        paths: &["crates/explore/src/report/html/", "crates/monitor/src/page/", "xtask/docs/"],
    },
    Group {
        subject: "tutorial", level: Level::Default,
        tests: &["manual::tutorial", "explore::tokenization"],
        needs: &[BASICS, Python, Wheels],
        paths: &["crates/explore/", "docs/start/tutorial.md", "examples/", "kits/python/", "pyproject.toml"],
    },
    Group {
        subject: "tutorial", level: Level::Larger("all failures on the tutorial's example"),
        tests: &["explore::tokenization"],
        needs: &[],
        paths: &["examples/", "tests/explore/test_tokenization.py"],
    },
    // Crates whose own tests start other programs.
    Group {
        subject: "crates", level: Level::Default,
        tests: &[
            "strongroom", "strongroom-cluster", "strongroom-crypto", "strongroom-softhsm", "strongroom-store",
        ],
        needs: &[Debian(&["bsdutils", "fish", "mount", "openssh-client", "openssl", "procps", "sqlite3", "util-linux", "zsh"])],
        paths: &[],
    },
    // The module.
    Group {
        subject: "module", level: Level::Default,
        tests: &[
            "pkcs11::bad_input", "pkcs11::drawn_iv", "pkcs11::exit", "pkcs11::fork", "pkcs11::functions",
            "pkcs11::key_limits", "pkcs11::mechanisms", "pkcs11::profile_at_init", "pkcs11::profiles",
            "pkcs11::quantum", "pkcs11::shared_memory", "pkcs11::threads", "pkcs11::unique_ids",
            "pkcs11::narrow_handles", "pkcs11::vendor_limits", "pkcs11::vendor_templates", "pkcs11::wycheproof",
        ],
        needs: &[BASICS, Python, SOFTHSM, Debian(&["valgrind"])],
        paths: &["crates/slhdsa/"],
    },
    Group {
        subject: "module", level: Level::Larger("Wycheproof's vectors for all curves and key sizes"),
        tests: &["pkcs11::wycheproof"],
        needs: &[],
        paths: &["crates/crypto/src/", "tests/pkcs11/wycheproof/"],
    },
    Group {
        subject: "module", level: Level::Larger("the four slowest parameter sets of SLH-DSA, and a new DH group of 1,536 bits"),
        tests: &["strongroom-crypto quantum", "strongroom-crypto strongroom_crypto dh::"],
        needs: &[],
        paths: &["crates/crypto/src/dh", "crates/crypto/tests/quantum/", "crates/slhdsa/"],
    },
    Group {
        subject: "fuzz", level: Level::Default,
        tests: &["workspace::fuzz", "strongroom-pkcs11"],
        needs: &[BASICS],
        paths: &["fuzz/"],
    },
    // Clients of PKCS#11.
    Group {
        subject: "clients", level: Level::Default,
        tests: &[
            "clients::cryptoki", "clients::graphene", "clients::java", "clients::nginx", "clients::nss",
            "clients::openssh", "clients::p11tool", "clients::pkcs11_tool", "clients::python",
            "clients::stunnel",
        ],
        needs: &[BASICS, JAVA, NGINX, Node, Python, SSH, Debian(&["gnutls-bin", "libnss3-tools", "stunnel4"])],
        paths: &[],
    },
    Group {
        subject: "clients", level: Level::Default,
        tests: &["clients::suites"],
        needs: &[BASICS, Python, PythonSuite],
        paths: &[],
    },
    Group {
        subject: "clients", level: Level::Full("the test suite of the crate cryptoki, which has to be compiled"),
        tests: &["clients::suites::cryptoki"],
        needs: &[RustSuite],
        paths: &["pkcs11-shim/src/", "tests/clients/suites/mod.rs", "xtask/src/suites.rs"],
    },
    Group {
        subject: "softhsm", level: Level::Default,
        tests: &["command::softhsm_import", "workspace::fuzz"],
        needs: &[BASICS, SOFTHSM],
        paths: &["crates/softhsm/", "crates/strongroom/src/commands/import/"],
    },
    // OpenSSL.
    Group {
        subject: "openssl", level: Level::Default,
        tests: &[
            "openssl", "clients::libp11", "strongroom-reference-pem",
            "manual::pages_on_applications",
        ],
        needs: &[BASICS, NGINX, Node, Python, Conda(&[OPENSSL_3_5]), Debian(&["apache2-bin", "haproxy", "stunnel4"])],
        paths: &["crates/openssl/", "crates/reference-pem/", "tests/openssl/"],
    },
    Group {
        subject: "openssl", level: Level::Larger("OpenSSL 1.1.1, 3.2 and 4.0"),
        tests: &["openssl"],
        needs: &[Conda(OTHER_OPENSSLS)],
        paths: &["crates/openssl/", "tests/openssl/"],
    },
    // The provider for Java.
    Group {
        subject: "jce", level: Level::Default,
        tests: &["jce"],
        needs: &[BASICS, Jar, Python, Debian(&["junit5", "libbcpkix-java", "libtomcat10-java"])],
        paths: &["crates/jce/", "kits/jce/", "tests/jce/"],
    },
    Group {
        subject: "jce", level: Level::Default,
        tests: &["jce::keytool"],
        needs: &[],
        paths: &["docs/guides/java-provider.md"],
    },
    Group {
        subject: "jce", level: Level::Larger("Java 8, 11, 21 and 25"),
        tests: &["jce::jvm_exits", "jce::each_service", "jce::logins"],
        needs: &[Conda(OTHER_JDKS)],
        paths: &["crates/jce/", "kits/jce/", "tests/jce/"],
    },
    Group {
        subject: "jce", level: Level::Larger("all files of Wycheproof"),
        tests: &["jce::wycheproof"],
        needs: &[],
        paths: &["tests/jce/vectors", "tests/jce/test_vectors.py"],
    },
    Group {
        subject: "jce", level: Level::Full("the collection of dropped providers, which needs Java 25"),
        tests: &["jce::dropped"],
        needs: &[Conda(OTHER_JDKS)],
        paths: &["crates/jce/", "kits/jce/", "tests/jce/"],
    },
    // Clusters.
    Group {
        subject: "security", level: Level::Default,
        tests: &[
            "cluster::accounts", "cluster::attacks", "cluster::attacks_on_keys",
            "cluster::attacks_on_wrapping", "cluster::hostile", "cluster::key_rules", "cluster::permissions",
            "cluster::quorum_rules", "cluster::secrecy", "cluster::sharing", "cluster::two_users",
            "command::saved_settings",
        ],
        needs: &[BASICS],
        paths: &[],
    },
    Group {
        subject: "audit", level: Level::Default,
        tests: &["cluster::audit", "command::transcripts"],
        needs: &[BASICS],
        paths: &["crates/daemon-audit/src/", "crates/strongroom/src/commands/audit/"],
    },
    Group {
        subject: "backups", level: Level::Default,
        tests: &[
            "cluster::backups", "aws::bucket", "command::transcripts", "aws::lifecycle",
            "aws::machines::backups", "released", "manual::pages_on_operations",
        ],
        needs: &[BASICS, Python],
        paths: &["crates/daemon-backups/src/", "crates/strongroom/src/commands/backup", "tests/released/"],
    },
    Group {
        subject: "recovery", level: Level::Default,
        tests: &["recovery"],
        needs: &[BASICS, ETCD, Python],
        paths: &[
            "crates/daemon-backups/src/", "crates/strongroom/src/commands/backup",
            "crates/strongroom/src/commands/root_keys.rs", "docs/guides/backups.md", "docs/internals/storage.md",
        ],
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
        subject: "failover", level: Level::Larger("60 seconds of stopping nodes under load, instead of 9"),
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
        subject: "etcd", level: Level::Default,
        tests: &["aws::machines", "cluster::several_machines"],
        needs: &[BASICS, ETCD, Python],
        paths: &[
            "crates/etcd/", "crates/daemon-machines/src/", "crates/strongroom/src/commands/machines.rs",
            "crates/tls/",
        ],
    },
    Group {
        subject: "etcd", level: Level::Full("random failures of three machines, and their speed"),
        tests: &["cluster::several_machines::failures", "cluster::several_machines::figures"],
        needs: &[],
        paths: &[
            "crates/cluster/src/", "crates/etcd/", "crates/store/src/", "tests/cluster/several_machines/",
        ],
    },
    // The AWS APIs.
    Group {
        subject: "kms", level: Level::Default,
        tests: &["aws::https"],
        needs: &[BASICS, Python],
        paths: &[
            "crates/aws/", "crates/http/", "crates/daemon/src/aws", "crates/strongroom/src/commands/run",
            "crates/strongroom/src/commands/configure/http.rs",
        ],
    },
    Group {
        subject: "kms", level: Level::Full("PyMongo's field encryption with MongoDB"),
        tests: &["aws::https::pymongo"],
        needs: &[Conda(&[MONGODB])],
        paths: &[
            "crates/daemon/src/aws/https.rs", "tests/aws/https/with_pymongo.py",
            "tests/aws/https/field_encryption.py",
        ],
    },
    Group {
        subject: "cloudhsm", level: Level::Default,
        tests: &[
            "aws::cloudhsm", "aws::kms::key_stores", "aws::lifecycle", "aws::machines", "manual::cloudhsm",
        ],
        needs: &[AWS_CLI, BASICS, Python],
        paths: &["crates/aws/", "crates/aws-cloudhsm/", "crates/http/", "crates/daemon/src/aws"],
    },
    Group {
        subject: "cloudhsm", level: Level::Default,
        tests: &["manual::cloudhsm"],
        needs: &[],
        paths: &["docs/guides/cloudhsm-api.md"],
    },
    Group {
        subject: "kms", level: Level::Default,
        tests: &[
            "workspace::fuzz", "aws::kms", "aws::machines::the_apis", "aws::machines::an_installation",
            "released", "manual::kms",
        ],
        needs: &[AWS_CLI, BASICS, Python],
        paths: &[
            "crates/aws/", "crates/http/", "crates/aws-kms/", "crates/daemon/src/aws/kms.rs",
            "crates/daemon/src/aws/xks.rs",
        ],
    },
    Group {
        subject: "kms", level: Level::Default,
        tests: &["manual::kms"],
        needs: &[],
        paths: &["docs/guides/kms.md"],
    },
    Group {
        subject: "private-ca", level: Level::Default,
        tests: &[
            "workspace::fuzz", "aws::machines::the_apis", "aws::private_ca", "released", "strongroom-aws-pki",
            "manual::private_ca",
        ],
        needs: &[AWS_CLI, BASICS, GO, JAVA, NGINX, Python],
        paths: &["crates/aws/", "crates/http/", "crates/aws-pki/", "crates/aws-private-ca/"],
    },
    Group {
        subject: "private-ca", level: Level::Default,
        tests: &["manual::private_ca"],
        needs: &[],
        paths: &["docs/guides/private-ca.md"],
    },
    Group {
        subject: "private-ca", level: Level::Full("Terraform with versions 5 and 6 of its provider"),
        tests: &["aws::private_ca::clients::terraform"],
        needs: &[Conda(TERRAFORM)],
        paths: &[
            "crates/aws-private-ca/", "tests/aws/private_ca/with_terraform.py",
            "tests/aws/private_ca/private_ca.tf",
        ],
    },
    // Faults and monitoring.
    Group {
        subject: "faults", level: Level::Default,
        tests: &["workspace::fuzz", "harness", "strongroom-testkit"],
        needs: &[BASICS, JAVA, NGINX, Prometheus, Python, Debian(&["chromium", "chromium-driver"])],
        paths: &[
            "crates/faults/", "crates/http/", "crates/monitor/", "crates/daemon-listener/src/faults/",
            "crates/daemon/src/manager/fault_plans.rs", "crates/daemon/src/monitoring",
            "crates/strongroom/src/commands/console.rs", "crates/strongroom/src/commands/fault", "packaging/image.toml",
            "crates/strongroom/src/commands/trace/", "packaging/monitoring/", "tests/clients/java/Pool.java",
        ],
    },
    Group {
        subject: "faults", level: Level::Default,
        tests: &["harness::calls", "harness::console", "harness::events"],
        needs: &[],
        paths: &["docs/guides/faults.md"],
    },
    Group {
        subject: "faults", level: Level::Default,
        tests: &["harness::alerts"],
        needs: &[],
        paths: &["docs/guides/metrics.md"],
    },
    Group {
        subject: "faults", level: Level::Larger("1,000 repetitions of a fault plan, instead of 50"),
        tests: &["harness::plans::the_same_plan"],
        needs: &[],
        paths: &["crates/faults/"],
    },
    Group {
        subject: "explore", level: Level::Default,
        tests: &["explore", "manual::explore", "strongroom-testkit exploration"],
        needs: &[BASICS, Debian(&["g++"]), GO, JAVA, Python],
        paths: &[
            "crates/explore/", "crates/faults/", "crates/strongroom/src/args/explore.rs",
            "crates/strongroom/src/commands/explore/", "tests/explore/",
        ],
    },
    Group {
        subject: "explore", level: Level::Default,
        tests: &["manual::explore"],
        needs: &[],
        paths: &["README.md", "docs/guides/explore.md", "kits/explore/"],
    },
    Group {
        subject: "explore", level: Level::Larger("twelve corrected programs, instead of three"),
        tests: &["explore::corrected"],
        needs: &[],
        paths: &["crates/explore/", "crates/strongroom/src/commands/explore/", "tests/explore/"],
    },
    Group {
        subject: "explore", level: Level::Larger("ten more planted mistakes, instead of five"),
        tests: &["explore::planted"],
        needs: &[],
        paths: &["crates/explore/", "crates/strongroom/src/commands/explore/", "tests/explore/"],
    },
    Group {
        subject: "explore", level: Level::Larger("all failures on the manual's sound programs"),
        tests: &["explore::surviving"],
        needs: &[],
        paths: &["docs/guides/surviving-hsm-failures.md", "kits/surviving/"],
    },
    Group {
        subject: "explore", level: Level::Full("all failures on all planted programs, under load"),
        tests: &["explore::whole_catalog"],
        needs: &[],
        paths: &["tests/explore/full.py"],
    },
    // Twins of other devices.
    Group {
        subject: "twin", level: Level::Default,
        tests: &["twin", "cluster::attacks", "manual::twins", "workspace::fuzz"],
        needs: &[BASICS, Python, PythonSuite, SOFTHSM],
        paths: &[
            "crates/probe/", "crates/twin/", "crates/strongroom/src/commands/probe/", "crates/strongroom/src/twin.rs",
            "tests/twin/",
        ],
    },
    Group {
        subject: "twin", level: Level::Default,
        tests: &["manual::twins"],
        needs: &[],
        paths: &["docs/guides/twins.md"],
    },
    Group {
        subject: "twin", level: Level::Larger("twins of NSS, openCryptoki and tpm2-pkcs11"),
        tests: &["twin::real_tokens"],
        needs: &[Debian(&[
            "dbus-daemon", "libnss3-tools", "libtpm2-pkcs11-1", "libtss2-tcti-swtpm0", "libtss2-tcti-tabrmd0",
            "opencryptoki", "swtpm", "tpm2-abrmd",
        ])],
        paths: &["crates/probe/", "crates/twin/", "pkcs11-shim/src/twin/", "tests/twin/"],
    },
    // The command, and what users install.
    Group {
        subject: "command", level: Level::Default,
        tests: &["command::transcripts", "released", "command::ksp", "command::run", "command::up"],
        needs: &[BASICS, Python],
        paths: &["crates/strongroom/"],
    },
    Group {
        subject: "kits", level: Level::Default,
        tests: &["packages::kits"],
        needs: &[BASICS, GO, Node, Packages, Python, Wheels],
        paths: &[
            "crates/strongroom/src/commands/run", "docs/guides/junit.md", "docs/guides/pytest.md", "kits/go/", "kits/java/",
            "kits/node/", "kits/python/", "kits/rust/", "pyproject.toml",
        ],
    },
    Group {
        subject: "kits", level: Level::Full("the sample in Rust, which has to be compiled"),
        tests: &["packages::kits::rust"],
        needs: &[],
        paths: &["crates/testkit/src/", "kits/rust/", "tests/packages/kits.rs"],
    },
    Group {
        subject: "packages", level: Level::Default,
        tests: &["packages"],
        needs: &[BASICS, Packages, Python, System, Wheels, YamlLinters, Debian(&["git"])],
        paths: &["crates/strongroom/src/daemon", "packaging/", "tests/packages/", "xtask/src/dist/"],
    },
    Group {
        subject: "packages", level: Level::Default,
        tests: &["packages::ci_guide"],
        needs: &[],
        paths: &["docs/guides/ci.md", "kits/python/build_hook.py", "pyproject.toml"],
    },
    Group {
        subject: "packages", level: Level::Default,
        tests: &["packages::containers_guide"],
        needs: &[],
        paths: &["docs/guides/containers.md"],
    },
    Group {
        subject: "packages", level: Level::Full("the service under systemd, and upgrades of the .deb under full load"),
        tests: &["packages::systemd_service", "packages::without_systemd_deb"],
        needs: &[Debian(&["systemd-container"])],
        paths: &[
            "crates/strongroom/src/daemon", "docs/guides/backups.md", "packaging/", "tests/packages/",
            "xtask/src/dist/",
        ],
    },
    // Other systems.
    Group {
        subject: "windows", level: Level::Full("the packages for Windows, under Wine"),
        tests: &["windows"],
        needs: &[BASICS, Python, PythonSuite, WindowsPackage, Wine, Debian(&["junit5", "libbcpkix-java"])],
        paths: &[
            "crates/jce/", "crates/ksp/", "crates/os/", "kits/jce/", "kits/python/", "pkcs11-shim/",
            "tests/support/wine.py", "tests/windows/", "xtask/src/dist/windows.rs", "xtask/src/windows/",
        ],
    },
    Group {
        subject: "macos", level: Level::Full("the packages for macOS, which are built and inspected"),
        tests: &["workspace::macos"],
        needs: &[MacosPackage],
        paths: &["crates/os/", "kits/python/build_hook.py", "xtask/src/dist/macos.rs"],
    },
];

/// Tests that measure time or fill all cores. They run one by one, after the others.
pub(crate) const ALONE: &[&str] = &[
    "cluster::attacks::a_hidden_handle_takes_as_long_as_none",
    "cluster::durability::kill",
    "explore::whole_catalog",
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
    "explore::an_exploration_keeps_its_budget",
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
    "twin::real_tokens",
    "explore::surviving",
    "explore::tokenization",
    "explore::whole_catalog",
    "aws::private_ca::clients::terraform",
    "recovery::crashes",
    "recovery::damage",
];

/// Returns whether a pattern names a test. Only one with `::` may end within a word, so that `strongroom`
/// isn't `strongroom-node`.
pub(crate) fn matches(pattern: &str, id: &str) -> bool {
    id.strip_prefix(pattern)
        .is_some_and(|rest| pattern.contains("::") || rest.is_empty() || rest.starts_with([' ', ':']))
}

pub(crate) fn any_matches(patterns: impl IntoIterator<Item = impl AsRef<str>>, id: &str) -> bool {
    patterns.into_iter().any(|pattern| matches(pattern.as_ref(), id))
}

/// Returns all patterns of this file.
pub(crate) fn patterns() -> impl Iterator<Item = &'static str> {
    TABLE.iter().map(|group| group.tests).chain([ALONE, QUIET, FIRST, VERY_LONG]).flatten().copied()
}

/// Returns the subjects in alphabetical order.
pub(crate) fn subjects() -> Vec<&'static str> {
    let subjects: std::collections::BTreeSet<_> = TABLE.iter().map(|group| group.subject).collect();
    subjects.into_iter().collect()
}
