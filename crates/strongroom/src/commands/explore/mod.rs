//! `strongroom explore`: runs a command again and again, each time with one call failing.
//!
//! `exploration.rs` has the steps. `crates/explore` makes the plans, judges the runs and formats the reports.

mod agenda;
mod baselines;
mod diagnosis;
mod earlier;
mod exploration;
mod job;
mod links;
mod out;
pub(super) mod own_clusters;
mod progress;
mod reporting;
mod resume;
mod schedule;
mod stacks;
mod stop;
mod subject;
pub(super) mod supervisor;
mod template;
mod tokens;
mod tree;
mod trial;
mod workdir;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};
use std::{env, io, thread};

use parking_lot::Mutex;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use strongroom_explore::Known;
use strongroom_os::process::BY_SIGNAL;

use super::fault::FaultPlanFile;
use crate::args::{Explore, ProfileArg};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Printer};
use crate::{files, module_path};
use earlier::Earlier;
use out::Out;
use progress::Progress;
use stop::{Reason, Stop};

const DEFAULT_BUDGET: Duration = Duration::from_secs(600);
const DEFAULT_KNOWN: &str = "explore-known.toml";
/// The exit code if there are new findings.
const FOUND: u8 = 2;
/// The exit code if `--require-complete` isn't met.
const INCOMPLETE: u8 = 3;
/// How often signals, the budget and the progress are looked at.
const TICK: Duration = Duration::from_millis(50);

/// What all parts of an exploration need.
#[derive(Debug)]
struct Context {
    arguments: Explore,
    /// The command, as a run starts it.
    words: Vec<OsString>,
    /// The user's working directory.
    directory: PathBuf,
    module: PathBuf,
    /// The variable `PATH` of the runs.
    path: OsString,
    /// The text of `--faults`, which all runs have beside their own fault.
    faults: String,
    known: Known,
    out: Out,
    begun: Instant,
    budget: Duration,
    stop: Stop,
    progress: Progress,
    notes: Mutex<Vec<String>>,
    symbols: stacks::SymbolCache,
    /// Whether a baseline has shown that waiting for the server's end is in vain.
    server_ignores_sigterm: AtomicBool,
}

/// What to print, and the exit code.
type Outcome = (Output, u8);

/// Explores a command, and prints the report.
pub(crate) fn run(arguments: Explore, printer: Printer) -> Output {
    let is_text = printer.is_text();
    let (outcome, reason) = match start(arguments) {
        Ok(ended) => ended,
        Err(failure) => (Err(failure), None),
    };
    let code = match (&outcome, reason) {
        (_, Some(Reason::Signal(signal))) => BY_SIGNAL + u8::try_from(signal).unwrap_or_default(),
        (Ok((_, code)), _) => *code,
        (Err(_), _) => 1,
    };
    let is_printed = match outcome {
        // With `--human` in a pipe, the failure is the last line of the progress.
        Err(failure) if is_text && !printer.has_text_errors() => {
            Progress::new().say("error", &failure.to_string());
            true
        }
        outcome => printer.print(outcome.map(|(output, _)| output)),
    };
    Output::Exit(if is_printed { code } else { code.max(1) })
}

/// Runs the exploration beside a thread that ends it in time.
fn start(arguments: Explore) -> Result<(Result<Outcome, CliError>, Option<Reason>), CliError> {
    let (arguments, earlier) = Earlier::read(arguments)?;
    // Not SIGHUP, which `nohup` ignores. If it ends this process, the supervisors clean up.
    let signals = Signals::new([SIGINT, SIGTERM])
        .map_err(|error| CliError::new(ErrorCode::Internal, format!("signals can't be watched: {error}")))?;
    let context = Context::new(arguments, earlier.as_ref())?;
    let (running, ended) = mpsc::channel::<()>();
    let outcome = thread::scope(|scope| {
        let context = &context;
        scope.spawn(move || context.watch(signals, &ended));
        let _running = running;
        exploration::run(context, earlier.as_ref())
    });
    context.progress.finish();
    // After a stop, other errors only follow from it.
    let outcome = outcome.map_err(|failure| match context.stop.reason() {
        Some(Reason::Signal(_) | Reason::Budget) => context.stop.check().err().unwrap_or(failure),
        _ => failure,
    });
    Ok((outcome, context.stop.reason()))
}

impl Context {
    fn new(mut arguments: Explore, earlier: Option<&Earlier>) -> Result<Self, CliError> {
        let begun = Instant::now();
        if arguments.recovery.is_some() && arguments.server.is_none() {
            return Err(CliError::new(
                ErrorCode::Explore,
                "--recovery is for a server: start that with --server",
            ));
        }
        let directory = match earlier.and_then(|earlier| earlier.directory.clone()) {
            Some(directory) => directory,
            None => env::current_dir().map_err(file_failure("read", Path::new("the working directory")))?,
        };
        let faults =
            arguments.new.faults.take().map(|file| FaultPlanFile::read(&directory.join(file))).transpose()?;
        if let Some(ProfileArg::Twin(file)) = &mut arguments.new.profile {
            *file = directory.join(&file);
        }
        let known = read_known(arguments.known.as_deref())?;
        let module = module_path::find()?;
        let mut out = Out::at(&arguments);
        if arguments.replay.is_none() {
            out.claim()?;
        }
        let mut words = arguments.command.clone();
        // The copy of the working directory has other neighbours.
        if links::leaves(Path::new(&words[0])) {
            words[0] = directory.join(&words[0]).into();
        }
        // `--setup` often runs `strongroom`, which needn't be installed.
        let mut path = env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into());
        if let Some(folder) = env::current_exe().ok().as_deref().and_then(Path::parent) {
            path.extend([":".as_ref(), folder.as_os_str()]);
        }
        Ok(Self {
            budget: arguments.budget.unwrap_or(DEFAULT_BUDGET),
            faults: faults.map(|faults| faults.text() + "\n").unwrap_or_default(),
            stop: Stop::default(),
            progress: Progress::new(),
            notes: Mutex::default(),
            symbols: Mutex::default(),
            server_ignores_sigterm: AtomicBool::new(false),
            arguments,
            words,
            directory,
            module,
            path,
            known,
            out,
            begun,
        })
    }

    fn time_left(&self) -> Duration {
        self.budget.saturating_sub(self.begun.elapsed())
    }

    /// Tells the user something once, and keeps it for the report.
    fn note(&self, text: &str) {
        let mut notes = self.notes.lock();
        if !notes.iter().any(|note| note == text) {
            notes.push(text.to_owned());
            self.progress.say("note", text);
        }
    }

    /// Returns the command, as a shell needs it.
    fn command(&self) -> String {
        self.arguments.command.iter().map(files::quoted).collect::<Vec<_>>().join(" ")
    }

    /// Stops the exploration at a signal or when its budget ends, and draws the progress, until the channel closes.
    fn watch(&self, mut signals: Signals, ended: &Receiver<()>) {
        // Cleaning up and writing the reports belong to the budget.
        let reserve = (self.budget / 20).min(Duration::from_secs(1));
        while ended.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
            if let Some(signal) = signals.pending().next() {
                self.stop.now(Reason::Signal(signal));
            } else if self.time_left() <= reserve {
                self.stop.now(Reason::Budget);
            }
            self.progress.draw();
        }
    }
}

fn read_known(named: Option<&Path>) -> Result<Known, CliError> {
    let path = named.unwrap_or(Path::new(DEFAULT_KNOWN));
    if named.is_none() && !path.exists() {
        return Ok(Known::default());
    }
    Known::parse(&files::read_small(path)?).map_err(|error| {
        CliError::new(ErrorCode::FileContent, format!("the known findings in {}: {error}", path.display()))
    })
}

/// Returns a function that says that a file can't be `done`, such as "written".
fn file_failure(done: &'static str, path: &Path) -> impl FnOnce(io::Error) -> CliError + use<> {
    let path = path.to_owned();
    move |error| CliError::new(ErrorCode::File, format!("{} can't be {done}: {error}", path.display()))
}
