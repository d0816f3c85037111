//! Unpacks a package with the dependencies that the system lacks. That needs no root, and runs none of the
//! package's scripts. The package manager still chooses the sources and checks the downloads.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Once;

use super::{catalog, has, launchers, update_lists};
use crate::step::{TaskError, announce, create_folder, files, fill_once, output, quoted, step, write};
use crate::target;

/// The system's hooks expect root, and would change its own caches.
const APT_SETTINGS: &str = r#"#clear APT::Update::Pre-Invoke;
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
Acquire::Languages "none";
Debug::NoLocking "true";
"#;

/// Unpacks a package, unless that is done, and returns the folder that stands for `/`.
pub(crate) fn unpack(package: &str) -> Result<PathBuf, TaskError> {
    let root = target().join("tools").join(package.replace(' ', "+"));
    fill_once(&root, package, |root| {
        let downloads = create_folder(root.join("downloads"))?;
        let unpacked = if has("apt-get") {
            with_apt(package, &downloads, root)
        } else if has("dnf") {
            with_dnf(catalog::in_fedora(package), &downloads, root)
        } else {
            Err(TaskError::new(format!("cannot download {package}: this system has neither apt-get nor dnf")))
        };

        let _ = fs::remove_dir_all(&downloads);
        unpacked
    })?;

    for name in catalog::unpacked_programs(package).unwrap_or_default().split_whitespace() {
        let places = ["usr/bin", "usr/sbin"].map(|folder| root.join(folder).join(name));
        if let Some(program) = places.iter().find(|program| program.is_file()) {
            add_launcher(program, &prelude(name, &root))?;
        }
    }
    Ok(root)
}

/// Writes a script that runs `prelude` and then a program of the target directory. Its paths begin at
/// `$target`, so the checkout can move.
pub(crate) fn add_launcher(program: &Path, prelude: &str) -> Result<(), TaskError> {
    let launcher = create_folder(launchers())?.join(program.file_name().expect("a program has a name"));
    let program = in_launcher(program);

    write(&launcher, &format!("#!/bin/sh\ntarget=${{0%/tools/bin/*}}\n{prelude}exec {program} \"$@\"\n"))?;
    output(Command::new("chmod").arg("755").arg(launcher)).map(drop)
}

/// Returns the lines of a launcher that lead a program to its unpacked files.
fn prelude(name: &str, root: &Path) -> String {
    let triplet = format!("{}-linux-gnu", std::env::consts::ARCH);
    let libraries = [format!("usr/lib/{triplet}"), format!("lib/{triplet}"), "usr/lib64".to_owned()];
    let libraries = libraries.map(|folder| in_launcher(&root.join(folder))).join(":");
    let mut lines = format!("export LD_LIBRARY_PATH={libraries}${{LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}}\n");

    // Since OpenSSH 9.8, the server consists of several programs.
    for (option, part) in [("SshdSessionPath", "sshd-session"), ("SshdAuthPath", "sshd-auth")] {
        for folder in ["usr/lib/openssh", "usr/libexec/openssh"] {
            let part = root.join(folder).join(part);
            if name == "sshd" && part.is_file() {
                lines += &format!("set -- -o {option}=\\\"{}\\\" \"$@\"\n", in_launcher(&part));
            }
        }
    }
    lines
}

fn in_launcher(path: &Path) -> String {
    format!("\"$target\"/{}", quoted(path.strip_prefix(target()).expect("a path in the target directory")))
}

fn with_apt(package: &str, downloads: &Path, root: &Path) -> Result<(), TaskError> {
    static UPDATE: Once = Once::new();

    let state = target().join("tools/apt");
    create_folder(state.join("lists/partial"))?;
    write(&state.join("apt.conf"), APT_SETTINGS)?;
    let apt_get = || {
        let mut command = Command::new("apt-get");
        command.args(["-qq", "-c"]).arg(state.join("apt.conf"));
        command.arg(format!("-oDir::Cache={}", state.display()));
        command.arg(format!("-oDir::Cache::Archives={}", downloads.display()));
        command
    };

    announce(&format!("unpack {package} in {}", root.display()));
    let mut download = apt_get();
    download.args(["install", "--download-only", "--reinstall", "--no-install-recommends"]);
    // apt's lists may be missing or old, and only root can update the system's.
    if output(download.args(package.split(' '))).is_err() {
        let own_lists = format!("-oDir::State::Lists={}/lists", state.display());
        UPDATE.call_once(|| update_lists(apt_get().arg(&own_lists)));
        output(download.arg(own_lists))?;
    }

    for archive in archives(downloads, ".deb", "libc6_")? {
        output(Command::new("dpkg-deb").arg("--extract").arg(archive).arg(root))?;
    }
    Ok(())
}

fn with_dnf(package: &str, downloads: &Path, root: &Path) -> Result<(), TaskError> {
    let mut download = Command::new("dnf");
    download.args(["--quiet", "--setopt=install_weak_deps=False", "download", "--resolve"]);
    download.args(["--arch", std::env::consts::ARCH, "--arch", "noarch"]).current_dir(downloads);
    step(&format!("download {package}"), download.args(package.split(' ')))?;

    for archive in archives(downloads, ".rpm", "glibc-")? {
        // dnf itself checks signatures only when it installs.
        output(Command::new("rpmkeys").args(["--define=_pkgverify_level all", "--checksig"]).arg(&archive))?;
        output(
            Command::new("sh").args(["-c", r#"rpm2archive - <"$0" | tar -xzC "$1""#]).arg(archive).arg(root),
        )?;
    }
    Ok(())
}

/// Returns the downloaded packages, except an update of the C library, which needs its own loader.
fn archives(downloads: &Path, suffix: &str, c_library: &str) -> Result<Vec<PathBuf>, TaskError> {
    let mut archives = files(downloads)?;
    archives.retain(|file| {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        name.ends_with(suffix) && !name.starts_with(c_library)
    });
    Ok(archives)
}
