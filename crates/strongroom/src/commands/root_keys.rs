//! `strongroom root-keys`, which generates and rotates `root.key` and `maker.key`, the keys that encrypt an
//! installation's clusters and backups.

use std::path::Path;

use serde_json::json;
use strongroom_daemon_control::{ControlRequest, KeyCopies, RotatedKeys, call};
use strongroom_daemon_home::{Home, HomeError, RootKeys, make_directory};
use strongroom_os::files::PRIVATE_DIRECTORY;

use crate::args::RootKeysCommand;
use crate::daemon::{self, map_rejection};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, paragraph};
use crate::system::files;

/// Runs a subcommand of `root-keys`.
pub(crate) fn run(command: &RootKeysCommand) -> Result<Output, CliError> {
    match command {
        RootKeysCommand::Rotate { home, keys, force } => {
            rotate(&super::enter_home(home)?, keys.as_deref(), *force)
        }
        RootKeysCommand::Generate { to } => generate(to),
    }
}

/// Reads `root.key` and `maker.key` from the directory that a `--keys` option names.
pub(super) fn read_copies(directory: &Path) -> Result<KeyCopies, CliError> {
    // This isn't a data directory, but its key files have the same names, so `Home` can build their paths.
    let directory = Home::new(directory);
    Ok(KeyCopies {
        root: files::read_small(&directory.root_key())?,
        maker: files::read_small(&directory.maker_key())?,
    })
}

/// Tells the daemon to replace its root keys with the keys in `key_directory`, or else with random keys.
/// `force` abandons another machine's rotation whose keys are lost.
fn rotate(home: &Home, key_directory: Option<&Path>, force: bool) -> Result<Output, CliError> {
    let request = ControlRequest::RotateRootKeys { keys: key_directory.map(read_copies).transpose()?, force };
    let RotatedKeys { backup, external_source } =
        call(home, request).map_err(map_rejection(ErrorCode::Home))?;

    let mut advice = match external_source {
        Some(source) => {
            format!("At its next start, the daemon reads the new keys from {source}: put them there now")
        }
        None => format!(
            "Store copies of {} and {}: the old keys can't decrypt new backups",
            home.root_key().display(),
            home.maker_key().display()
        ),
    };
    if daemon::running_status(home)?.etcd.is_some() {
        advice += ". Every other machine needs the same keys: run `strongroom root-keys rotate --keys DIR` \
                   there, with its own --home";
    }

    let text = paragraph(format!("Replaced the root keys, and created {backup} with the new keys."));
    Ok(text.warning(format!("{advice}.")).with_json(json!({ "backup": backup, "message": advice })))
}

/// Writes new random root keys to `directory`. Existing keys are never overwritten.
fn generate(directory: &Path) -> Result<Output, CliError> {
    // This isn't a data directory, but its key files get the same names, so `Home` can build their paths.
    let directory = Home::new(directory);
    let paths = [directory.root_key(), directory.maker_key()];
    if let Some(path) = paths.iter().find(|path| path.symlink_metadata().is_ok()) {
        let message = format!("{} exists, and may protect data: choose another directory", path.display());
        return Err(CliError::new(ErrorCode::FileExists, message));
    }

    make_directory(directory.path(), PRIVATE_DIRECTORY)?;
    RootKeys::generate()
        .write(directory.path())
        .map_err(|error| HomeError::io("write keys to", directory.path(), error))?;

    let text = paragraph(format!("Wrote root.key and maker.key to {}.", directory.path().display()));
    Ok(text.with_json(json!({ "files": paths.map(|path| path.display().to_string()) })))
}
