//! The tests beyond the default level that have tools or paths of their own, beside those of their folder.

use super::{DOCS, Row};
use crate::conda::{GRADLE, JDK_17, MDBOOK, MONGODB, OPENSSL_3_5, OTHER_JDKS, OTHER_OPENSSLS, TERRAFORM};
use crate::needs::Need::{self, *};

const CHROMIUM: Need = Debian(&["chromium", "chromium-driver"]);
const GO: Need = Debian(&["golang-go", "golang-golang-x-crypto-dev"]);

/// Code that the default level doesn't compile, and the paths whose change has it linted. The full level
/// lints all.
pub(crate) const LINTS: &[(Need, &[&str])] = &[
    (
        Benchmarks,
        &["benches/", "crates/crypto/src/", "crates/testkit/src/", "crates/twin/src/", "crates/wire/src/"],
    ),
    (WindowsLints, &["crates/jce/", "pkcs11-shim/"]),
];

/// Further tools and paths of tests that run with their folder's slow tests.
#[rustfmt::skip]
pub(super) const SLOW: &[Row] = &[
    Row { tests: DOCS, needs: &[], paths: &["*.md"] },
    Row { tests: &["aws::private_ca::with_java_and_go"], needs: &[GO], paths: &[] },
    Row { tests: &["clients::graphene", "openssl::clients"], needs: &[Node], paths: &[] },
    Row { tests: &["cloudhsm::java"], needs: &[Jar], paths: &[] },
    Row { tests: &["command::root"], needs: &[Debian(&["strace"])], paths: &[] },
    Row {
        tests: &["explore"],
        needs: &[GO, Wheels, Debian(&["g++", "gdb", "ruby", "ruby-aws-sdk-kms"])],
        paths: &[],
    },
    Row { tests: &["harness::console"], needs: &[CHROMIUM], paths: &[] },
    Row { tests: &["kits::maven::Builds"], needs: &[Debian(&["git"])], paths: &[] },
    Row { tests: &["kits::sunpkcs11"], needs: &[Conda(&[JDK_17]), Debian(&["softhsm2"])], paths: &[] },
    Row { tests: &["manual::site"], needs: &[CHROMIUM, Conda(&[MDBOOK])], paths: &["xtask/src/docs.rs"] },
    Row {
        tests: &["openssl::servers"],
        needs: &[Debian(&["apache2-bin", "haproxy", "stunnel4"])],
        paths: &[],
    },
    Row {
        tests: &["packages"],
        needs: &[
            Packages, System, YamlLinters, Debian(&["apache2-utils", "docker-registry", "git", "skopeo"]),
        ],
        paths: &[],
    },
    Row {
        tests: &["packages::kits"],
        needs: &[Node, Debian(&["junit5"])],
        paths: &[
            "crates/strongroom/src/commands/run", "docs/guides/junit.md", "docs/guides/pytest.md", "kits/",
        ],
    },
    Row { tests: &["sdk"], needs: &[AwsCli, SdkTests], paths: &[] },
    Row {
        tests: &["twin::profiles"],
        needs: &[],
        paths: &["crates/model/src/mechanism/", "crates/node/src/rules/"],
    },
];

/// Tests that have larger counts or more versions at the full level, and for these paths.
#[rustfmt::skip]
pub(super) const LARGER: &[Row] = &[
    Row {
        tests: &[
            "cluster::audit::kill", "cluster::durability::kill", "strongroom-daemon-audit",
            "strongroom-store",
        ],
        needs: &[],
        paths: &["crates/cluster/src/", "crates/daemon-audit/", "crates/store/", "*/kill.rs"],
    },
    Row {
        tests: &["cluster::failover::blackout"],
        needs: &[],
        paths: &["crates/client/src/", "*/blackout.rs"],
    },
    Row {
        tests: &["explore::corrected", "explore::history::History", "explore::planted"],
        needs: &[],
        paths: &["crates/explore/", "crates/explore-runner/", "tests/explore/"],
    },
    Row {
        tests: &["explore::surviving"],
        needs: &[],
        paths: &["docs/guides/surviving-hsm-failures.md", "kits/surviving/"],
    },
    Row { tests: &["explore::tokenization"], needs: &[], paths: &["examples/", "*/test_tokenization.py"] },
    Row { tests: &["harness::plans::the_same_plan"], needs: &[], paths: &["crates/faults/"] },
    Row {
        tests: &["jce::clusters", "jce::process", "jce::services"],
        needs: &[Conda(OTHER_JDKS)],
        paths: &["crates/jce/", "kits/jce/", "tests/jce/"],
    },
    Row { tests: &["jce::vectors"], needs: &[], paths: &["tests/jce/vectors", "*/test_vectors.py"] },
    Row { tests: &["manual::site"], needs: &[], paths: &["docs/site/", "xtask/docs/"] },
    Row {
        tests: &["openssl"],
        needs: &[Conda(OTHER_OPENSSLS)],
        paths: &["crates/openssl/", "tests/openssl/"],
    },
    Row {
        tests: &[
            "clients::suites::python_pkcs11", "pkcs11::wycheproof", "strongroom-crypto quantum",
            "strongroom-crypto strongroom_crypto dh::",
        ],
        needs: &[],
        paths: &["crates/crypto/", "crates/slhdsa/", "tests/clients/suites/", "tests/pkcs11/wycheproof/"],
    },
    Row { tests: &["recovery::crashes", "recovery::damage"], needs: &[], paths: &[] },
    Row {
        tests: &["recovery::every_file::EveryFile"],
        needs: &[],
        paths: &["crates/daemon-home/", "docs/internals/storage.md", "*/every_file.py"],
    },
    Row {
        tests: &["recovery::histories"],
        needs: &[],
        paths: &["crates/daemon/src/recovery/", "*/histories.py"],
    },
    Row {
        tests: &["recovery::machine_facts", "recovery::machine_histories"],
        needs: &[Debian(&["etcd-client"])],
        paths: &[
            "crates/daemon/src/manager/", "crates/daemon-machines/", "crates/store/src/etcd/",
            "tests/recovery/etcd_server.py", "tests/recovery/machine_",
        ],
    },
    Row {
        tests: &["released::kits"],
        needs: &[Java, Debian(&["git", "junit5"])],
        paths: &["crates/strongroom/src/commands/run", "crates/strongroom/src/commands/up/", "tests/released/"],
    },
    Row {
        tests: &["released::contents", "released::interrupted"],
        needs: &[],
        paths: &["crates/cluster/src/backup/", "crates/daemon-home/", "crates/formats/", "tests/released/"],
    },
    Row {
        tests: &["strongroom-cluster simulator no_seed_breaks_an_invariant"],
        needs: &[],
        paths: &["crates/cluster/src/", "crates/node/src/"],
    },
    Row {
        tests: &["twin::tokens"],
        needs: &[
            Debian(&["dbus-daemon", "libnss3-tools", "libtpm2-pkcs11-1", "libtss2-tcti-swtpm0"]),
            Debian(&["libtss2-tcti-tabrmd0", "opencryptoki", "swtpm", "tpm2-abrmd"]),
        ],
        paths: &["crates/probe/", "crates/twin/", "pkcs11-shim/src/device/twin/", "tests/twin/"],
    },
];

/// Tests that run only at the full level, and for these paths.
#[rustfmt::skip]
pub(super) const ONLY_FULL: &[Row] = &[
    Row {
        tests: &["aws::https::with_pymongo"],
        needs: &[Conda(&[MONGODB])],
        paths: &["crates/daemon/src/aws/https.rs", "tests/aws/https/"],
    },
    Row {
        tests: &["aws::private_ca::with_terraform"],
        needs: &[Conda(TERRAFORM)],
        paths: &["crates/aws-private-ca/", "*/with_terraform.py", "*.tf"],
    },
    Row {
        tests: &["clients::suites::cryptoki"],
        needs: &[RustSuite],
        paths: &["pkcs11-shim/src/abi/", "tests/clients/suites/mod.rs", "xtask/src/suites.rs"],
    },
    Row {
        tests: &["cluster::several_machines::failures", "cluster::several_machines::figures"],
        needs: &[],
        paths: &[
            "crates/cluster/src/", "crates/etcd/", "crates/store/src/", "tests/cluster/several_machines/",
        ],
    },
    Row { tests: &["explore::catalog"], needs: &[], paths: &["tests/explore/full.py"] },
    Row { tests: &["explore::primes"], needs: &[], paths: &["*/prime.rs", "crates/crypto/src/rsa/"] },
    Row {
        tests: &["jce::dropped"],
        needs: &[],
        paths: &["crates/jce/", "kits/jce/", "tests/jce/"],
    },
    Row {
        tests: &["kits::maven::Gradle"],
        needs: &[Conda(&[GRADLE])],
        paths: &["kits/java/pom.xml", "kits/java/sample/", "*/run/summary.rs", "tests/kits/"],
    },
    Row {
        tests: &["kits::maven::Versions"],
        needs: &[Conda(&[JDK_17]), JunitLaunchers],
        paths: &["kits/java/", "tests/kits/"],
    },
    Row {
        tests: &["manual::cloudhsm", "manual::kms", "manual::private_ca"],
        needs: &[AwsCli],
        paths: &[
            "crates/aws", "docs/guides/cloudhsm-", "docs/guides/cluster-certificates.md", "docs/guides/kms",
            "docs/guides/private-ca.md",
        ],
    },
    Row {
        tests: &["manual::explore", "manual::tutorial"],
        needs: &[GO, Debian(&["gdb"])],
        paths: &[
            "README.md", "crates/explore", "crates/strongroom/src/commands/explore/",
            "docs/guides/explore.md", "docs/start/tutorial.md", "examples/", "kits/explore/", "kits/python/",
        ],
    },
    Row {
        tests: &["manual::in_order"],
        needs: &[],
        paths: &[
            "README.md", "crates/strongroom/src/commands/up/", "docs/guides/clients.md",
            "docs/guides/keys-and-sharing.md", "docs/guides/users-and-quorum.md", "docs/start/",
            "*/test_in_order.py",
        ],
    },
    Row {
        tests: &["manual::pictures"],
        needs: &[Debian(crate::docs::TOOLS)],
        paths: &["crates/explore/src/report/html/", "crates/monitor/src/page/", "xtask/docs/"],
    },
    Row {
        tests: &["manual::testing_for_cloudhsm"],
        needs: &[Packages, Debian(&["junit5"])],
        paths: &["docs/guides/testing-for-cloudhsm.md", "kits/java/", "kits/python/", "pkcs11-shim/src/device/cloudhsm/"],
    },
    Row {
        tests: &["manual::twins"],
        needs: &[],
        paths: &["crates/probe/", "crates/twin/", "docs/guides/twins.md"],
    },
    Row {
        tests: &["manual::recipes::Newer", "manual::recipes::Older"],
        needs: &[Conda(OTHER_JDKS), Conda(OTHER_OPENSSLS), Conda(&[OPENSSL_3_5]), Debian13],
        paths: &["docs/guides/clients.md", "docs/guides/openssl.md", "*/test_recipes.py"],
    },
    Row {
        tests: &["manual::servers"],
        needs: &[Debian13],
        paths: &[
            "crates/client/", "crates/os/", "docs/guides/clients.md", "pkcs11-shim/", "*/test_recipes.py",
            "tests/manual/test_servers.py",
        ],
    },
    Row {
        tests: &["packages::kits::rust"],
        needs: &[],
        paths: &["crates/testkit/src/", "docs/guides/rust.md", "kits/rust/", "*/kits.rs"],
    },
    Row {
        tests: &["packages::softhsm"],
        needs: &[Debian(&["crun", "podman", "softhsm2"])],
        paths: &["crates/softhsm-files/", "crates/strongroom/src/commands/softhsm/", "docs/guides/softhsm.md"],
    },
    Row {
        tests: &["packages::systemd_service", "packages::without_systemd_deb"],
        needs: &[Debian(&["systemd-container"])],
        paths: &[
            "crates/strongroom/src/daemon", "docs/guides/backups.md", "packaging/", "tests/packages/",
            "xtask/src/dist/",
        ],
    },
    Row {
        tests: &["windows"],
        needs: &[PythonSuite, WindowsPackage, Wine, Debian(&["junit5", "libbcpkix-java"])],
        paths: &[
            "crates/ksp/", "crates/os/", "kits/jce/build.sh", "kits/jce/pom.xml", "pkcs11-shim/src/abi/",
            "pkcs11-shim/src/handles", "tests/support/wine.py", "tests/windows/", "xtask/release/",
            "xtask/src/dist/windows.rs", "xtask/src/windows/",
        ],
    },
    Row {
        tests: &["workspace::macos"],
        needs: &[MacosPackage],
        paths: &["crates/os/", "kits/python/build_hook.py", "xtask/src/dist/macos.rs"],
    },
];
