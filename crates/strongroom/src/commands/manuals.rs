//! `strongroom manuals`, which generates the man pages that Strongroom's packages install.

use std::path::Path;

use crate::args;
use crate::error::{CliError, ErrorCode};
use crate::output::Output;

/// Writes a man page for each command and subcommand to `directory`.
pub(crate) fn run(directory: &Path) -> Result<Output, CliError> {
    clap_mangen::generate_to(args::for_manuals(), directory).map_err(|error| {
        let message = format!("the manual pages can't be written to {}: {error}", directory.display());
        CliError::new(ErrorCode::File, message)
    })?;
    Ok(Output::Nothing)
}
