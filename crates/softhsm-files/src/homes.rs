//! The names of the temporary home directories of the tokens' daemons.

use std::path::{Path, PathBuf};

use strongroom_os::files::{self, Identity, User};
use strongroom_os::socket::Stream;
use strongroom_wire::token_gate::SOCKET;

/// Where they are. `TMPDIR` doesn't count, because all processes must agree.
pub const FOLDER: &str = "/tmp";
/// Where they are if that is full or read-only. It's often on the same disk as the tokens.
pub const SPARE_FOLDER: &str = strongroom_os::places::SHARED_MEMORY;
/// The space that a daemon needs to start, in bytes.
const MIN_SPACE: u64 = 1024 * 1024;
const PREFIX: &str = "strongroom-token-";
/// What precedes the ID of a daemon's only user.
const OF_USER: &str = "-r";
/// How many names a token's home directory can have in each. The leftovers of each other user take one.
const NAMES: usize = 4;

/// Returns the first name for a token's directory. With a user, it's that of a daemon for this user alone.
pub(crate) fn first_name(directory: Identity, slot: u64, user: Option<User>) -> PathBuf {
    let Identity { device, inode } = directory;
    let user = user.map(|user| format!("{OF_USER}{}", user.name())).unwrap_or_default();
    Path::new(FOLDER).join(format!("{PREFIX}{device:x}-{inode:x}-{slot:x}{user}"))
}

/// Returns the home directory of a token's running daemon, or else the first that this user can take. `home`
/// is any of its names.
pub fn choose(home: &Path) -> PathBuf {
    let mut names = Vec::new();
    for folder in [FOLDER, SPARE_FOLDER] {
        let first = Path::new(folder).join(home.file_stem().unwrap_or_default());
        names.push(first.clone());
        names.extend((1..NAMES).map(|number| first.with_extension(number.to_string())));
    }

    let is_foreign =
        |path: &Path| path.is_symlink() || files::access(path).is_ok_and(|found| !found.owner.is_current());
    let free = names.iter().find(|path| !is_foreign(path) && path.parent().is_some_and(has_room));
    let free = free.unwrap_or(&names[0]);

    let is_shared = !home.to_string_lossy().contains(OF_USER);
    let mut others =
        names.iter().filter(|path| *path != free && path.exists() && (is_shared || !is_foreign(path)));
    others.find(|path| has_daemon(path)).unwrap_or(free).clone()
}

fn has_room(folder: &Path) -> bool {
    // A file system without a limit reports no size.
    let is_full =
        files::space(folder).is_ok_and(|space| space.size > 0 && space.free_for_new_files() < MIN_SPACE);
    files::is_writable(folder) && !is_full
}

/// Returns whether a process listens in a home directory.
pub fn has_daemon(home: &Path) -> bool {
    home.is_dir() && Stream::connect(&home.join(SOCKET)).is_ok()
}

/// Returns the slot of the token whose home directory has this path; `None` for any other path.
pub fn slot_of(home: &Path) -> Option<u64> {
    let is_number = |text: &str| text.parse::<u32>().is_ok();
    let name = home
        .strip_prefix(FOLDER)
        .or_else(|_| home.strip_prefix(SPARE_FOLDER))
        .ok()?
        .to_str()?
        .strip_prefix(PREFIX)?;
    let name = name.rsplit_once('.').filter(|(_, number)| is_number(number)).map_or(name, |(name, _)| name);
    let name = name.rsplit_once(OF_USER).filter(|(_, user)| is_number(user)).map_or(name, |(name, _)| name);

    let numbers: Option<Vec<u64>> = name.split('-').map(|part| u64::from_str_radix(part, 16).ok()).collect();
    let [_device, _inode, slot] = numbers?[..] else { return None };
    Some(slot)
}

/// Returns whether a path can be that of a token's home directory.
pub fn is_home(path: &Path) -> bool {
    slot_of(path).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exact_names_are_home_directories() {
        let slot = |name| slot_of(&Path::new(FOLDER).join(format!("{PREFIX}{name}")));

        for name in ["fe00-1a-7f", "fe00-1a-7f.3", "fe00-1a-7f-r1000", "fe00-1a-7f-r0.1"] {
            assert_eq!(slot(name), Some(0x7f), "{name}");
        }
        for name in ["backup", "fe00-1a", "fe00-1a-7f.old", "fe00-1a-7f-2", "fe00-1a-7f/../x"] {
            assert_eq!(slot(name), None, "{name}");
        }
    }
}
