//! Programs from conda-forge: the test runner, linters, Docker Compose, mdBook, MongoDB, Gradle, the AWS
//! CLI, the versions of OpenSSL, Java and Terraform that Debian lacks, and Java and Python for Windows.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::packages::install_python_in;
use crate::step::{TaskError, fill_once, step};
use crate::target;

/// The client of conda-forge, from PyPI.
pub(crate) const RATTLER: &str = "py-rattler==0.30.2";

/// A release of a package. The system provides the libraries that it needs, except for MongoDB, the AWS CLI
/// and Windows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Package {
    name: &'static str,
    pub(crate) release: &'static str,
    /// Its folder in the target directory.
    folder: &'static str,
    /// The file that tests use.
    program: &'static str,
}

/// For a machine that has none. Compiling it would take minutes.
pub(crate) const NEXTEST: Package = Package {
    name: "cargo-nextest",
    release: "0.9.132",
    folder: "cargo-nextest",
    program: "bin/cargo-nextest",
};

pub(crate) const CARGO_DENY: Package =
    Package { name: "cargo-deny", release: "0.19.0", folder: "cargo-deny", program: "bin/cargo-deny" };

pub(crate) const ACTIONLINT: Package =
    Package { name: "actionlint", release: "1.7.12", folder: "actionlint", program: "bin/actionlint" };

pub(crate) const SHELLCHECK: Package =
    Package { name: "shellcheck", release: "0.11.0", folder: "shellcheck", program: "bin/shellcheck" };

/// For a distribution that has none, such as Ubuntu 24.04.
pub(crate) const AWS_CLI: Package =
    Package { name: "awscli", release: "2.36.47", folder: "awscli", program: "bin/aws" };

/// Its command `config` checks a file without a container engine.
pub(crate) const DOCKER_COMPOSE: Package = Package {
    name: "docker-compose",
    release: "5.5.1",
    folder: "docker-compose",
    program: "bin/docker-compose",
};

pub(crate) const MDBOOK: Package =
    Package { name: "mdbook", release: "0.5.2", folder: "mdbook", program: "bin/mdbook" };

/// The oldest OpenSSL with ML-DSA.
pub(crate) const OPENSSL_3_5: Package = openssl("openssl/3.5", "3.5.9");
pub(crate) const OTHER_OPENSSLS: &[Package] =
    &[openssl("openssl/1.1.1", "1.1.1w"), openssl("openssl/3.2", "3.2.6"), openssl("openssl/4.0", "4.0.1")];

pub(crate) const GRADLE: Package =
    Package { name: "gradle", release: "9.3.1", folder: "gradle", program: "bin/gradle" };

/// For a machine whose own JDK is older.
pub(crate) const JDK_25: Package = jdk("java/25", "25.0.2");
pub(crate) const JDK_17: Package = jdk("java/17", "17.0.18");
pub(crate) const OTHER_JDKS: &[Package] =
    &[jdk("java/8", "8.0.472"), jdk("java/11", "11.0.30"), JDK_17, jdk("java/21", "21.0.10")];

/// Terraform and two versions of its provider for AWS, 2.5 GB in all.
pub(crate) const TERRAFORM: &[Package] = &[
    Package { name: "terraform", release: "1.15.5", folder: "terraform/cli", program: "bin/terraform" },
    Package {
        name: "terraform-provider-aws",
        release: "5.100.0",
        folder: "terraform/aws-5",
        program: "plugins",
    },
    Package {
        name: "terraform-provider-aws",
        release: "6.46.0",
        folder: "terraform/aws-6",
        program: "plugins",
    },
];

/// The server for the key vault of PyMongo's field encryption, 400 MB with its libraries.
pub(crate) const MONGODB: Package =
    Package { name: "mongodb", release: "8.3.7", folder: "mongodb", program: "bin/mongod" };

pub(crate) const WINDOWS_DOTNET: Package = Package {
    name: "dotnet-runtime",
    release: "10.0.0",
    folder: "windows/dotnet",
    program: "dotnet/dotnet.exe",
};
/// To change the release, check first that `SecureRandom` works with it in the tests' prefix.
pub(crate) const WINDOWS_JDK: Package = Package {
    name: "openjdk",
    release: "17.0.18",
    folder: "windows/java",
    program: "Library/lib/jvm/bin/java.exe",
};
pub(crate) const WINDOWS_PYTHON: Package =
    Package { name: "python", release: "3.12.14", folder: "windows/python", program: "python.exe" };

/// Large files and folders of JDKs and MongoDB that no test reads.
const UNUSED: [&str; 6] = [
    "src.zip",
    "lib/jvm/lib/src.zip",
    "lib/jvm/jmods",
    "Library/lib/jvm/lib/src.zip",
    "Library/lib/jvm/jmods",
    "bin/mongos",
];

const fn openssl(folder: &'static str, release: &'static str) -> Package {
    Package { name: "openssl", release, folder, program: "bin/openssl" }
}

const fn jdk(folder: &'static str, release: &'static str) -> Package {
    Package { name: "openjdk", release, folder, program: "bin/java" }
}

impl Package {
    /// Returns the directory that it's installed in.
    pub(crate) fn directory(&self) -> PathBuf {
        target().join(self.folder)
    }

    /// Returns the path of its program.
    pub(crate) fn program(&self) -> PathBuf {
        self.directory().join(self.program)
    }

    /// Installs it, unless it's there.
    pub(crate) fn install(&self) -> Result<(), TaskError> {
        let folder = self.directory();
        if !self.program().exists() {
            let _ = fs::remove_dir_all(&folder);
        }
        // Conda writes the folder's path into the programs, so a checkout that was moved needs them again.
        fill_once(&folder, &format!("{} {} {}", self.name, self.release, folder.display()), |folder| {
            install(folder, self.name, self.release, self.program.ends_with(".exe").then_some("win-64"))?;
            for path in UNUSED.map(|path| folder.join(path)) {
                // Each release has only some of them.
                let _ = fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path));
            }
            Ok(())
        })
    }
}

/// Installs a release of a package in an empty folder, for this machine or for a platform such as `win-64`.
pub(crate) fn install(
    folder: impl AsRef<Path>,
    name: &str,
    release: &str,
    platform: Option<&str>,
) -> Result<(), TaskError> {
    let client = target().join("rattler");
    install_python_in(&client, &[RATTLER])?;
    let mut python = Command::new(client.join("bin/python3"));
    python.args(["xtask/install_from_conda.py", name, release]).arg(folder.as_ref()).args(platform);
    step(&format!("install {name} {release}"), &mut python)
}
