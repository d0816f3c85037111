//! Builds the command line that runs a program under a debugger, for `--under` and `--shell`.

use std::ffi::OsString;
use std::path::Path;

use strongroom_os::terminal::quoted_path;

use crate::job;

/// The gdb commands that run the program until the fault fires.
pub(crate) const GDB_SCRIPT: &str = include_str!("follow.gdb");

/// The tool in which the user replays a finding.
#[derive(Debug)]
pub enum Debugger {
    /// A shell command that is put in front of the program, such as `gdb` or `strace -f` (`--under`).
    Under(String),
    /// An interactive shell, from which the user starts the program (`--shell`).
    Shell(OsString),
}

impl Debugger {
    /// Returns the name of the debugger's executable. Variable assignments in front of it are skipped.
    pub(crate) fn program(&self) -> OsString {
        match self {
            Self::Under(prefix) => {
                prefix.split_whitespace().find(|word| !word.contains('=')).unwrap_or_default().into()
            }
            Self::Shell(shell) => shell.clone(),
        }
    }

    /// Returns the arguments that run the shell command `line` under the debugger. For [`Self::Shell`], the
    /// arguments only start the shell.
    ///
    /// `is_binary` is true if the program in `line` is a native executable. `script` is the path of a file
    /// that contains [`GDB_SCRIPT`].
    pub(crate) fn argv(&self, line: &str, is_binary: bool, script: &Path) -> Vec<OsString> {
        let prefix = match self {
            Self::Shell(shell) => return vec![shell.clone()],
            Self::Under(prefix) => prefix.trim(),
        };

        // A prefix that already has `--args` is the user's own gdb setup, and is left unchanged.
        let is_gdb = self.program().to_string_lossy().ends_with("gdb");
        let options = if is_gdb && !prefix.contains("--args") {
            format!(" -q -x {} --args", quoted_path(script))
        } else {
            String::new()
        };

        // A compound command needs a shell. So does an interpreted program under gdb, which can only load
        // native executables. gdb then follows the shell's children.
        let target = match simple_command(line) {
            Some(command) if is_binary || !is_gdb => command.to_owned(),
            _ => format!("/bin/sh -ec {}", quoted_path(line)),
        };
        job::shell_argv(&format!("exec env {prefix}{options} {target}"))
    }
}

/// Returns `line` without a leading `exec`, if a debugger's name can be put in front of it. Returns `None` if
/// the command has a shell operator or starts with a variable assignment.
pub(crate) fn simple_command(line: &str) -> Option<&str> {
    let line = line.trim().trim_start_matches("exec ");

    // Splitting at the single quotes yields the unquoted text at even indexes.
    let mut unquoted_parts = line.split('\'').step_by(2);
    let has_operator = unquoted_parts.any(|part| part.contains([';', '&', '|', '<', '>', '\n']));
    let has_assignment = line.split_whitespace().next()?.contains('=');
    if has_operator || has_assignment { None } else { Some(line) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debugger_gets_the_program_or_a_shell_that_runs_it() {
        for (prefix, line, is_binary, expected) in [
            ("gdb --args", "./sign 'a;b'", true, "gdb --args ./sign 'a;b'"),
            ("gdb", "exec ./server $PORT", true, "gdb -q -x script --args ./server $PORT"),
            ("gdb --args", "./run", false, "gdb --args /bin/sh -ec ./run"),
            ("python3 -m pdb", "./sign.py", false, "python3 -m pdb ./sign.py"),
            ("strace -f", "cd a && ./server", false, "strace -f /bin/sh -ec 'cd a && ./server'"),
            ("strace -f", "A=1 ./server", false, "strace -f /bin/sh -ec 'A=1 ./server'"),
        ] {
            let argv = Debugger::Under(prefix.into()).argv(line, is_binary, Path::new("script"));
            assert_eq!(argv[2], *format!("exec env {expected}"));
        }
    }
}
