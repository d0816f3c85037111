//! `strongroom explore` on other systems than Linux, which lack its subreaper and its process descriptors.

use crate::args::Explore;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Printer};

/// Says that the command needs Linux.
pub(crate) fn run(_: Explore, printer: Printer) -> Output {
    let message = "`strongroom explore` needs Linux: run it there, for example in WSL or a container";
    printer.print(Err(CliError::new(ErrorCode::Usage, message)));
    Output::Exit(1)
}

/// Ends at once, because no exploration has started this process.
pub(crate) fn supervise() {}

pub(super) mod own_clusters {
    use std::path::Path;

    use strongroom_daemon_home::Home;

    use crate::error::CliError;

    /// Does nothing, because no cluster belongs to an exploration.
    pub(crate) fn adopt(_: &Home, _: &str) -> Result<(), CliError> {
        Ok(())
    }

    /// The same.
    pub(crate) fn load(_: &Path, _: u32, _: &Home, _: &str, _: bool) -> Result<(), CliError> {
        Ok(())
    }

    /// Returns a number that no cluster has.
    pub(crate) fn next_number(_: &Path) -> Result<u32, CliError> {
        Ok(0)
    }
}
