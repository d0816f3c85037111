//! Packages for Python and Node, and small Debian systems, each in a folder of the target directory.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::step::{TaskError, cannot, create_folder, fill_once, output, step};
use crate::system::{self, as_root};
use crate::target;

/// What the small Debian system has in which the tests install Strongroom's packages.
const SYSTEM: &[&str] = &[
    "apache2-utils",
    "libengine-pkcs11-openssl",
    "nginx-light",
    "opensc",
    "openssl",
    "p11-kit",
    "python3-venv",
    "rpm",
    "systemd",
];

/// Deletes a third of that system's files, because each test unpacks it.
const SLIM: &str = r#"--customize-hook=cd "$1"/usr/share && rm -rf doc/* locale/* man/*/* perl"#;

/// What the tests use from PyPI.
const PYTHON: &[&str] = &[
    "aws-encryption-sdk==4.0.7",
    "boto3==1.45.13",
    CRYPTOGRAPHY,
    "dynamodb-encryption-sdk==3.3.0",
    "Flask==3.1.3",
    "flask-cors==6.1.0",
    "moto==5.2.7",
    PYKCS11,
    "pymongo==4.20.3",
    "pymongocrypt==1.21.4",
    PYTHON_PKCS11,
    "PyYAML==6.0.5",
    "six==1.17.0",
];

/// What the tests under Wine use from PyPI.
pub(crate) const PYTHON_FOR_WINDOWS: &[&str] =
    &[CRYPTOGRAPHY, PYKCS11, PYTHON_PKCS11, "colorama==0.4.6", "pytest==9.2.0", "pythonnet==3.2.1"];

/// Builds the wheel, for `dist` and for `pip install` of a checkout.
pub(crate) const HATCHLING: &str = "hatchling==1.33.0";
const CRYPTOGRAPHY: &str = "cryptography==51.0.1";
const PYKCS11: &str = "PyKCS11==1.5.20";
/// The client whose own tests run, too.
pub(crate) const PYTHON_PKCS11: &str = "python-pkcs11==0.10.1";

/// What the tests use from npm. The second is C++, built when it's installed.
const NODE: &[(&str, &str)] = &[("graphene-pk11", "2.3.6"), ("pkcs11js", "2.1.7")];

/// The authorities that this machine trusts.
const AUTHORITIES: &str = "/etc/ssl/certs/ca-certificates.crt";

/// The Debian release that packages are tested in, and whose C library the container image has.
const DEBIAN: &str = "bookworm";

/// Makes `debian.tar` in the target directory: a Debian system like this one, with [`SYSTEM`].
pub(crate) fn make_system() -> Result<(), TaskError> {
    let archive = target().join("debian.tar");
    let include = format!("--include={}", SYSTEM.join(","));
    // An archive from before a change of the list lacks packages.
    let list = target().join("debian.txt");
    if !archive.exists() || !fs::read_to_string(&list).is_ok_and(|listed| listed == include) {
        bootstrap(
            "create a Debian system for the package tests",
            &["--variant=minbase", &include, SLIM],
            &archive,
        )?;
        fs::write(&list, include).map_err(|error| cannot("write", &list, &error))?;
    }
    Ok(())
}

/// Makes an archive of a Debian system with `mmdebstrap`.
pub(crate) fn bootstrap(what: &str, options: &[&str], archive: &Path) -> Result<(), TaskError> {
    // Another name, so that an interrupted run leaves no archive that looks complete.
    let part = archive.with_extension("part.tar");
    step(what, as_root("mmdebstrap")?.arg("--quiet").args(options).arg(DEBIAN).arg(&part))?;
    fs::rename(&part, archive).map_err(|error| cannot("move", archive, &error))
}

/// Unpacks the programs of Debian 13 that load OpenSSL's engine and provider, in the folder `debian-13` of
/// the target directory.
pub(crate) fn unpack_debian_13() -> Result<(), TaskError> {
    const INCLUDE: &str = "--include=apache2-bin,bash,bind9-utils,coreutils,curl,dash,diffutils,grep,haproxy,\
                           iproute2,libengine-pkcs11-openssl,libgcc-s1,nginx,opensc,openssl,pkcs11-provider,\
                           util-linux";
    fill_once(&target().join("debian-13"), INCLUDE, |folder| {
        let archive = folder.join("system.tar");
        let mut download = as_root("mmdebstrap")?;
        step(
            "download Debian 13",
            download.args(["--quiet", "--variant=extract", INCLUDE, "trixie"]).arg(&archive),
        )?;

        output(Command::new("tar").arg("-xf").arg(&archive).arg("-C").arg(folder).arg("./usr"))?;
        fs::remove_file(&archive).map_err(|error| cannot("remove", &archive, &error))
    })
}

/// Returns the interpreter of the Python environment in the target directory.
pub(crate) fn python() -> PathBuf {
    target().join("python/bin/python3")
}

/// Makes the Python environment `python` in the target directory, with what the tests need.
pub(crate) fn install_python() -> Result<(), TaskError> {
    install_python_in(&target().join("python"), PYTHON)
}

/// Puts the wheels that `kits/python/check.sh` and the manual install into the folder `wheels` of the target directory.
pub(crate) fn download_wheels() -> Result<(), TaskError> {
    const REQUIREMENTS: &str = "kits/python/tests/requirements.txt";
    let wanted =
        fs::read_to_string(REQUIREMENTS).map_err(|error| cannot("read", Path::new(REQUIREMENTS), &error))?;
    fill_once(&target().join("wheels"), &format!("{wanted}{HATCHLING}"), |folder| {
        let mut pip = Command::new(python());
        pip.args([
            "-m",
            "pip",
            "wheel",
            "--quiet",
            "--disable-pip-version-check",
            "--requirement",
            REQUIREMENTS,
            HATCHLING,
        ]);
        step("download the wheels for testing the Python package", pip.arg("--wheel-dir").arg(folder))
    })
}

/// Makes a Python environment with these packages, unless it's there.
pub(crate) fn install_python_in(folder: &Path, packages: &[&str]) -> Result<(), TaskError> {
    let python = folder.join("bin/python3");
    if !has_python_packages(&python, packages) {
        let system_python = output(Command::new("sh").args(["-c", system::FIND_PYTHON])).map_err(|_| {
            TaskError::new("\nFailed: Python 3.11 or later with the venv module wasn't found")
        })?;
        step(
            "create a Python environment",
            Command::new(system_python.trim()).args(["-m", "venv", "--clear"]).arg(folder),
        )?;
        step(
            &format!("pip install {}", packages.join(" ")),
            Command::new(&python)
                .args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check"])
                .args(packages),
        )?;
    }
    Ok(())
}

/// Installs what the tests need from npm in the folder `node` of the target directory.
pub(crate) fn install_node() -> Result<(), TaskError> {
    let folder = target().join("node");
    if !has_node_packages(&folder) {
        // Other distributors' Node brings npm along; Debian's is a package of its own, and so are the headers.
        if output(Command::new("npm").arg("--version")).is_err() {
            system::install(&["nodejs", "npm", "libnode-dev"])?;
        }
        create_folder(&folder)?;
        let wanted: Vec<String> = NODE.iter().map(|(name, version)| format!("{name}@{version}")).collect();
        let mut npm = Command::new("npm");
        npm.args(["install", "--no-audit", "--no-fund", "--silent", "--prefix"]).arg(&folder).args(&wanted);
        // Headers that came with this Node needn't be fetched. Those in /usr may belong to another one.
        let prefix =
            output(Command::new("node").args(["--print", "path.resolve(process.execPath, '../..')"]))?;
        if Path::new(prefix.trim()).join("include/node/node.h").exists() {
            npm.env("npm_config_nodedir", prefix.trim());
        }
        // Node has authorities of its own; a network that has one of its own is in Debian's.
        if std::env::var_os("NODE_EXTRA_CA_CERTS").is_none() && Path::new(AUTHORITIES).exists() {
            npm.env("NODE_EXTRA_CA_CERTS", AUTHORITIES);
        }
        step(&format!("npm install {}", wanted.join(" ")), &mut npm)?;
    }
    Ok(())
}

/// Whether the packages are there in these versions, and the one in C++ is built.
fn has_node_packages(folder: &Path) -> bool {
    let modules = folder.join("node_modules");
    let version =
        |name: &str| fs::read_to_string(modules.join(name).join("package.json")).unwrap_or_default();
    NODE.iter().all(|(name, wanted)| version(name).contains(&format!("\"version\": \"{wanted}\"")))
        && modules.join("pkcs11js/build/Release/pkcs11.node").is_file()
}

fn has_python_packages(python: &Path, packages: &[&str]) -> bool {
    let Ok(installed) =
        output(Command::new(python).args(["-m", "pip", "freeze", "--disable-pip-version-check"]))
    else {
        return false;
    };
    packages.iter().all(|package| installed.lines().any(|line| line.eq_ignore_ascii_case(package)))
}
