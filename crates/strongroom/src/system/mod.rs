//! Access to the local machine: files, the privileges that they are accessed with, and the installed
//! libraries.

pub(crate) mod files;
pub(crate) mod libraries;
pub(crate) mod privileges;
