//! The well-known paths on Linux and macOS.

use std::env;
use std::path::{Path, PathBuf};

use super::path_variable;

pub(super) const TEMPORARY_VARIABLE: &str = "TMPDIR";
const SYSTEM_DATA_DIRECTORY: &str = "/var/lib";
/// SoftHSM's system-wide configuration files, as listed in softhsm2.conf(5).
const SOFTHSM_CONFIGS: [&str; 2] = ["/etc/softhsm/softhsm2.conf", "/etc/softhsm2.conf"];
/// SoftHSM's per-user configuration file, relative to `$HOME`.
pub(super) const SOFTHSM_USER_CONFIG: &str = ".config/softhsm2/softhsm2.conf";

pub(super) fn data_directory() -> PathBuf {
    let user_data =
        path_variable("XDG_DATA_HOME").or_else(|| Some(path_variable("HOME")?.join(".local/share")));

    match user_data {
        Some(directory) if !rustix::process::geteuid().is_root() => directory,
        _ => SYSTEM_DATA_DIRECTORY.into(),
    }
}

pub(super) fn state_directory() -> Option<PathBuf> {
    let user_state = match path_variable("XDG_STATE_HOME") {
        Some(directory) => directory,
        None => Path::new(&env::var_os("HOME")?).join(".local/state"),
    };
    Some(user_state.join("strongroom"))
}

pub(super) fn cloudhsm_logs() -> PathBuf {
    "/opt/cloudhsm/run".into()
}

pub(super) fn softhsm_configs() -> (Option<PathBuf>, Vec<PathBuf>) {
    // A setuid program must not trust `$HOME`, which its caller controls.
    let user_config = match path_variable("HOME") {
        Some(home) if !crate::application::is_privileged() => Some(home.join(SOFTHSM_USER_CONFIG)),
        _ => None,
    };
    (user_config, SOFTHSM_CONFIGS.map(PathBuf::from).into())
}
