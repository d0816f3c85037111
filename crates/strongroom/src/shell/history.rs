//! Locates the history file of interactive mode, and decides which lines may be saved in it.

use std::io;
use std::path::{Path, PathBuf};

use strongroom_os::files::{self, IfExists, PRIVATE, PRIVATE_DIRECTORY};
use strongroom_os::places;
use zeroize::Zeroizing;

/// The maximum number of lines in the history.
pub(super) const MAX_LINES: usize = 1000;

/// The options whose value can contain a password. Clap accepts no abbreviated options, so these are the only
/// spellings.
const PASSWORD_OPTIONS: [&str; 6] =
    ["--password", "--officer", "--officer-password", "--crypto-user", "--pin", "--so-pin"];

/// Returns whether a line may be saved in the history. Empty lines and lines with a secret may not.
pub(super) fn may_save(words: &[Zeroizing<String>]) -> bool {
    let has_password = words.iter().enumerate().any(|(index, word)| {
        let next_word = words.get(index + 1).map(|next| next.as_str());
        is_literal_password_option(word, next_word)
    });
    // `join` takes a secret invitation as a positional argument, whose place in the line varies. So any line
    // with the word `join` is left out.
    let may_have_invitation = words.iter().any(|word| word.as_str() == "join");

    !words.is_empty() && !has_password && !may_have_invitation
}

/// Returns whether `word` is a password option with a literal value, as `--option VALUE` or `--option=VALUE`.
/// The value `-` isn't secret, because it stands for standard input.
fn is_literal_password_option(word: &str, next_word: Option<&str>) -> bool {
    let (option, value) = match word.split_once('=') {
        Some((option, value)) => (option, Some(value)),
        None => (word, next_word),
    };
    PASSWORD_OPTIONS.contains(&option) && value.is_some_and(|value| value != "-")
}

/// Creates the history file if it doesn't exist, so that only its owner can read it, and returns its path.
/// Returns `None` if the file can't be created.
pub(super) fn ensure_file() -> Option<PathBuf> {
    create_in(&places::state_directory()?).ok()
}

fn create_in(directory: &Path) -> io::Result<PathBuf> {
    files::create_directories(directory, PRIVATE_DIRECTORY)?;
    let file = directory.join("history");
    files::create(&file, PRIVATE, IfExists::Append)?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shell::split;

    #[test]
    fn lines_with_passwords_are_not_kept() {
        let kept = |line: &str| may_save(&split(line).unwrap());
        for line in [
            "user create --username bob --role admin --password secret",
            "login --username bob --role admin --password=secret",
            "up --crypto-user app:secret",
            "up --officer bob:secret",
            "join --nodes 2 an-invitation",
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
        let file = create_in(&folder.path().join("a/b")).unwrap();
        assert_eq!(files::access(&file).unwrap().mode, 0o600);
    }
}
