//! The history of interactive mode.

use std::io;
use std::path::{Path, PathBuf};

use strongroom_os::files::{self, IfExists, PRIVATE, PRIVATE_FOLDER};
use strongroom_os::places;
use zeroize::Zeroizing;

/// The maximum number of lines.
pub(super) const KEPT: usize = 1000;

/// Options that take a password.
const SECRET: [&str; 5] = ["--password", "--officer-password", "--crypto-user", "--pin", "--so-pin"];

/// Returns true if a line can be saved: it must have no password.
pub(super) fn may_keep(words: &[Zeroizing<String>]) -> bool {
    let has_secret = words.iter().enumerate().any(|(at, word)| {
        SECRET.iter().any(|option| match word.strip_prefix(option) {
            Some("") => words.get(at + 1).is_some_and(|value| value.as_str() != "-"),
            Some(value) => value.starts_with('=') && value != "=-",
            // Clap accepts no abbreviated options, so no other word can have a password.
            None => false,
        })
    });
    !words.is_empty() && !has_secret
}

/// Creates the history file, which only its owner can read. Returns `None` if that fails.
pub(super) fn file() -> Option<PathBuf> {
    prepare(&places::state_folder()?).ok()
}

fn prepare(folder: &Path) -> io::Result<PathBuf> {
    files::create_folders(folder, PRIVATE_FOLDER)?;
    let file = folder.join("history");
    files::create(&file, PRIVATE, IfExists::Append)?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shell::split;

    #[test]
    fn lines_with_passwords_are_not_kept() {
        let kept = |line: &str| may_keep(&split(line).unwrap());
        for line in [
            "user create --username bob --role admin --password secret",
            "login --username bob --role admin --password=secret",
            "up --crypto-user app:secret",
            "login --password '' --username bob",
            "import softhsm --tokendir tokens --pin 1234",
            "import softhsm --tokendir tokens --so-pin=1234",
        ] {
            assert!(!kept(line), "{line}");
        }
        for line in ["user list", "login --username bob --role admin --password -", "login --password=-"] {
            assert!(kept(line), "{line}");
        }
        assert!(!kept("   "));
    }

    #[test]
    fn the_file_is_its_owners() {
        let folder = tempfile::tempdir().unwrap();
        let file = prepare(&folder.path().join("a/b")).unwrap();
        assert_eq!(files::access(&file).unwrap().mode, 0o600);
    }
}
