//! The module, the libraries for OpenSSL and Java, and their clients.

use super::{BASICS, JAVA, NGINX, SOFTHSM, SSH};
use crate::conda::{OPENSSL_3_5, OTHER_JDKS, OTHER_OPENSSLS};
use crate::needs::Need::*;
use crate::table::{Group, Level};

#[rustfmt::skip]
pub(super) const GROUPS: &[Group] = &[
    // The module.
    Group {
        subject: "module", level: Level::Default,
        tests: &[
            "pkcs11::bad_input", "pkcs11::drawn_iv", "pkcs11::exit", "pkcs11::fork", "pkcs11::functions",
            "pkcs11::key_limits", "pkcs11::mechanisms", "pkcs11::profile_at_init", "pkcs11::profiles",
            "pkcs11::quantum", "pkcs11::shared_memory", "pkcs11::threads", "pkcs11::unique_ids",
            "pkcs11::narrow_handles", "pkcs11::vendor_limits", "pkcs11::vendor_templates",
            "pkcs11::wycheproof",
        ],
        needs: &[BASICS, Python, SOFTHSM, Debian(&["valgrind"])],
        paths: &["crates/slhdsa/", "pkcs11-shim/"],
    },
    Group {
        subject: "module", level: Level::Default,
        tests: &[
            "cluster::failover", "cluster::restart", "cluster::secrecy", "harness::calls", "harness::plans",
            "harness::recordings", "released", "twin::profiles", "twin::twins", "workspace::fuzz",
        ],
        needs: &[],
        paths: &["pkcs11-shim/"],
    },
    Group {
        subject: "module", level: Level::Slow("all sizes of RSA, DSA and wrapping keys, hash-based signatures, and 20 MiB"),
        tests: &[
            "pkcs11::mechanisms::dsa_signs", "pkcs11::mechanisms::imported_keys",
            "pkcs11::mechanisms::keys_are_wrapped", "pkcs11::mechanisms::mechanism_list",
            "pkcs11::mechanisms::rsa_encrypts", "pkcs11::mechanisms::rsa_signs",
            "pkcs11::mechanisms::twenty_mebibytes", "pkcs11::quantum::hash_based",
            "pkcs11::quantum::slh_dsa_signs", "pkcs11::wycheproof::post_quantum::ml_dsa_signatures_are_made",
        ],
        needs: &[],
        paths: &["crates/crypto/src/", "crates/model/src/mechanism/"],
    },
    Group {
        subject: "module", level: Level::Slow("valgrind, 64 threads, many session keys, and all templates of vendors"),
        tests: &[
            "pkcs11::functions::client::a_client_under_valgrind", "pkcs11::narrow_handles::short_lived",
            "pkcs11::threads::sixty_four_threads", "pkcs11::vendor_templates::every_cell",
        ],
        needs: &[],
        paths: &["crates/client/src/", "crates/node/src/rules/"],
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
        needs: &[BASICS, JAVA, NGINX, Python, SSH, Debian(&["gnutls-bin", "libnss3-tools", "stunnel4"])],
        paths: &["pkcs11-shim/"],
    },
    Group {
        subject: "clients", level: Level::Slow("NGINX under load, Java's tools and servers, and ssh-agent"),
        tests: &[
            "clients::java::a_tls_server", "clients::java::fifty_threads", "clients::java::jarsigner_signs",
            "clients::java::keytool_brings", "clients::java::keytool_generates",
            "clients::nginx::handshakes_go_on_after", "clients::nginx::reloads_under_load",
            "clients::nginx::two_workers_make", "clients::openssh::ssh_agent_keeps",
            "clients::python::pykcs11::encrypts",
        ],
        needs: &[],
        paths: &["crates/client/src/"],
    },
    Group {
        subject: "clients", level: Level::Slow("a client in Node"),
        tests: &["clients::graphene"],
        needs: &[Node],
        paths: &[],
    },
    Group {
        subject: "clients", level: Level::Default,
        tests: &["clients::suites"],
        needs: &[BASICS, Python, PythonSuite],
        paths: &["pkcs11-shim/"],
    },
    Group {
        subject: "clients", level: Level::Larger("the new DH group in the test suite of python-pkcs11"),
        tests: &["clients::suites::python_pkcs11"],
        needs: &[],
        paths: &["crates/crypto/src/dh", "tests/clients/suites/"],
    },
    Group {
        subject: "clients", level: Level::Full("the test suite of the crate cryptoki, which has to be compiled"),
        tests: &["clients::suites::cryptoki"],
        needs: &[RustSuite],
        paths: &["pkcs11-shim/src/abi/", "tests/clients/suites/mod.rs", "xtask/src/suites.rs"],
    },
    Group {
        subject: "softhsm", level: Level::Default,
        tests: &["command::softhsm_import", "workspace::fuzz"],
        needs: &[BASICS, SOFTHSM],
        paths: &["crates/softhsm/", "crates/softhsm-files/", "crates/strongroom/src/commands/import/"],
    },
    Group {
        subject: "softhsm", level: Level::Default,
        tests: &["softhsm"],
        needs: &[BASICS, Python, SOFTHSM, Debian(&["gnutls-bin"])],
        paths: &[
            "crates/client/src/token_daemon.rs", "crates/daemon/src/token_", "crates/os/src/on_demand/",
            "crates/softhsm/", "crates/softhsm-files/", "crates/store/src/file_store/",
            "crates/explore-runner/",
            "crates/strongroom/src/commands/explore/", "crates/strongroom/src/commands/import/",
            "crates/strongroom/src/commands/softhsm/", "pkcs11-shim/",
            "tests/softhsm/",
        ],
    },
    Group {
        subject: "softhsm", level: Level::Slow("SoftHSM's place under `explore`, with other users, and with killed daemons"),
        tests: &["softhsm::daemons::Kills", "softhsm::harness::Explore", "softhsm::root"],
        needs: &[],
        paths: &["crates/strongroom/src/commands/run"],
    },
    // OpenSSL.
    Group {
        subject: "openssl", level: Level::Default,
        tests: &["openssl", "clients::libp11", "strongroom-reference-pem", "manual::applications"],
        needs: &[BASICS, NGINX, Python, Conda(&[OPENSSL_3_5])],
        paths: &["crates/openssl/", "crates/reference-pem/", "tests/openssl/"],
    },
    Group {
        subject: "openssl", level: Level::Slow("NGINX under load, Apache, HAProxy, stunnel and Node"),
        tests: &["openssl::clients", "openssl::nginx", "openssl::servers"],
        needs: &[Node, Debian(&["apache2-bin", "haproxy", "stunnel4"])],
        paths: &[],
    },
    Group {
        subject: "openssl", level: Level::Slow("key files, and software keys beside the provider"),
        tests: &["openssl::key_files", "openssl::software_keys"],
        needs: &[],
        paths: &[],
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
        tests: &["jce::tools"],
        needs: &[],
        paths: &["docs/guides/java-provider.md"],
    },
    Group {
        subject: "jce", level: Level::Slow("keytool, jarsigner, Tomcat and Bouncy Castle"),
        tests: &["jce::tools"],
        needs: &[],
        paths: &[],
    },
    Group {
        subject: "jce", level: Level::Slow("logins, the JVM's exit, and Wycheproof"),
        tests: &["jce::clusters", "jce::process", "jce::vectors"],
        needs: &[],
        paths: &[],
    },
    Group {
        subject: "jce", level: Level::Larger("Java 8, 11, 21 and 25"),
        tests: &["jce::process", "jce::services", "jce::clusters"],
        needs: &[Conda(OTHER_JDKS)],
        paths: &["crates/jce/", "kits/jce/", "tests/jce/"],
    },
    Group {
        subject: "jce", level: Level::Larger("all files of Wycheproof"),
        tests: &["jce::vectors"],
        needs: &[],
        paths: &["tests/jce/vectors", "tests/jce/test_vectors.py"],
    },
    Group {
        subject: "jce", level: Level::Full("the collection of dropped providers, which needs Java 25"),
        tests: &["jce::dropped"],
        needs: &[Conda(OTHER_JDKS)],
        paths: &["crates/jce/", "kits/jce/", "tests/jce/"],
    },
];
