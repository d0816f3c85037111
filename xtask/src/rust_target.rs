//! Rust's standard libraries for other targets.

use std::path::Path;
use std::process::Command;

use crate::step::{TaskError, output, rustc, step};

/// Returns whether the compiler has the standard library for a target.
pub(crate) fn is_installed(triple: &str) -> Result<bool, TaskError> {
    Ok(Path::new(output(rustc().args(["--print", "target-libdir", "--target", triple]))?.trim()).is_dir())
}

/// Installs the standard library for a target, unless the compiler has it.
pub(crate) fn add(triple: &str) -> Result<(), TaskError> {
    if is_installed(triple)? {
        return Ok(());
    }
    let mut rustup = Command::new("rustup");
    step(&format!("install Rust for {triple}"), rustup.args(["target", "add", triple])).map_err(|error| {
        TaskError::new(format!(
            "{error}\nRust's standard library for {triple} is missing: install it the same way that you \
             installed Rust, or set RUSTC to a compiler that includes it"
        ))
    })
}
