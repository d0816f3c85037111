//! Finds the PKCS#11 module, and the providers for OpenSSL, Java and Windows.

use std::env;
use std::env::consts::ARCH;
use std::path::{Path, PathBuf};

use strongroom_os::files::canonical;
use strongroom_os::process::own_program;
use strongroom_os::{IS_LINUX, places};

use crate::error::{CliError, ErrorCode};

const MODULE_NAME: &str = "strongroom_pkcs11";
const OPENSSL_LIBRARY: &str = "libstrongroom_openssl.so";
/// Where packages have that library, from the folder of this program.
const PACKAGED_OPENSSL_LIBRARY: &str = "../lib/strongroom/cloudhsm.so";
/// The file of the key storage provider.
pub(crate) const KSP_LIBRARY: &str = "strongroom_ksp.dll";

/// Returns the absolute path of the module: from `STRONGROOM_MODULE`, beside this program, in `../lib`, or where Debian and Red Hat
/// have PKCS#11 modules. A program from `cargo install` brings the module in itself.
pub(crate) fn find_module() -> Result<PathBuf, CliError> {
    if let Some(named) = env::var_os("STRONGROOM_MODULE") {
        let named = PathBuf::from(named);
        return canonical(&named).map_err(|error| {
            CliError::new(
                ErrorCode::Module,
                format!("STRONGROOM_MODULE names {}, which can't be used: {error}", named.display()),
            )
        });
    }
    let (folder, file) = (own_folder()?, places::library_file(MODULE_NAME));
    let lib = folder.join("../lib");
    #[cfg(bundled_module)]
    bundled::install(&lib, &file)?;
    let debian = lib.join(format!("{ARCH}-linux-gnu/pkcs11"));
    let paths = [&folder, &lib, &debian, &folder.join("../lib64/pkcs11")].map(|place| place.join(&file));
    first_file(&paths).ok_or_else(|| {
        CliError::new(
            ErrorCode::Module,
            format!(
                "the PKCS#11 module {file} is neither in {0} nor in {0}/../lib: install Strongroom again, or set \
                 STRONGROOM_MODULE to the module's path. In a checkout, `cargo build --release` makes it",
                folder.display()
            ),
        )
    })
}

/// Returns the module's bytes. Unlike [`find`] under sudo, it leaves no file of root in a user's folder.
pub(crate) fn read_module() -> Result<Vec<u8>, CliError> {
    #[cfg(bundled_module)]
    if env::var_os("STRONGROOM_MODULE").is_none() {
        return Ok(bundled::MODULE.into());
    }
    crate::system::files::read_program(&find_module()?)
}

/// Returns the absolute path of the OpenSSL engine and provider: beside this program, or where packages have it.
pub(crate) fn find_openssl_library() -> Result<PathBuf, CliError> {
    if !IS_LINUX {
        let message = "the OpenSSL engine and provider need Linux: use the PKCS#11 module with OpenSSL's pkcs11-provider";
        return Err(CliError::new(ErrorCode::Module, message));
    }
    let folder = own_folder()?;
    let paths = [folder.join(OPENSSL_LIBRARY), folder.join(PACKAGED_OPENSSL_LIBRARY)];
    first_file(&paths).ok_or_else(|| {
        CliError::new(
            ErrorCode::Module,
            format!(
                "the OpenSSL library is neither {} nor {}: install a package of Strongroom, or run `cargo \
                 xtask install` in a checkout",
                paths[0].display(),
                paths[1].display()
            ),
        )
    })
}

/// Returns the absolute path of the Java provider, if this program is from a package that has it.
pub(crate) fn find_jar() -> Option<PathBuf> {
    first_file(&[own_folder().ok()?.join("../lib/strongroom/strongroom-jce.jar")])
}

/// Returns the absolute path of the key storage provider: beside this program, or in `../lib`.
pub(crate) fn find_ksp_library() -> Result<PathBuf, CliError> {
    let folder = own_folder()?;
    let paths = [folder.join(KSP_LIBRARY), folder.join("../lib").join(KSP_LIBRARY)];
    first_file(&paths).ok_or_else(|| {
        let [beside, packaged] = paths.each_ref().map(|path| path.display());
        let message =
            format!("the key storage provider is neither {beside} nor {packaged}: unpack the whole zip file");
        CliError::new(ErrorCode::Module, message)
    })
}

fn own_folder() -> Result<PathBuf, CliError> {
    let program = own_program().map_err(|error| {
        CliError::new(ErrorCode::Module, format!("the path of this program is unknown: {error}"))
    })?;
    Ok(program.parent().unwrap_or(Path::new("/")).to_owned())
}

fn first_file(paths: &[PathBuf]) -> Option<PathBuf> {
    paths.iter().find_map(|path| canonical(path).ok().filter(|path| path.is_file()))
}

/// The module inside this program. `build.rs` says when that is so.
#[cfg(bundled_module)]
mod bundled {
    use std::fs;
    use std::path::Path;

    use crate::error::{CliError, ErrorCode};
    use crate::system::files;

    /// `build.rs` builds it there.
    pub(super) const MODULE: &[u8] =
        include_bytes!(concat!(env!("OUT_DIR"), "/module/release/", env!("BUNDLED_FILE")));

    /// Writes the module into a folder, unless the same one is there. An application can go on with the one that it has loaded.
    pub(super) fn install(folder: &Path, file: &str) -> Result<(), CliError> {
        let path = folder.join(file);
        if fs::read(&path).is_ok_and(|present| present == MODULE) {
            return Ok(());
        }
        fs::create_dir_all(folder).map_err(|error| {
            CliError::new(ErrorCode::Module, format!("{} can't be made: {error}", folder.display()))
        })?;
        files::replace(&path, 0o755, MODULE)
    }
}
