//! Assembles the report of an exploration, and saves it to the output directory.

use std::collections::{BTreeMap, HashSet};
use std::path::Path;

use strongroom_explore::report::{BaselineReport, Counts, Finding, Hint, Report, Run};
use strongroom_explore::{EvaluatedRun, Plan, RunResult, coverage, findings, hints};
use strongroom_os::terminal::quoted_path;
use strongroom_text::format::pluralize;

use super::agenda::Priority;
use super::{ALL_ROUNDS, Exploration, diagnosis};
use crate::{Context, Listing, RunnerError};

impl Exploration<'_> {
    /// Builds the report, and saves it together with the files of its findings.
    pub(super) fn write_report(&self) -> Result<Report, RunnerError> {
        let context = self.context;
        let (evaluated, left) = self.finished_runs_and_remaining_plans();

        // If a cancellation left a finding unconfirmed, the exploration is incomplete, so that the next one
        // resumes it and runs that plan again.
        let awaits_confirmation =
            context.cancellation.is_canceled() && !self.results.runs.values().all(EvaluatedRun::is_final);
        let complete = left.is_empty() && self.agenda.required_tests_left() == 0 && !awaits_confirmation;

        let (runs, mut findings, notes) =
            findings(&evaluated, &context.options.known, &context.quoted_command());
        for note in notes {
            context.add_note(&note);
        }

        context.output.remove_reports()?;
        self.save_findings(&mut findings, &evaluated, &runs)?;

        // Collect the notes again, because further runs without a fault may have revealed more variation.
        diagnosis::add_unreached_notes(context, &self.whole_command_run().run.recording);
        for subject in &self.subjects {
            diagnosis::add_baseline_notes(context, subject);
        }

        let report = self.build_report(complete, runs, left, findings, self.hints(&evaluated));
        context.output.save_report(&report)?;
        Ok(report)
    }

    /// Returns what `--list` prints.
    pub(super) fn listing(&self, expected_seconds: f64) -> Listing {
        let pending = self.pending_plans(Priority::Required, ALL_ROUNDS);
        let plans = pending.into_iter().map(|index| self.agenda.plans[index].clone()).collect();
        let notes = self.context.notes.lock().clone();
        Listing { baseline: self.baseline_report(), plans, expected_seconds, notes }
    }

    /// Returns the runs that the report lists, and the required plans that still have to run.
    ///
    /// With `--failed`, the plans of a finding whose faults didn't fire count as not run, so that the finding
    /// isn't mistaken for fixed.
    fn finished_runs_and_remaining_plans(&self) -> (Vec<EvaluatedRun>, Vec<Plan>) {
        let runs = &self.results.runs;
        let untried = match &self.context.options.previous {
            Some(previous) => previous.untried_plans(runs.values().map(|evaluated| &evaluated.run)),
            None => Vec::new(),
        };

        let finished = runs.values().filter(|evaluated| !untried.contains(&&evaluated.run.plan.name));
        let left = self
            .agenda
            .with_priority(Priority::Required)
            .filter(|(index, plan)| !runs.contains_key(index) || untried.contains(&&plan.name));
        (finished.cloned().collect(), left.map(|(_, plan)| plan.clone()).collect())
    }

    /// Saves the files of each finding, and stores their paths in the finding.
    fn save_findings(
        &self,
        findings: &mut [Finding],
        evaluated: &[EvaluatedRun],
        runs: &[Run],
    ) -> Result<(), RunnerError> {
        for finding in findings {
            let example = finding.runs[0];
            let mut differences = vec![finding.reason.clone()];
            differences.extend_from_slice(&runs[example].detail.differences);

            let evidence = self.results.evidence(&evaluated[example]);
            finding.files = self.context.output.save_finding(finding, &differences, evidence)?;
        }
        Ok(())
    }

    fn hints(&self, evaluated: &[EvaluatedRun]) -> Vec<Hint> {
        let options = &self.context.options;
        let broken_rules =
            self.subjects.iter().flat_map(|subject| subject.baseline.read().broken_rules.clone());
        hints(evaluated, broken_rules.collect(), &options.known, options.fail_on_hints)
    }

    fn build_report(
        &self,
        complete: bool,
        runs: Vec<Run>,
        left: Vec<Plan>,
        findings: Vec<Finding>,
        hints: Vec<Hint>,
    ) -> Report {
        let context = self.context;
        let recording = &self.whole_command_run().run.recording;

        Report {
            complete,
            server: context.options.server.clone(),
            command: context.quoted_command(),
            out: context.output.path.display().to_string(),
            replay: replay_command(&context.output.path),
            known_file: context.options.known_file.display().to_string(),
            seconds: context.started_at.elapsed().as_secs_f64(),
            baseline: self.baseline_report(),
            hints: hints.iter().map(|hint| hint.text.clone()).collect(),
            hint_details: hints,
            notes: context.notes.lock().clone(),
            advice: context.host.advice(&self.whole_command_run().raw_recording),
            coverage: coverage(recording, &runs),
            counts: counts(&runs, &left, &findings),
            untried_calls: self.untried_calls(&runs),
            unreached_calls: recording.foreign_calls() + recording.unrecorded_calls,
            findings,
            runs,
            left,
            tests_left: self.agenda.required_tests_left(),
        }
    }

    /// Returns the number of selected calls that no fault has hit. This includes the calls of tests that
    /// haven't been planned.
    fn untried_calls(&self, runs: &[Run]) -> usize {
        let in_unplanned_tests: usize = self.agenda.tests.iter().map(|test| test.calls).sum();
        let tried: HashSet<_> =
            runs.iter().filter(|run| run.has_hit_call()).map(|run| run.plan.place).collect();
        (self.agenda.planner_state.calls + in_unplanned_tests).saturating_sub(tried.len())
    }

    fn baseline_report(&self) -> BaselineReport {
        let run = &self.whole_command_run().run;
        let printed = self.subjects.iter().map(|subject| {
            (subject.test.clone().unwrap_or_default(), subject.baseline.read().printed.clone())
        });

        BaselineReport {
            seconds: run.ended.seconds,
            calls: run.recording.len(),
            same_calls: self.has_same_calls(),
            printed: printed.collect(),
        }
    }
}

/// Returns an error if a report has no findings only because its faults didn't fire. Such a report would look
/// like a success.
pub(super) fn check_faults_fired(context: &Context, report: &Report) -> Result<(), RunnerError> {
    // With `--failed`, `report.left` also lists the plans whose faults didn't fire. Unless the exploration
    // was canceled, it lists no others.
    if context.options.previous.is_some()
        && let Some(plan) = report.left.first()
        && report.counts.findings == 0
        && !context.cancellation.is_canceled()
    {
        return Err(untried_finding_error(&plan.name));
    }

    // Ignore the plans that only add load. They fail no call, so they don't show whether faults fire.
    let fault_runs: Vec<_> = report.runs.iter().filter(|run| !run.plan.is_load()).collect();
    let has_only_loads = fault_runs.is_empty() && !report.runs.is_empty();
    let has_fired = fault_runs.iter().any(|run| run.result != RunResult::NotReached);
    if has_fired || has_only_loads || report.counts.plans == 0 || !report.findings.is_empty() {
        return Ok(());
    }

    if report.runs.is_empty() {
        context.cancellation.check()?;
    }
    if let Some(run) = fault_runs.iter().find(|run| !run.reason.is_empty()) {
        return Err(RunnerError::rejected(format!("no run can be evaluated: {}", run.reason)));
    }
    Err(RunnerError::rejected(format!(
        "no fault fired in {}, because the command didn't repeat the calls that it made without a fault: \
         give it fixed input",
        pluralize(fault_runs.len(), "run")
    )))
}

/// Returns the error for an earlier finding that couldn't be retested, because its plan's fault didn't fire.
pub(super) fn untried_finding_error(plan_name: &str) -> RunnerError {
    RunnerError::rejected(format!(
        "the fault \"{plan_name}\" didn't fire at the finding's call, so the finding wasn't tried: if the program's calls have \
         changed, explore it again without --replay or --failed"
    ))
}

fn counts(runs: &[Run], left: &[Plan], findings: &[Finding]) -> Counts {
    let mut results = BTreeMap::new();
    for run in runs {
        *results.entry(run.result).or_default() += 1;
    }

    Counts {
        plans: runs.len() + left.len(),
        runs: runs.len(),
        left: left.len(),
        findings: findings.iter().filter(|finding| finding.is_new()).count(),
        known: findings.iter().filter(|finding| finding.known.is_some()).count(),
        results,
    }
}

/// Returns the command that replays a finding. It includes `--out` unless the directory is the default.
fn replay_command(output_directory: &Path) -> String {
    let out_option = if output_directory == Path::new("explore.out") {
        String::new()
    } else {
        format!(" --out {}", quoted_path(output_directory))
    };
    format!("strongroom explore{out_option} --replay")
}
