//! What all parts of an exploration share, and the thread that ends it in time.

use std::ffi::OsString;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use strongroom_os::terminal::quoted_path;

use crate::cancellation::{Reason, Stop};
use crate::output_directory::Out;
use crate::progress::Progress;
use crate::workspace::links;
use crate::{Host, Options, Outcome, RunnerError, exploration, job, stacks};

/// How often signals, the budget and the progress are looked at.
const TICK: Duration = Duration::from_millis(50);

/// What all parts of an exploration need.
pub(crate) struct Context {
    pub(crate) options: Options,
    pub(crate) host: Box<dyn Host>,
    /// The command, as a run starts it.
    pub(crate) words: Vec<OsString>,
    pub(crate) out: Out,
    pub(crate) begun: Instant,
    pub(crate) stop: Stop,
    pub(crate) progress: Progress,
    pub(crate) notes: Mutex<Vec<String>>,
    pub(crate) symbols: stacks::SymbolCache,
    /// Whether a baseline has shown that waiting for the server's end is in vain.
    pub(crate) server_ignores_sigterm: AtomicBool,
    /// Whether a debugger or a shell has the terminal.
    pub(crate) is_debugging: AtomicBool,
}

/// Runs an exploration. Also returns the signal that has interrupted it, if one has.
pub fn run(options: Options, host: Box<dyn Host>) -> (Result<Outcome, RunnerError>, Option<i32>) {
    // Not SIGHUP, which `nohup` ignores. If it ends this process, the supervisors clean up.
    let signals = Signals::new([SIGINT, SIGTERM])
        .map_err(|error| RunnerError::refused(format!("signals can't be watched: {error}")));
    let (signals, context) = match signals.and_then(|signals| Ok((signals, Context::new(options, host)?))) {
        Ok(started) => started,
        Err(error) => return (Err(error), None),
    };
    let (running, ended) = mpsc::channel::<()>();
    let outcome = thread::scope(|scope| {
        let context = &context;
        scope.spawn(move || context.watch(signals, &ended));
        let _running = running;
        exploration::run(context)
    });
    context.progress.finish();
    // After a stop, other errors only follow from it.
    let outcome = outcome.map_err(|failure| match context.stop.reason() {
        Some(Reason::Signal(_) | Reason::Budget) => context.stop.check().err().unwrap_or(failure),
        _ => failure,
    });
    (outcome, if let Some(Reason::Signal(signal)) = context.stop.reason() { Some(signal) } else { None })
}

impl Context {
    fn new(options: Options, host: Box<dyn Host>) -> Result<Self, RunnerError> {
        let begun = Instant::now();
        let out = if options.is_replay() { Out::at(&options.out) } else { Out::claimed(&options)? };
        let mut words = options.command.clone();
        // The copy of the working directory has other neighbours.
        if links::leaves(Path::new(&words[0])) {
            words[0] = options.directory.join(&words[0]).into();
        }
        Ok(Self {
            stop: Stop::default(),
            progress: Progress::new(options.layout),
            notes: Mutex::default(),
            symbols: Mutex::default(),
            server_ignores_sigterm: AtomicBool::new(false),
            is_debugging: AtomicBool::new(false),
            options,
            host,
            words,
            out,
            begun,
        })
    }

    pub(crate) fn time_left(&self) -> Duration {
        self.options.budget.saturating_sub(self.begun.elapsed())
    }

    /// Tells the user something once, and keeps it for the report.
    pub(crate) fn note(&self, text: &str) {
        let mut notes = self.notes.lock();
        if !notes.iter().any(|note| note == text) {
            notes.push(text.to_owned());
            self.progress.say("note", text);
        }
    }

    /// Returns the command, as a shell needs it.
    pub(crate) fn command(&self) -> String {
        self.options.command.iter().map(quoted_path).collect::<Vec<_>>().join(" ")
    }

    /// Returns the words that run the command, or only one of its tests.
    pub(crate) fn words_for(&self, test: Option<&str>) -> Vec<OsString> {
        let Some((test, line)) = test.zip(self.options.test.as_ref()) else { return self.words.clone() };
        // The name gets quotes here, so the user's must go.
        job::shell(&line.replace("'{}'", "{}").replace("\"{}\"", "{}").replace("{}", &quoted_path(test)))
    }

    /// Stops the exploration at a signal or when its budget ends, and draws the progress, until the channel closes.
    fn watch(&self, mut signals: Signals, ended: &Receiver<()>) {
        // Cleaning up and writing the reports belong to the budget.
        let reserve = (self.options.budget / 20).min(Duration::from_secs(1));
        while ended.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
            // Ctrl-C belongs to the debugger, and its user has no time limit.
            let is_debugging = self.is_debugging.load(Ordering::Relaxed);
            if let Some(signal) = signals.pending().find(|signal| !is_debugging || *signal != SIGINT) {
                self.stop.now(Reason::Signal(signal));
            } else if self.time_left() <= reserve && !is_debugging {
                self.stop.now(Reason::Budget);
            }
            self.progress.draw();
        }
    }
}
