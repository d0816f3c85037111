//! Lists, copies and deletes folders with all that is in them.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

/// What the owner needs to work in a folder.
const OWNER: u32 = 0o700;
/// The bits setuid and setgid.
const SET_ID: u32 = 0o6000;

/// The entries below a folder, by their paths in it. A folder comes before its entries.
pub(crate) type Listing = BTreeMap<PathBuf, Stamp>;

/// What changes when an entry changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    pub(crate) kind: Kind,
    pub(crate) size: u64,
    mode: u32,
    /// When its content and its inode last changed. A folder has neither, since its entries are listed.
    times: [i64; 4],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    File,
    Folder,
    Link,
    /// A socket, pipe or device, which isn't copied.
    Other,
}

impl Stamp {
    pub(crate) fn of(found: &Metadata) -> Self {
        let kind = match found.file_type() {
            kind if kind.is_dir() => {
                return Self { kind: Kind::Folder, size: 0, mode: found.mode(), times: [0; 4] };
            }
            kind if kind.is_file() => Kind::File,
            kind if kind.is_symlink() => Kind::Link,
            _ => Kind::Other,
        };
        let times = [found.mtime(), found.mtime_nsec(), found.ctime(), found.ctime_nsec()];
        Self { kind, size: found.len(), mode: found.mode(), times }
    }
}

/// Lists a folder without following links. It leaves out what can't be read, and what `is_wanted` refuses, with all below it.
pub(crate) fn list(folder: &Path, mut is_wanted: impl FnMut(&Path, Stamp) -> bool) -> Listing {
    let mut listing = Listing::new();
    let mut waiting = vec![PathBuf::new()];
    while let Some(inner) = waiting.pop() {
        for entry in fs::read_dir(folder.join(&inner)).into_iter().flatten().flatten() {
            let Ok(stamp) = entry.metadata().map(|found| Stamp::of(&found)) else { continue };
            let path = inner.join(entry.file_name());
            if !is_wanted(&path, stamp) {
                continue;
            }
            if stamp.kind == Kind::Folder {
                waiting.push(path.clone());
            }
            listing.insert(path, stamp);
        }
    }
    listing
}

/// Lists all of a folder.
pub(crate) fn list_all(folder: &Path) -> Listing {
    list(folder, |_, _| true)
}

/// Returns the bytes in a folder.
pub(crate) fn size(folder: &Path) -> u64 {
    list_all(folder).values().map(|stamp| stamp.size).sum()
}

/// Creates a folder that others can use no more than an existing one, whose path has no links.
pub(crate) fn create_as_private_as(original: &Path, copy: &Path) -> io::Result<()> {
    DirBuilder::new().mode(OWNER).create(copy)?;
    let group = fs::metadata(copy)?.gid();
    let mut mode = fs::metadata(original)?.mode() & 0o077;
    // A closed folder also protects all that is below it.
    for folder in original.ancestors() {
        let found = fs::metadata(folder)?;
        let for_group = if found.gid() == group { found.mode() >> 3 } else { found.mode() };
        mode &= if for_group & 1 == 0 { 0o007 } else { 0o077 };
        mode &= if found.mode() & 1 == 0 { 0o070 } else { 0o077 };
    }
    fs::set_permissions(copy, Permissions::from_mode(OWNER | mode))
}

/// Copies a folder to a new one.
pub(crate) fn copy_all(from: &Path, to: &Path) -> io::Result<()> {
    copy(from, to, Stamp::of(&fs::metadata(from)?))?;
    list_all(from).into_iter().try_for_each(|(path, stamp)| copy(&from.join(&path), &to.join(&path), stamp))
}

/// Copies one entry with its mode. A file keeps its time, so that build tools don't take it for new.
pub(crate) fn copy(from: &Path, to: &Path, stamp: Stamp) -> io::Result<()> {
    match stamp.kind {
        Kind::Folder => {
            fs::create_dir(to)?;
            fs::set_permissions(to, Permissions::from_mode(stamp.mode | OWNER))
        }
        Kind::File => {
            // The copy is this user's, so it must not lend this user's rights.
            if stamp.mode & SET_ID == 0 {
                fs::copy(from, to)?;
            } else {
                let mut copy =
                    File::options().write(true).create_new(true).mode(stamp.mode & 0o777).open(to)?;
                io::copy(&mut File::open(from)?, &mut copy)?;
            }
            File::open(to)?.set_modified(fs::metadata(from)?.modified()?)
        }
        Kind::Link => symlink(fs::read_link(from)?, to),
        Kind::Other => Ok(()),
    }
}

/// Deletes an entry and all below it, if it exists.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    let removed = match fs::symlink_metadata(path) {
        Ok(found) if found.is_dir() => fs::remove_dir_all(path).or_else(|_| {
            // Some tools write folders that even their owner can't change.
            let open = |folder: &Path| drop(fs::set_permissions(folder, Permissions::from_mode(OWNER)));
            open(path);
            list(path, |inner, stamp| {
                (stamp.kind == Kind::Folder).then(|| open(&path.join(inner))).is_some()
            });
            fs::remove_dir_all(path)
        }),
        Ok(_) => fs::remove_file(path),
        Err(error) => Err(error),
    };
    removed.or_else(|error| {
        if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) {
            Ok(())
        } else {
            Err(error)
        }
    })
}
