//! What `--replay` and `--failed` take from the last exploration.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use strongroom_explore::report::{Finding, Report, Run};
use strongroom_explore::{Plan, RunResult};

use crate::error::RunnerError;
use crate::output_directory::Out;

/// The last exploration.
#[derive(Debug)]
pub struct Earlier {
    /// The plans to run again.
    pub(crate) plans: Vec<Plan>,
    /// The names of those plans, for each finding.
    triggers: Vec<Vec<String>>,
    /// The finding of `--replay`.
    pub(crate) finding: Option<Finding>,
    /// Its working directory.
    pub directory: PathBuf,
    /// Its command line.
    pub command_line: Vec<OsString>,
}

impl Earlier {
    /// Reads one finding, or else all, from a folder with results.
    ///
    /// # Errors
    ///
    /// The folder lacks its files, or the finding.
    pub fn read(folder: &Path, finding: Option<&str>) -> Result<Self, RunnerError> {
        let out = Out::at(folder);
        let report = out.report()?;
        let finding = finding.map(|name| find(&report, name)).transpose()?;
        let started = out.started().ok_or_else(|| {
            RunnerError::refused(format!(
                "{} no longer has the command and its options: explore the command again",
                folder.display()
            ))
        })?;
        let runs: Vec<_> = match &finding {
            Some(finding) => finding.runs.first().and_then(|at| report.runs.get(*at)).into_iter().collect(),
            None => report.runs.iter().filter(|run| run.finding.is_some()).collect(),
        };
        let mut plans: Vec<Plan> = runs.iter().map(|run| run.plan.clone()).collect();
        let mut triggers = BTreeMap::<_, Vec<_>>::new();
        for run in runs {
            triggers.entry(&run.finding).or_default().push(run.plan.name.clone());
        }
        let mut triggers: Vec<_> = triggers.into_values().collect();
        // What the last `--failed` hasn't tried is still open.
        if started.is_rerun && finding.is_none() && !report.left.is_empty() {
            plans.extend(report.left.iter().cloned());
            triggers.extend(report.left.iter().map(|plan| vec![plan.name.clone()]));
        }
        if plans.is_empty() {
            return Err(RunnerError::refused(format!(
                "the report in {} has no finding to repeat",
                folder.display()
            )));
        }
        Ok(Self {
            plans,
            triggers,
            finding,
            directory: started.directory.into(),
            command_line: started.words,
        })
    }

    /// Returns the names of the plans of those findings for which no fault has fired.
    pub(crate) fn untried<'a>(&self, runs: impl Iterator<Item = &'a Run>) -> Vec<&String> {
        let tried: Vec<_> =
            runs.filter(|run| run.result != RunResult::NotReached).map(|run| &run.plan.name).collect();
        self.triggers
            .iter()
            .filter(|names| !names.iter().any(|name| tried.contains(&name)))
            .flatten()
            .collect()
    }
}

fn find(report: &Report, name: &str) -> Result<Finding, RunnerError> {
    let is_meant = |finding: &&Finding| {
        [&finding.name, &finding.id].iter().any(|has| has.eq_ignore_ascii_case(name.trim()))
    };
    // Up to version 0.4, a finding had the ID of a run.
    let by_run = || {
        let run = report.runs.iter().find(|run| run.id.eq_ignore_ascii_case(name.trim()))?;
        report.findings.iter().find(|finding| run.finding.as_ref() == Some(&finding.name))
    };
    report.findings.iter().find(is_meant).or_else(by_run).cloned().ok_or_else(|| {
        let names: Vec<&str> = report.findings.iter().map(|finding| finding.name.as_str()).collect();
        let has = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        RunnerError::refused(format!("the report in {} has no finding {name}; it has {has}", report.out))
    })
}
