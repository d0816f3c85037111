//! The recording of one application: `STRONGROOM_TRACE` names a file, to which its library appends a line of
//! JSON for each call.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use strongroom_os::files::{self, IfExists, PRIVATE};
use strongroom_wire::{CallLine, CallRecord};

use crate::output::output_file::RECORDING;
use crate::output::process_log;

/// The absolute path of the file at the first [`set_up`], since an application may change its working
/// directory later.
static FILE: OnceLock<Option<PathBuf>> = OnceLock::new();

/// Reads the environment variable.
pub fn set_up() {
    FILE.get_or_init(|| {
        let path = std::path::absolute(process_log::variable("STRONGROOM_TRACE")?).ok()?;
        crate::watch_always();
        if let Some(folder) = process_log::variable(strongroom_stacks::VARIABLE) {
            // Its handlers for signals and for the exit can't be removed.
            strongroom_os::unload::prevent();
            strongroom_stacks::set_up(folder.into());
        }
        Some(path)
    });
}

/// Reports whether there is a file.
pub fn is_on() -> bool {
    path().is_some()
}

/// Returns the path of the file, if there is one.
pub(crate) fn path() -> Option<&'static Path> {
    FILE.get()?.as_deref()
}

/// Appends a record.
pub fn write(record: &CallRecord) {
    let Some(path) = path() else { return };
    let stack = strongroom_stacks::save();
    let Ok(line) = crate::to_json(&CallLine(record, stack.as_deref())) else { return };

    if let Some(error) = RECORDING.append(path, &(line + "\n")) {
        let path = path.display();
        process_log::tell_user(format_args!(
            "STRONGROOM_TRACE: calls can't be recorded in {path}: {error}. Name a file that can be written"
        ));
    }

    if record.facts.fault.is_some_and(strongroom_stacks::take_breakpoint) {
        process_log::tell_user(format_args!(
            "the fault hits {}, which returns {}",
            record.function, record.result
        ));
        strongroom_stacks::trap();
    }
}

/// Appends a line to a recording, for the daemon.
///
/// # Errors
///
/// The system's error.
pub fn append(path: &Path, mut line: String) -> io::Result<()> {
    line.push('\n');
    // The line takes one write, so that processes can share the file.
    files::create(path, PRIVATE, IfExists::Append)?.write_all(line.as_bytes())
}
