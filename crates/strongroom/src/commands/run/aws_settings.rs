//! Writes the `[aws]` section of a temporary daemon's configuration, and the CA bundle with which AWS clients
//! verify the daemon's HTTPS certificate.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::{env, fs};

use strongroom_daemon_home::Home;
use strongroom_model::QuirkSwitch;
use strongroom_os::files::{self, IfExists, PRIVATE};

use super::kms_seed::SeedFile;
use crate::error::{CliError, ErrorCode};
use crate::system::files::write_error;

/// The maximum size of a CA bundle, in MiB.
const MAX_BUNDLE_MIB: u64 = 16;

/// Configures the AWS APIs of a new data directory. Writes nothing if all settings have their defaults.
///
/// The settings go into the configuration file instead of the daemon's command line, so that they survive a
/// restart.
pub(crate) fn configure(
    home: &Home,
    https: bool,
    quirks: &[QuirkSwitch],
    kms_seed: Option<&SeedFile>,
) -> Result<(), CliError> {
    let account = kms_seed.and_then(SeedFile::account);
    if !https && quirks.is_empty() && account.is_none() {
        return Ok(());
    }

    let quirks = toml::Value::from(quirks.iter().map(ToString::to_string).collect::<Vec<_>>());
    let mut section = format!("[aws]\nlisten = \"127.0.0.1:0\"\nhttps = {https}\nquirks = {quirks}\n");
    if let Some(account) = account {
        // Make the KMS seed's account the default one, so that a client with an arbitrary access key finds
        // the seeded keys too. For example, moto's decorator replaces the client's access key.
        section += &format!("account = \"{account}\"\n");
    }

    home.prepare()?;
    let path = home.config();
    files::create(&path, PRIVATE, IfExists::Append)
        .and_then(|mut file| file.write_all(section.as_bytes()))
        .map_err(|error| write_error(&path, &error))
}

/// Returns the path for `AWS_CA_BUNDLE`, which is normally the daemon's CA certificate.
///
/// If clients also talk to another emulator (`has_other_endpoint`) and the user has set a bundle, this writes
/// a file with both the user's bundle and the daemon's certificate, and returns that file's path.
pub(super) fn ca_bundle(home: &Home, has_other_endpoint: bool) -> Result<PathBuf, CliError> {
    let user_bundle = env::var_os("AWS_CA_BUNDLE").unwrap_or_default();
    if !has_other_endpoint || user_bundle.is_empty() {
        return Ok(home.api_ca());
    }

    // The user's bundle comes first, because it may have a byte-order mark, which is valid only at the start.
    let combined = [read_bundle(Path::new(&user_bundle))?, read_bundle(&home.api_ca())?].join(&b'\n');

    let path = home.path().join("aws-ca-bundle.crt");
    fs::write(&path, combined).map_err(|error| write_error(&path, &error))?;
    Ok(path)
}

fn read_bundle(path: &Path) -> Result<Vec<u8>, CliError> {
    files::read_at_most(path, MAX_BUNDLE_MIB).map_err(|error| {
        let message = format!("{} can't be read: {error}; fix or unset AWS_CA_BUNDLE", path.display());
        CliError::new(ErrorCode::File, message)
    })
}
