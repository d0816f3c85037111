//! The entry point of an exploration, the state that all of its threads share, and the thread that watches
//! for signals and for the end of the time budget.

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

use crate::cancellation::{CancelReason, Cancellation};
use crate::output_directory::OutputDirectory;
use crate::progress::Progress;
use crate::workspace::links;
use crate::{Host, Options, Outcome, RunnerError, exploration, job, stacks};

/// How often the watcher thread checks for signals, checks the budget, and redraws the status line.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The options and the state that all threads of an exploration share.
pub(crate) struct Context {
    pub(crate) options: Options,
    pub(crate) host: Box<dyn Host>,
    /// The program and the arguments that a run executes.
    pub(crate) argv: Vec<OsString>,
    pub(crate) output: OutputDirectory,
    pub(crate) started_at: Instant,
    pub(crate) cancellation: Cancellation,
    pub(crate) progress: Progress,
    /// The messages for the report about what the exploration couldn't compare or try.
    pub(crate) notes: Mutex<Vec<String>>,
    pub(crate) symbols: stacks::SymbolCache,
    /// Whether the server ignored `SIGTERM` in a run without a fault. Later runs then kill it without
    /// waiting.
    pub(crate) server_ignores_sigterm: AtomicBool,
    /// Whether a debugger or a shell is using the terminal.
    pub(crate) is_debugging: AtomicBool,
}

/// Runs an exploration. Returns its outcome, and the number of the signal that interrupted it, if any.
pub fn run(options: Options, host: Box<dyn Host>) -> (Result<Outcome, RunnerError>, Option<i32>) {
    // `SIGHUP` isn't handled, so that `nohup` works. If that signal kills this process, the helper processes
    // in `supervisor/` still clean up.
    let signals = match Signals::new([SIGINT, SIGTERM]) {
        Ok(signals) => signals,
        Err(error) => {
            return (
                Err(RunnerError::rejected(format!("signal handlers can't be installed: {error}"))),
                None,
            );
        }
    };
    let context = match Context::new(options, host) {
        Ok(context) => context,
        Err(error) => return (Err(error), None),
    };

    let mut outcome = context.explore(signals);
    context.progress.finish();

    // After an interruption, any other error is only a consequence, so the interruption is reported instead.
    if outcome.is_err() && context.cancellation.is_interrupted() {
        outcome = context.cancellation.check().and(outcome);
    }

    match context.cancellation.reason() {
        Some(CancelReason::Signal(signal)) => (outcome, Some(signal)),
        _ => (outcome, None),
    }
}

impl Context {
    fn new(options: Options, host: Box<dyn Host>) -> Result<Self, RunnerError> {
        let started_at = Instant::now();
        let output = if options.is_replay() {
            OutputDirectory::read_only(&options.out)
        } else {
            OutputDirectory::claim(&options)?
        };

        // Programs run in a copy of the working directory, from which a path such as `../bin/app` wouldn't
        // resolve. So resolve it against the original directory.
        let mut argv = options.command.clone();
        if links::escapes(Path::new(&argv[0])) {
            argv[0] = options.directory.join(&argv[0]).into();
        }

        Ok(Self {
            cancellation: Cancellation::default(),
            progress: Progress::new(options.layout),
            notes: Mutex::default(),
            symbols: Mutex::default(),
            server_ignores_sigterm: AtomicBool::new(false),
            is_debugging: AtomicBool::new(false),
            options,
            host,
            argv,
            output,
            started_at,
        })
    }

    pub(crate) fn time_left(&self) -> Duration {
        self.options.budget.saturating_sub(self.started_at.elapsed())
    }

    /// Prints a note and saves it for the report. A note that was added before is ignored.
    pub(crate) fn add_note(&self, text: &str) {
        let mut notes = self.notes.lock();
        if !notes.iter().any(|note| note == text) {
            notes.push(text.to_owned());
            self.progress.print("note", text);
        }
    }

    /// Returns the user's command, quoted for a shell.
    pub(crate) fn quoted_command(&self) -> String {
        job::quote_argv(&self.options.command)
    }

    /// Returns the program and the arguments that run one test with the template of `--test`. Without a test,
    /// returns those of the whole command.
    pub(crate) fn argv_for(&self, test: Option<&str>) -> Vec<OsString> {
        let Some((test, template)) = test.zip(self.options.test.as_ref()) else { return self.argv.clone() };

        // The test's name replaces `{}` and is quoted here, so any quotes that the user put around `{}` are
        // removed.
        let template = template.replace("'{}'", "{}").replace("\"{}\"", "{}");
        job::shell_argv(&template.replace("{}", &quoted_path(test)))
    }

    /// Runs the exploration on this thread, while a second thread watches it.
    fn explore(&self, signals: Signals) -> Result<Outcome, RunnerError> {
        let (sender, finished) = mpsc::channel::<()>();
        thread::scope(|scope| {
            scope.spawn(move || self.watch(signals, &finished));
            // Dropping the sender stops the watcher thread, even if the exploration panics.
            let _sender = sender;
            exploration::run(self)
        })
    }

    /// Cancels the exploration on a signal or at the end of the budget, and keeps the status line up to date.
    /// Returns when the sender of `finished` is dropped.
    fn watch(&self, mut signals: Signals, finished: &Receiver<()>) {
        // The budget must also cover the cleanup and the reports, so the runs are canceled a little earlier.
        let reserve = (self.options.budget / 20).min(Duration::from_secs(1));

        while finished.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            // In a debugger, Ctrl-C is meant for the debugger, and the user has no time limit.
            let is_debugging = self.is_debugging.load(Ordering::Relaxed);
            if let Some(signal) = signals.pending().find(|signal| !is_debugging || *signal != SIGINT) {
                self.cancellation.cancel(CancelReason::Signal(signal));
            } else if self.time_left() <= reserve && !is_debugging {
                self.cancellation.cancel(CancelReason::Budget);
            }

            self.progress.draw();
        }
    }
}
