//! The paths of AWS's client that `on` takes. Programs and libraries are links into one directory of ours,
//! so a later package of AWS replaces a link, and never writes into a file that others share.

use std::env::consts::ARCH;
use std::fs;
use std::path::{Path, PathBuf};

use crate::cloudhsm_cli;
use crate::commands::Tool;

pub(super) const ROOT: &str = "/opt/cloudhsm";
pub(super) const OWN_DIRECTORY: &str = "/opt/cloudhsm/strongroom";
/// Where Strongroom's own packages have their files.
pub(super) const PACKAGE_DIRECTORIES: [&str; 2] = ["/usr/bin", "/usr/lib/strongroom"];

/// The module reads AWS's file by this name, so its copy has it for programs that resolve links.
pub(super) const MODULE: &str = "libcloudhsm_pkcs11.so";
pub(super) const COMMAND: &str = "strongroom";
pub(super) const OPENSSL: &str = "libstrongroom_openssl.so";
pub(super) const JAR: &str = "strongroom-jce.jar";
/// The files in [`OWN_DIRECTORY`].
pub(super) const COPIES: [&str; 4] = [MODULE, COMMAND, OPENSSL, JAR];

pub(super) const PROGRAMS: [&str; 6] = [
    cloudhsm_cli::NAME,
    Tool::CLI.name,
    "configure-dyn",
    "configure-jce",
    "configure-openssl-provider",
    Tool::PKCS11.name,
];
/// The tools whose files exist from the start. The libraries for OpenSSL and Java would prefer theirs to a
/// `client.toml`.
pub(super) const TOOLS_WITH_FILE: [Tool; 2] = [Tool::CLI, Tool::PKCS11];

const ENGINE: &str = "lib/libcloudhsm_openssl_engine.so";
const PROVIDER: &str = "lib/libcloudhsm_openssl_provider.so";
pub(super) const OPENSSL_LIBRARIES: [&str; 3] = [ENGINE, PROVIDER, "lib/libcloudhsm_openssl.so"];

/// Returns a path below [`ROOT`].
pub(super) fn at(path: &str) -> PathBuf {
    Path::new(ROOT).join(path)
}

/// Returns the path of a file in [`OWN_DIRECTORY`].
pub(super) fn own(name: &str) -> PathBuf {
    Path::new(OWN_DIRECTORY).join(name)
}

/// Returns the targets and the links by which OpenSSL finds `cloudhsm`. They lead to AWS's names, so a later
/// package of AWS replaces the library together with its tool.
pub(super) fn openssl_links() -> [(PathBuf, PathBuf); 4] {
    // OpenSSL's directories are beside the C library.
    let is_like_red_hat = Path::new("/usr/lib64/libc.so.6").exists();
    let system = PathBuf::from(if is_like_red_hat {
        "/usr/lib64".to_owned()
    } else {
        format!("/usr/lib/{ARCH}-linux-gnu")
    });
    [
        (at(ENGINE), system.join("engines-3/cloudhsm.so")),
        (at(ENGINE), system.join("engines-1.1/cloudhsm.so")),
        (at(PROVIDER), system.join("ossl-modules/cloudhsm.so")),
        // AWS's guide checks the provider with `-provider-path /opt/cloudhsm/lib -provider cloudhsm`.
        (at(PROVIDER), at("lib/cloudhsm.so")),
    ]
}

/// Returns the existing jars with AWS's names.
pub(super) fn jars() -> Vec<PathBuf> {
    let mut jars = entries(&at("java"));
    jars.retain(|path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with("cloudhsm-") && name.ends_with(".jar")
    });
    jars
}

/// Returns the sorted paths in a directory, which needn't exist.
pub(super) fn entries(directory: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> =
        fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
    paths.sort();
    paths
}
