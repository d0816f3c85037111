//! Data directories of earlier formats, opened with this build. `tests/released` has them.

mod contents;
mod home;
mod interrupted;
mod newer;
mod protocol;
