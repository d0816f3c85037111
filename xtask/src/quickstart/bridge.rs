//! The library through which OpenSSL loads a PKCS#11 module: libp11's engine, or pkcs11-provider.

use std::path::{Path, PathBuf};

use super::nginx;
use crate::step::{TaskError, output};
use crate::system;

const ENGINE: &str = "libengine-pkcs11-openssl";
const PROVIDER: &str = "pkcs11-provider";

/// The path of one of the two.
#[derive(Debug)]
pub(super) enum Bridge {
    Engine(PathBuf),
    Provider(PathBuf),
}

impl Bridge {
    /// Finds or unpacks the engine if OpenSSL and NGINX support engines, and else the provider.
    pub(super) fn find() -> Result<Self, TaskError> {
        let provider = || library("-modulesdir", PROVIDER).map(Self::Provider);
        if output(system::command("openssl").args(["engine", "dynamic"])).is_err() || nginx::lacks_engines() {
            return provider();
        }

        match library("-enginesdir", ENGINE) {
            Ok(engine) => Ok(Self::Engine(engine)),
            Err(no_engine) => provider().map_err(|_| no_engine),
        }
    }

    /// Returns the options with which `openssl` reads a key through it.
    pub(super) fn options(&self) -> &'static [&'static str] {
        match self {
            Self::Engine(_) => &["-engine", "pkcs11", "-keyform", "engine"],
            Self::Provider(_) => &[],
        }
    }

    /// Returns the file for `OPENSSL_CONF`.
    pub(super) fn configuration(&self, module: &str, pin_file: &Path) -> String {
        match self {
            Self::Engine(library) => format!(
                r#"openssl_conf = openssl_init

[openssl_init]
engines = engines

[engines]
pkcs11 = pkcs11

[pkcs11]
engine_id = pkcs11
dynamic_path = "{}"
MODULE_PATH = "{module}"
init = 1
"#,
                library.display()
            ),
            Self::Provider(library) => format!(
                r#"openssl_conf = openssl_init

[openssl_init]
providers = providers

[providers]
default = default_provider
pkcs11 = pkcs11

[default_provider]
activate = 1

[pkcs11]
module = "{}"
pkcs11-module-path = "{module}"
pkcs11-module-token-pin = "file:{}"
pkcs11-module-cache-keys = false
activate = 1
"#,
                library.display(),
                pin_file.display()
            ),
        }
    }
}

/// Returns the library in the folder that an option of `openssl info` prints, or else that of a package.
fn library(folder_option: &str, package: &str) -> Result<PathBuf, TaskError> {
    let folder = output(system::command("openssl").args(["info", folder_option]))?;
    let installed = Path::new(folder.trim()).join("pkcs11.so");
    if installed.is_file() {
        return Ok(installed);
    }

    let missing = |why: String| TaskError::new(format!("{why}\n{}", system::lacks(&[package])));
    let root = system::unpack(package).map_err(|error| missing(error.to_string()))?;
    let unpacked = root.join(installed.strip_prefix("/").unwrap_or(&installed));
    if !unpacked.is_file() {
        return Err(TaskError::new(format!(
            "{} doesn't exist, and the package {package} is for a different version of OpenSSL: put the \
             system's `openssl` first in PATH",
            installed.display()
        )));
    }
    Ok(unpacked)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configurations_are_those_of_the_guide() {
        let guide = std::fs::read_to_string(crate::root().join("docs/guides/clients.md")).unwrap();

        for bridge in [Bridge::Engine("UNPACKED".into()), Bridge::Provider("UNPACKED".into())] {
            let ours = bridge.configuration("$MODULE", Path::new("$PWD/pin")).replace('"', "");
            // OpenSSL finds an installed library by itself.
            let lines: Vec<_> = ours.lines().filter(|line| !line.contains("UNPACKED")).collect();
            assert!(guide.contains(&format!("<<END\n{}\nEND", lines.join("\n"))), "{ours}");
        }
    }
}
