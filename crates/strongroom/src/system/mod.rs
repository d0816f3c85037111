//! Access to the local machine: its files, the process's privileges, and the installed libraries.

pub(crate) mod files;
pub(crate) mod libraries;
pub(crate) mod privileges;
