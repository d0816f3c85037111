//! How to tell that a tool is there, wherever it came from. Tools have the names of Debian's packages.

/// The compiler of etcd's protocol, with the definitions that it imports.
pub(crate) const PROTOC: &str = "protobuf-compiler libprotobuf-dev";
/// A script that prints a Python which can make the tests' environments: 3.15, or else the system's. It
/// resolves links, because tests also start that Python as other users, who may be unable to read the
/// directory of a version manager.
pub(crate) const FIND_PYTHON: &str = "for python in python3.15 /usr/bin/python3 python3; do \
    $python -c 'import ensurepip, os, sys, tomllib; print(os.path.realpath(sys.executable))' && exit; done; false";

/// The packages that are unpacked and never installed, with their programs. Installing most of them would
/// start a service.
const UNPACKED: &[(&str, &str)] = &[
    ("docker-registry", "docker-registry"),
    ("etcd-client", "etcdctl"),
    ("etcd-server", "etcd"),
    ("haproxy", "haproxy"),
    ("nginx", "nginx"),
    ("opencryptoki", "pkcsslotd"),
    ("openssh-server", "sshd"),
    ("openssl", "openssl"),
    ("prometheus", "prometheus promtool"),
    (PROTOC, "protoc"),
    ("stunnel4", "stunnel4"),
    ("tpm2-abrmd", "tpm2-abrmd"),
];

/// Scripts that succeed if a package's content is there. `has` takes programs and absolute paths.
const PROBES: &[(&str, &str)] = &[
    ("apache2-utils", "has ab htpasswd"),
    ("awscli", "aws --version"),
    ("binutils", "has nm objcopy readelf"),
    ("bsdutils", "has script"),
    ("bubblewrap", "has bwrap"),
    ("chromium-driver", "has chromedriver"),
    ("gnutls-bin", "has p11tool certtool"),
    ("golang-go", "has go gofmt"),
    ("iproute2", "has ip ss"),
    ("junit5", "has /usr/share/java/junit-platform-console-standalone.jar"),
    ("libbcpkix-java", "has /usr/share/java/bcpkix.jar"),
    ("libengine-pkcs11-openssl", "openssl engine pkcs11"),
    ("libfaketime", "has /usr/lib/*/faketime/libfaketimeMT.so.1"),
    ("libnss3-tools", "has certutil modutil pk12util"),
    ("libp11-kit-dev", "has /usr/include/p11-kit-1/p11-kit/pkcs11.h"),
    ("maven", "has mvn"),
    (crate::windows::toolchain::MINGW, "has x86_64-w64-mingw32-gcc"),
    ("opensc", "has pkcs11-tool"),
    ("openssh-client", "has ssh ssh-agent ssh-keygen"),
    ("procps", "has ps pgrep"),
    (PROTOC, r#""${PROTOC:-protoc}" -o /dev/null google/protobuf/descriptor.proto"#),
    ("python3-venv", FIND_PYTHON),
    ("softhsm2", "has softhsm2-util /usr/lib/softhsm/libsofthsm2.so"),
    ("uidmap", r#"[ "$(id -u)" = 0 ] || has newuidmap"#),
    ("util-linux", "has nsenter setpriv unshare"),
];

const HAS: &str = r#"has() { for one; do case $one in /*) [ -e "$one" ] ;; *) command -v "$one" ;; esac || return; done; }"#;

/// Fedora's names for Go and for the packages that are unpacked, where they differ.
const FEDORA: &[(&str, &str)] = &[
    ("etcd-client", "etcd"),
    ("etcd-server", "etcd"),
    ("golang-go", "golang"),
    ("libengine-pkcs11-openssl", "openssl-pkcs11"),
    (PROTOC, "protobuf-compiler protobuf-devel"),
];

/// Returns a script that succeeds if a tool is there.
pub(super) fn probe(package: &str) -> String {
    if let Some(probe) = look_up(PROBES, package) {
        return format!("{HAS}; {probe}");
    }
    if let Some(programs) = unpacked_programs(package) {
        return format!("{HAS}; has {programs}");
    }
    format!("command -v {package} || dpkg-query -W -f '${{db:Status-Status}}' {package} | grep -x installed")
}

/// Returns the programs of a package that must not be installed.
pub(super) fn unpacked_programs(package: &str) -> Option<&'static str> {
    look_up(UNPACKED, package)
}

pub(super) fn in_fedora(package: &str) -> &str {
    look_up(FEDORA, package).unwrap_or(package)
}

fn look_up(table: &[(&str, &'static str)], package: &str) -> Option<&'static str> {
    table.iter().find(|(name, _)| *name == package).map(|(_, value)| *value)
}
