//! What tests need beside the build, and how to install or make it.

use std::collections::BTreeSet;

use crate::step::TaskError;
use crate::{conda, dist, lint, packages, suites, target, windows};

/// What every run needs: the compilers of C and of etcd's protocol, and Python for the client of conda-forge.
const BUILD: [&[&str]; 2] = [&["gcc", "libc6-dev", "python3-venv"], packages::ETCD];

/// Something that tests need.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Need {
    /// Packages of Debian.
    Debian(&'static [&'static str]),
    /// Packages of conda-forge.
    Conda(&'static [conda::Package]),
    /// The Python environment with boto3 and the clients of PKCS#11.
    Python,
    /// The wheels that the tests of the Python kit install.
    Wheels,
    /// Node with its client of PKCS#11.
    Node,
    /// Prometheus and `promtool`.
    Prometheus,
    /// The tests of python-pkcs11.
    PythonSuite,
    /// The tests of the crate cryptoki.
    RustSuite,
    /// A small Debian system, in which tests install Strongroom's packages.
    System,
    /// The jar of the Java provider, of this build.
    Jar,
    /// All packages, of this build.
    Packages,
    /// Wine, with Java and Python for Windows.
    Wine,
    /// The packages and test programs for Windows, of a build in the tests' profile that Clippy has checked.
    WindowsPackage,
    /// The packages for macOS, of such a build.
    MacosPackage,
    /// ruff, mypy and shellcheck.
    Linters,
    /// The linters for files of GitHub Actions, GitLab CI, Docker Compose and Kubernetes.
    YamlLinters,
}

impl Need {
    fn debian(self) -> &'static [&'static str] {
        match self {
            Self::Debian(packages) => packages,
            Self::Node => &["g++", "make"],
            Self::System => &["mmdebstrap"],
            Self::Jar => &["openjdk-17-jdk-headless"],
            Self::Packages => dist::TOOLS,
            Self::Wine => &["wine", "wine64"],
            Self::WindowsPackage => dist::WINDOWS_TOOLS,
            Self::Linters => lint::TOOLS,
            _ => &[],
        }
    }

    /// Installs what doesn't come from Debian.
    fn install(self) -> Result<(), TaskError> {
        match self {
            Self::Conda(packages) => packages.iter().try_for_each(conda::Package::install),
            Self::Python => packages::install_python(),
            Self::Wheels => packages::download_wheels(),
            Self::Node => packages::install_node(),
            Self::Prometheus => packages::unpack_prometheus(),
            Self::PythonSuite => suites::install_python(),
            Self::RustSuite => suites::install_rust(),
            Self::System => packages::make_system(),
            Self::Packages => dist::install_packers(),
            Self::Wine => windows::install_clients(),
            Self::WindowsPackage => {
                windows::toolchain::install().and_then(|()| dist::install_windows_packers())
            }
            Self::MacosPackage => dist::macos::install_tools(),
            Self::Linters => lint::install(),
            Self::YamlLinters => lint::install_for_guides(),
            Self::Debian(_) | Self::Jar => Ok(()),
        }
    }
}

/// Fails if something is missing that this user or this system can't install.
pub(crate) fn check(needs: &BTreeSet<Need>) -> Result<(), TaskError> {
    let advice = "Plain `cargo test` needs only a C compiler, and runs most tests of the crates.";
    packages::check(&debian(needs)).map_err(|error| TaskError::new(format!("{error}\n{advice}")))
}

/// Installs what compiling needs.
pub(crate) fn install_for_build() -> Result<(), TaskError> {
    packages::install(&BUILD.concat())
}

/// Installs the test runner and the needs. After that, nothing needs the network.
pub(crate) fn install(needs: &BTreeSet<Need>) -> Result<(), TaskError> {
    packages::install(&debian(needs))?;
    conda::NEXTEST.install()?;
    needs.iter().try_for_each(|need| need.install())
}

/// Makes the packages that are needed, of the last build.
pub(crate) fn pack(needs: &BTreeSet<Need>) -> Result<(), TaskError> {
    if needs.contains(&Need::WindowsPackage) {
        dist::only_windows(&windows::build()?, &windows::folder())?;
    }
    if needs.contains(&Need::MacosPackage) {
        dist::macos::pack_for_tests()?;
    }
    let binaries = target().join("debug");
    if needs.contains(&Need::Packages) {
        dist::of_binaries(&binaries)
    } else if needs.contains(&Need::Jar) {
        dist::only_java_provider(&binaries)
    } else {
        Ok(())
    }
}

fn debian(needs: &BTreeSet<Need>) -> Vec<&'static str> {
    let all: BTreeSet<_> = needs.iter().map(|need| need.debian()).chain(BUILD).flatten().copied().collect();
    all.into_iter().collect()
}
