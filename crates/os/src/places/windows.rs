//! The well-known paths on Windows.

use std::env;
use std::path::PathBuf;

use super::path_variable;

pub(super) const TEMPORARY_VARIABLE: &str = "TMP";

pub(super) fn data_directory() -> PathBuf {
    local_data().unwrap_or_else(program_data)
}

pub(super) fn state_directory() -> Option<PathBuf> {
    // The name differs from the one on Unix, because here `strongroom` is the default data directory, which
    // only a daemon or `strongroom up` should create.
    Some(local_data()?.join("strongroom-state"))
}

pub(super) fn cloudhsm_logs() -> PathBuf {
    program_data().join(r"Amazon\CloudHSM")
}

pub(super) fn softhsm_configs() -> (Option<PathBuf>, Vec<PathBuf>) {
    let system_config = PathBuf::from(r"C:\SoftHSM2\etc\softhsm2.conf");
    let user_config = env::home_dir().map(|home| home.join("softhsm2.conf"));
    (user_config, vec![system_config])
}

/// Returns the user's directory for non-roaming data. There is a fallback because test runners such as tox
/// remove `LOCALAPPDATA` from the environment.
fn local_data() -> Option<PathBuf> {
    path_variable("LOCALAPPDATA").or_else(|| Some(env::home_dir()?.join(r"AppData\Local")))
}

fn program_data() -> PathBuf {
    path_variable("ProgramData").unwrap_or_else(|| r"C:\ProgramData".into())
}
