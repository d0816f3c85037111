//! `cargo xtask docs`: takes the manual's screenshots, and builds its site. The scripts are in `xtask/docs/`.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::conda::MDBOOK;
use crate::step::{TaskError, step};
use crate::{compile, packages, system, target};

/// What the screenshots need from Debian: the browser, the header for `kits/explore`, and the compressor.
pub(crate) const TOOLS: &[&str] = &["chromium", "chromium-driver", "libp11-kit-dev", "pngquant"];

/// Replaces the screenshots in `docs/images`.
pub(crate) fn pictures() -> Result<(), TaskError> {
    system::install(&[&["python3-venv"], TOOLS].concat())?;
    packages::install_python()?;
    let binaries = match env::var_os("STRONGROOM_BIN_DIR") {
        Some(folder) => PathBuf::from(folder),
        None => {
            compile::product()?;
            target().join("debug")
        }
    };
    step("take the screenshots", script(&packages::python(), "pictures.py").arg(binaries).arg("docs/images"))
}

/// Builds the site in the target directory, and changes nothing else.
pub(crate) fn site() -> Result<(), TaskError> {
    system::install(&["python3-venv"])?;
    MDBOOK.install()?;
    let site = target().join("site");
    step("build the site", script(Path::new("python3"), "book.py").arg(MDBOOK.program()).arg(&site))?;
    eprintln!("\nOpen {} in a browser.", site.join("index.html").display());
    Ok(())
}

fn script(python: &Path, name: &str) -> Command {
    let mut command = Command::new(python);
    command.arg("-B").arg(Path::new("xtask/docs").join(name));
    command
}
