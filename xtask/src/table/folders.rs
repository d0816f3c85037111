//! One row for each folder of `tests/`: its tools, and the code that it exercises.

use super::Row;
use crate::conda::OPENSSL_3_5;
use crate::needs::Need::{self, *};

/// The small programs that end-to-end tests of all subjects use.
#[rustfmt::skip]
const BASICS: Need = Debian(&[
    "binutils", "bsdutils", "curl", "iproute2", "jq", "libengine-pkcs11-openssl", "libfaketime",
    "libp11-kit-dev", "mount", "opensc", "openssl", "patch", "procps", "python3", "util-linux",
]);
const ETCD: Need = Debian(&["etcd-server"]);
const NGINX: Need = Debian(&["apache2-utils", "nginx"]);
const SOFTHSM: Need = Debian(&["softhsm2", "sqlite3"]);
const CLIENTS: Need = Debian(&["gnutls-bin", "libnss3-tools", "openssh-client"]);

/// The crates that every end-to-end test exercises. What affects them selects the whole default level.
pub(crate) const CORE: &[&str] = &["crates/daemon-listener/", "crates/node/", "crates/testkit/"];

/// The tests that read the manual, or generate a part of it.
#[rustfmt::skip]
pub(crate) const DOCS: &[&str] = &[
    "manual", "pkcs11::functions::documented", "strongroom strongroom", "strongroom-node peers",
    "strongroom-node tables", "strongroom-client", "workspace::wording",
];

/// A change in one of a row's paths selects its slow tests, too. Where a path is a crate's folder, a change
/// in any crate that it depends on selects those of the default level.
#[rustfmt::skip]
pub(crate) const FOLDERS: &[Row] = &[
    Row {
        tests: &["aws"],
        needs: &[AwsCli, BASICS, Java, NGINX, Python],
        paths: &[
            "crates/aws/", "crates/aws-cloudhsm/", "crates/aws-kms/", "crates/aws-pki/",
            "crates/aws-private-ca/", "crates/daemon-backups/", "crates/daemon/src/",
            "crates/strongroom/src/commands/configure/", "crates/strongroom/src/commands/run",
            "kits/python/src/strongroom/moto_hook.py",
        ],
    },
    Row {
        tests: &["clients"],
        needs: &[BASICS, CLIENTS, Java, NGINX, Python, PythonSuite, Debian(&["openssh-server", "stunnel4"])],
        paths: &["crates/client/", "pkcs11-shim/"],
    },
    Row {
        tests: &["cloudhsm"],
        needs: &[BASICS, Python],
        paths: &[
            "crates/aws-cloudhsm/", "crates/jce/", "crates/node/", "crates/strongroom/src/commands/key/",
            "crates/cluster/src/certificates/", "crates/strongroom/src/cloudhsm_cli/",
            "crates/strongroom/src/commands/cloudhsm/", "crates/strongroom/src/commands/configure/",
            "docs/reference/fidelity.md", "kits/jce/", "pkcs11-shim/", "tests/jce/",
            "tests/pkcs11/mechanisms/",
        ],
    },
    Row {
        tests: &["cluster"],
        needs: &[BASICS, ETCD, Python],
        paths: &[
            "crates/cluster/", "crates/daemon-machines/", "crates/etcd/", "crates/node/",
            "crates/strongroom/", "crates/tls/", "pkcs11-shim/",
        ],
    },
    Row {
        tests: &["command"],
        needs: &[BASICS, Java, Python, SOFTHSM, Debian(&["gnutls-bin", "uidmap"])],
        paths: &["crates/crypto/", "crates/os/", "crates/strongroom/"],
    },
    Row {
        tests: &["explore"],
        needs: &[BASICS, Java, Python],
        paths: &[
            "crates/daemon/src/aws/interceptor/", "crates/explore/", "crates/explore-runner/",
            "crates/faults/", "crates/stacks/", "crates/strongroom/src/args/explore.rs",
            "crates/strongroom/src/commands/explore/", "pkcs11-shim/src/watched.rs",
        ],
    },
    Row {
        tests: &["harness"],
        needs: &[BASICS, Java, NGINX, Python, Debian(&["prometheus"])],
        paths: &[
            "crates/daemon/", "crates/faults/", "crates/monitor/", "crates/strongroom/",
            "docs/guides/faults.md", "docs/guides/metrics.md", "docs/reference/metrics.md",
            "packaging/", "pkcs11-shim/", "tests/clients/java/",
        ],
    },
    Row {
        tests: &["jce"],
        needs: &[BASICS, Jar, Python, Debian(&["junit5", "libbcpkix-java", "libtomcat10-java"])],
        paths: &["crates/jce/", "docs/guides/java-provider.md", "kits/jce/"],
    },
    Row {
        tests: &["kits"],
        needs: &[BASICS, Go, Maven, Python],
        paths: &[
            "Cargo.toml", "crates/strongroom/src/commands/run", "docs/guides/go.md", "docs/guides/junit.md",
            "docs/start/testing.md", "kits/go/", "kits/java/", "kits/jce/", "kits/pom.xml",
            "pkcs11-shim/src/device/", "xtask/src/dist/layout.rs", "xtask/src/install/",
        ],
    },
    Row {
        tests: &["manual"],
        needs: &[BASICS, CLIENTS, ETCD, Java, NGINX, Python, SOFTHSM, Wheels, Debian(&["bubblewrap", "make"])],
        paths: &[
            "*.md", "crates/openssl/", "crates/strongroom/", "docs/", "kits/explore/", "kits/python/",
            "pyproject.toml", "xtask/docs/",
        ],
    },
    Row {
        tests: &["openssl"],
        needs: &[BASICS, NGINX, Python, Conda(&[OPENSSL_3_5])],
        paths: &["crates/openssl/", "crates/reference-pem/"],
    },
    Row {
        tests: &["packages"],
        needs: &[BASICS, Python, Wheels],
        paths: &[
            ".gitattributes", ".github/", "crates/strongroom/src/daemon", "docs/guides/ci.md",
            "docs/guides/containers.md", "docs/guides/kms.md", "kits/python/build_hook.py",
            "packaging/", "pyproject.toml",
            "xtask/release/", "xtask/src/dist/",
        ],
    },
    Row {
        tests: &["pkcs11"],
        needs: &[BASICS, Python, SOFTHSM, Debian(&["valgrind"])],
        paths: &[
            "crates/client/", "crates/crypto/", "crates/model/", "crates/node/", "crates/slhdsa/",
            "pkcs11-shim/",
        ],
    },
    Row {
        tests: &["recovery"],
        needs: &[BASICS, ETCD, Python],
        paths: &[
            "crates/daemon/", "crates/daemon-backups/", "crates/daemon-machines/", "crates/strongroom/",
            "docs/guides/backups.md", "docs/internals/storage.md",
        ],
    },
    Row { tests: &["released"], needs: &[BASICS, Python], paths: &["crates/strongroom/", "pkcs11-shim/"] },
    Row {
        tests: &["sdk"],
        needs: &[BASICS, ETCD, Python],
        paths: &[
            "crates/aws/", "crates/aws-cloudhsm/", "crates/aws-kms/", "crates/aws-private-ca/",
            "crates/daemon-backups/", "crates/daemon-machines/", "crates/etcd/",
        ],
    },
    Row {
        tests: &["seed"],
        needs: &[BASICS, Java, NGINX, Python],
        paths: &["crates/seed/", "crates/strongroom/"],
    },
    Row {
        tests: &["softhsm"],
        needs: &[BASICS, Python, SOFTHSM, Debian(&["gnutls-bin"])],
        paths: &[
            "crates/daemon/src/token", "crates/explore-runner/", "crates/softhsm/", "crates/softhsm-files/",
            "crates/node/src/rules/softhsm.rs", "crates/strongroom/", "pkcs11-shim/",
        ],
    },
    Row {
        tests: &["twin"],
        needs: &[BASICS, Python, PythonSuite, SOFTHSM],
        paths: &[
            "crates/probe/", "crates/strongroom/src/commands/probe/", "crates/strongroom/src/config/twin.rs",
            "crates/twin/", "pkcs11-shim/", "tests/cloudhsm/",
        ],
    },
    Row { tests: &["windows"], needs: &[BASICS, Python], paths: &["tests/support/wine.py"] },
    Row {
        tests: &["workspace"],
        needs: &[BASICS],
        paths: &[".gitignore", "LICENSE", "clippy.toml", "fuzz/", "rustfmt.toml"],
    },
    // The crates whose own tests start other programs.
    Row {
        tests: &[
            "strongroom", "strongroom-cluster", "strongroom-crypto", "strongroom-pkcs11",
            "strongroom-softhsm-files", "strongroom-store",
        ],
        needs: &[BASICS, Debian(&["fish", "openssh-client", "sqlite3", "zsh"])],
        paths: &[],
    },
];
