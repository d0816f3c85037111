//! `strongroom root-keys ...`.

use std::path::Path;

use serde_json::json;
use strongroom_daemon_control::{ControlRequest, KeyCopies, RotatedKeys, call};
use strongroom_daemon_home::{Home, HomeError, RootKeys, make_directory};
use strongroom_os::files::PRIVATE_FOLDER;

use crate::args::RootKeysCommand;
use crate::daemon::{self, map_rejection};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, paragraph};
use crate::system::files;

/// Replaces or generates root keys.
pub(crate) fn run(command: &RootKeysCommand) -> Result<Output, CliError> {
    match command {
        RootKeysCommand::Rotate { home, keys, force } => {
            rotate(&super::enter_home(home)?, keys.as_deref(), *force)
        }
        RootKeysCommand::Generate { to } => generate(&Home::new(to)),
    }
}

/// Reads the keys in a folder that a user has named.
pub(super) fn read(folder: &Path) -> Result<KeyCopies, CliError> {
    let folder = Home::new(folder);
    Ok(KeyCopies {
        root: files::read_small(&folder.root_key())?,
        maker: files::read_small(&folder.maker_key())?,
    })
}

fn rotate(home: &Home, folder: Option<&Path>, force: bool) -> Result<Output, CliError> {
    let request = ControlRequest::RotateRootKeys { keys: folder.map(read).transpose()?, force };
    let RotatedKeys { backup, external_source } =
        call(home, request).map_err(map_rejection(ErrorCode::Home))?;
    let mut message = match external_source {
        Some(source) => {
            format!("The next start of the daemon needs the new keys from {source}: put them there now")
        }
        None => format!(
            "Store copies of {} and {}: the former keys can't decrypt new backups",
            home.root_key().display(),
            home.maker_key().display()
        ),
    };
    if daemon::running_status(home)?.etcd.is_some() {
        message += ". Each other machine needs the same keys: run `strongroom root-keys rotate --keys FOLDER` there, with its own --home";
    }
    let text = paragraph(format!("Replaced the root keys, and created {backup} under the new ones."));
    Ok(text.warning(format!("{message}.")).with_json(json!({ "backup": backup, "message": message })))
}

fn generate(folder: &Home) -> Result<Output, CliError> {
    let paths = [folder.root_key(), folder.maker_key()];
    if let Some(path) = paths.iter().find(|path| path.symlink_metadata().is_ok()) {
        let message = format!("{} exists, and may protect data: choose another directory", path.display());
        return Err(CliError::new(ErrorCode::FileExists, message));
    }
    make_directory(folder.path(), PRIVATE_FOLDER)?;
    RootKeys::generate()
        .write(folder.path())
        .map_err(|error| HomeError::io("write keys to", folder.path(), error))?;
    Ok(paragraph(format!("Wrote root.key and maker.key to {}.", folder.path().display()))
        .with_json(json!({ "files": paths })))
}
