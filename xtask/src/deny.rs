//! `cargo xtask deny`: checks the dependencies against `xtask/deny.toml`.

use std::process::Command;

use crate::conda::CARGO_DENY;
use crate::step::{TaskError, step};
use crate::system;

/// Runs cargo-deny, which downloads RustSec's database of advisories. So no test calls this.
pub(crate) fn run() -> Result<(), TaskError> {
    system::install(&["git", "python3-venv"])?;
    CARGO_DENY.install()?;
    let mut deny = Command::new(CARGO_DENY.program());
    deny.args(["--locked", "--workspace", "--all-features", "check", "--config", "xtask/deny.toml"]);
    step("cargo deny", &mut deny)
}
