//! Replaces the `explore` module on systems other than Linux. An exploration needs Linux's child subreapers
//! and process file descriptors to supervise the explored command.

use crate::args::Explore;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Printer};

/// Prints an error which states that the command needs Linux.
pub(crate) fn run(_: Explore, printer: Printer) -> Output {
    let message = "`strongroom explore` needs Linux: run it there, for example in WSL or a container";
    printer.print(Err(CliError::new(ErrorCode::Usage, message)));
    Output::Exit(1)
}

/// Does nothing, because only an exploration starts a supervisor.
pub(crate) fn supervise() {}

/// Stubs for the functions that add a cluster to an exploration.
pub(super) mod own_clusters {
    use std::path::Path;

    use strongroom_daemon_home::Home;

    use crate::error::CliError;

    /// Does nothing, because there is no exploration that a new cluster could join.
    pub(crate) fn adopt(_home: &Home, _cluster: &str) -> Result<(), CliError> {
        Ok(())
    }

    /// Does nothing, because there is no exploration with a fault plan to load.
    pub(crate) fn load(
        _directory: &Path,
        _number: u32,
        _home: &Home,
        _cluster: &str,
        _with_user_faults: bool,
    ) -> Result<(), CliError> {
        Ok(())
    }

    /// Returns 0, which is never a cluster's number in an exploration.
    pub(crate) fn next_number(_directory: &Path) -> Result<u32, CliError> {
        Ok(0)
    }
}
