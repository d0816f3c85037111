//! `--aws-https`: the daemon's setting, and the file that its clients trust.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::{env, fs};

use strongroom_daemon_home::Home;
use strongroom_os::files::{self, IfExists, PRIVATE};

use super::not_written;
use crate::error::{CliError, ErrorCode};

/// The largest bundle of CAs, in MiB.
const MAX_BUNDLE_MIB: u64 = 16;

/// Turns HTTPS on in a new home directory. The setting is in a file, so that it outlasts a restart.
pub(super) fn configure(home: &Home) -> Result<(), CliError> {
    home.prepare().map_err(CliError::from)?;
    let path = home.config();
    let file = files::create(&path, PRIVATE, IfExists::Append);
    file.and_then(|mut file| file.write_all(b"[aws]\nlisten = \"127.0.0.1:0\"\nhttps = true\n"))
        .map_err(|error| not_written(&path, &error))
}

/// Returns the file for `AWS_CA_BUNDLE`. If other services keep the user's endpoint, it also has the user's
/// bundle.
pub(super) fn ca_bundle(home: &Home, has_other_endpoint: bool) -> Result<PathBuf, CliError> {
    let Some(present) = env::var_os("AWS_CA_BUNDLE").filter(|file| has_other_endpoint && !file.is_empty())
    else {
        return Ok(home.api_ca());
    };
    let read = |file: &Path| {
        files::read_at_most(file, MAX_BUNDLE_MIB).map_err(|error| {
            let message =
                format!("{} can't be read: {error}; correct or unset AWS_CA_BUNDLE", file.display());
            CliError::new(ErrorCode::File, message)
        })
    };
    // The user's file is first, because a byte order mark is valid only there.
    let joined = [read(Path::new(&present))?, read(&home.api_ca())?].join(&b'\n');
    let path = home.path().join("aws-ca-bundle.crt");
    fs::write(&path, joined).map_err(|error| not_written(&path, &error))?;
    Ok(path)
}
