//! Fault plans (lists of failures to inject), and the emulated clocks and disk space that a plan can change.

pub(crate) mod clock;
pub(crate) mod disk_space;
pub(crate) mod plans;
