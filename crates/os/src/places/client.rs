//! The paths at which the client libraries look for their configuration.

use std::path::PathBuf;

#[cfg(unix)]
macro_rules! cloudhsm_file {
    ($name:literal) => {
        concat!("/opt/cloudhsm/etc/", $name)
    };
}

#[cfg(windows)]
macro_rules! cloudhsm_file {
    ($name:literal) => {
        concat!(r"C:\ProgramData\Amazon\CloudHSM\data\", $name)
    };
}

/// The configuration file of AWS CloudHSM's PKCS#11 library.
pub const CLOUDHSM_FILE: &str = cloudhsm_file!("cloudhsm-pkcs11.cfg");
/// The configuration file of AWS CloudHSM's command-line tool, `cloudhsm-cli`.
pub const CLOUDHSM_CLI_FILE: &str = cloudhsm_file!("cloudhsm-cli.cfg");
/// The configuration file of AWS CloudHSM's OpenSSL engine.
pub const CLOUDHSM_ENGINE_FILE: &str = cloudhsm_file!("cloudhsm-dyn.cfg");
/// The configuration file of AWS CloudHSM's OpenSSL provider.
pub const CLOUDHSM_PROVIDER_FILE: &str = cloudhsm_file!("cloudhsm-openssl-provider.cfg");
/// The configuration file of AWS CloudHSM's JCE provider.
pub const CLOUDHSM_JCE_FILE: &str = cloudhsm_file!("cloudhsm-jce.cfg");
/// The configuration file of AWS CloudHSM's key storage provider.
pub const CLOUDHSM_KSP_FILE: &str = cloudhsm_file!("cloudhsm-ksp.cfg");
/// The certificates that come with AWS CloudHSM's client.
pub const CLOUDHSM_CERTIFICATES: [&str; 2] = [cloudhsm_file!("ssl-client.crt"), cloudhsm_file!("client.crt")];

/// Strongroom's system-wide configuration and data directories. Windows has none, because any user could
/// create such a directory and put a configuration into it.
pub const SYSTEM_DIRECTORIES: &[&str] =
    if cfg!(windows) { &[] } else { &["/etc/strongroom", "/var/lib/strongroom"] };

/// Returns Strongroom's per-user directories: first the configuration directory, then the default for the
/// daemon's data directory. `variable` looks up an environment variable that contains a path.
pub fn user_directories(variable: impl Fn(&str) -> Option<PathBuf>) -> Vec<PathBuf> {
    let xdg_directory = |name, default| variable(name).or_else(|| Some(variable("HOME")?.join(default)));

    let bases = if cfg!(windows) {
        [variable("APPDATA"), variable("LOCALAPPDATA")]
    } else {
        [xdg_directory("XDG_CONFIG_HOME", ".config"), xdg_directory("XDG_DATA_HOME", ".local/share")]
    };
    bases.into_iter().flatten().map(|base| base.join("strongroom")).collect()
}

/// Returns the `System32` directory, from which Windows loads key storage providers. Returns `None` on other
/// systems.
pub fn key_storage_directory() -> Option<PathBuf> {
    if !cfg!(windows) {
        return None;
    }
    let system_root = std::env::var_os("SystemRoot").map_or_else(|| r"C:\Windows".into(), PathBuf::from);
    Some(system_root.join("System32"))
}
