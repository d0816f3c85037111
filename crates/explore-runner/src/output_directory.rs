//! Reads and writes the output directory (`--out`), which has the reports and the state for resuming.

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf, absolute};

use serde::{Deserialize, Serialize};
use strongroom_daemon_home::files::{PRIVATE, PUBLIC};
use strongroom_explore::report::{self, Finding, Report};
use strongroom_explore::{EvaluatedRun, Stack};
use strongroom_os::files;
use strongroom_text::visible;

use crate::error::RunnerError;
use crate::exploration::agenda::Agenda;
use crate::trial::TrialResult;
use crate::workspace::tree;
use crate::{Options, file_error};

/// The file with the [`Invocation`]. Its presence marks a directory as the output of an exploration.
const INVOCATION: &str = "exploration.json";
const RUNS: &str = "runs.jsonl";
const REPORT: &str = "report.json";
const HTML: &str = "report.html";
const JUNIT: &str = "junit.xml";
const BASELINE: &str = "baseline";
const FINDINGS: &str = "findings";
/// All entries that an exploration creates in the directory, and may overwrite.
const ENTRIES: [&str; 7] = [INVOCATION, RUNS, REPORT, HTML, JUNIT, BASELINE, FINDINGS];
/// The maximum size of a report that is read, in MiB.
const MAX_REPORT_MIB: u64 = 256;

/// The directory of `--out`.
#[derive(Debug)]
pub(crate) struct OutputDirectory {
    /// The path as the user wrote it.
    pub(crate) path: PathBuf,
    /// The path of `--html`, which gets an extra copy of the HTML report.
    html: Option<PathBuf>,
    /// The path of `--junit`, which gets an extra copy of the JUnit report.
    junit: Option<PathBuf>,
    /// The open directory, on which this process holds an exclusive lock. `None` if the directory is only
    /// read.
    lock: Option<File>,
}

/// How an exploration was started, as saved in `exploration.json`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Invocation {
    /// The command line, from which `--replay` and `--failed` take their options.
    #[serde(rename = "words")]
    pub(crate) command_line: Vec<OsString>,
    /// The user's working directory.
    pub(crate) directory: OsString,
    /// A hash of the command, its options and its calls. The next exploration resumes this one if it has the
    /// same hash. `None` if there is nothing to resume.
    #[serde(rename = "unfinished")]
    pub(crate) resume_fingerprint: Option<String>,
    /// With `--test`, the plans so far. A resumed exploration then doesn't have to run the finished tests
    /// again.
    pub(crate) agenda: Option<Agenda>,
    /// Whether the exploration only repeated the plans of earlier findings.
    #[serde(default)]
    pub(crate) is_rerun: bool,
}

/// Reports whether a directory contains the output of an exploration, and nothing else.
pub(crate) fn is_output_directory(directory: &Path) -> bool {
    directory.join(INVOCATION).is_file()
        && tree::entries(directory).all(|entry| ENTRIES.iter().any(|name| entry.file_name() == *name))
}

impl OutputDirectory {
    /// Refers to a directory without creating or locking it.
    pub(crate) fn read_only(path: &Path) -> Self {
        Self { path: path.to_owned(), html: None, junit: None, lock: None }
    }

    /// Creates and locks the directory, so that two explorations don't mix their results. Fails if that would
    /// overwrite files that aren't from an exploration.
    pub(crate) fn claim(options: &Options) -> Result<Self, RunnerError> {
        let path = &options.out;
        let mut output =
            Self { html: options.html.clone(), junit: options.junit.clone(), ..Self::read_only(path) };
        for directory in output.report_copies().filter_map(|file| file.parent()).chain([path.as_path()]) {
            fs::create_dir_all(directory).map_err(file_error("made", directory))?;
        }

        let lock = File::open(path).map_err(file_error("opened", path))?;
        // Other errors are ignored, so that a file system without locks is still usable.
        if matches!(lock.try_lock(), Err(fs::TryLockError::WouldBlock)) {
            return Err(unusable_directory_error(&format!(
                "another exploration is writing to {}",
                path.display()
            )));
        }
        output.lock = Some(lock);

        if !path.join(INVOCATION).exists() {
            if let Some(foreign) = ENTRIES.iter().map(|name| path.join(name)).find(|entry| entry.exists()) {
                let problem = format!(
                    "{} wasn't written by an exploration, and would be overwritten",
                    foreign.display()
                );
                return Err(unusable_directory_error(&problem));
            }
            output.save_invocation(&Invocation::default())?;
        }
        Ok(output)
    }

    /// Returns the absolute paths of all files and directories that the exploration writes.
    pub(crate) fn written_paths(&self) -> Vec<PathBuf> {
        let paths = ENTRIES.iter().map(|name| self.path.join(name)).chain(self.report_copies().cloned());
        paths.filter_map(|path| path.canonicalize().or_else(|_| absolute(path)).ok()).collect()
    }

    fn report_copies(&self) -> impl Iterator<Item = &PathBuf> {
        self.html.iter().chain(&self.junit)
    }

    /// Returns how the previous exploration was started, if there was one.
    pub(crate) fn read_invocation(&self) -> Option<Invocation> {
        let content = fs::read(self.path.join(INVOCATION)).ok()?;
        let invocation: Invocation = serde_json::from_slice(&content).ok()?;

        // `claim` writes an empty invocation, which only marks the directory.
        if invocation.command_line.is_empty() { None } else { Some(invocation) }
    }

    pub(crate) fn save_invocation(&self, invocation: &Invocation) -> Result<(), RunnerError> {
        // The file is private, because the command line can contain the passwords of the temporary clusters.
        replace_file(&self.path.join(INVOCATION), PRIVATE, json_line(invocation).as_bytes())
    }

    /// Returns the report of the previous exploration.
    pub(crate) fn read_report(&self) -> Result<Report, RunnerError> {
        let path = self.path.join(REPORT);
        let report = match files::read_at_most(&path, MAX_REPORT_MIB) {
            Ok(content) => serde_json::from_slice(&content).ok(),
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Err(error) => return Err(file_error("read", &path)(error)),
        };

        report.ok_or_else(|| {
            RunnerError::rejected(format!(
                "{} has no report: explore a command first, or specify the report's directory with --out",
                self.path.display()
            ))
        })
    }

    /// Returns the runs of the previous exploration. Skips an incomplete line, which a killed process can
    /// leave.
    pub(crate) fn read_runs(&self) -> Vec<EvaluatedRun> {
        let bytes = fs::read(self.path.join(RUNS)).unwrap_or_default();
        bytes.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok()).collect()
    }

    /// Deletes the reports of the previous exploration, so that they aren't mistaken for the current results.
    pub(crate) fn remove_reports(&self) -> Result<(), RunnerError> {
        // Delete only regular files, because `--html` and `--junit` can name a link or a device. A file that
        // is mounted into a container can't be deleted, so it's emptied instead.
        for copy in self.report_copies() {
            if fs::symlink_metadata(copy).is_ok_and(|metadata| metadata.is_file()) {
                fs::remove_file(copy)
                    .or_else(|_| fs::write(copy, ""))
                    .map_err(file_error("deleted", copy))?;
            }
        }

        for name in [REPORT, HTML, JUNIT, FINDINGS] {
            let path = self.path.join(name);
            tree::remove(&path).map_err(file_error("deleted", &path))?;
        }
        Ok(())
    }

    /// Replaces the content of `runs.jsonl`.
    pub(crate) fn save_runs<'a>(
        &self,
        runs: impl Iterator<Item = &'a EvaluatedRun>,
    ) -> Result<(), RunnerError> {
        replace_file(&self.path.join(RUNS), PUBLIC, runs.map(json_line).collect::<String>().as_bytes())
    }

    /// Appends a finished run to `runs.jsonl`.
    pub(crate) fn append_run(&self, run: &EvaluatedRun) -> Result<(), RunnerError> {
        let path = self.path.join(RUNS);
        let file = OpenOptions::new().append(true).create(true).open(&path);
        file.and_then(|mut file| file.write_all(json_line(run).as_bytes()))
            .map_err(file_error("written", &path))
    }

    /// Saves the output and the calls of a run without a fault, and returns their directory. Does nothing and
    /// returns `None` if the output directory is read-only.
    pub(crate) fn save_baseline(&self, baseline: &TrialResult) -> Result<Option<PathBuf>, RunnerError> {
        if self.lock.is_none() {
            return Ok(None);
        }

        let directory = self.path.join(BASELINE);
        replace_directory(&directory, &trial_files(baseline))?;
        Ok(Some(directory))
    }

    /// Saves the files for a bug report about a finding, and returns their paths.
    pub(crate) fn save_finding(
        &self,
        finding: &Finding,
        differences: &[String],
        example: Option<&TrialResult>,
    ) -> Result<Vec<String>, RunnerError> {
        let differences = escape_lines(&differences.join("\n"));
        let stacks = escape_lines(&stack_lines(&finding.stack, &finding.crash_stack));

        let mut files =
            vec![("plan.toml", finding.plan.as_bytes()), ("differences.txt", differences.as_bytes())];
        if !stacks.is_empty() {
            files.push(("stack.txt", stacks.as_bytes()));
        }
        if let Some(example) = example {
            files.extend(trial_files(example));
        }

        replace_directory(&self.path.join(FINDINGS).join(&finding.name), &files)
    }

    /// Writes the report as JSON, HTML and JUnit XML.
    pub(crate) fn save_report(&self, report: &Report) -> Result<(), RunnerError> {
        let formats = [
            (REPORT, None, json_line(report)),
            (HTML, self.html.as_ref(), report::html(report)),
            (JUNIT, self.junit.as_ref(), report::junit(report)),
        ];

        for (name, copy, text) in formats {
            for path in copy.into_iter().chain([&self.path.join(name)]) {
                fs::write(path, &text).map_err(file_error("written", path))?;
            }
        }
        Ok(())
    }
}

/// Formats the stacks of a failed call and of a crash, with one line for each frame. Either can be empty.
pub fn stack_lines(call: &Stack, crash: &Stack) -> String {
    let mut lines = String::new();
    for (title, stack) in [("called in", call), ("crashed in", crash)] {
        for (index, frame) in stack.0.iter().enumerate() {
            let label = if index == 0 { title } else { "from" };
            lines += &format!("{label:>10} {frame}\n");
        }
    }
    lines
}

/// Returns the names and the contents of the files that document a run.
fn trial_files(trial: &TrialResult) -> Vec<(&'static str, &[u8])> {
    let ended = &trial.run.ended;
    let mut files = vec![
        ("stdout", ended.stdout.as_bytes()),
        ("stderr", ended.stderr.as_bytes()),
        ("calls.jsonl", &trial.raw_recording),
    ];

    if let Some(check) = &trial.run.check
        && !check.is_success()
    {
        files.extend([("check.stdout", check.stdout.as_bytes()), ("check.stderr", check.stderr.as_bytes())]);
    }
    files
}

/// Escapes the control characters in each line. Users print these files on a terminal, and the explored
/// program controls parts of their content.
fn escape_lines(text: &str) -> String {
    text.lines().map(|line| visible(line) + "\n").collect()
}

/// Replaces a directory with one that contains exactly these files, and returns the files' paths.
fn replace_directory(directory: &Path, files: &[(&str, &[u8])]) -> Result<Vec<String>, RunnerError> {
    tree::remove(directory)
        .and_then(|()| fs::create_dir_all(directory))
        .map_err(file_error("made", directory))?;

    let mut paths = Vec::new();
    for (name, content) in files {
        let path = directory.join(name);
        fs::write(&path, content).map_err(file_error("written", &path))?;
        paths.push(path.display().to_string());
    }
    Ok(paths)
}

fn replace_file(path: &Path, mode: u32, content: &[u8]) -> Result<(), RunnerError> {
    files::replace(path, &path.with_extension("new"), content, mode).map_err(file_error("written", path))
}

fn json_line(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("results have texts and numbers") + "\n"
}

fn unusable_directory_error(problem: &str) -> RunnerError {
    RunnerError::rejected(format!("{problem}: choose another directory with --out"))
}
