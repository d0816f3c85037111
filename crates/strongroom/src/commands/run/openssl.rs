//! The variables by which programs find the OpenSSL engine and provider `cloudhsm`, without an installation.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

use serde_json::Value;
use strongroom_os::files::{create_link, set_mode};

use crate::error::{CliError, ErrorCode};
use crate::system::libraries;

/// The file that OpenSSL loads for the name `cloudhsm`.
const NAME: &str = "cloudhsm.so";
/// OpenSSL's variables for its two folders, and the options of `openssl version` that print their defaults.
const FOLDERS: [(&str, &str); 2] = [("OPENSSL_ENGINES", "-e"), ("OPENSSL_MODULES", "-m")];

/// Returns the variables for a cluster that `up` has described. Makes OpenSSL's folders in `within`, unless they exist.
pub(crate) fn environment(within: &Path, described: &Value) -> Result<Vec<(&'static str, String)>, CliError> {
    let library = libraries::find_openssl_library()?;
    let mut variables = Vec::new();
    for (variable, option) in FOLDERS {
        let folder = within.join(variable.to_lowercase());
        if !folder.exists() {
            fill(&folder, &library, usual_folder(variable, option).as_deref()).map_err(|error| {
                CliError::new(ErrorCode::File, format!("{} can't be made: {error}", folder.display()))
            })?;
        }
        variables.push((variable, folder.display().to_string()));
    }
    let pin = described["crypto_users"][0]["pin"].as_str();
    variables.extend(pin.map(|pin| ("CLOUDHSM_PIN", pin.to_owned())));
    Ok(variables)
}

/// Makes a folder with links to the library and to the files in the usual folder, which the variable would otherwise hide.
fn fill(folder: &Path, library: &Path, usual: Option<&Path>) -> io::Result<()> {
    fs::create_dir(folder)?;
    // Programs of other users load from it, whatever the umask is.
    set_mode(folder, 0o755)?;
    create_link(library, &folder.join(NAME))?;
    let others = usual.and_then(|usual| fs::read_dir(usual).ok()).into_iter().flatten().flatten();
    others
        .filter(|other| other.file_name() != OsStr::new(NAME))
        .try_for_each(|other| create_link(&other.path(), &folder.join(other.file_name())))
}

/// Returns the folder that OpenSSL would use without ours: that of the variable, else that of the `openssl` in `PATH`.
fn usual_folder(variable: &str, option: &str) -> Option<PathBuf> {
    if let Some(named) = env::var_os(variable) {
        return std::path::absolute(named).ok();
    }
    // It prints a line such as `ENGINESDIR: "/usr/lib/engines-3"`.
    let printed =
        Command::new("openssl").args(["version", option]).env("OPENSSL_CONF", "/dev/null").output().ok()?;
    String::from_utf8(printed.stdout).ok()?.split('"').nth(1).map(PathBuf::from)
}
