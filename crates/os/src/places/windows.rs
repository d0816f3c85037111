//! Places on Windows.

use std::env;
use std::path::PathBuf;

use super::variable;

pub(super) const TEMPORARY_VARIABLE: &str = "TMP";

pub(super) fn data_folder() -> PathBuf {
    local_data().unwrap_or_else(program_data)
}

pub(super) fn state_folder() -> Option<PathBuf> {
    // `strongroom` is the home directory, which only a daemon or `up` should create.
    Some(local_data()?.join("strongroom-state"))
}

pub(super) fn cloudhsm_logs() -> PathBuf {
    program_data().join(r"Amazon\CloudHSM")
}

pub(super) fn softhsm_configs() -> (Option<PathBuf>, Vec<PathBuf>) {
    let installed = PathBuf::from(r"C:\SoftHSM2\etc\softhsm2.conf");
    let of_user = env::home_dir().map(|home| home.join("softhsm2.conf"));
    (of_user, vec![installed])
}

/// Returns the user's folder for data that stays on this machine. Test runners such as tox remove its
/// variable.
fn local_data() -> Option<PathBuf> {
    variable("LOCALAPPDATA").or_else(|| Some(env::home_dir()?.join(r"AppData\Local")))
}

fn program_data() -> PathBuf {
    variable("ProgramData").unwrap_or_else(|| r"C:\ProgramData".into())
}
