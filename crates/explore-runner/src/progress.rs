//! Tells on standard error what happens. A terminal also gets a line that says what runs now.

use std::collections::BTreeMap;
use std::io::{self, IsTerminal, Write};
use std::time::Instant;

use parking_lot::Mutex;
use rustix::termios::tcgetwinsize;
use strongroom_explore::report::{Layout, count, duration};
use strongroom_text::visible;

/// Goes to the beginning of the line, and erases it (ECMA-48, "EL").
const ERASE: &str = "\r\x1b[K";

/// The progress of an exploration.
#[derive(Debug)]
pub(crate) struct Progress {
    is_terminal: bool,
    layout: Layout,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// What each job does, and since when.
    running: BTreeMap<usize, (String, Instant)>,
    /// The number of plans that are left, and that of findings; `None` before there are plans.
    counts: Option<(usize, usize)>,
    /// The line that the terminal shows.
    shown: String,
}

impl Progress {
    pub(crate) fn new(layout: Layout) -> Self {
        let is_terminal =
            io::stderr().is_terminal() && std::env::var_os("TERM").is_none_or(|name| name != "dumb");
        Self { is_terminal, layout, state: Mutex::default() }
    }

    /// Prints a line that stays.
    pub(crate) fn say(&self, heading: &str, text: &str) {
        let mut state = self.state.lock();
        state.show(String::new());
        write(&(self.layout)(heading, &visible(text)));
    }

    /// Notes what a job does from now on.
    pub(crate) fn begin(&self, job: usize, what: &str) {
        self.state.lock().running.insert(job, (visible(what), Instant::now()));
    }

    pub(crate) fn end(&self, job: usize) {
        self.state.lock().running.remove(&job);
    }

    pub(crate) fn count(&self, left: usize, findings: usize) {
        self.state.lock().counts = Some((left, findings));
    }

    /// Redraws the line on a terminal.
    pub(crate) fn draw(&self) {
        if !self.is_terminal {
            return;
        }
        let mut state = self.state.lock();
        let counts =
            state.counts.map(|(left, findings)| format!("{left} left, {}", count(findings, "finding")));
        let running = state.running.values().map(|(what, since)| match since.elapsed().as_secs() {
            0 => what.clone(),
            seconds => format!("{what} ({})", duration(seconds as f64)),
        });
        let line = counts.into_iter().chain(running).collect::<Vec<_>>().join(" | ");
        let width =
            tcgetwinsize(io::stderr()).ok().map(|size| usize::from(size.ws_col)).filter(|width| *width > 0);
        // A line that wraps can't be erased.
        state.show(line.chars().take(width.unwrap_or(80) - 1).collect());
    }

    /// Erases the line on a terminal, and the ^C that it may show.
    pub(crate) fn finish(&self) {
        self.state.lock().show(String::new());
    }
}

impl State {
    fn show(&mut self, line: String) {
        if line != self.shown {
            write(&format!("{ERASE}{line}"));
            self.shown = line;
        }
    }
}

fn write(text: &str) {
    // The report doesn't depend on it.
    let _ = io::stderr().write_all(text.as_bytes());
}
