//! Places on Linux and macOS.

use std::env;
use std::path::{Path, PathBuf};

use super::variable;

pub(super) const TEMPORARY_VARIABLE: &str = "TMPDIR";
const SYSTEM_DATA: &str = "/var/lib";
/// The system's files in softhsm2.conf(5).
const SOFTHSM_CONFIGS: [&str; 2] = ["/etc/softhsm/softhsm2.conf", "/etc/softhsm2.conf"];
/// A user's own file, below the home directory.
pub(super) const SOFTHSM_USER_CONFIG: &str = ".config/softhsm2/softhsm2.conf";

pub(super) fn data_folder() -> PathBuf {
    let own = variable("XDG_DATA_HOME").or_else(|| Some(variable("HOME")?.join(".local/share")));
    own.filter(|_| !rustix::process::geteuid().is_root()).unwrap_or_else(|| SYSTEM_DATA.into())
}

pub(super) fn state_folder() -> Option<PathBuf> {
    let state =
        variable("XDG_STATE_HOME").or_else(|| Some(Path::new(&env::var_os("HOME")?).join(".local/state")));
    Some(state?.join("strongroom"))
}

pub(super) fn cloudhsm_logs() -> PathBuf {
    "/opt/cloudhsm/run".into()
}

pub(super) fn softhsm_configs() -> (Option<PathBuf>, Vec<PathBuf>) {
    let of_user = variable("HOME")
        .filter(|_| !crate::application::is_privileged())
        .map(|home| home.join(SOFTHSM_USER_CONFIG));
    (of_user, SOFTHSM_CONFIGS.map(PathBuf::from).into())
}
