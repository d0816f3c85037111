//! Resumes an exploration that was interrupted or ran out of budget.
//!
//! An exploration is only resumed if its *fingerprint*, a hash of its command, options and calls, is
//! unchanged. Otherwise all plans run again.

use std::collections::{BTreeMap, HashMap};
use std::ffi::OsStr;
use std::fs;
use std::time::SystemTime;

use strongroom_explore::{EvaluatedRun, digest};
use strongroom_text::format::pluralize;

use super::Exploration;
use crate::Options;
use crate::error::RunnerError;
use crate::output_directory::Invocation;

impl Exploration<'_> {
    /// Sets `self.invocation`, which the next exploration needs for resuming this one.
    ///
    /// With `--test`, also reuses the plans of an unfinished exploration. If there is none, the tests that
    /// had findings last time move to the front.
    pub(super) fn prepare_resume(&mut self) {
        let options = &self.context.options;
        let is_rerun = options.previous.is_some();
        self.invocation = Invocation {
            command_line: options.command_line.clone(),
            directory: options.directory.clone().into(),
            resume_fingerprint: if is_rerun { None } else { Some(self.fingerprint()) },
            agenda: None,
            is_rerun,
        };

        if !options.list
            && let Some(agenda) = self.resumable_invocation().and_then(|previous| previous.agenda)
        {
            self.agenda = agenda.clone();
            self.invocation.agenda = Some(agenda);
        } else if options.shard.is_none() {
            // With `--shard`, tests aren't reordered, because all shards must distribute the plans
            // identically.
            let tests = self.agenda.tests.make_contiguous();
            tests.sort_by_key(|test| (!test.is_required, !self.history.has_finding_in(&test.name)));
        }
    }

    /// Reuses the runs of an unfinished exploration if they are still valid, and records in the output
    /// directory that this exploration has started.
    pub(super) fn resume(&mut self) -> Result<(), RunnerError> {
        let context = self.context;
        let previous_runs =
            if self.resumable_invocation().is_some() { self.previous_runs() } else { BTreeMap::new() };
        context.output.save_runs(previous_runs.values())?;
        context.output.save_invocation(&self.invocation)?;
        if previous_runs.is_empty() {
            return Ok(());
        }

        context.add_note(&format!(
            "This continues an unfinished exploration with {}. To start over, delete {}.",
            pluralize(previous_runs.len(), "run"),
            context.output.path.display()
        ));

        // Users often interrupt at the first finding and fix their program, which invalidates the earlier
        // runs. So one run of each finding is repeated, and must still show the same cause.
        let examples = best_examples(&previous_runs);
        let recheck = self.run_plans(&examples.values().copied().collect::<Vec<_>>());

        if examples.iter().any(|(key, index)| self.has_lost_cause(*index, key)) {
            context.add_note(
                "A finding of the unfinished exploration no longer occurs, so all plans run again.",
            );
        } else {
            // Replace the repetitions with the earlier runs, because a cancellation may have left a
            // repetition unconfirmed.
            self.results.runs.extend(previous_runs);
        }

        context.output.save_runs(self.results.runs.values().filter(|run| run.is_final()))?;
        recheck
    }

    /// Reports whether the plan with this index has run again, and no longer shows the cause with this key.
    fn has_lost_cause(&self, index: usize, key: &str) -> bool {
        let Some(run) = self.results.runs.get(&index) else { return false };
        run.cause.as_ref().is_none_or(|cause| cause.key != key)
    }

    /// Returns the invocation of the previous exploration, if that is unfinished and has the same
    /// fingerprint.
    fn resumable_invocation(&self) -> Option<Invocation> {
        self.context.output.read_invocation().filter(|previous| {
            previous.resume_fingerprint.is_some()
                && previous.resume_fingerprint == self.invocation.resume_fingerprint
        })
    }

    /// Returns the final runs of the previous exploration, by the indexes of their plans in this exploration.
    fn previous_runs(&self) -> BTreeMap<usize, EvaluatedRun> {
        let plans = &self.agenda.plans;
        let indexes: HashMap<_, _> =
            plans.iter().enumerate().map(|(index, plan)| ((&plan.name, &plan.text), index)).collect();

        let mut runs = BTreeMap::new();
        for mut evaluated in self.context.output.read_runs().into_iter().filter(EvaluatedRun::is_final) {
            let plan = &evaluated.run.plan;
            let Some(&index) = indexes.get(&(&plan.name, &plan.text)) else { continue };
            evaluated.run.plan = plans[index].clone();
            runs.insert(index, evaluated);
        }
        runs
    }

    /// Returns a hash of everything that determines the results: the command and its files, the options, and
    /// the calls that the command makes without a fault.
    fn fingerprint(&self) -> String {
        let options = &self.context.options;
        let calls: Vec<_> =
            self.subjects.iter().map(|subject| subject.baseline.read().outline_digest.clone()).collect();
        // With `--test`, the saved plans are reused instead of recomputed, so the fingerprint must also cover
        // the options that select them.
        let tests = options.test.as_ref().map(|_| (&self.agenda.tests, &options.selection, options.shard));
        let command = (&options.command, &options.directory, named_file_versions(options), calls, tests);

        let run_options = (
            &options.setup,
            &options.check,
            &options.test,
            &options.results,
            options.expect,
            options.timeout,
            &options.server,
            options.recovery,
            options.no_stacks,
        );
        let cluster = (self.context.host.fingerprint(), &options.faults, options.aws, options.in_place);

        digest(&format!("{:?}", (env!("CARGO_PKG_VERSION"), command, run_options, cluster)))
    }
}

/// Maps the key of each cause to the index of its best run.
fn best_examples(runs: &BTreeMap<usize, EvaluatedRun>) -> HashMap<&String, usize> {
    let mut examples = HashMap::new();
    for (&index, run) in runs {
        let Some(cause) = &run.cause else { continue };
        let best = examples.entry(&cause.key).or_insert(index);
        if run.rank() < runs[best].rank() {
            *best = index;
        }
    }
    examples
}

/// Returns the size and the modification time of each file that the command or the server's command line
/// names, and of the twin file, which describes the device that the cluster imitates.
fn named_file_versions(options: &Options) -> Vec<(u64, Option<SystemTime>)> {
    // With `--in-place`, the command may modify the files in its arguments, so only the program itself
    // counts.
    let command = options.command.iter().take(if options.in_place { 1 } else { usize::MAX }).map(OsStr::new);
    let server = options.server.iter().flat_map(|line| line.split_whitespace()).map(OsStr::new);
    let twin = options.twin.as_ref().map(OsStr::new);

    command
        .chain(server)
        .chain(twin)
        .filter_map(|argument| fs::metadata(options.directory.join(argument)).ok())
        .filter(fs::Metadata::is_file)
        .map(|file| (file.len(), file.modified().ok()))
        .collect()
}
