//! Probes SoftHSM's own library, so that `on --strict` refuses what that build does.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::{failure, file_failure, own_path};
use crate::error::CliError;

/// The PINs of the temporary token.
const PIN: &str = "1234";

/// Returns the content of a twin's file.
pub(super) fn probe(library: &Path) -> Result<Vec<u8>, CliError> {
    let folder = tempfile::tempdir().map_err(failure)?;
    let config = folder.path().join("softhsm2.conf");
    let twin = folder.path().join("twin.toml");
    fs::write(&config, "directories.tokendir = .\nlog.level = ERROR\n")
        .map_err(file_failure("written", &config))?;

    let run = |program: &Path, arguments: &[&str]| {
        let mut command = Command::new(program);
        command.args(arguments).arg("--module").arg(library).current_dir(folder.path());
        command.env("SOFTHSM2_CONF", &config).env("STRONGROOM_PROBE_PIN", PIN);

        let output = command.output().map_err(file_failure("run for --strict", program))?;
        if output.status.success() {
            return Ok(());
        }
        let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let cause = printed.trim().lines().last().unwrap_or_default();
        Err(failure(format!("{} can't be probed for --strict: {cause}", library.display())))
    };
    run(
        "softhsm2-util".as_ref(),
        &["--init-token", "--free", "--label", "probe", "--pin", PIN, "--so-pin", PIN],
    )?;
    run(&own_path()?, &["probe", "--human", "--yes", "--quick", "--output", "twin.toml"])?;

    fs::read(&twin).map_err(file_failure("read", &twin))
}
