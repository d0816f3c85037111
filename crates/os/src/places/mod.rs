//! Where the daemon and the command keep their files, and where they find others.

pub mod client;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

use std::env;
use std::env::consts::{DLL_PREFIX, DLL_SUFFIX, EXE_SUFFIX};
use std::path::{Path, PathBuf};

#[cfg(unix)]
use self::unix as system;
#[cfg(windows)]
use self::windows as system;

/// The variable that names the folder for temporary files.
pub const TEMPORARY_VARIABLE: &str = system::TEMPORARY_VARIABLE;
/// The file with the CAs that the system trusts, where programs must read that themselves. Asking macOS would
/// need Apple's SDK to link.
pub const SYSTEM_CA_FILE: Option<&str> =
    if cfg!(target_os = "macos") { Some("/etc/ssl/cert.pem") } else { None };

/// Returns the home directory for which nobody has chosen a place: `/var/lib/strongroom` for root, else
/// `strongroom` in `$XDG_DATA_HOME` or `~/.local/share`. On Windows it's `strongroom` in `%LOCALAPPDATA%`.
pub fn default_home() -> PathBuf {
    system::data_folder().join("strongroom")
}

/// Returns the folder for the user's history of commands: `strongroom` in `$XDG_STATE_HOME` or
/// `~/.local/state`. On Windows it's `strongroom-state` in `%LOCALAPPDATA%`.
pub fn state_folder() -> Option<PathBuf> {
    system::state_folder()
}

/// Returns the folder of the logs that AWS CloudHSM's configuration files name.
pub fn cloudhsm_logs() -> PathBuf {
    system::cloudhsm_logs()
}

/// Returns the user's own configuration of SoftHSM, and those of its usual builds. There is at least one.
pub fn softhsm_configs() -> (Option<PathBuf>, Vec<PathBuf>) {
    system::softhsm_configs()
}

/// Returns the name of a shared library's file: `libNAME.so`, `libNAME.dylib` or `NAME.dll`.
pub fn library_file(name: &str) -> String {
    format!("{DLL_PREFIX}{name}{DLL_SUFFIX}")
}

/// Returns the name by which a program is called: that of its file, on Windows in lower case and without
/// `.exe`.
pub fn program_name(path: &Path) -> Option<String> {
    let name = path.file_name()?.to_str()?;
    let name = if cfg!(windows) { name.to_ascii_lowercase() } else { name.to_owned() };
    Some(name.strip_suffix(EXE_SUFFIX).unwrap_or(&name).to_owned())
}

/// Returns whether two names in ASCII can mean the same file. Windows and macOS usually ignore case.
pub fn is_same_name(one: &str, other: &str) -> bool {
    if crate::is_portable() { one.eq_ignore_ascii_case(other) } else { one == other }
}

/// Returns whether a name without a dot means a device in every folder, as `nul` and `com1` do on Windows.
pub fn is_device_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let is_port =
        matches!(name.as_bytes(), [b'c', b'o', b'm', b'1'..=b'9'] | [b'l', b'p', b't', b'1'..=b'9']);
    cfg!(windows) && (is_port || ["aux", "con", "nul", "prn"].contains(&name.as_str()))
}

fn variable(name: &str) -> Option<PathBuf> {
    env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from)
}

/// Returns the `softhsm2.conf` of the user who has run `sudo`, on Linux.
pub fn softhsm_config_of_sudo_user() -> Option<PathBuf> {
    #[cfg(target_os = "linux")]
    {
        let id = nix::unistd::Uid::from_raw(env::var("SUDO_UID").ok()?.parse().ok()?);
        Some(nix::unistd::User::from_uid(id).ok()??.dir.join(system::SOFTHSM_USER_CONFIG))
    }
    #[cfg(not(target_os = "linux"))]
    None
}

/// A folder in memory in which all users of Linux can create files.
pub const SHARED_MEMORY: &str = "/dev/shm";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn program_name_has_no_folder_and_no_suffix() {
        let file = format!("bin/configure-jce{EXE_SUFFIX}");
        assert_eq!(program_name(Path::new(&file)).unwrap(), "configure-jce");
        assert_eq!(program_name(Path::new("configure-jce.old")).unwrap(), "configure-jce.old");
    }

    #[test]
    fn only_windows_has_names_of_devices() {
        assert_eq!(
            ["NUL", "com1", "com10", "console"].map(is_device_name),
            [cfg!(windows), cfg!(windows), false, false]
        );
    }

    #[test]
    fn only_linux_distinguishes_names_by_case() {
        assert_eq!(is_same_name("test", "Test"), crate::is_portable());
        assert!(is_same_name("test", "test") && !is_same_name("test", "tests"));
    }

    #[test]
    fn history_is_outside_the_home_directory() {
        assert!(state_folder().is_none_or(|state| !state.starts_with(default_home())));
    }
}
