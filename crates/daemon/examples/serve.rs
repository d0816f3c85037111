//! Runs the daemon for the data directory in its argument. The tests send signals to this program.

use std::process::ExitCode;

use strongroom_daemon::{ServeOptions, serve};

fn main() -> ExitCode {
    let home = std::env::args_os().nth(1).map(Into::into);
    match serve(&ServeOptions {
        home,
        log_to_file: true,
        insecure_fast_password_hashes: true,
        ..ServeOptions::default()
    }) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}
