//! The record of what was installed below a prefix. A path belongs to the installation only while it has a
//! recorded content, so nothing else is ever replaced or removed.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::symlink;
use std::path::{Component, Path, PathBuf};

use crate::step::{TaskError, cannot, digest, write};

/// The file below the prefix. Each line has a content, a space and a relative path.
const FILE: &str = "lib/strongroom/installed.txt";
/// The content of a directory that the installation has created.
const DIRECTORY: &str = "directory";

/// The record of a prefix. Other installations wait while this value exists.
pub(super) struct Manifest {
    prefix: PathBuf,
    /// Every content that each path has had. An interrupted upgrade leaves old and new files.
    entries: BTreeSet<(PathBuf, String)>,
    _lock: File,
}

impl Manifest {
    /// Reads the record of a prefix, or returns `None` if nothing is installed there.
    pub(super) fn open(prefix: &Path) -> Result<Option<Self>, TaskError> {
        if !prefix.join(FILE).exists() {
            return Ok(None);
        }
        Self::create(prefix).map(Some)
    }

    /// Reads the record of a prefix, which is empty if nothing is installed there.
    pub(super) fn create(prefix: &Path) -> Result<Self, TaskError> {
        fs::create_dir_all(prefix).map_err(|error| cannot_change(prefix, &error))?;
        let lock = File::open(prefix).map_err(|error| cannot("open", prefix, &error))?;
        // Some network file systems can't lock directories.
        let _ = lock.lock();

        let file = prefix.join(FILE);
        let text = match fs::read_to_string(&file) {
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            read => read.map_err(|error| cannot("read", &file, &error))?,
        };
        let Some(entries) = text.lines().map(parse_entry).collect() else {
            return Err(TaskError::new(format!(
                "{} is damaged, so it's unknown which files were installed: remove the installed files and \
                 the damaged file by hand",
                file.display()
            )));
        };
        Ok(Self { prefix: prefix.to_owned(), entries, _lock: lock })
    }

    /// Copies the files of a directory to the prefix, and returns their new paths.
    ///
    /// Each file is replaced by a rename, so running programs keep the file that they have loaded.
    pub(super) fn install(mut self, source: &Path) -> Result<Vec<PathBuf>, TaskError> {
        let paths = list(source, Path::new(""))?;
        let (directories, files): (Vec<_>, Vec<_>) =
            paths.iter().partition(|path| source.join(path).is_dir());
        self.check_free(&files)?;

        for path in directories {
            let directory = self.prefix.join(path);
            if !directory.is_dir() {
                fs::create_dir(&directory).map_err(|error| cannot_change(&directory, &error))?;
                self.entries.insert((path.clone(), DIRECTORY.to_owned()));
            }
        }
        for path in &files {
            self.entries.insert((path.to_path_buf(), content(&source.join(path))?));
        }
        self.save(source)?;

        for path in &files {
            replace(&source.join(path), &self.prefix.join(path))?;
        }
        // A jar of an earlier build would contain that build's library.
        for path in self.files().into_iter().filter(|path| !source.join(path).exists()) {
            self.remove_if_owned(path)?;
        }
        Ok(files.into_iter().map(|path| self.prefix.join(path)).collect())
    }

    /// Removes the installation, and returns the files that stay because they have changed.
    pub(super) fn uninstall(self) -> Result<Vec<PathBuf>, TaskError> {
        for path in self.files() {
            self.remove_if_owned(path)?;
        }
        let file = self.prefix.join(FILE);
        fs::remove_file(&file).map_err(|error| cannot_change(&file, &error))?;

        for (path, _) in self.entries.iter().rev().filter(|(_, content)| content == DIRECTORY) {
            // This fails if the directory has files of other programs.
            let _ = fs::remove_dir(self.prefix.join(path));
        }
        let paths = self.files().into_iter().map(|path| self.prefix.join(path));
        Ok(paths.filter(|path| path.symlink_metadata().is_ok()).collect())
    }

    /// Returns whether `file` has a content that was once installed at a path below the prefix.
    pub(super) fn has_installed(&self, path: &Path, file: &Path) -> bool {
        content(file).is_ok_and(|content| self.entries.contains(&(path.to_owned(), content)))
    }

    fn owns(&self, path: &Path) -> bool {
        self.has_installed(path, &self.prefix.join(path))
    }

    fn files(&self) -> BTreeSet<&Path> {
        let files = self.entries.iter().filter(|(_, content)| content != DIRECTORY);
        files.map(|(path, _)| path.as_path()).collect()
    }

    fn check_free(&self, files: &[&PathBuf]) -> Result<(), TaskError> {
        let taken: Vec<String> = files
            .iter()
            .filter(|path| self.prefix.join(path).symlink_metadata().is_ok() && !self.owns(path))
            .map(|path| self.prefix.join(path).display().to_string())
            .collect();
        if taken.is_empty() {
            return Ok(());
        }

        Err(TaskError::new(format!(
            "Nothing was installed, because the following files are in the way. `cargo xtask install` \
             didn't create them, or they have changed since:\n  {}\nRemove these files, for example with \
             `pip uninstall strongroom`, or specify another directory with --prefix.",
            taken.join("\n  ")
        )))
    }

    fn remove_if_owned(&self, path: &Path) -> Result<(), TaskError> {
        let file = self.prefix.join(path);
        let _ = fs::remove_file(temporary_name(&file));
        if !self.owns(path) {
            return Ok(());
        }
        fs::remove_file(&file).map_err(|error| cannot_change(&file, &error))
    }

    /// Writes the record, by way of a file in the directory `work`.
    fn save(&self, work: &Path) -> Result<(), TaskError> {
        let lines = self.entries.iter().map(|(path, content)| format!("{content} {}\n", path.display()));
        let draft = work.join(FILE);
        write(&draft, &lines.collect::<String>())?;
        replace(&draft, &self.prefix.join(FILE))
    }
}

fn parse_entry(line: &str) -> Option<(PathBuf, String)> {
    let (content, path) = line.split_once(' ')?;
    let is_below_prefix = Path::new(path).components().all(|part| matches!(part, Component::Normal(_)));
    is_below_prefix.then(|| (path.into(), content.to_owned()))
}

/// Describes a file by its SHA-256 hash, and a symbolic link by its target.
fn content(path: &Path) -> Result<String, TaskError> {
    if let Ok(target) = fs::read_link(path) {
        return Ok(format!("link:{}", target.display()));
    }
    // Reading a pipe or a device could take forever.
    if !path.is_file() {
        return Err(TaskError::new(format!("{} isn't a file", path.display())));
    }

    digest(path)
}

/// Returns the relative paths of everything below `root/directory`, with each directory before its entries.
fn list(root: &Path, directory: &Path) -> Result<Vec<PathBuf>, TaskError> {
    let absolute = root.join(directory);
    let entries = fs::read_dir(&absolute).map_err(|error| cannot("read", &absolute, &error))?;
    let mut paths = Vec::new();

    for entry in entries.flatten() {
        let path = directory.join(entry.file_name());
        if entry.path().is_dir() {
            paths.extend(list(root, &path)?);
        }
        paths.push(path);
    }
    paths.sort();
    Ok(paths)
}

fn replace(from: &Path, to: &Path) -> Result<(), TaskError> {
    let temporary = temporary_name(to);
    let _ = fs::remove_file(&temporary);

    let copied = match fs::read_link(from) {
        Ok(target) => symlink(target, &temporary),
        Err(_) => fs::copy(from, &temporary).and_then(|_| File::open(&temporary)?.sync_all()),
    };
    copied.and_then(|()| fs::rename(&temporary, to)).map_err(|error| {
        let _ = fs::remove_file(&temporary);
        cannot_change(to, &error)
    })
}

fn temporary_name(path: &Path) -> PathBuf {
    path.with_file_name(format!(".{}.installing", path.file_name().unwrap_or_default().display()))
}

fn cannot_change(path: &Path, error: &io::Error) -> TaskError {
    let cause = cannot("change", path, error);
    if error.kind() != ErrorKind::PermissionDenied {
        return cause;
    }
    TaskError::new(format!("{cause}. Use --prefix to specify a directory that you can write to."))
}
