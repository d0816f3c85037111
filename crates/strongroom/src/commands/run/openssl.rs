//! Implements `--openssl`, which lets programs load the `cloudhsm` engine and provider without installing
//! them.
//!
//! OpenSSL searches one directory for engines and one for providers. This module creates a replacement for
//! each, with links to Strongroom's library and to everything in the original directory.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

use serde_json::Value;
use strongroom_os::files::{create_link, set_mode};

use super::variables::first_user_pin;
use crate::error::{CliError, ErrorCode};
use crate::system::libraries;

/// The file that OpenSSL loads for the engine or provider `cloudhsm`.
const LIBRARY_NAME: &str = "cloudhsm.so";
/// Pairs of a variable that overrides one of OpenSSL's search directories, and the `openssl version` option
/// that prints that directory's default.
const DIRECTORY_VARIABLES: [(&str, &str); 2] = [("OPENSSL_ENGINES", "-e"), ("OPENSSL_MODULES", "-m")];

/// Returns the environment variables with which OpenSSL finds the library and logs in to a cluster.
/// `description` is the JSON that `strongroom up` prints for that cluster.
///
/// Creates the engine and provider directories in `parent`, unless they exist.
pub(crate) fn variables(parent: &Path, description: &Value) -> Result<Vec<(&'static str, String)>, CliError> {
    let library = libraries::find_openssl_library()?;

    let mut variables = Vec::new();
    for (variable, version_option) in DIRECTORY_VARIABLES {
        let directory = parent.join(variable.to_lowercase());
        if !directory.exists() {
            let original = original_directory(variable, version_option);
            create_directory(&directory, &library, original.as_deref()).map_err(|error| {
                CliError::new(ErrorCode::File, format!("{} can't be created: {error}", directory.display()))
            })?;
        }
        variables.push((variable, directory.display().to_string()));
    }

    if let Some(pin) = first_user_pin(description) {
        variables.push(("CLOUDHSM_PIN", pin.to_owned()));
    }
    Ok(variables)
}

/// Creates a directory with a link to `library`, and links to the files in `original`. Without the latter,
/// programs would no longer find OpenSSL's other engines and providers.
fn create_directory(directory: &Path, library: &Path, original: Option<&Path>) -> io::Result<()> {
    fs::create_dir(directory)?;
    // Set the mode explicitly, so that other users' programs can load the files regardless of the umask.
    set_mode(directory, 0o755)?;
    create_link(library, &directory.join(LIBRARY_NAME))?;

    // If the original directory is unknown or unreadable, there is nothing else to link.
    let Some(Ok(entries)) = original.map(fs::read_dir) else { return Ok(()) };
    for entry in entries.flatten() {
        if entry.file_name() != LIBRARY_NAME {
            create_link(&entry.path(), &directory.join(entry.file_name()))?;
        }
    }
    Ok(())
}

/// Returns the directory that OpenSSL would search without `--openssl`: the inherited value of `variable`, or
/// else the default of the `openssl` command in `PATH`.
fn original_directory(variable: &str, version_option: &str) -> Option<PathBuf> {
    if let Some(inherited) = env::var_os(variable) {
        return std::path::absolute(inherited).ok();
    }

    // `openssl version` prints a line such as `ENGINESDIR: "/usr/lib/engines-3"`. Extract the quoted path.
    let output = Command::new("openssl")
        .args(["version", version_option])
        .env("OPENSSL_CONF", "/dev/null")
        .output()
        .ok()?;
    String::from_utf8(output.stdout).ok()?.split('"').nth(1).map(PathBuf::from)
}
