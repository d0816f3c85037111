//! The command line that puts a program under a debugger.

use std::ffi::OsString;
use std::path::Path;

use strongroom_os::terminal::quoted_path;

use crate::job;

/// The commands with which gdb runs to the fault.
pub(crate) const GDB_SCRIPT: &str = include_str!("follow.gdb");

/// What a finding is opened in.
#[derive(Debug)]
pub enum Debugger {
    /// The beginning of a shell line, which the program follows.
    Under(String),
    /// This shell.
    Shell(OsString),
}

impl Debugger {
    /// Returns the program that must be installed.
    pub(crate) fn program(&self) -> OsString {
        match self {
            Self::Under(line) => {
                line.split_whitespace().find(|word| !word.contains('=')).unwrap_or_default().into()
            }
            Self::Shell(shell) => shell.clone(),
        }
    }

    /// Returns the words that start the debugger with a shell line, or the shell without it. `script` is the
    /// file with [`GDB_SCRIPT`].
    pub(crate) fn words(&self, line: &str, is_binary: bool, script: &Path) -> Vec<OsString> {
        let prefix = match self {
            Self::Shell(shell) => return vec![shell.clone()],
            Self::Under(prefix) => prefix.trim(),
        };
        let is_gdb = self.program().to_string_lossy().ends_with("gdb");
        let options = match is_gdb && !prefix.contains("--args") {
            true => format!(" -q -x {} --args", quoted_path(script)),
            false => String::new(),
        };
        // gdb can't load a script, but follows its interpreter.
        let target = match simple_command(line).filter(|_| is_binary || !is_gdb) {
            Some(command) => command.to_owned(),
            None => format!("/bin/sh -ec {}", quoted_path(line)),
        };
        job::shell(&format!("exec env {prefix}{options} {target}"))
    }
}

/// Returns a shell line without its `exec`, if it's one command that another can be put in front of.
pub(crate) fn simple_command(line: &str) -> Option<&str> {
    let line = line.trim().trim_start_matches("exec ");
    let has_operator =
        line.split('\'').step_by(2).any(|unquoted| unquoted.contains([';', '&', '|', '<', '>', '\n']));
    let has_assignment = line.split_whitespace().next()?.contains('=');
    (!has_operator && !has_assignment).then_some(line)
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
            let words = Debugger::Under(prefix.into()).words(line, is_binary, Path::new("script"));
            assert_eq!(words[2], *format!("exec env {expected}"));
        }
    }
}
