//! Handles the permissions that Kubernetes gives to files in volumes.
//!
//! At each mount, the kubelet assigns all files of a volume to the pod's `fsGroup`, adds permissions for that
//! group, and sets the setgid bit of directories
//! (<https://github.com/kubernetes/kubernetes/blob/master/pkg/volume/volume_linux.go>). Strongroom tolerates
//! these modes only if the group has no other members. Such members could have read the keys or changed the
//! settings.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use strongroom_os::files::{Access, PRIVATE, access, has_private_group, set_mode};

use crate::{Home, HomeError};

/// The directory that even a new file system contains.
pub(crate) const LOST_AND_FOUND: &str = "lost+found";
/// The mode bits that the kubelet adds to a directory: setgid, and all permissions for the group.
const KUBELET_BITS: u32 = 0o2070;
/// The read and write permissions for users outside the group.
const WORLD_READ_WRITE: u32 = 0o006;
const ROOT_USER_ID: u32 = 0;

impl Home {
    /// Removes the group permissions that the kubelet has added throughout the data directory. Does nothing
    /// unless the directory is clearly a data directory on a Kubernetes volume.
    ///
    /// # Errors
    ///
    /// [`HomeError::Io`] if a mode can't be read or changed.
    pub fn undo_fs_group(&self) -> Result<(), HomeError> {
        let has_kubelet_mode = access(self.path()).is_ok_and(|access| is_kubelet_mode(access.mode));
        if !has_kubelet_mode || !self.is_used_or_new() || !has_private_group(self.path()) {
            return Ok(());
        }

        restrict_tree(self.path()).map_err(|error| HomeError::io("set the modes in", self.path(), error))
    }

    /// Returns whether the directory has been used as a data directory, or contains only files that a user
    /// provides for a new one. A mistaken `--home` must not change the modes of unrelated files.
    fn is_used_or_new(&self) -> bool {
        if [self.clusters(), self.backups(), self.sockets()].iter().all(|directory| directory.is_dir()) {
            return true;
        }

        let provided = [self.config(), self.root_key(), self.maker_key(), self.path().join(LOST_AND_FOUND)];
        let Ok(entries) = fs::read_dir(self.path()) else { return false };
        entries.flatten().all(|entry| provided.contains(&entry.path()))
    }
}

/// Checks that a user-provided file with secrets can't be read or changed by other users, except root.
///
/// # Errors
///
/// [`HomeError::Exposed`] or [`HomeError::ExposedByRoot`] if other users have access, and [`HomeError::Io`]
/// if the file's mode can't be read.
pub fn check_secret_file(path: &Path) -> Result<(), HomeError> {
    let access = access(path).map_err(|error| HomeError::io("read", path, error))?;
    if access.is_private() || is_mounted_secret(path, &access) {
        return Ok(());
    }

    let mode = access.mode & 0o777;
    // A file that belongs to root needs different advice. After a mere `chmod`, the current user couldn't
    // read it.
    if access.owner.id() == Some(ROOT_USER_ID) && !access.owner.is_current() {
        return Err(HomeError::ExposedByRoot { path: path.to_owned(), mode });
    }
    Err(HomeError::Exposed { path: path.to_owned(), mode, wanted: PRIVATE })
}

/// Returns whether a file is as private as a mounted Kubernetes Secret can be: root owns it, and only the
/// pod's group can read it.
pub(crate) fn is_mounted_secret(path: &Path, access: &Access) -> bool {
    // Accept 0640 only if this process doesn't run as root. A process that runs as root owns the file, so it
    // could make the file private instead.
    let has_secret_mode = access.mode == 0o440 || (access.mode == 0o640 && !access.owner.is_current());
    access.owner.id() == Some(ROOT_USER_ID) && has_secret_mode && has_private_group(path)
}

/// Returns whether a directory has the bits that the kubelet adds, and other users can't read or write it.
const fn is_kubelet_mode(mode: u32) -> bool {
    mode & KUBELET_BITS == KUBELET_BITS && mode & WORLD_READ_WRITE == 0
}

/// Clears the setgid bit, and reduces the group's permissions to those that all other users have. The group
/// must keep those, because the pod's application belongs to the group and must reach the sockets.
const fn restricted_mode(mode: u32) -> u32 {
    let others_as_group_bits = (mode & 0o007) << 3;
    mode & (!KUBELET_BITS | others_as_group_bits)
}

/// Applies [`restricted_mode`] to the current user's files in a tree. A directory is changed after its
/// content, so that the next start resumes an interrupted walk.
fn restrict_tree(path: &Path) -> io::Result<()> {
    let Access { owner, mode } = access(path)?;
    if !owner.is_current() || restricted_mode(mode) == mode {
        return Ok(());
    }

    if path.is_dir() {
        for entry in fs::read_dir(path)? {
            let child = entry?.path();
            // Ignore two expected errors: a running daemon can remove files during the walk, and a read-only
            // Secret can be mounted inside the tree.
            if !child.is_symlink()
                && let Err(error) = restrict_tree(&child)
                && !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::ReadOnlyFilesystem)
            {
                return Err(error);
            }
        }
    }

    set_mode(path, restricted_mode(mode))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modes_return_to_what_they_were_before_the_mount() {
        for file in [0o600, 0o644, 0o666, 0o755] {
            assert_eq!(restricted_mode(file | 0o660), file);
        }
        for folder in [0o700, 0o711, 0o755] {
            assert_eq!(restricted_mode(folder | 0o2770), folder);
        }
        assert_eq!(restricted_mode(0o604), 0o604);
    }

    #[test]
    fn other_open_modes_are_not_taken_for_the_kubelets() {
        assert!([0o2771, 0o2770].into_iter().all(is_kubelet_mode));
        assert!(![0o711, 0o771, 0o2751, 0o2775, 0o2773].into_iter().any(is_kubelet_mode));
    }
}
