//! `strongroom serve`.

use std::env;
use std::io::{self, Write};

use strongroom_daemon::ServeOptions;

use crate::args::Serve;
use crate::daemon;
use crate::failure::Failure;
use crate::output::Output;

/// Runs the daemon until it's stopped.
pub(crate) fn run(arguments: Serve) -> Result<Output, Failure> {
    if arguments.background {
        // The daemon must outlive its terminal. The call fails only for the leader of a process group, as in a service,
        // which has no terminal.
        let _ = rustix::process::setsid();
    }
    if arguments.background && env::var_os(daemon::OPTIONS).is_some() {
        // Whoever reads the service's journal must find the log. Standard error may be closed.
        let log = super::home(&arguments.home).log();
        let _ = writeln!(io::stderr(), "a command started this daemon, so it logs to {}", log.display());
    }
    let options = ServeOptions {
        home: arguments.home.home,
        config: arguments.config,
        log_to_file: arguments.background,
        aws: arguments.aws,
        is_temporary: arguments.temporary,
        insecure_fast_password_hashes: arguments.insecure_fast_password_hashes,
    };
    strongroom_daemon::serve(&options).map_err(Failure::from)?;
    Ok(Output::Nothing)
}
