//! Locates the installed libraries: the PKCS#11 module, and the providers for OpenSSL, Java and Windows.

use std::env;
use std::env::consts::ARCH;
use std::path::{Path, PathBuf};

use strongroom_os::files::canonical;
use strongroom_os::process::own_program;
use strongroom_os::{IS_LINUX, places};

use super::files;
use crate::error::{CliError, ErrorCode};

const MODULE_NAME: &str = "strongroom_pkcs11";
/// The environment variable that overrides the path of the PKCS#11 module.
const MODULE_VARIABLE: &str = "STRONGROOM_MODULE";
const OPENSSL_LIBRARY: &str = "libstrongroom_openssl.so";
/// Where the packages install the OpenSSL library, relative to the directory of this program.
const PACKAGED_OPENSSL_LIBRARY: &str = "../lib/strongroom/cloudhsm.so";
/// The file name of the key storage provider (KSP) for Windows.
pub(crate) const KSP_LIBRARY: &str = "strongroom_ksp.dll";

/// Returns the absolute path of the PKCS#11 module.
///
/// Unless `STRONGROOM_MODULE` is set, this searches the directory of this program, `../lib`, and the
/// directories for PKCS#11 modules on Debian and Red Hat. If this program was built with an embedded copy of
/// the module, that copy is first written to `../lib`.
pub(crate) fn find_module() -> Result<PathBuf, CliError> {
    if let Some(path) = env::var_os(MODULE_VARIABLE).map(PathBuf::from) {
        return canonical(&path).map_err(|error| {
            let message =
                format!("STRONGROOM_MODULE is set to {}, which can't be used: {error}", path.display());
            CliError::new(ErrorCode::Module, message)
        });
    }

    let program_dir = program_directory()?;
    let file_name = places::library_file(MODULE_NAME);
    let lib_dir = program_dir.join("../lib");
    #[cfg(bundled_module)]
    bundled::install(&lib_dir, &file_name)?;

    let debian_dir = lib_dir.join(format!("{ARCH}-linux-gnu/pkcs11"));
    let red_hat_dir = program_dir.join("../lib64/pkcs11");
    let candidates =
        [&program_dir, &lib_dir, &debian_dir, &red_hat_dir].map(|directory| directory.join(&file_name));
    first_existing_file(&candidates).ok_or_else(|| {
        let message = format!(
            "the PKCS#11 module {file_name} is neither in {0} nor in {0}/../lib: install Strongroom again, \
             or set STRONGROOM_MODULE to the module's path. In a checkout, build it with `cargo build \
             --release`",
            program_dir.display()
        );
        CliError::new(ErrorCode::Module, message)
    })
}

/// Returns the content of the PKCS#11 module.
///
/// Unlike [`find_module`], this doesn't write an embedded module to disk. Under sudo, that would leave a
/// root-owned file in the user's directory.
pub(crate) fn read_module() -> Result<Vec<u8>, CliError> {
    #[cfg(bundled_module)]
    if env::var_os(MODULE_VARIABLE).is_none() {
        return Ok(bundled::MODULE.into());
    }
    files::read_program(&find_module()?)
}

/// Returns the absolute path of the library with the OpenSSL engine and provider. It's either next to this
/// program, or where the packages install it.
pub(crate) fn find_openssl_library() -> Result<PathBuf, CliError> {
    if !IS_LINUX {
        let message = "the OpenSSL engine and provider need Linux: use the PKCS#11 module with OpenSSL's pkcs11-provider";
        return Err(CliError::new(ErrorCode::Module, message));
    }

    let program_dir = program_directory()?;
    let candidates = [program_dir.join(OPENSSL_LIBRARY), program_dir.join(PACKAGED_OPENSSL_LIBRARY)];
    first_existing_file(&candidates).ok_or_else(|| {
        let [adjacent, packaged] = candidates.each_ref().map(|path| path.display());
        let message = format!(
            "the OpenSSL library is neither {adjacent} nor {packaged}: install a package of Strongroom, or run \
             `cargo xtask install` in a checkout"
        );
        CliError::new(ErrorCode::Module, message)
    })
}

/// Returns the absolute path of the Java provider, if this program comes from a package that includes it.
pub(crate) fn find_jar() -> Option<PathBuf> {
    first_existing_file(&[program_directory().ok()?.join("../lib/strongroom/strongroom-jce.jar")])
}

/// Returns the absolute path of the key storage provider. It's either next to this program, or in `../lib`.
pub(crate) fn find_ksp_library() -> Result<PathBuf, CliError> {
    let program_dir = program_directory()?;
    let candidates = [program_dir.join(KSP_LIBRARY), program_dir.join("../lib").join(KSP_LIBRARY)];
    first_existing_file(&candidates).ok_or_else(|| {
        let [adjacent, packaged] = candidates.each_ref().map(|path| path.display());
        let message = format!(
            "the key storage provider is neither {adjacent} nor {packaged}: unpack the whole zip file"
        );
        CliError::new(ErrorCode::Module, message)
    })
}

fn program_directory() -> Result<PathBuf, CliError> {
    let program = own_program().map_err(|error| {
        CliError::new(ErrorCode::Module, format!("the path of this program is unknown: {error}"))
    })?;
    Ok(program.parent().unwrap_or(Path::new("/")).to_owned())
}

/// Returns the canonical path of the first of `paths` that is a regular file.
fn first_existing_file(paths: &[PathBuf]) -> Option<PathBuf> {
    paths.iter().find_map(|path| canonical(path).ok().filter(|path| path.is_file()))
}

/// The copy of the PKCS#11 module that is embedded in this program. `build.rs` decides whether to embed one.
#[cfg(bundled_module)]
mod bundled {
    use std::fs;
    use std::path::Path;

    use crate::error::{CliError, ErrorCode};
    use crate::system::files;

    /// The bytes of the module that `build.rs` has built.
    pub(super) const MODULE: &[u8] =
        include_bytes!(concat!(env!("OUT_DIR"), "/module/release/", env!("BUNDLED_FILE")));

    /// Writes the module into `directory`, unless an identical file is already there. The file is replaced
    /// atomically, so running applications keep using the version that they have loaded.
    pub(super) fn install(directory: &Path, file_name: &str) -> Result<(), CliError> {
        let path = directory.join(file_name);
        if fs::read(&path).is_ok_and(|installed| installed == MODULE) {
            return Ok(());
        }

        fs::create_dir_all(directory).map_err(|error| {
            CliError::new(ErrorCode::Module, format!("{} can't be created: {error}", directory.display()))
        })?;
        files::replace(&path, 0o755, MODULE)
    }
}
