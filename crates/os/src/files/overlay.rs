//! Moves a directory that overlayfs can't rename because the directory is in a lower layer, such as a
//! container image.

use std::ffi::OsString;
use std::path::Path;
use std::{fs, io};

use super::{PRIVATE_DIRECTORY, create_directory, flush_directory, flush_parent};

/// Rebuilds the directory `from` at `to`, and then deletes `from`.
///
/// `to` appears only after all its files are durable. A crash therefore loses no file, but can leave some
/// files under both names.
pub(super) fn move_directory(from: &Path, to: &Path) -> io::Result<()> {
    let mut name = OsString::from(".moving-");
    name.push(to.file_name().ok_or(io::ErrorKind::InvalidInput)?);
    let draft = to.with_file_name(name);

    // Remove any draft that a crash during an earlier move has left behind.
    let _ = fs::remove_dir_all(&draft);
    if let Err(error) = link_tree(from, &draft).and_then(|()| fs::rename(&draft, to)) {
        let _ = fs::remove_dir_all(&draft);
        return Err(error);
    }

    flush_parent(to)?;
    fs::remove_dir_all(from)
}

/// Recreates the tree `from` at `to`, with a hard link for each file.
///
/// Unlike copies, hard links preserve owners and timestamps, and open descriptors keep referring to the same
/// file. Like a rename, linking fails across file systems, so a key file is never copied to another volume.
fn link_tree(from: &Path, to: &Path) -> io::Result<()> {
    create_directory(to, PRIVATE_DIRECTORY)?;

    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let link = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            link_tree(&entry.path(), &link)?;
        } else {
            fs::hard_link(entry.path(), link)?;
        }
    }

    fs::set_permissions(to, fs::metadata(from)?.permissions())?;
    flush_directory(to)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt, symlink};

    use super::*;
    use crate::files::set_mode;

    #[test]
    fn moved_folder_keeps_files_links_and_modes() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        fs::create_dir_all(path("old/inner")).unwrap();
        fs::write(path("old/inner/file"), "key").unwrap();
        set_mode(&path("old/inner"), 0o710).unwrap();
        symlink("inner", path("old/link")).unwrap();
        fs::create_dir_all(path(".moving-new/of-a-crash")).unwrap();

        move_directory(&path("old"), &path("new")).unwrap();

        assert_eq!(fs::read(path("new/inner/file")).unwrap(), b"key");
        assert_eq!(fs::metadata(path("new/inner")).unwrap().mode() & 0o777, 0o710);
        assert_eq!(fs::read_link(path("new/link")).unwrap(), Path::new("inner"));
        assert_eq!(fs::read_dir(path("new")).unwrap().count(), 2);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn move_onto_a_filled_folder_changes_nothing() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["old", "new"] {
            fs::create_dir(dir.path().join(name)).unwrap();
            fs::write(dir.path().join(name).join("file"), name).unwrap();
        }

        assert!(move_directory(&dir.path().join("old"), &dir.path().join("new")).is_err());

        for name in ["old", "new"] {
            assert_eq!(fs::read_to_string(dir.path().join(name).join("file")).unwrap(), name);
        }
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2);
    }
}
