//! `strongroom manuals`, for packages.

use std::path::Path;

use crate::args;
use crate::failure::{ErrorCode, Failure};
use crate::output::Output;

/// Writes a manual page for each command.
pub(crate) fn run(folder: &Path) -> Result<Output, Failure> {
    clap_mangen::generate_to(args::for_manuals(), folder).map_err(|error| {
        let message = format!("the manual pages can't be written to {}: {error}", folder.display());
        Failure::new(ErrorCode::File, message)
    })?;
    Ok(Output::Nothing)
}
