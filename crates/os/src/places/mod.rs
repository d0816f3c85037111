//! Well-known paths: where the daemon and the `strongroom` command keep their files, and where they find the
//! files of other software.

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

/// The environment variable that names the directory for temporary files.
pub const TEMPORARY_VARIABLE: &str = system::TEMPORARY_VARIABLE;
/// The file with the system's trusted CAs, on systems where Strongroom must read the file itself. That is the
/// case on macOS, because code that queries the system's trust store can only be linked with Apple's SDK.
pub const SYSTEM_CA_FILE: Option<&str> =
    if cfg!(target_os = "macos") { Some("/etc/ssl/cert.pem") } else { None };
/// On Linux, a memory-backed directory in which all users can create files.
pub const SHARED_MEMORY: &str = "/dev/shm";

/// Returns the default for the daemon's data directory: `/var/lib/strongroom` for root, and otherwise
/// `strongroom` in `$XDG_DATA_HOME` or `~/.local/share`. On Windows it's `strongroom` in `%LOCALAPPDATA%`.
pub fn default_home() -> PathBuf {
    system::data_directory().join("strongroom")
}

/// Returns the directory for the user's command history: `strongroom` in `$XDG_STATE_HOME` or
/// `~/.local/state`. On Windows it's `strongroom-state` in `%LOCALAPPDATA%`.
pub fn state_directory() -> Option<PathBuf> {
    system::state_directory()
}

/// Returns the log directory that AWS CloudHSM's configuration files specify.
pub fn cloudhsm_logs() -> PathBuf {
    system::cloudhsm_logs()
}

/// Returns where SoftHSM looks for its configuration: the path of the user's own file, and the system-wide
/// paths that common builds of SoftHSM use. There is at least one system-wide path.
pub fn softhsm_configs() -> (Option<PathBuf>, Vec<PathBuf>) {
    system::softhsm_configs()
}

/// Returns the path of the `softhsm2.conf` of the user who ran `sudo`. Returns `None` on systems other than
/// Linux.
pub fn softhsm_config_of_sudo_user() -> Option<PathBuf> {
    #[cfg(target_os = "linux")]
    {
        let uid = nix::unistd::Uid::from_raw(env::var("SUDO_UID").ok()?.parse().ok()?);
        let user = nix::unistd::User::from_uid(uid).ok()??;
        Some(user.dir.join(system::SOFTHSM_USER_CONFIG))
    }
    #[cfg(not(target_os = "linux"))]
    None
}

/// Returns the file name of a shared library: `libNAME.so`, `libNAME.dylib` or `NAME.dll`.
pub fn library_file(name: &str) -> String {
    format!("{DLL_PREFIX}{name}{DLL_SUFFIX}")
}

/// Returns the command name of the program at `path`. This is the file name, which on Windows is converted to
/// lowercase and stripped of `.exe`.
pub fn program_name(path: &Path) -> Option<String> {
    let name = path.file_name()?.to_str()?;
    let name = if cfg!(windows) { name.to_ascii_lowercase() } else { name.to_owned() };
    Some(name.strip_suffix(EXE_SUFFIX).unwrap_or(&name).to_owned())
}

/// Returns whether two ASCII file names can refer to the same file. Windows and macOS usually ignore case.
pub fn is_same_name(left: &str, right: &str) -> bool {
    if crate::is_portable() { left.eq_ignore_ascii_case(right) } else { left == right }
}

/// Returns whether a file name without an extension is reserved for a device, as `nul` and `com1` are in
/// every directory on Windows.
pub fn is_device_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let is_port =
        matches!(name.as_bytes(), [b'c', b'o', b'm', b'1'..=b'9'] | [b'l', b'p', b't', b'1'..=b'9']);
    cfg!(windows) && (is_port || ["aux", "con", "nul", "prn"].contains(&name.as_str()))
}

/// Returns the path in an environment variable, or `None` if the variable is unset or empty.
fn path_variable(name: &str) -> Option<PathBuf> {
    env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from)
}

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
        assert!(state_directory().is_none_or(|state| !state.starts_with(default_home())));
    }
}
