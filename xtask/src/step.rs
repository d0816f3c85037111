//! The steps of a chore: running programs, and writing files.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{fmt, fs};

use serde_json::Value;

/// The shortest step that [`print_times`] lists.
const NOTABLE: Duration = Duration::from_secs(2);

/// The file in which [`fill_once`] notes what a folder has.
const SOURCE: &str = "source";

/// The steps that have ended, and how long each took.
static TIMES: Mutex<Vec<(String, Duration)>> = Mutex::new(Vec::new());

/// Why a chore can't go on.
#[derive(Debug)]
pub(crate) struct TaskError(String);

impl TaskError {
    pub(crate) fn new(sentence: impl Into<String>) -> Self {
        Self(sentence.into())
    }

    /// Fails with the errors of all results that have one.
    pub(crate) fn all(results: impl IntoIterator<Item = Result<(), Self>>) -> Result<(), Self> {
        let mut errors: Vec<String> =
            results.into_iter().filter_map(Result::err).map(|error| error.0).collect();
        errors.dedup();
        if errors.is_empty() { Ok(()) } else { Err(Self(errors.join("\n"))) }
    }
}

impl fmt::Display for TaskError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Announces a step.
pub(crate) fn announce(what: &str) {
    eprintln!("\n== {what}");
}

/// Announces a program, runs it with our own outputs, and says how long it took.
pub(crate) fn step(what: &str, command: &mut Command) -> Result<(), TaskError> {
    announce(what);
    let began = Instant::now();
    let status = command.stdin(Stdio::null()).status().map_err(|error| cannot_start(command, &error))?;
    if !status.success() {
        return Err(TaskError::new(format!("\nFailed: {what} ({status}): {}", describe(command))));
    }
    took(what, began);
    Ok(())
}

/// Says how long a step took.
pub(crate) fn took(what: &str, began: Instant) {
    let time = began.elapsed();
    eprintln!("-- {what}: {:.1} s", time.as_secs_f64());
    TIMES.lock().expect("no step panics").push((what.to_owned(), time));
}

/// Lists the steps that took some time.
pub(crate) fn print_times() {
    announce("time per step (installing and packaging run in parallel with other steps)");
    for (what, time) in TIMES.lock().expect("no step panics").iter().filter(|(_, time)| *time >= NOTABLE) {
        eprintln!("{:6.1} s  {what:.100}", time.as_secs_f64());
    }
}

/// The cargo that runs this, with arguments.
pub(crate) fn cargo(arguments: &[&str]) -> Command {
    let mut command =
        without_package_variables(Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into())));
    command.args(arguments);
    command
}

/// The compiler that cargo uses.
pub(crate) fn rustc() -> Command {
    Command::new(std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()))
}

/// `cargo run` describes this package to us. `ring` has itself compiled anew, with all that depends on it, when that description
/// differs from the last build's, and `cargo build` passes none.
pub(crate) fn without_package_variables(mut command: Command) -> Command {
    for (name, _) in std::env::vars_os() {
        if ["CARGO_PKG_", "CARGO_MANIFEST_"].iter().any(|start| name.to_string_lossy().starts_with(start)) {
            command.env_remove(name);
        }
    }
    command
}

/// Runs a program and returns what it wrote to standard output; a failure carries all it said.
pub(crate) fn output(command: &mut Command) -> Result<String, TaskError> {
    let output = command.stdin(Stdio::null()).output().map_err(|error| cannot_start(command, &error))?;
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    if output.status.success() {
        return Ok(stdout);
    }
    Err(TaskError::new(format!(
        "`{}` failed ({}):\n{}{stdout}",
        describe(command),
        output.status,
        String::from_utf8_lossy(&output.stderr),
    )))
}

/// Runs a program and returns the JSON that it wrote to standard output.
pub(crate) fn json(command: &mut Command) -> Result<Value, TaskError> {
    serde_json::from_str(&output(command)?)
        .map_err(|error| TaskError::new(format!("`{}` didn't print valid JSON: {error}", describe(command))))
}

/// Returns cargo's description of the workspace's own packages.
pub(crate) fn metadata() -> Result<Value, TaskError> {
    json(&mut cargo(&["metadata", "--no-deps", "--format-version", "1"]))
}

/// Returns the failure of a file operation, such as `read` or `create`.
pub(crate) fn cannot(verb: &str, path: &Path, error: &std::io::Error) -> TaskError {
    TaskError::new(format!("cannot {verb} {}: {error}", path.display()))
}

fn cannot_start(command: &Command, error: &std::io::Error) -> TaskError {
    TaskError::new(format!("cannot start `{}`: {error}", command.get_program().to_string_lossy()))
}

fn describe(command: &Command) -> String {
    let words: Vec<_> = std::iter::once(command.get_program())
        .chain(command.get_args())
        .map(OsStr::to_string_lossy)
        .collect();
    words.join(" ")
}

/// Creates a folder and those above it, and returns it.
pub(crate) fn create_folder<P: AsRef<Path>>(path: P) -> Result<P, TaskError> {
    fs::create_dir_all(&path).map_err(|error| cannot("create", path.as_ref(), &error))?;
    Ok(path)
}

/// Fills a folder, unless it was filled from the same source.
pub(crate) fn fill_once(
    folder: &Path,
    source: &str,
    fill: impl FnOnce(&Path) -> Result<(), TaskError>,
) -> Result<(), TaskError> {
    if is_filled(folder, source) {
        return Ok(());
    }
    let _ = fs::remove_dir_all(folder);
    create_folder(folder)?;
    fill(folder)?;
    let mark = folder.join(SOURCE);
    fs::write(&mark, source).map_err(|error| cannot("write", &mark, &error))
}

/// Returns whether [`fill_once`] has filled a folder from this source.
pub(crate) fn is_filled(folder: &Path, source: &str) -> bool {
    fs::read_to_string(folder.join(SOURCE)).is_ok_and(|filled| filled == source)
}

/// Returns the files in a folder, in alphabetical order.
pub(crate) fn files(folder: &Path) -> Result<Vec<PathBuf>, TaskError> {
    let entries = fs::read_dir(folder).map_err(|error| cannot("read", folder, &error))?;
    let mut files: Vec<PathBuf> =
        entries.flatten().map(|entry| entry.path()).filter(|path| path.is_file()).collect();
    files.sort();
    Ok(files)
}

/// Creates or replaces a file.
pub(crate) fn write(path: &Path, text: &str) -> Result<(), TaskError> {
    fs::write(path, text).map_err(|error| cannot("write", path, &error))
}

/// Returns `sha256:` and the hash of a file, in hexadecimal.
pub(crate) fn digest(file: &Path) -> Result<String, TaskError> {
    let line = output(Command::new("sha256sum").arg("--zero").arg(file))?;
    Ok(format!("sha256:{}", line.split(' ').next().unwrap_or_default()))
}

/// Returns a text as one word of the shell.
pub(crate) fn quoted(text: impl AsRef<OsStr>) -> String {
    let text = text.as_ref().to_string_lossy();
    if text.chars().all(|letter| letter.is_ascii_alphanumeric() || "/._+-".contains(letter)) {
        return text.into_owned();
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}
