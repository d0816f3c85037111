//! The folder with the results, and the reports.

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
use crate::trial::Observed;
use crate::workspace::tree;
use crate::{Options, file_failure};

/// The file that says how the exploration was started. It marks the folder as ours.
const STARTED: &str = "exploration.json";
const RUNS: &str = "runs.jsonl";
const REPORT: &str = "report.json";
const HTML: &str = "report.html";
const JUNIT: &str = "junit.xml";
const BASELINE: &str = "baseline";
const FINDINGS: &str = "findings";
/// What an exploration writes and may replace.
const ENTRIES: [&str; 7] = [STARTED, RUNS, REPORT, HTML, JUNIT, BASELINE, FINDINGS];
/// The largest report that is read, in MiB.
const MAX_REPORT_MIB: u64 = 256;

/// The folder of `--out`.
#[derive(Debug)]
pub(crate) struct Out {
    /// The path as the user wrote it.
    pub(crate) path: PathBuf,
    /// The files of `--html` and `--junit`.
    html: Option<PathBuf>,
    junit: Option<PathBuf>,
    /// The locked folder. It's `None` for a replay, which writes nothing.
    lock: Option<File>,
}

/// How an exploration was started.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Started {
    /// The command line, for `--replay` and `--failed`.
    pub(crate) words: Vec<OsString>,
    pub(crate) directory: OsString,
    /// A hash of the command, the options and the baseline, while plans are left.
    pub(crate) unfinished: Option<String>,
    /// With `--test`, the plans so far. The next start then needs no baselines for the finished tests.
    pub(crate) agenda: Option<Agenda>,
    /// Whether it has only repeated the plans of earlier findings.
    #[serde(default)]
    pub(crate) is_rerun: bool,
}

/// Reports whether a folder has the results of an exploration.
pub(crate) fn is_result(folder: &Path) -> bool {
    folder.join(STARTED).is_file()
        && fs::read_dir(folder)
            .into_iter()
            .flatten()
            .flatten()
            .all(|entry| ENTRIES.iter().any(|name| entry.file_name() == *name))
}

impl Out {
    /// Names the folder without changing it.
    pub(crate) fn at(path: &Path) -> Self {
        Self { path: path.to_owned(), html: None, junit: None, lock: None }
    }

    /// Creates and locks the folder, so that two explorations don't mix their results.
    pub(crate) fn claimed(options: &Options) -> Result<Self, RunnerError> {
        let mut out =
            Self { html: options.html.clone(), junit: options.junit.clone(), ..Self::at(&options.out) };
        out.claim().map(|()| out)
    }

    fn claim(&mut self) -> Result<(), RunnerError> {
        let refuse = |why: String| RunnerError::refused(format!("{why}: name another directory with --out"));
        for folder in self.copies().filter_map(|file| file.parent()).chain([self.path.as_path()]) {
            fs::create_dir_all(folder).map_err(file_failure("made", folder))?;
        }
        let lock = File::open(&self.path).map_err(file_failure("opened", &self.path))?;
        if matches!(lock.try_lock(), Err(fs::TryLockError::WouldBlock)) {
            return Err(refuse(format!("another exploration writes to {}", self.path.display())));
        }
        self.lock = Some(lock);
        if self.path.join(STARTED).exists() {
            return Ok(());
        }
        match ENTRIES.iter().map(|name| self.path.join(name)).find(|path| path.exists()) {
            Some(foreign) => {
                Err(refuse(format!("{} isn't from an exploration, and would be replaced", foreign.display())))
            }
            None => self.save_started(&Started::default()),
        }
    }

    /// Returns the absolute paths of all that the exploration writes.
    pub(crate) fn reports(&self) -> Vec<PathBuf> {
        let paths = ENTRIES.iter().map(|name| self.path.join(name)).chain(self.copies().cloned());
        paths.filter_map(|path| path.canonicalize().or_else(|_| absolute(path)).ok()).collect()
    }

    fn copies(&self) -> impl Iterator<Item = &PathBuf> {
        self.html.iter().chain(&self.junit)
    }

    /// Returns how the last exploration was started, if there was one.
    pub(crate) fn started(&self) -> Option<Started> {
        let started: Started = serde_json::from_slice(&fs::read(self.path.join(STARTED)).ok()?).ok()?;
        (!started.words.is_empty()).then_some(started)
    }

    pub(crate) fn save_started(&self, started: &Started) -> Result<(), RunnerError> {
        // The command line can have passwords of the temporary clusters.
        replace(&self.path.join(STARTED), PRIVATE, json(started).as_bytes())
    }

    /// Returns the last report.
    pub(crate) fn report(&self) -> Result<Report, RunnerError> {
        let path = self.path.join(REPORT);
        let report = match files::read_at_most(&path, MAX_REPORT_MIB) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            read => serde_json::from_slice(&read.map_err(file_failure("read", &path))?).ok(),
        };
        report.ok_or_else(|| {
            let message = format!(
                "{} has no report: explore a command first, or name its directory with --out",
                self.path.display()
            );
            RunnerError::refused(message)
        })
    }

    /// Returns the runs of the last exploration. A line that a killed process left unfinished doesn't count.
    pub(crate) fn runs(&self) -> Vec<EvaluatedRun> {
        let bytes = fs::read(self.path.join(RUNS)).unwrap_or_default();
        bytes.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok()).collect()
    }

    /// Deletes the reports of the last exploration, which would look like those of this one.
    pub(crate) fn remove_reports(&self) -> Result<(), RunnerError> {
        // A copy can be a link or a device, or be mounted into a container.
        for copy in self.copies().filter(|copy| fs::symlink_metadata(copy).is_ok_and(|found| found.is_file()))
        {
            fs::remove_file(copy).or_else(|_| fs::write(copy, "")).map_err(file_failure("deleted", copy))?;
        }
        let mut paths = [REPORT, HTML, JUNIT, FINDINGS].map(|name| self.path.join(name)).into_iter();
        paths.try_for_each(|path| tree::remove(&path).map_err(file_failure("deleted", &path)))
    }

    /// Replaces the list of runs.
    pub(crate) fn save_runs<'a>(
        &self,
        runs: impl Iterator<Item = &'a EvaluatedRun>,
    ) -> Result<(), RunnerError> {
        replace(&self.path.join(RUNS), PUBLIC, runs.map(json).collect::<String>().as_bytes())
    }

    /// Adds a finished run.
    pub(crate) fn append(&self, judged: &EvaluatedRun) -> Result<(), RunnerError> {
        let path = self.path.join(RUNS);
        let file = OpenOptions::new().append(true).create(true).open(&path);
        file.and_then(|mut file| file.write_all(json(judged).as_bytes()))
            .map_err(file_failure("written", &path))
    }

    /// Saves the output and the calls of a baseline, and returns their folder.
    pub(crate) fn save_baseline(&self, observed: &Observed) -> Result<Option<PathBuf>, RunnerError> {
        let folder = self.path.join(BASELINE);
        self.lock.as_ref().map(|_| save(&folder, &files_of(observed)).map(|_| folder)).transpose()
    }

    /// Saves the files of a finding, and returns their paths.
    pub(crate) fn save_finding(
        &self,
        finding: &Finding,
        differences: &[String],
        observed: Option<&Observed>,
    ) -> Result<Vec<String>, RunnerError> {
        // People print these files, and the program has chosen some of their words.
        let lines = |text: &str| text.lines().map(|line| visible(line) + "\n").collect::<String>();
        let differences = lines(&differences.join("\n"));
        let mut files =
            vec![("plan.toml", finding.plan.as_bytes()), ("differences.txt", differences.as_bytes())];
        let stacks = lines(&stack_lines(&finding.stack, &finding.crash_stack));
        files.extend((!stacks.is_empty()).then_some(("stack.txt", stacks.as_bytes())));
        files.extend(observed.into_iter().flat_map(files_of));
        save(&self.path.join(FINDINGS).join(&finding.name), &files)
    }

    /// Writes the report in all forms.
    pub(crate) fn save_report(&self, report: &Report) -> Result<(), RunnerError> {
        let forms = [
            (REPORT, None, json(report)),
            (HTML, self.html.as_ref(), report::html(report)),
            (JUNIT, self.junit.as_ref(), report::junit(report)),
        ];
        for (name, copy, text) in forms {
            for path in copy.into_iter().chain([&self.path.join(name)]) {
                fs::write(path, &text).map_err(file_failure("written", path))?;
            }
        }
        Ok(())
    }
}

/// Returns the stacks of a call and of a crash, as far as they are known.
pub fn stack_lines(call: &Stack, crash: &Stack) -> String {
    let stacks = [("called in", call), ("crashed in", crash)].into_iter();
    let lines = stacks
        .flat_map(|(title, stack)| std::iter::once(title).chain(std::iter::repeat("from")).zip(&stack.0));
    lines.map(|(title, frame)| format!("{title:>10} {frame}\n")).collect()
}

fn files_of(observed: &Observed) -> Vec<(&'static str, &[u8])> {
    let ended = &observed.run.ended;
    let mut files = vec![
        ("stdout", ended.stdout.as_bytes()),
        ("stderr", ended.stderr.as_bytes()),
        ("calls.jsonl", &observed.calls),
    ];
    if let Some(check) = observed.run.check.as_ref().filter(|check| !check.is_success()) {
        files.extend([("check.stdout", check.stdout.as_bytes()), ("check.stderr", check.stderr.as_bytes())]);
    }
    files
}

/// Replaces a folder by one with these files, and returns their paths.
fn save(folder: &Path, files: &[(&str, &[u8])]) -> Result<Vec<String>, RunnerError> {
    tree::remove(folder).and_then(|()| fs::create_dir_all(folder)).map_err(file_failure("made", folder))?;
    let write = |(name, content): &(&str, &[u8])| {
        let path = folder.join(name);
        fs::write(&path, content).map_err(file_failure("written", &path))?;
        Ok(path.display().to_string())
    };
    files.iter().map(write).collect()
}

fn replace(path: &Path, mode: u32, content: &[u8]) -> Result<(), RunnerError> {
    files::replace(path, &path.with_extension("new"), content, mode).map_err(file_failure("written", path))
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("results have texts and numbers") + "\n"
}
