//! Tools from the system's distribution. Those that are there are used. Servers are unpacked in the target
//! directory, and only the rest needs root.

mod catalog;
mod unpack;

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Once;
use std::{env, fs};

use crate::step::{TaskError, fill_once, output, step};
use crate::target;
pub(crate) use catalog::{FIND_PYTHON, PROTOC};
pub(crate) use unpack::{add_launcher, unpack};

/// Returns the folder with the launchers of unpacked programs. `tests/support/lib.rs` looks there, too.
pub(crate) fn launchers() -> PathBuf {
    target().join("tools/bin")
}

/// Returns `PATH` with the unpacked programs and the system's servers.
pub(crate) fn search_path() -> OsString {
    let own = env::var_os("PATH").unwrap_or_default();
    [launchers().into(), ":".into(), own, ":/usr/sbin".into()].into_iter().collect()
}

/// Returns a command that also finds servers and unpacked programs.
pub(crate) fn command(program: &str) -> Command {
    let mut command = Command::new(program);
    command.env("PATH", search_path());
    command
}

/// Returns whether the content of a package is there.
pub(crate) fn has(package: &str) -> bool {
    output(command("sh").arg("-c").arg(catalog::probe(package))).is_ok()
}

/// Provides as many of the packages as it can, and fails with the command for the others.
pub(crate) fn install(wanted: &[&str]) -> Result<(), TaskError> {
    // What was unpacked before an upgrade of the system may need libraries that are gone.
    let release = fs::read_to_string("/etc/os-release").unwrap_or_default();
    fill_once(&target().join("tools"), &release, |_| Ok(()))?;

    let mut missing = wanted.to_vec();
    missing.retain(|package| !has(package));

    // This comes first, because sudo soon forgets a password.
    let (to_unpack, to_install): (Vec<&str>, Vec<&str>) =
        missing.iter().partition(|package| catalog::unpacked_programs(package).is_some());
    let installed = install_with_apt(&to_install);
    let unpacked = TaskError::all(to_unpack.into_iter().map(|package| unpack(package).map(drop)));
    let unpacked = unpacked.map_err(|error| {
        TaskError::new(format!(
            "{error}\nIf a download failed, run this task again. The task only unpacks server packages, \
             because installing them with the package manager would also start the servers."
        ))
    });

    missing.retain(|package| !has(package));
    if missing.is_empty() {
        return Ok(());
    }
    TaskError::all([installed, unpacked, Err(lacks(&missing))])
}

/// Returns the error that names missing packages, and the command that supplies them.
pub(crate) fn lacks(packages: &[&str]) -> TaskError {
    let names = packages.join(" ");
    let advice = if has("apt-get") {
        format!("Run:\n  sudo apt-get install --no-install-recommends {names}")
    } else if has("dnf") {
        let in_fedora: Vec<_> = packages.iter().map(|package| catalog::in_fedora(package)).collect();
        format!(
            "Run this command (some package names may be Debian's, and differ on this system):\n  sudo dnf install {}",
            in_fedora.join(" ")
        )
    } else {
        "These are Debian's package names. Install the same programs with your package manager.".to_owned()
    };
    TaskError::new(format!("\nMissing: {names}. {advice}"))
}

/// Fails if this user can't create the namespaces that some tests need.
pub(crate) fn check_namespaces() -> Result<(), TaskError> {
    let mut unshare = command("unshare");
    if !is_root()? {
        unshare.arg("--map-root-user");
    }
    if output(unshare.args(["--net", "--pid", "--fork", "--mount-proc", "true"])).is_ok() {
        return Ok(());
    }

    let setting = |name: &str| fs::read_to_string(format!("/proc/sys/{}", name.replace('.', "/"))).ok();
    Err(TaskError::new(format!(
        "\nMissing: permission to create namespaces, which some tests need. {}",
        advice_on_namespaces(setting)
    )))
}

/// Returns a command that runs as root, without a prompt: nobody may be there to answer it.
pub(crate) fn as_root(program: &str) -> Result<Command, TaskError> {
    let mut command = Command::new("env");
    if !is_root()? {
        if output(Command::new("sudo").args(["-n", "true"])).is_err() {
            return Err(TaskError::new(format!(
                "\n{program} needs root: run `sudo -v`, and then run this task again in the same terminal"
            )));
        }
        command.args(["sudo", "-n"]);
    }

    command.args(["DEBIAN_FRONTEND=noninteractive", program]);
    Ok(command)
}

fn is_root() -> Result<bool, TaskError> {
    Ok(output(Command::new("id").arg("-u"))?.trim() == "0")
}

fn install_with_apt(packages: &[&str]) -> Result<(), TaskError> {
    static UPDATE: Once = Once::new();

    if packages.is_empty() || !has("apt-get") {
        return Ok(());
    }

    let mut apt_get = as_root("apt-get")?;
    UPDATE.call_once(|| update_lists(apt_get.arg("-qq")));

    install_what_exists(packages, &mut |some| {
        let mut install = as_root("apt-get")?;
        install.args(["-qq", "--no-install-recommends", "--no-remove", "-o", "DPkg::Lock::Timeout=120"]);
        step(&format!("apt-get install {}", some.join(" ")), install.arg("install").args(some))
    })
}

/// Goes on after a failure, which apt prints: if one source is unreachable, another may have the package.
fn update_lists(apt_get: &mut Command) {
    let _ = step("apt-get update", apt_get.arg("update"));
}

/// Halves the list after a failure, because apt installs nothing if one package is unknown or unreachable.
fn install_what_exists(
    packages: &[&str],
    install: &mut impl FnMut(&[&str]) -> Result<(), TaskError>,
) -> Result<(), TaskError> {
    let installed = install(packages);
    if installed.is_ok() || packages.len() == 1 {
        return installed;
    }

    let (first, second) = packages.split_at(packages.len() / 2);
    TaskError::all([install_what_exists(first, install), install_what_exists(second, install)])
}

fn advice_on_namespaces(setting: impl Fn(&str) -> Option<String>) -> String {
    for (name, forbids, allows) in [
        ("kernel.apparmor_restrict_unprivileged_userns", "1", "0"),
        ("kernel.unprivileged_userns_clone", "0", "1"),
        ("user.max_user_namespaces", "0", "10000"),
    ] {
        if setting(name).is_some_and(|value| value.trim() == forbids) {
            return format!("To grant it until the next boot, run:\n  sudo sysctl {name}={allows}");
        }
    }
    "To grant it to a container, start the container with:\n  docker run --privileged".to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_package_keeps_out_no_other() {
        let mut installed = Vec::new();
        let result = install_what_exists(&["a", "unknown", "b", "c", "d"], &mut |some| {
            if some.contains(&"unknown") {
                return Err(TaskError::new(some.join(" ")));
            }
            installed.push(some.join(" "));
            Ok(())
        });

        assert_eq!(installed.join(" "), "a b c d");
        assert_eq!(result.unwrap_err().to_string(), "unknown");
    }

    #[test]
    fn advice_names_the_setting_that_forbids_namespaces() {
        let on_ubuntu = advice_on_namespaces(|_| Some("1\n".to_owned()));
        assert!(on_ubuntu.ends_with("sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0"));
        assert!(advice_on_namespaces(|_| None).ends_with("--privileged"));
    }
}
