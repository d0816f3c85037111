//! Where programs and libraries are below a prefix: in the tar file, the image, and `cargo xtask install`.

use std::path::Path;
use std::process::Command;

use super::binaries::{COMMAND, MODULE, OPENSSL};
use super::copy;
use crate::step::{TaskError, create_folder, files, output};

/// The command's path below the prefix.
pub(crate) const COMMAND_PATH: &str = "bin/strongroom";
/// The directory with the providers. `OPENSSL_ENGINES` and `OPENSSL_MODULES` can name it.
const LIBRARIES: &str = "lib/strongroom";
/// The Java provider. Its name has no version, so that links to it outlast an upgrade.
pub(crate) const JAR: &str = "strongroom-jce.jar";

/// Copies the binaries of one directory, and all jars of another one, to their places below a prefix.
pub(crate) fn fill(prefix: &Path, binaries: &Path, jars: &Path) -> Result<(), TaskError> {
    create_folder(prefix.join("bin"))?;
    let libraries = create_folder(prefix.join(LIBRARIES))?;

    copy(&binaries.join(COMMAND), &prefix.join(COMMAND_PATH))?;
    copy(&binaries.join(MODULE), &prefix.join("lib").join(MODULE))?;
    copy(&binaries.join(OPENSSL), &libraries.join(OPENSSL))?;
    output(Command::new("ln").args(["--symbolic", OPENSSL]).arg(libraries.join("cloudhsm.so")))?;

    let mut others = files(jars)?;
    others.retain(|file| file.extension().is_some_and(|extension| extension == "jar"));
    others.push("packaging/cloudhsm-links".into());
    for file in others {
        copy(&file, &libraries.join(file.file_name().unwrap_or_default()))?;
    }
    Ok(())
}
