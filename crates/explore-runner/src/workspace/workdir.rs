//! The private copy of the user's working directory that each *job* (a worker that performs one run at a
//! time) has. The job copies the directory once. Before each run, it restores only the entries that have
//! changed.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::{fs, io};

use strongroom_explore::{FileState, State};

use super::tree::{self, Kind, Listing, Stamp};
use super::{WORK_DIRECTORY, links};
use crate::cancellation::Cancellation;
use crate::error::RunnerError;
use crate::output_directory::is_output_directory;
use crate::supervisor::{DIRECTORY_PREFIX, MAX_WRITTEN_BYTES};
use crate::{file_error, softhsm};

/// The maximum number of entries in a working directory that is copied.
const MAX_ENTRIES: usize = 100_000;
/// The maximum size of a file whose content is compared between runs, or searched for the job's path.
const MAX_READ_SIZE: u64 = 4 << 20;
/// The names of directories that tools fill automatically. Changes in them aren't results of the command.
const CACHE_DIRECTORIES: [&str; 2] = ["__pycache__", ".pytest_cache"];

/// A saved copy of the working directory after `--setup`, from which every run starts.
#[derive(Debug)]
pub(crate) struct Snapshot {
    path: PathBuf,
    listing: Listing,
    /// The directory of the job that ran `--setup`.
    setup_job_directory: PathBuf,
    /// The files and links that contain the path `setup_job_directory`, because `--setup` wrote it there.
    /// When a job restores one of them, it substitutes its own directory.
    with_job_path: BTreeSet<PathBuf>,
}

/// The working directory of one job.
#[derive(Debug)]
pub(crate) struct Workdir {
    job_directory: PathBuf,
    pub(crate) path: PathBuf,
    /// The entries as they were after the last copy or restore, before any program ran.
    clean: Listing,
}

impl Snapshot {
    /// Returns the total size of the files, in bytes.
    pub(crate) fn size(&self) -> u64 {
        self.listing.values().map(|stamp| stamp.size).sum()
    }
}

impl Workdir {
    pub(crate) fn new(job_directory: &Path) -> Self {
        let path = job_directory.join(WORK_DIRECTORY);
        Self { job_directory: job_directory.to_owned(), path, clean: Listing::new() }
    }

    /// Copies the user's directory, without `output_paths` and without other files that explorations created.
    pub(crate) fn copy_from(
        &mut self,
        source: &Path,
        output_paths: &[PathBuf],
        cancellation: &Cancellation,
    ) -> Result<(), RunnerError> {
        let mut entry_count = 0;
        let mut total_size = 0;
        let listing = tree::list(source, |path, stamp| {
            if is_from_exploration(&source.join(path), stamp, output_paths) {
                return false;
            }
            entry_count += 1;
            total_size += stamp.size;
            entry_count <= MAX_ENTRIES && total_size <= MAX_WRITTEN_BYTES
        });

        if entry_count > MAX_ENTRIES || total_size > MAX_WRITTEN_BYTES {
            return Err(RunnerError::rejected(format!(
                "each job needs a copy of {}, but it has more than 1 GiB or 100,000 files: start in a \
                 directory that contains only what the command needs, or add --in-place",
                source.display()
            )));
        }

        self.copy_listed(source, listing, cancellation)
    }

    /// Copies the listed entries of the user's directory, and skips entries that no longer exist.
    fn copy_listed(
        &mut self,
        source: &Path,
        listing: Listing,
        cancellation: &Cancellation,
    ) -> Result<(), RunnerError> {
        let canonical = fs::canonicalize(source).map_err(file_error("read", source))?;
        tree::create_as_private_as(&canonical, &self.path).map_err(file_error("made", &self.path))?;

        for (path, stamp) in listing {
            cancellation.check()?;
            let from = source.join(&path);
            let to = self.path.join(&path);
            let result = match fs::read_link(&from) {
                Ok(target) => symlink(links::target_in_copy(&canonical, &path, target), &to),
                Err(_) => tree::copy(&from, &to, stamp),
            };

            // Ignore the error if the file no longer exists. Editors and daemons can delete their temporary
            // files between the listing and the copy.
            if let Err(error) = result
                && !is_deleted(&from)
            {
                let error = file_error("copied", &from)(error);
                return Err(RunnerError::File(format!(
                    "{error}. Start in another directory, or add --in-place"
                )));
            }
        }

        self.clean = tree::list_all(&self.path);
        Ok(())
    }

    /// Saves the current content as a snapshot in the new directory `path`.
    pub(crate) fn snapshot(&mut self, path: PathBuf) -> Result<Snapshot, RunnerError> {
        let (changed, _) = self.changes();
        let with_job_path = changed.into_keys().filter(|entry| self.contains_job_path(entry)).collect();

        tree::copy_all(&self.path, &path).map_err(file_error("copied", &self.path))?;
        self.clean = tree::list_all(&self.path);

        let listing = tree::list_all(&path);
        Ok(Snapshot { path, listing, setup_job_directory: self.job_directory.clone(), with_job_path })
    }

    /// Reports whether a file's content or a link's target contains the path of the job's directory.
    fn contains_job_path(&self, entry: &Path) -> bool {
        let job_path = self.job_directory.as_os_str().as_bytes();
        read_content(&self.path.join(entry)).is_some_and(|content| find_bytes(&content, job_path).is_some())
    }

    /// Makes the directory equal to the snapshot.
    pub(crate) fn restore(
        &mut self,
        snapshot: &Snapshot,
        cancellation: &Cancellation,
    ) -> Result<(), RunnerError> {
        // The directory is missing before a job's first run, or if the previous run deleted it.
        if !self.path.is_dir() {
            fs::metadata(&snapshot.path)
                .and_then(|metadata| tree::copy(&snapshot.path, &self.path, Stamp::new(&metadata)))
                .map_err(file_error("made", &self.path))?;
        }

        let mut present = self.remove_changed_entries()?;
        for (path, stamp) in &snapshot.listing {
            if present.contains_key(path) {
                continue;
            }
            cancellation.check()?;
            let restored = self
                .restore_entry(snapshot, path, *stamp)
                .map_err(file_error("copied", &snapshot.path.join(path)))?;
            present.insert(path.clone(), restored);
        }

        self.clean = present;
        Ok(())
    }

    /// Deletes all entries that are new or have changed, and returns the entries that remain.
    fn remove_changed_entries(&self) -> Result<Listing, RunnerError> {
        let mut unchanged = Listing::new();
        let mut last_removed: Option<PathBuf> = None;

        for (path, stamp) in tree::list_all(&self.path) {
            // Skip the content of a deleted directory, which directly follows that directory in the listing.
            if last_removed.as_ref().is_some_and(|removed| path.starts_with(removed)) {
                continue;
            }

            if self.clean.get(&path) == Some(&stamp) {
                unchanged.insert(path, stamp);
            } else {
                let absolute = self.path.join(&path);
                tree::remove(&absolute).map_err(file_error("deleted", &absolute))?;
                last_removed = Some(path);
            }
        }
        Ok(unchanged)
    }

    /// Copies one entry from the snapshot, and returns the stamp of the copy.
    fn restore_entry(&self, snapshot: &Snapshot, path: &Path, stamp: Stamp) -> io::Result<Stamp> {
        let from = snapshot.path.join(path);
        let to = self.path.join(path);

        if snapshot.with_job_path.contains(path)
            && let Some(mut content) = read_content(&from)
        {
            replace_job_path(&mut content, &snapshot.setup_job_directory, &self.job_directory);
            if stamp.kind == Kind::Link {
                symlink(OsStr::from_bytes(&content), &to)?;
            } else {
                fs::write(&to, content)?;
                fs::set_permissions(&to, fs::metadata(&from)?.permissions())?;
            }
        } else {
            tree::copy(&from, &to, stamp)?;
        }

        Ok(Stamp::new(&fs::symlink_metadata(to)?))
    }

    /// Returns the directories of the SoftHSM tokens that exist at the start of every run.
    pub(crate) fn initial_tokens(&self) -> Vec<PathBuf> {
        softhsm::token_directories(&self.clean)
    }

    /// Returns the entries that are new or have changed since the last restore, and the deleted entries.
    fn changes(&self) -> (Listing, Vec<&PathBuf>) {
        let mut present = tree::list_all(&self.path);
        let deleted = self.clean.keys().filter(|path| !present.contains_key(*path)).collect();
        present.retain(|path, stamp| self.clean.get(path) != Some(stamp));
        (present, deleted)
    }

    /// Returns the files that were written, emptied or deleted since the last restore, and whether anything
    /// has changed.
    pub(crate) fn written_files(&self) -> (State, bool) {
        let (mut changed, mut deleted) = self.changes();

        // The files of SoftHSM tokens are ignored, because their names and contents are random. The objects
        // in the tokens are compared instead.
        let mut tokens = self.initial_tokens();
        let changed_tokens = softhsm::token_directories(&changed);
        let has_new_token = changed_tokens.iter().any(|token| !tokens.contains(token));
        tokens.extend(changed_tokens);

        changed.retain(|path, _| !is_in_any(path, &tokens) && !is_in_cache(path));
        deleted.retain(|path| !is_in_any(path, &tokens));
        let has_changes = has_new_token || !deleted.is_empty() || !changed.is_empty();

        let mut state = State::default();
        for (path, stamp) in changed.iter().filter(|(_, stamp)| stamp.kind == Kind::File) {
            let name = path.to_string_lossy().into_owned();
            if stamp.size == 0 && self.had_content(path) {
                state.lost_files.insert(name.clone());
            }
            state
                .files
                .insert(name, FileState::new(stamp.size, read_content(&self.path.join(path)).as_deref()));
        }
        for path in deleted.into_iter().filter(|path| self.had_content(path)) {
            state.lost_files.insert(path.to_string_lossy().into_owned());
        }

        (state, has_changes)
    }

    /// Reports whether an entry was a nonempty file before the run.
    fn had_content(&self, path: &Path) -> bool {
        self.clean.get(path).is_some_and(|stamp| stamp.kind == Kind::File && stamp.size > 0)
    }
}

/// Reports whether an entry is the output of this or another exploration, or the directory of a job.
fn is_from_exploration(path: &Path, stamp: Stamp, output_paths: &[PathBuf]) -> bool {
    output_paths.iter().any(|output| output == path)
        || (stamp.kind == Kind::Directory && is_output_directory(path))
        || path.file_name().is_some_and(|name| name.as_bytes().starts_with(DIRECTORY_PREFIX.as_bytes()))
}

fn is_in_any(path: &Path, directories: &[PathBuf]) -> bool {
    directories.iter().any(|directory| path.starts_with(directory))
}

fn is_in_cache(path: &Path) -> bool {
    path.iter().any(|name| CACHE_DIRECTORIES.iter().any(|cache| name == *cache))
}

fn is_deleted(path: &Path) -> bool {
    fs::symlink_metadata(path).is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

/// Returns the content of a file of up to [`MAX_READ_SIZE`] bytes, or the target of a link.
fn read_content(path: &Path) -> Option<Vec<u8>> {
    let stamp = Stamp::new(&fs::symlink_metadata(path).ok()?);
    match stamp.kind {
        Kind::File if stamp.size <= MAX_READ_SIZE => fs::read(path).ok(),
        Kind::Link => Some(fs::read_link(path).ok()?.as_os_str().as_bytes().to_vec()),
        _ => None,
    }
}

/// Replaces each occurrence of one job's directory with another's. All job directories have paths of the same
/// length, so the replacement shifts no offsets and also works in binary files.
fn replace_job_path(content: &mut [u8], old: &Path, new: &Path) {
    let old = old.as_os_str().as_bytes();
    let new = new.as_os_str().as_bytes();
    // With equal paths, the loop below would never end.
    if old == new {
        return;
    }

    while let Some(start) = find_bytes(content, old) {
        content[start..start + old.len()].copy_from_slice(new);
    }
}

fn find_bytes(haystack: &[u8], needle: &[u8]) -> Option<usize> {
    haystack.windows(needle.len()).position(|window| window == needle)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copy_skips_a_file_that_is_deleted_after_the_listing() {
        let source = tempfile::tempdir().unwrap();
        for name in ["a.swp", "b.py"] {
            fs::write(source.path().join(name), name).unwrap();
        }
        let listing = tree::list_all(source.path());
        fs::remove_file(source.path().join("a.swp")).unwrap();

        let job = tempfile::tempdir().unwrap();
        let mut workdir = Workdir::new(job.path());
        workdir.copy_listed(source.path(), listing, &Cancellation::default()).unwrap();

        assert_eq!(Vec::from_iter(workdir.clean.keys()), [Path::new("b.py")]);
    }
}
