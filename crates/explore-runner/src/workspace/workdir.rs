//! The copies of the working directory. A job copies it once, and after each run restores only what has changed.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::{fs, io};

use strongroom_explore::{FileState, State};

use crate::cancellation::Stop;
use crate::error::RunnerError;
use crate::supervisor::{self, MAX_WRITTEN};
use crate::workspace::links;
use crate::workspace::tree::{self, Kind, Listing, Stamp};
use crate::{file_failure, output_directory, softhsm};

/// The most entries in a working directory.
const MAX_ENTRIES: usize = 100_000;
/// The longest file whose content is compared, or searched for a path.
const MAX_READ: u64 = 4 << 20;
/// Folders that tools fill by themselves.
const CACHES: [&str; 2] = ["__pycache__", ".pytest_cache"];

/// The working directory after `--setup`, with which all runs begin.
#[derive(Debug)]
pub(crate) struct Template {
    folder: PathBuf,
    listing: Listing,
    /// The folder of the job that ran `--setup`.
    origin: PathBuf,
    /// The files and links into which `--setup` wrote that path. Each job puts its own there.
    with_path: BTreeSet<PathBuf>,
}

/// The working directory of one job.
#[derive(Debug)]
pub(crate) struct Workdir {
    job: PathBuf,
    pub(crate) path: PathBuf,
    /// Its entries when it was last equal to the template.
    clean: Listing,
}

impl Template {
    /// Returns the bytes in it.
    pub(crate) fn size(&self) -> u64 {
        self.listing.values().map(|stamp| stamp.size).sum()
    }
}

impl Workdir {
    pub(crate) fn new(job: &Path) -> Self {
        Self { job: job.to_owned(), path: job.join("work"), clean: Listing::new() }
    }

    /// Copies the user's directory, without the results of explorations.
    pub(crate) fn fill(
        &mut self,
        source: &Path,
        reports: &[PathBuf],
        stop: &Stop,
    ) -> Result<(), RunnerError> {
        let (mut entries, mut bytes) = (0, 0);
        let listing = tree::list(source, |path, stamp| {
            let path = source.join(path);
            let is_ours = reports.contains(&path)
                || (stamp.kind == Kind::Folder && output_directory::is_result(&path))
                || path
                    .file_name()
                    .is_some_and(|name| name.as_bytes().starts_with(supervisor::PREFIX.as_bytes()));
            if !is_ours {
                (entries, bytes) = (entries + 1, bytes + stamp.size);
            }
            !is_ours && entries <= MAX_ENTRIES && bytes <= MAX_WRITTEN
        });
        if entries > MAX_ENTRIES || bytes > MAX_WRITTEN {
            let message = format!(
                "each job needs a copy of {}, but it has more than 1 GiB or 100,000 files: start in a directory with only what \
                 the command needs, or add --in-place",
                source.display()
            );
            return Err(RunnerError::refused(message));
        }

        self.copy_listed(source, listing, stop)
    }

    /// Copies the listed entries of the user's directory, as far as they still exist.
    fn copy_listed(&mut self, source: &Path, listing: Listing, stop: &Stop) -> Result<(), RunnerError> {
        let real = fs::canonicalize(source).map_err(file_failure("read", source))?;
        tree::create_as_private_as(&real, &self.path).map_err(file_failure("made", &self.path))?;

        for (path, stamp) in listing {
            stop.check()?;
            let (from, to) = (source.join(&path), self.path.join(&path));
            let copied = match fs::read_link(&from) {
                Ok(target) => symlink(links::target_in_copy(&real, &path, target), &to),
                _ => tree::copy(&from, &to, stamp),
            };

            // Editors and daemons delete their temporary files at any time.
            if let Err(error) = copied
                && !is_deleted(&from)
            {
                let failure = file_failure("copied", &from)(error);
                return Err(RunnerError::File(format!(
                    "{failure}. Start in another directory, or add --in-place"
                )));
            }
        }

        self.clean = tree::list_all(&self.path);
        Ok(())
    }

    /// Makes the template from the present content.
    pub(crate) fn save(&mut self, folder: PathBuf) -> Result<Template, RunnerError> {
        let names_job = |path: &PathBuf| {
            content(&self.path.join(path))
                .is_some_and(|content| place(&content, self.job.as_os_str().as_bytes()).is_some())
        };
        let with_path = self.changed().into_keys().filter(names_job).collect();
        tree::copy_all(&self.path, &folder).map_err(file_failure("copied", &self.path))?;
        self.clean = tree::list_all(&self.path);
        Ok(Template { listing: tree::list_all(&folder), folder, origin: self.job.clone(), with_path })
    }

    /// Makes the directory equal to the template.
    pub(crate) fn restore(&mut self, template: &Template, stop: &Stop) -> Result<(), RunnerError> {
        if !self.path.is_dir() {
            let folder = fs::metadata(&template.folder).map(|found| Stamp::of(&found));
            let made = folder.and_then(|stamp| tree::copy(&template.folder, &self.path, stamp));
            made.map_err(file_failure("made", &self.path))?;
        }
        let mut present = tree::list_all(&self.path);
        let mut removed: Option<PathBuf> = None;
        for (path, stamp) in std::mem::take(&mut present) {
            if removed.as_ref().is_some_and(|folder| path.starts_with(folder)) {
                continue;
            }
            if self.clean.get(&path) == Some(&stamp) {
                present.insert(path, stamp);
            } else {
                tree::remove(&self.path.join(&path))
                    .map_err(file_failure("deleted", &self.path.join(&path)))?;
                removed = Some(path);
            }
        }
        for (path, stamp) in &template.listing {
            if !present.contains_key(path) {
                stop.check()?;
                let copied = self
                    .copy(template, path, *stamp)
                    .map_err(file_failure("copied", &template.folder.join(path)))?;
                present.insert(path.clone(), copied);
            }
        }
        self.clean = present;
        Ok(())
    }

    fn copy(&self, template: &Template, path: &Path, stamp: Stamp) -> io::Result<Stamp> {
        let (from, to) = (template.folder.join(path), self.path.join(path));
        match template.with_path.contains(path).then(|| content(&from)).flatten() {
            None => tree::copy(&from, &to, stamp)?,
            Some(mut content) => {
                // The folders of all jobs have paths of the same length, so this also works in binary files.
                let (old, new) = (template.origin.as_os_str().as_bytes(), self.job.as_os_str().as_bytes());
                while let Some(at) = place(&content, old).filter(|_| old != new) {
                    content[at..at + old.len()].copy_from_slice(new);
                }
                if stamp.kind == Kind::Link {
                    symlink(OsStr::from_bytes(&content), &to)?;
                } else {
                    fs::write(&to, content)?;
                    fs::set_permissions(&to, fs::metadata(&from)?.permissions())?;
                }
            }
        }
        Ok(Stamp::of(&fs::symlink_metadata(to)?))
    }

    /// Returns the SoftHSM tokens with which each run begins.
    pub(crate) fn tokens(&self) -> Vec<PathBuf> {
        softhsm::among(&self.clean)
    }

    /// Returns the entries that are new or have changed.
    fn changed(&self) -> Listing {
        self.compare().0
    }

    /// Returns the entries that are new or have changed, and those that were deleted.
    fn compare(&self) -> (Listing, Vec<&PathBuf>) {
        let mut present = tree::list_all(&self.path);
        let deleted = self.clean.keys().filter(|path| !present.contains_key(*path)).collect();
        present.retain(|path, stamp| self.clean.get(path) != Some(stamp));
        (present, deleted)
    }

    /// Returns what runs have done to the files since the last restore, and whether anything has changed.
    pub(crate) fn written(&self) -> (State, bool) {
        let (mut changed, mut deleted) = self.compare();
        // Tokens have random names, and their stores have random bytes. Their objects are compared
        // instead.
        let known = self.tokens();
        let used = softhsm::among(&changed);
        let has_new_token = used.iter().any(|token| !known.contains(token));
        let is_of_token = |path: &Path| used.iter().chain(&known).any(|token| path.starts_with(token));
        changed.retain(|path, _| !is_of_token(path));
        deleted.retain(|path| !is_of_token(path));
        changed.retain(|path, _| !path.iter().any(|name| CACHES.iter().any(|cache| name == *cache)));
        let files = changed.iter().filter(|(_, stamp)| stamp.kind == Kind::File).map(|(path, stamp)| {
            (
                path.to_string_lossy().into_owned(),
                FileState::new(stamp.size, content(&self.path.join(path)).as_deref()),
            )
        });
        let emptied = changed.iter().filter(|(_, stamp)| stamp.kind == Kind::File && stamp.size == 0);
        let lost = emptied.map(|(path, _)| path).chain(deleted.iter().copied()).filter(|path| {
            self.clean.get(*path).is_some_and(|stamp| stamp.kind == Kind::File && stamp.size > 0)
        });
        let lost_files = lost.map(|path| path.to_string_lossy().into_owned()).collect();
        (
            State { files: files.collect(), lost_files, ..State::default() },
            has_new_token || !deleted.is_empty() || !changed.is_empty(),
        )
    }
}

fn is_deleted(path: &Path) -> bool {
    fs::symlink_metadata(path).is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}

/// Returns the content of a short file, or the target of a link.
fn content(path: &Path) -> Option<Vec<u8>> {
    let stamp = Stamp::of(&fs::symlink_metadata(path).ok()?);
    match stamp.kind {
        Kind::File if stamp.size <= MAX_READ => fs::read(path).ok(),
        Kind::Link => Some(fs::read_link(path).ok()?.as_os_str().as_bytes().to_vec()),
        _ => None,
    }
}

fn place(content: &[u8], part: &[u8]) -> Option<usize> {
    content.windows(part.len()).position(|window| window == part)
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
        workdir.copy_listed(source.path(), listing, &Stop::default()).unwrap();

        assert_eq!(Vec::from_iter(workdir.clean.keys()), [Path::new("b.py")]);
    }
}
