//! The files that a run starts with: private copies of the daemon's data directory and of the user's working
//! directory. Each *job*, a worker that performs one run at a time, keeps its copies in its own directory.
//!
//! `template.rs` prepares both directories once for all runs. `workdir.rs` restores a job's working directory
//! between runs, and reports what a run changed. `tree.rs` and `links.rs` have the file operations.

pub(crate) mod links;
pub(crate) mod template;
pub(crate) mod tree;
pub(crate) mod workdir;

/// The subdirectory of a job's directory that is the daemon's data directory.
pub(crate) const HOME_DIRECTORY: &str = "home";
/// The subdirectory of a job's directory that has the copy of the user's working directory.
pub(crate) const WORK_DIRECTORY: &str = "work";
/// The subdirectory of a job's directory that programs get as `TMPDIR`.
pub(crate) const TEMP_DIRECTORY: &str = "tmp";
