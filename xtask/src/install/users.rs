//! Finds what still uses an installation, and returns the shell commands that end each use.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::manifest::Manifest;
use crate::dist::layout::COMMAND_PATH;
use crate::step::{json, quoted};

/// The copy of the command that `strongroom cloudhsm on` makes.
const CLOUDHSM_COMMAND: &str = "/opt/cloudhsm/strongroom/strongroom";

/// Returns a command for each daemon that runs the installed program, or an earlier build at its path.
pub(super) fn daemons(prefix: &Path) -> Vec<String> {
    let Ok(program) = prefix.join(COMMAND_PATH).canonicalize() else { return Vec::new() };
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    let numbers = processes.filter_map(|process| process.file_name().to_str()?.parse().ok());
    numbers.filter_map(|pid| stop_command(pid, &program)).collect()
}

/// Returns a command for each mode that the installed program has turned on.
pub(super) fn modes(prefix: &Path, manifest: &Manifest) -> Vec<String> {
    let program = prefix.join(COMMAND_PATH);
    let is_installed = |command: &Path| manifest.has_installed(Path::new(COMMAND_PATH), command);
    let mut modes = Vec::new();

    if is_installed(Path::new(CLOUDHSM_COMMAND)) {
        modes.push("cloudhsm");
    }
    if is_installed(&program) && softhsm_command(&program).is_some_and(|command| is_installed(&command)) {
        modes.push("softhsm");
    }
    modes.into_iter().map(|mode| format!("sudo {} {mode} off", quoted(&program))).collect()
}

/// Returns the command that the module in the place of the system's SoftHSM runs.
fn softhsm_command(program: &Path) -> Option<PathBuf> {
    // The command fails if SoftHSM isn't installed.
    let status = json(Command::new(program).args(["softhsm", "status"])).ok()?;
    status["data"]["command"].as_str().map(PathBuf::from)
}

fn stop_command(pid: u32, program: &Path) -> Option<String> {
    let line = fs::read(format!("/proc/{pid}/cmdline")).ok()?;
    let words: Vec<&OsStr> = line.split(|byte| *byte == 0).map(OsStr::from_bytes).collect();

    // The link of another user's process can't be read. Commands start daemons by their full path.
    let link = fs::read_link(format!("/proc/{pid}/exe")).unwrap_or_else(|_| words[0].into());
    let link = link.as_os_str().as_bytes();
    let running = link.strip_suffix(b" (deleted)").unwrap_or(link);
    if running != program.as_os_str().as_bytes() || !words.contains(&OsStr::new("serve")) {
        return None;
    }

    let home = words.iter().skip_while(|word| **word != "--home").nth(1);
    Some(match home.filter(|home| Path::new(home).is_absolute()) {
        Some(home) => format!("{} down --home {}", quoted(program), quoted(home)),
        None => format!("kill {pid}"),
    })
}
