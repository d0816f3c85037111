//! Loads the plans and the options of the previous exploration, for `--replay` and `--failed`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use strongroom_explore::report::{Finding, Report, Run};
use strongroom_explore::{Plan, RunResult};

use crate::error::RunnerError;
use crate::output_directory::OutputDirectory;

/// The parts of the previous exploration that are needed to repeat its findings.
#[derive(Debug)]
pub struct PreviousExploration {
    /// The plans to run again. There is at least one.
    pub(crate) plans: Vec<Plan>,
    /// The names of the plans, grouped by the finding that they triggered.
    triggers: Vec<Vec<String>>,
    /// The finding that `--replay` selects. `None` with `--failed`.
    pub(crate) finding: Option<Finding>,
    /// The working directory of the previous exploration.
    pub directory: PathBuf,
    /// The command line of the previous exploration.
    pub command_line: Vec<OsString>,
}

impl PreviousExploration {
    /// Reads an output directory. `finding` selects one finding by its name or ID, and `None` selects all.
    ///
    /// # Errors
    ///
    /// Fails if the directory has no report or no saved command line, or if the report has no such finding.
    pub fn read(directory: &Path, finding: Option<&str>) -> Result<Self, RunnerError> {
        let output = OutputDirectory::read_only(directory);
        let report = output.read_report()?;
        let finding = finding.map(|name| find_finding(&report, name)).transpose()?;
        let invocation = output.read_invocation().ok_or_else(|| {
            RunnerError::rejected(format!(
                "{} no longer contains the command and its options: explore the command again",
                directory.display()
            ))
        })?;

        let runs: Vec<_> = match finding {
            Some(finding) => report.example_run(finding).into_iter().collect(),
            None => report.runs.iter().filter(|run| run.finding.is_some()).collect(),
        };
        let mut plans: Vec<Plan> = runs.iter().map(|run| run.plan.clone()).collect();
        let mut triggers = plan_names_by_finding(&runs);

        // If the previous exploration was itself a `--failed` run, the plans that it didn't get to belong to
        // findings that are still open. Run them again, too.
        if invocation.is_rerun && finding.is_none() {
            plans.extend(report.left.iter().cloned());
            triggers.extend(report.left.iter().map(|plan| vec![plan.name.clone()]));
        }
        if plans.is_empty() {
            let message = format!("the report in {} has no finding to repeat", directory.display());
            return Err(RunnerError::rejected(message));
        }

        Ok(Self {
            plans,
            triggers,
            finding: finding.cloned(),
            directory: invocation.directory.into(),
            command_line: invocation.command_line,
        })
    }

    /// Returns the names of the plans whose findings `runs` didn't retest. A finding is retested if the fault
    /// of any of its plans fired.
    pub(crate) fn untried_plans<'a>(&self, runs: impl Iterator<Item = &'a Run>) -> Vec<&String> {
        let tried: Vec<_> =
            runs.filter(|run| run.result != RunResult::NotReached).map(|run| &run.plan.name).collect();
        self.triggers
            .iter()
            .filter(|names| !names.iter().any(|name| tried.contains(&name)))
            .flatten()
            .collect()
    }
}

fn plan_names_by_finding(runs: &[&Run]) -> Vec<Vec<String>> {
    let mut names = BTreeMap::<_, Vec<_>>::new();
    for run in runs {
        names.entry(&run.finding).or_default().push(run.plan.name.clone());
    }
    names.into_values().collect()
}

/// Finds a finding by its name or its ID, ignoring case.
fn find_finding<'a>(report: &'a Report, name: &str) -> Result<&'a Finding, RunnerError> {
    let query = name.trim();
    let by_name_or_id = report
        .findings
        .iter()
        .find(|finding| finding.name.eq_ignore_ascii_case(query) || finding.id.eq_ignore_ascii_case(query));
    if let Some(finding) = by_name_or_id.or_else(|| find_by_run_id(report, query)) {
        return Ok(finding);
    }

    let names: Vec<&str> = report.findings.iter().map(|finding| finding.name.as_str()).collect();
    let available = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    Err(RunnerError::rejected(format!(
        "the report in {} has no finding {name}; it has {available}",
        report.out
    )))
}

/// Finds a finding by the ID of one of its runs, which served as the finding's ID up to version 0.4.
fn find_by_run_id<'a>(report: &'a Report, id: &str) -> Option<&'a Finding> {
    let run = report.runs.iter().find(|run| run.id.eq_ignore_ascii_case(id))?;
    report.findings.iter().find(|finding| run.finding.as_ref() == Some(&finding.name))
}
