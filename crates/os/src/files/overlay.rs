//! Moves a folder that overlayfs refuses to rename, because it's in a lower layer, such as a container's
//! image.

use std::ffi::OsString;
use std::path::Path;
use std::{fs, io};

use super::{PRIVATE_FOLDER, create_folder, flush_folder, flush_parent};

/// Builds the folder under its new name, and then deletes the old one. The new name appears only when all
/// files are durable there, so a crash loses none, but it can leave some under both names.
pub(super) fn move_folder(from: &Path, to: &Path) -> io::Result<()> {
    let mut name = OsString::from(".moving-");
    name.push(to.file_name().ok_or(io::ErrorKind::InvalidInput)?);
    let draft = to.with_file_name(name);

    // A crash may have left one.
    let _ = fs::remove_dir_all(&draft);
    if let Err(error) = link_tree(from, &draft).and_then(|()| fs::rename(&draft, to)) {
        let _ = fs::remove_dir_all(&draft);
        return Err(error);
    }

    flush_parent(to)?;
    fs::remove_dir_all(from)
}

/// Unlike copies, hard links keep owners, times and open files. Like a rename, they fail between two file
/// systems, so no key leaves its volume.
fn link_tree(from: &Path, to: &Path) -> io::Result<()> {
    create_folder(to, PRIVATE_FOLDER)?;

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
    flush_folder(to)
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

        move_folder(&path("old"), &path("new")).unwrap();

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

        assert!(move_folder(&dir.path().join("old"), &dir.path().join("new")).is_err());

        for name in ["old", "new"] {
            assert_eq!(fs::read_to_string(dir.path().join(name).join("file")).unwrap(), name);
        }
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2);
    }
}
