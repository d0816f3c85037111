//! The trace file, which records the calls of one application. If `STRONGROOM_TRACE` names a file, the
//! library appends one line of JSON to it for each call.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use strongroom_os::files::{self, IfExists, PRIVATE};
use strongroom_wire::{CallLine, CallRecord};

use crate::calls::watch::watch_always;
use crate::output::json::to_json;
use crate::output::output_file::RECORDING;
use crate::output::process_log;

/// The absolute path of the trace file. It's fixed by the first [`set_up`], because an application may change
/// its working directory later.
static FILE: OnceLock<Option<PathBuf>> = OnceLock::new();

/// Enables the trace file if `STRONGROOM_TRACE` is set. Only the first call has an effect.
pub fn set_up() {
    FILE.get_or_init(|| {
        let path = std::path::absolute(process_log::variable("STRONGROOM_TRACE")?).ok()?;
        watch_always();

        // `strongroom explore` sets this variable to make the library save the stack of each call. That
        // installs signal and exit handlers, which can't be removed, so prevent the library from being
        // unloaded.
        if let Some(directory) = process_log::variable(strongroom_stacks::VARIABLE) {
            strongroom_os::unload::prevent();
            strongroom_stacks::set_up(directory.into());
        }
        Some(path)
    });
}

/// Returns whether calls are being recorded to a trace file.
pub fn is_on() -> bool {
    path().is_some()
}

/// Returns the path of the trace file, if there is one.
pub(crate) fn path() -> Option<&'static Path> {
    FILE.get()?.as_deref()
}

/// Appends a call's record to the trace file, if there is one. If the user has set a breakpoint on the
/// injected fault that hit the call, this also traps into the debugger.
pub fn write(record: &CallRecord) {
    let Some(path) = path() else { return };
    let stack_name = strongroom_stacks::save();
    let Ok(line) = to_json(&CallLine(record, stack_name.as_deref())) else { return };

    if let Some(error) = RECORDING.append(path, &(line + "\n")) {
        let path = path.display();
        process_log::report_to_user(format_args!(
            "STRONGROOM_TRACE: calls can't be recorded in {path}: {error}. Set the variable to a writable \
             file"
        ));
    }

    if record.context.fault.is_some_and(strongroom_stacks::take_breakpoint) {
        process_log::report_to_user(format_args!(
            "the fault hits {}, which returns {}",
            record.function, record.result
        ));
        strongroom_stacks::trap();
    }
}

/// Appends a line to the recording at `path`. The daemon uses this for its own recordings.
///
/// # Errors
///
/// Fails if the file can't be opened or written.
pub fn append(path: &Path, mut line: String) -> io::Result<()> {
    line.push('\n');
    // Use a single write for the line and its newline, so that several processes can share the file.
    files::create(path, PRIVATE, IfExists::Append)?.write_all(line.as_bytes())
}
