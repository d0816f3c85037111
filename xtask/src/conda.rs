//! The versions of OpenSSL and Java that the tests use beside Debian's, from conda-forge.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::packages::install_python_in;
use crate::step::{Failure, announce, output, step};
use crate::target;

/// The client of conda-forge, from PyPI.
pub(crate) const RATTLER: &str = "py-rattler==0.30.0";

/// A package of conda-forge. The system provides the libraries that it needs.
struct Package {
    name: &'static str,
    /// The folder in the target directory, which gets a folder for each release.
    folder: &'static str,
    /// The names of these folders, and the releases.
    releases: &'static [(&'static str, &'static str)],
    /// A program, and the argument with which it only prints its version.
    probe: [&'static str; 2],
    /// Large files and folders that no test reads.
    unused: &'static [&'static str],
}

const PACKAGES: [Package; 2] = [
    Package {
        name: "openssl",
        folder: "openssl",
        releases: &[("1.1.1", "1.1.1w"), ("3.2", "3.2.6"), ("3.5", "3.5.9"), ("4.0", "4.0.1")],
        probe: ["bin/openssl", "version"],
        unused: &[],
    },
    Package {
        name: "openjdk",
        folder: "java",
        releases: &[("8", "8.0.472"), ("11", "11.0.30"), ("21", "21.0.10"), ("25", "25.0.2")],
        probe: ["bin/java", "-fullversion"],
        unused: &["src.zip", "lib/jvm/lib/src.zip", "lib/jvm/jmods"],
    },
];

/// Installs the releases that are missing.
pub(crate) fn install() -> Result<(), Failure> {
    for package in PACKAGES {
        let all = target().join(package.folder);
        for (name, release) in package.releases {
            if !package.is_installed(release, &all.join(name)) {
                package.install(release, &all.join(name))?;
            }
        }
        announce(&format!("versions of {}: {}", package.name, all.display()));
    }
    Ok(())
}

impl Package {
    /// Returns whether the client has recorded this release in the folder, and its program starts.
    fn is_installed(&self, release: &str, folder: &Path) -> bool {
        let record = format!("{}-{release}-", self.name);
        let mut records = fs::read_dir(folder.join("conda-meta")).into_iter().flatten().flatten();
        let [program, argument] = self.probe;
        records.any(|file| file.file_name().to_string_lossy().starts_with(&record))
            && output(Command::new(folder.join(program)).arg(argument)).is_ok()
    }

    fn install(&self, release: &str, folder: &Path) -> Result<(), Failure> {
        let client = target().join("rattler");
        install_python_in(&client, &[RATTLER])?;
        // The client would trust the records of a damaged installation.
        let _ = fs::remove_dir_all(folder);
        let mut python = Command::new(client.join("bin/python3"));
        python.args(["xtask/install_from_conda.py", self.name, release]).arg(folder);
        step(&format!("install {} {release}", self.name), &mut python)?;
        for path in self.unused.iter().map(|path| folder.join(path)) {
            // Each release has only some of them.
            let _ = fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path));
        }
        Ok(())
    }
}
