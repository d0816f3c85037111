//! The section `[aws]` of a temporary daemon, and the file that its clients trust for HTTPS.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::{env, fs};

use strongroom_daemon_home::Home;
use strongroom_model::QuirkSwitch;
use strongroom_os::files::{self, IfExists, PRIVATE};

use super::kms_seed::SeedFile;
use super::not_written;
use crate::error::{CliError, ErrorCode};

/// The largest bundle of CAs, in MiB.
const MAX_BUNDLE_MIB: u64 = 16;

/// Configures the APIs of a new home directory. The settings are in a file, so that they outlast a restart.
pub(crate) fn configure(
    home: &Home,
    https: bool,
    quirks: &[QuirkSwitch],
    seed: Option<&SeedFile>,
) -> Result<(), CliError> {
    let account = seed.and_then(SeedFile::account);
    if !https && quirks.is_empty() && account.is_none() {
        return Ok(());
    }

    let quirks = toml::Value::from(quirks.iter().map(ToString::to_string).collect::<Vec<_>>());
    let mut section = format!("[aws]\nlisten = \"127.0.0.1:0\"\nhttps = {https}\nquirks = {quirks}\n");
    // A client with an access key of its own, as under moto's decorator, must find the seed's keys too.
    if let Some(account) = account {
        section += &format!("account = \"{account}\"\n");
    }

    home.prepare().map_err(CliError::from)?;
    let path = home.config();
    let file = files::create(&path, PRIVATE, IfExists::Append);
    file.and_then(|mut file| file.write_all(section.as_bytes())).map_err(|error| not_written(&path, &error))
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
