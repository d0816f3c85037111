//! What `--replay` and `--failed` take from the last exploration.

use std::ffi::OsString;
use std::path::PathBuf;

use strongroom_explore::Plan;
use strongroom_explore::report::{Finding, Report};

use super::out::{Out, Started};
use crate::args::{self, Explore};
use crate::error::{CliError, ErrorCode};

/// The last exploration.
#[derive(Debug)]
pub(super) struct Earlier {
    /// The plans to run again.
    pub(super) plans: Vec<Plan>,
    /// The finding of `--replay`.
    pub(super) finding: Option<Finding>,
    /// Its working directory and its command line, unless a command is given now.
    pub(super) directory: Option<PathBuf>,
    pub(super) words: Option<Vec<OsString>>,
}

impl Earlier {
    /// Reads the last exploration if the options need it. Without a command, they become those that it had.
    pub(super) fn read(given: Explore) -> Result<(Explore, Option<Self>), CliError> {
        if given.replay.is_none() && !given.failed {
            return Ok((given, None));
        }
        let out = Out::at(&given);
        let report = out.report()?;
        let finding = given.replay.as_ref().map(|name| find(&report, name)).transpose()?;
        let plans: Vec<Plan> = match &finding {
            Some(finding) => {
                finding.runs.first().and_then(|at| report.runs.get(*at)).into_iter().collect::<Vec<_>>()
            }
            None => report.runs.iter().filter(|run| run.finding.is_some()).collect(),
        }
        .into_iter()
        .map(|run| run.plan.clone())
        .collect();
        if plans.is_empty() {
            return Err(refuse(format!("the report in {} has no finding to repeat", out.path.display())));
        }
        if !given.command.is_empty() {
            return Ok((given, Some(Self { plans, finding, directory: None, words: None })));
        }
        let saved = out
            .started()
            .and_then(|Started { words, directory, .. }| Some((args::explore(&words)?, words, directory)));
        let (saved, words, directory) =
            saved.filter(|(saved, ..)| !saved.command.is_empty()).ok_or_else(|| {
                refuse(format!("{} doesn't say which command ran: give it after --", out.path.display()))
            })?;
        let Explore { list, replay, failed, out, html, junit, .. } = given;
        let arguments = Explore {
            budget: given.budget.or(saved.budget),
            jobs: given.jobs.or(saved.jobs),
            timeout: given.timeout.or(saved.timeout),
            recovery: given.recovery.or(saved.recovery),
            server: given.server.or(saved.server),
            require_complete: given.require_complete,
            setup: given.setup.or(saved.setup),
            check: given.check.or(saved.check),
            known: given.known.or(saved.known.map(|file| PathBuf::from(&directory).join(file))),
            shard: given.shard,
            list,
            replay,
            failed,
            out,
            html,
            junit,
            ..saved
        };
        // Results from another machine are replayed in the present directory.
        let directory = Some(PathBuf::from(directory)).filter(|directory| directory.is_dir());
        Ok((arguments, Some(Self { plans, finding, directory, words: Some(words) })))
    }
}

fn find(report: &Report, name: &str) -> Result<Finding, CliError> {
    let is_meant = |finding: &&Finding| {
        [&finding.name, &finding.id].iter().any(|has| has.eq_ignore_ascii_case(name.trim()))
    };
    report.findings.iter().find(is_meant).cloned().ok_or_else(|| {
        let names: Vec<&str> = report.findings.iter().map(|finding| finding.name.as_str()).collect();
        let has = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        refuse(format!("the report in {} has no finding {name}; it has {has}", report.out))
    })
}

fn refuse(message: String) -> CliError {
    CliError::new(ErrorCode::Explore, message)
}
