//! Implements `strongroom softhsm on --strict`, which makes the module reject the same calls as the installed
//! build of SoftHSM. To find those calls, it runs `strongroom probe` on SoftHSM's library. The result is a
//! *twin file*, which describes the behavior that the module then imitates.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::{file_error, own_path, softhsm_error};
use crate::error::CliError;

/// The user PIN and the SO PIN of the temporary token.
const PIN: &str = "1234";
const CONFIG_FILE: &str = "softhsm2.conf";
const TWIN_FILE: &str = "twin.toml";

/// Creates a temporary token with SoftHSM's library, probes it, and returns the content of the twin file.
pub(super) fn probe(library: &Path) -> Result<Vec<u8>, CliError> {
    let temporary = tempfile::tempdir().map_err(softhsm_error)?;
    let directory = temporary.path();
    let config = directory.join(CONFIG_FILE);
    fs::write(&config, "directories.tokendir = .\nlog.level = ERROR\n")
        .map_err(file_error("written", &config))?;

    let init_arguments = ["--init-token", "--free", "--label", "probe", "--pin", PIN, "--so-pin", PIN];
    run_with_library(Path::new("softhsm2-util"), &init_arguments, library, directory)?;

    let probe_arguments = ["probe", "--human", "--yes", "--quick", "--output", TWIN_FILE];
    run_with_library(&own_path()?, &probe_arguments, library, directory)?;

    let twin = directory.join(TWIN_FILE);
    fs::read(&twin).map_err(file_error("read", &twin))
}

/// Runs a program that loads `library` and uses the token in `directory`. If the program fails, the error
/// quotes its last line of output.
fn run_with_library(
    program: &Path,
    arguments: &[&str],
    library: &Path,
    directory: &Path,
) -> Result<(), CliError> {
    let output = Command::new(program)
        .args(arguments)
        .arg("--module")
        .arg(library)
        .current_dir(directory)
        .env("SOFTHSM2_CONF", directory.join(CONFIG_FILE))
        .env("STRONGROOM_PROBE_PIN", PIN)
        .output()
        .map_err(file_error("run for --strict", program))?;
    if output.status.success() {
        return Ok(());
    }

    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    let cause = printed.trim().lines().last().unwrap_or_default();
    Err(softhsm_error(format!("{} can't be probed for --strict: {cause}", library.display())))
}
