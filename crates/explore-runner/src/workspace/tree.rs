//! Lists, copies and deletes directory trees.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, DirEntry, File, Metadata, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

const OWNER_RWX: u32 = 0o700;
const GROUP_RWX: u32 = 0o070;
const OTHERS_RWX: u32 = 0o007;
const GROUP_SEARCH: u32 = 0o010;
const OTHERS_SEARCH: u32 = 0o001;
/// The setuid and setgid bits.
const SET_ID: u32 = 0o6000;

/// The entries of a directory tree, by their relative paths. A directory sorts before its content.
pub(crate) type Listing = BTreeMap<PathBuf, Stamp>;

/// The metadata of a directory entry. Comparing two stamps shows whether the entry has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    pub(crate) kind: Kind,
    pub(crate) size: u64,
    mode: u32,
    /// The modification time and the inode's change time, each in seconds and nanoseconds. A directory's
    /// times and size are 0, because its entries are compared individually.
    times: [i64; 4],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    File,
    Directory,
    Link,
    /// A socket, a pipe or a device. These aren't copied.
    Other,
}

impl Stamp {
    pub(crate) fn new(metadata: &Metadata) -> Self {
        let mode = metadata.mode();
        if metadata.is_dir() {
            return Self { kind: Kind::Directory, size: 0, mode, times: [0; 4] };
        }

        let kind = if metadata.is_file() {
            Kind::File
        } else if metadata.is_symlink() {
            Kind::Link
        } else {
            Kind::Other
        };
        let times = [metadata.mtime(), metadata.mtime_nsec(), metadata.ctime(), metadata.ctime_nsec()];
        Self { kind, size: metadata.len(), mode, times }
    }
}

/// Returns the direct entries of a directory, and ignores all errors.
pub(crate) fn entries(directory: &Path) -> impl Iterator<Item = DirEntry> + use<> {
    fs::read_dir(directory).into_iter().flatten().flatten()
}

/// Lists a tree without following symbolic links. Skips entries that can't be read, and entries for which
/// `include` returns false. The content of a skipped directory is skipped, too.
pub(crate) fn list(root: &Path, mut include: impl FnMut(&Path, Stamp) -> bool) -> Listing {
    let mut listing = Listing::new();
    let mut pending = vec![PathBuf::new()];

    while let Some(directory) = pending.pop() {
        for entry in entries(&root.join(&directory)) {
            let Ok(metadata) = entry.metadata() else { continue };
            let stamp = Stamp::new(&metadata);
            let path = directory.join(entry.file_name());
            if !include(&path, stamp) {
                continue;
            }

            if stamp.kind == Kind::Directory {
                pending.push(path.clone());
            }
            listing.insert(path, stamp);
        }
    }
    listing
}

pub(crate) fn list_all(root: &Path) -> Listing {
    list(root, |_, _| true)
}

/// Returns the total size of the entries in a tree, in bytes.
pub(crate) fn size(root: &Path) -> u64 {
    list_all(root).values().map(|stamp| stamp.size).sum()
}

/// Creates the directory `copy`, which grants other users no more access than they have to `original`.
/// `original` must be a canonical path.
pub(crate) fn create_as_private_as(original: &Path, copy: &Path) -> io::Result<()> {
    DirBuilder::new().mode(OWNER_RWX).create(copy)?;
    let copy_group = fs::metadata(copy)?.gid();

    // Users who can't traverse all of the original's ancestors have no access to it, whatever its own mode
    // is. So they get no access to the copy either.
    let mut mode = fs::metadata(original)?.mode() & (GROUP_RWX | OTHERS_RWX);
    for ancestor in original.ancestors() {
        let metadata = fs::metadata(ancestor)?;
        // The copy's group is assumed to count as "others" for a directory that belongs to a different group.
        let group_search_bit = if metadata.gid() == copy_group { GROUP_SEARCH } else { OTHERS_SEARCH };
        if metadata.mode() & group_search_bit == 0 {
            mode &= !GROUP_RWX;
        }
        if metadata.mode() & OTHERS_SEARCH == 0 {
            mode &= !OTHERS_RWX;
        }
    }

    fs::set_permissions(copy, Permissions::from_mode(OWNER_RWX | mode))
}

/// Copies a tree to a path that doesn't exist yet.
pub(crate) fn copy_all(from: &Path, to: &Path) -> io::Result<()> {
    copy(from, to, Stamp::new(&fs::metadata(from)?))?;
    for (path, stamp) in list_all(from) {
        copy(&from.join(&path), &to.join(&path), stamp)?;
    }
    Ok(())
}

/// Copies one entry with its mode. A directory is copied without its content, and its owner gets full access.
pub(crate) fn copy(from: &Path, to: &Path, stamp: Stamp) -> io::Result<()> {
    match stamp.kind {
        Kind::Directory => {
            fs::create_dir(to)?;
            fs::set_permissions(to, Permissions::from_mode(stamp.mode | OWNER_RWX))
        }
        Kind::File => copy_file(from, to, stamp.mode),
        Kind::Link => symlink(fs::read_link(from)?, to),
        Kind::Other => Ok(()),
    }
}

fn copy_file(from: &Path, to: &Path, mode: u32) -> io::Result<()> {
    if mode & SET_ID == 0 {
        fs::copy(from, to)?;
    } else {
        // Drop the setuid and setgid bits. The copy belongs to the current user, so they would give that
        // user's privileges to whoever runs it.
        let mut copy = File::options().write(true).create_new(true).mode(mode & 0o777).open(to)?;
        io::copy(&mut File::open(from)?, &mut copy)?;
    }

    // The modification time is preserved, so that build tools don't treat the file as changed.
    File::open(to)?.set_modified(fs::metadata(from)?.modified()?)
}

/// Replaces whatever is at `path` with an empty directory.
pub(crate) fn recreate_directory(path: &Path) -> io::Result<()> {
    remove(path)?;
    fs::create_dir(path)
}

/// Deletes a file, a link or a whole tree. Succeeds if the path doesn't exist.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    let result = match fs::symlink_metadata(path) {
        Ok(metadata) if metadata.is_dir() => remove_directory(path),
        Ok(_) => fs::remove_file(path),
        Err(error) => Err(error),
    };

    match result {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(()),
        result => result,
    }
}

fn remove_directory(path: &Path) -> io::Result<()> {
    if fs::remove_dir_all(path).is_ok() {
        return Ok(());
    }

    // Some tools create directories that even their owner can't modify, so make all directories accessible
    // and try again. `list` is only used to walk the tree: it calls the closure before it enters a directory.
    make_accessible(path);
    list(path, |relative, stamp| {
        let is_directory = stamp.kind == Kind::Directory;
        if is_directory {
            make_accessible(&path.join(relative));
        }
        is_directory
    });
    fs::remove_dir_all(path)
}

fn make_accessible(directory: &Path) {
    // If this fails, the following deletion reports the error.
    let _ = fs::set_permissions(directory, Permissions::from_mode(OWNER_RWX));
}
