//! The paths of AWS CloudHSM's client at which `cloudhsm on` installs Strongroom.
//!
//! Programs and libraries are symbolic links into [`OWN_DIRECTORY`]. So if an AWS package is installed later,
//! it replaces individual links, and never overwrites a file that other paths share.

use std::env::consts::ARCH;
use std::fs;
use std::path::{Path, PathBuf};

use crate::cloudhsm_cli;
use crate::commands::Tool;

/// The directory of AWS's client.
pub(super) const ROOT: &str = "/opt/cloudhsm";
/// The directory with Strongroom's own files, to which the links point.
pub(super) const OWN_DIRECTORY: &str = "/opt/cloudhsm/strongroom";
/// The directories in which Strongroom's system packages install the command and the libraries.
pub(super) const PACKAGE_DIRECTORIES: [&str; 2] = ["/usr/bin", "/usr/lib/strongroom"];

/// The file name of AWS's PKCS#11 module. Strongroom's module reads AWS's configuration file when it's loaded
/// under this name. Some programs resolve links before they load a module, so the file in [`OWN_DIRECTORY`]
/// has the same name.
pub(super) const MODULE: &str = "libcloudhsm_pkcs11.so";
/// The file name of this program.
pub(super) const COMMAND: &str = "strongroom";
/// The file name of the library that is both the OpenSSL engine and the OpenSSL provider.
pub(super) const OPENSSL: &str = "libstrongroom_openssl.so";
/// The file name of the Java provider.
pub(super) const JAR: &str = "strongroom-jce.jar";
/// The names of the files in [`OWN_DIRECTORY`].
pub(super) const COPIES: [&str; 4] = [MODULE, COMMAND, OPENSSL, JAR];

/// The programs in `bin/`, all of which are links to the `strongroom` command.
pub(super) const PROGRAMS: [&str; 6] = [
    cloudhsm_cli::NAME,
    Tool::CLI.name,
    "configure-dyn",
    "configure-jce",
    "configure-openssl-provider",
    Tool::PKCS11.name,
];
/// The configure tools for which `cloudhsm on` creates a configuration file. The libraries for OpenSSL and
/// Java get no such file, because they would read it instead of `client.toml`.
pub(super) const TOOLS_WITH_CONFIG_FILE: [Tool; 2] = [Tool::CLI, Tool::PKCS11];

const ENGINE: &str = "lib/libcloudhsm_openssl_engine.so";
const PROVIDER: &str = "lib/libcloudhsm_openssl_provider.so";
/// The paths of AWS's libraries for OpenSSL, relative to [`ROOT`].
pub(super) const OPENSSL_LIBRARIES: [&str; 3] = [ENGINE, PROVIDER, "lib/libcloudhsm_openssl.so"];

/// A symbolic link.
pub(super) struct Link {
    pub(super) path: PathBuf,
    pub(super) target: PathBuf,
}

/// Returns the absolute form of a path that is relative to [`ROOT`].
pub(super) fn aws_path(path: &str) -> PathBuf {
    Path::new(ROOT).join(path)
}

/// Returns the path of a file in [`OWN_DIRECTORY`].
pub(super) fn own_path(name: &str) -> PathBuf {
    Path::new(OWN_DIRECTORY).join(name)
}

/// Returns the links through which OpenSSL finds the engine and the provider named `cloudhsm`.
///
/// The links point to AWS's paths, not directly to Strongroom's files. So if an AWS package is installed
/// later, OpenSSL switches to AWS's library at the same time as the matching configure tool is replaced.
pub(super) fn openssl_links() -> [Link; 4] {
    let libraries = system_library_directory();
    [
        Link { path: libraries.join("engines-3/cloudhsm.so"), target: aws_path(ENGINE) },
        Link { path: libraries.join("engines-1.1/cloudhsm.so"), target: aws_path(ENGINE) },
        Link { path: libraries.join("ossl-modules/cloudhsm.so"), target: aws_path(PROVIDER) },
        // AWS's guide tests the provider with `-provider-path /opt/cloudhsm/lib -provider cloudhsm`, for
        // which OpenSSL needs this file name.
        Link { path: aws_path("lib/cloudhsm.so"), target: aws_path(PROVIDER) },
    ]
}

/// Returns the directory of the C library, which also contains OpenSSL's directories for engines and
/// providers. Distributions use either Red Hat's location or Debian's.
fn system_library_directory() -> PathBuf {
    if Path::new("/usr/lib64/libc.so.6").exists() {
        PathBuf::from("/usr/lib64")
    } else {
        PathBuf::from(format!("/usr/lib/{ARCH}-linux-gnu"))
    }
}

/// Returns the paths that match `/opt/cloudhsm/java/cloudhsm-*.jar`.
pub(super) fn existing_jars() -> Vec<PathBuf> {
    let mut jars = list_directory(&aws_path("java"));
    jars.retain(|path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with("cloudhsm-") && name.ends_with(".jar")
    });
    jars
}

/// Returns the paths in a directory, sorted. A missing or unreadable directory counts as empty.
pub(super) fn list_directory(directory: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(directory) else { return Vec::new() };

    let mut paths: Vec<_> = entries.flatten().map(|entry| entry.path()).collect();
    paths.sort();
    paths
}
