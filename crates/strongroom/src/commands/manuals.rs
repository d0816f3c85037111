//! `strongroom manuals`, for packages.

use std::path::Path;

use crate::args;
use crate::error::{CliError, ErrorCode};
use crate::output::Output;

/// Writes a manual page for each command.
pub(crate) fn run(folder: &Path) -> Result<Output, CliError> {
    clap_mangen::generate_to(args::for_manuals(), folder).map_err(|error| {
        let message = format!("the manual pages can't be written to {}: {error}", folder.display());
        CliError::new(ErrorCode::File, message)
    })?;
    Ok(Output::Nothing)
}
