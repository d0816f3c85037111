//! Chooses and recognizes the data directories of the daemons that serve tokens in SoftHSM mode.
//!
//! In that mode, each token gets a daemon on demand. The daemon keeps its sockets in a temporary *data
//! directory*, whose path every client of the token must be able to compute.
//!
//! The name is `strongroom-token-DEVICE-INODE-SLOT`, from the identity of the token's directory and the
//! token's slot ID. The suffix `-rUSER` marks a daemon that serves a single user, as opposed to a *shared*
//! daemon. A further suffix `.1` to `.3` is added if other users have taken the name.

use std::path::{Path, PathBuf};

use strongroom_os::files::{self, Identity, User};
use strongroom_os::socket::Stream;
use strongroom_wire::token_gate::SOCKET;

/// The directory that contains the data directories. `TMPDIR` is ignored, because all processes that use a
/// token must arrive at the same path.
pub const BASE_DIRECTORY: &str = "/tmp";
/// The directory that is used if [`BASE_DIRECTORY`] is full or read-only. `/tmp` is often on the same disk as
/// the tokens, so both fill up together.
pub const FALLBACK_BASE_DIRECTORY: &str = strongroom_os::places::SHARED_MEMORY;
/// The free disk space that a daemon needs to start, in bytes.
const MIN_FREE_SPACE: u64 = 1024 * 1024;
const NAME_PREFIX: &str = "strongroom-token-";
/// The text before the user ID in the name of a data directory whose daemon serves a single user.
const USER_SEPARATOR: &str = "-r";
/// The number of alternative names for a data directory. Several are needed because another user's leftover
/// directory blocks its name.
const MAX_NAMES: usize = 4;

/// Returns the preferred data directory for the daemon of a token. If `sole_user` is set, the daemon serves
/// only that user.
pub(crate) fn preferred_path(token_directory: Identity, slot: u64, sole_user: Option<User>) -> PathBuf {
    let Identity { device, inode } = token_directory;
    let user = sole_user.map(|user| format!("{USER_SEPARATOR}{}", user.name())).unwrap_or_default();
    Path::new(BASE_DIRECTORY).join(format!("{NAME_PREFIX}{device:x}-{inode:x}-{slot:x}{user}"))
}

/// Returns the data directory of a token's running daemon. If no daemon runs, returns the first path that the
/// current user can use. `home` can be any of the alternative paths of the data directory.
pub fn choose(home: &Path) -> PathBuf {
    let candidates = alternative_paths(home);
    let first_usable = candidates
        .iter()
        .find(|path| !is_foreign(path) && path.parent().is_some_and(is_writable_with_space))
        .unwrap_or(&candidates[0]);

    // Prefer a daemon that is already running at another path. Accept another user's daemon only if all users
    // share the token's daemon, in which case the directory's name contains no user name.
    let is_shared = !home.to_string_lossy().contains(USER_SEPARATOR);
    let running = candidates
        .iter()
        .filter(|path| *path != first_usable && path.exists())
        .filter(|path| is_shared || !is_foreign(path))
        .find(|path| has_daemon(path));

    running.unwrap_or(first_usable).clone()
}

/// Returns whether a process accepts connections on the socket in a data directory.
pub fn has_daemon(home: &Path) -> bool {
    home.is_dir() && Stream::connect(&home.join(SOCKET)).is_ok()
}

/// Extracts the token's slot ID from the path of a data directory. Returns `None` for any other path.
pub fn slot_of(home: &Path) -> Option<u64> {
    let name =
        home.strip_prefix(BASE_DIRECTORY).or_else(|_| home.strip_prefix(FALLBACK_BASE_DIRECTORY)).ok()?;
    let name = name.to_str()?.strip_prefix(NAME_PREFIX)?;
    let name = strip_numeric_suffix(name, ".");
    let name = strip_numeric_suffix(name, USER_SEPARATOR);

    let numbers: Option<Vec<u64>> = name.split('-').map(|part| u64::from_str_radix(part, 16).ok()).collect();
    let [_device, _inode, slot] = numbers?[..] else { return None };
    Some(slot)
}

/// Returns whether a path has the form of a token's data directory.
pub fn is_home(path: &Path) -> bool {
    slot_of(path).is_some()
}

/// Returns all paths that a data directory can have, in order of preference.
fn alternative_paths(home: &Path) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for directory in [BASE_DIRECTORY, FALLBACK_BASE_DIRECTORY] {
        let unnumbered = Path::new(directory).join(home.file_stem().unwrap_or_default());
        paths.push(unnumbered.clone());
        paths.extend((1..MAX_NAMES).map(|number| unnumbered.with_extension(number.to_string())));
    }
    paths
}

/// Returns whether a path belongs to another user, or is a symbolic link and could lead anywhere.
fn is_foreign(path: &Path) -> bool {
    path.is_symlink() || files::access(path).is_ok_and(|access| !access.owner.is_current())
}

fn is_writable_with_space(directory: &Path) -> bool {
    // A file system without a size limit reports a size of zero, and must not count as full.
    let is_full = files::space(directory)
        .is_ok_and(|space| space.size > 0 && space.free_for_new_files() < MIN_FREE_SPACE);
    files::is_writable(directory) && !is_full
}

/// Removes `separator` and a decimal number from the end of `name`, if `name` ends that way.
fn strip_numeric_suffix<'a>(name: &'a str, separator: &str) -> &'a str {
    match name.rsplit_once(separator) {
        Some((stem, suffix)) if suffix.parse::<u32>().is_ok() => stem,
        _ => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exact_names_are_home_directories() {
        let slot = |name| slot_of(&Path::new(BASE_DIRECTORY).join(format!("{NAME_PREFIX}{name}")));

        for name in ["fe00-1a-7f", "fe00-1a-7f.3", "fe00-1a-7f-r1000", "fe00-1a-7f-r0.1"] {
            assert_eq!(slot(name), Some(0x7f), "{name}");
        }
        for name in ["backup", "fe00-1a", "fe00-1a-7f.old", "fe00-1a-7f-2", "fe00-1a-7f/../x"] {
            assert_eq!(slot(name), None, "{name}");
        }
    }
}
