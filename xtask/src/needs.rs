//! What tests need beside the build, and how to install or make it.

use std::collections::BTreeSet;

use crate::step::TaskError;
use crate::{conda, dist, go, lint, maven, nextest, packages, suites, system, target, toolchains, windows};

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
    /// Go, with the modules that `kits/go` needs.
    Go,
    /// A JDK.
    Java,
    /// Maven, with all that the Java kits and their sample need.
    Maven,
    /// JUnit's console launchers in several versions.
    JunitLaunchers,
    /// The AWS CLI, in any version.
    AwsCli,
    /// OpenSSL, libp11, pkcs11-provider and the servers that load them, of Debian 13.
    Debian13,
    /// The tests of python-pkcs11.
    PythonSuite,
    /// The tests of the crate cryptoki.
    RustSuite,
    /// A small Debian system, in which tests install Strongroom's packages.
    System,
    /// The test program with AWS's SDKs for Rust and a server for S3, which take minutes to compile.
    SdkTests,
    /// The benchmarks, which are only compiled and linted.
    Benchmarks,
    /// The jar of the Java provider, of this build.
    Jar,
    /// All packages, of this build.
    Packages,
    /// Wine, with Java and Python for Windows.
    Wine,
    /// The packages and test programs for Windows, of a build in the tests' profile that Clippy has checked.
    WindowsPackage,
    /// Clippy's check of the code for Windows, which [`Self::WindowsPackage`] includes.
    WindowsLints,
    /// The packages for macOS, of such a build.
    MacosPackage,
    /// ruff, mypy, shellcheck, actionlint and Go.
    Linters,
    /// The linters for files of GitHub Actions, GitLab CI, Docker Compose and Kubernetes.
    YamlLinters,
}

impl Need {
    fn debian(self) -> &'static [&'static str] {
        match self {
            Self::Debian(packages) => packages,
            Self::Node => &["g++", "make"],
            Self::Conda(_) | Self::Java | Self::Python => &["python3-venv"],
            Self::System | Self::Debian13 => &["mmdebstrap"],
            Self::Go => go::TOOLS,
            Self::Maven | Self::JunitLaunchers | Self::Jar => maven::TOOLS,
            Self::Packages => dist::TOOLS,
            Self::Wine => &["wine", "wine64"],
            Self::WindowsPackage => dist::WINDOWS_TOOLS,
            Self::Linters => lint::TOOLS,
            _ => &[],
        }
    }

    /// Returns the options of cargo that add its targets to the build.
    fn targets(self) -> &'static [&'static str] {
        match self {
            Self::SdkTests => &["--test", "sdk"],
            Self::Benchmarks => &["--benches"],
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
            Self::Go => go::install(),
            Self::Java => toolchains::install_jdk(),
            Self::Maven | Self::Jar => maven::install(),
            Self::JunitLaunchers => maven::install_launchers(),
            Self::AwsCli => install_aws_cli(),
            Self::Debian13 => packages::unpack_debian_13(),
            Self::PythonSuite => suites::install_python(),
            Self::RustSuite => suites::install_rust(),
            Self::System => packages::make_system(),
            Self::Packages => dist::install_packers().and_then(|()| maven::install()),
            Self::Wine => windows::install_clients(),
            Self::WindowsPackage => {
                windows::toolchain::install()?;
                dist::install_windows_packers().and_then(|()| maven::install())
            }
            Self::MacosPackage => dist::macos::install_tools(),
            Self::Linters => lint::install(),
            Self::YamlLinters => lint::install_for_guides(),
            Self::WindowsLints => windows::toolchain::install(),
            Self::Debian(_) | Self::SdkTests | Self::Benchmarks => Ok(()),
        }
    }
}

/// Returns the options of cargo for the targets that only some runs build.
pub(crate) fn targets(needs: &BTreeSet<Need>) -> Vec<&'static str> {
    needs.iter().flat_map(|need| need.targets()).copied().collect()
}

/// Installs the test runner and the needs. After that, nothing needs the network. It goes on after a failure,
/// so that only the tests with that need fail, and returns all failures.
pub(crate) fn install(needs: &BTreeSet<Need>) -> Result<(), TaskError> {
    let from_system = system::install(&debian(needs));

    let downloads = needs.iter().map(|need| need.install());
    let downloaded = TaskError::all(downloads.chain([nextest::install()])).map_err(|error| {
        TaskError::new(format!(
            "{error}\n\nMissing: the tools that the failed steps should have installed. To retry, run:\n  cargo xtask tools"
        ))
    });
    TaskError::all([downloaded, from_system])
}

/// Makes the packages that are needed, of the last build.
pub(crate) fn pack(needs: &BTreeSet<Need>) -> Result<(), TaskError> {
    if needs.contains(&Need::WindowsPackage) {
        dist::only_windows(&windows::build()?, &windows::folder())?;
    } else if needs.contains(&Need::WindowsLints) {
        windows::lint()?;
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

/// Returns Debian's names of the packages that the needs include.
pub(crate) fn debian(needs: &BTreeSet<Need>) -> Vec<&'static str> {
    let all: BTreeSet<_> = needs.iter().flat_map(|need| need.debian()).copied().collect();
    all.into_iter().collect()
}

fn install_aws_cli() -> Result<(), TaskError> {
    if system::install(&["awscli"]).is_ok() {
        return Ok(());
    }

    conda::AWS_CLI.install()?;
    system::add_launcher(&conda::AWS_CLI.program(), "")
}
