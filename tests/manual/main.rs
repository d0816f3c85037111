//! Runs the commands that the README and the manual tell users to type.

mod readme;
mod typed_pages;
