//! The files that a run starts with: private copies of the home directory and of the working directory.
//!
//! `template.rs` prepares both directories once for all runs. `workdir.rs` restores a job's working directory
//! between runs, and reports what a run changed. `tree.rs` and `links.rs` have the file operations.

pub(crate) mod links;
pub(crate) mod template;
pub(crate) mod tree;
pub(crate) mod workdir;
