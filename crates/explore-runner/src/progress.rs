//! Prints progress messages to standard error. On a terminal, a status line also shows what each *job* (a
//! worker that performs one run at a time) is doing.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal, Write};
use std::time::Instant;

use parking_lot::Mutex;
use rustix::termios::tcgetwinsize;
use strongroom_explore::report::Layout;
use strongroom_text::format::{human_duration, pluralize};
use strongroom_text::visible;

/// Moves the cursor to the start of the line, and erases the line (ECMA-48, "EL").
const ERASE_LINE: &str = "\r\x1b[K";
/// The number of columns that is assumed if the terminal doesn't report its size.
const DEFAULT_WIDTH: usize = 80;

/// The progress display, which all jobs share.
#[derive(Debug)]
pub(crate) struct Progress {
    is_terminal: bool,
    layout: Layout,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The current activity of each busy job, and when the activity started.
    activities: BTreeMap<usize, (String, Instant)>,
    /// `None` until the first plan runs.
    counts: Option<Counts>,
    /// The status line that the terminal currently shows.
    status_line: String,
}

#[derive(Clone, Copy, Debug)]
struct Counts {
    remaining_plans: usize,
    findings: usize,
}

impl Progress {
    pub(crate) fn new(layout: Layout) -> Self {
        let is_terminal =
            io::stderr().is_terminal() && std::env::var_os("TERM").is_none_or(|name| name != "dumb");
        Self { is_terminal, layout, state: Mutex::default() }
    }

    /// Prints a permanent message. The status line is erased, and reappears below the message at the next
    /// draw.
    pub(crate) fn print(&self, heading: &str, text: &str) {
        let mut state = self.state.lock();
        state.set_status_line(String::new());
        write_stderr(&(self.layout)(heading, &visible(text)));
    }

    /// Sets what the status line shows for a job.
    pub(crate) fn set_activity(&self, job: usize, activity: &str) {
        self.state.lock().activities.insert(job, (visible(activity), Instant::now()));
    }

    pub(crate) fn clear_activity(&self, job: usize) {
        self.state.lock().activities.remove(&job);
    }

    pub(crate) fn set_counts(&self, remaining_plans: usize, findings: usize) {
        self.state.lock().counts = Some(Counts { remaining_plans, findings });
    }

    /// Redraws the status line, if standard error is a terminal.
    pub(crate) fn draw(&self) {
        if !self.is_terminal {
            return;
        }

        let mut state = self.state.lock();
        // The line is truncated, because `ERASE_LINE` can't erase a line that has wrapped.
        let line = state.describe().chars().take(terminal_width() - 1).collect();
        state.set_status_line(line);
    }

    /// Erases the status line, including any `^C` that the terminal echoed after it.
    pub(crate) fn finish(&self) {
        self.state.lock().set_status_line(String::new());
    }
}

impl State {
    fn describe(&self) -> String {
        let mut parts = Vec::new();
        if let Some(Counts { remaining_plans, findings }) = self.counts {
            parts.push(format!("{remaining_plans} left, {}", pluralize(findings, "finding")));
        }

        for (activity, since) in self.activities.values() {
            parts.push(match since.elapsed().as_secs() {
                0 => activity.clone(),
                seconds => format!("{activity} ({})", human_duration(seconds as f64)),
            });
        }
        parts.join(" | ")
    }

    fn set_status_line(&mut self, line: String) {
        if line != self.status_line {
            write_stderr(&format!("{ERASE_LINE}{line}"));
            self.status_line = line;
        }
    }
}

fn terminal_width() -> usize {
    match tcgetwinsize(io::stderr()) {
        Ok(size) if size.ws_col > 0 => size.ws_col.into(),
        _ => DEFAULT_WIDTH,
    }
}

fn write_stderr(text: &str) {
    // Progress is only informational, so a closed standard error must not end the exploration.
    let _ = io::stderr().write_all(text.as_bytes());
}
