//! Continues an exploration that was interrupted, or whose budget ended.

use std::collections::{BTreeMap, HashMap};
use std::ffi::OsStr;
use std::fs;

use strongroom_explore::report::count;
use strongroom_explore::{EvaluatedRun, digest};

use crate::error::RunnerError;
use crate::exploration::Exploration;
use crate::output_directory::Started;

/// Notes how the exploration was started. If it continues one with `--test`, it takes that one's plans.
pub(crate) fn recognize(this: &mut Exploration<'_>) {
    this.started = Started {
        words: this.context.options.command_line.clone(),
        directory: this.context.options.directory.clone().into(),
        unfinished: this.context.options.earlier.is_none().then(|| fingerprint(this)),
        agenda: None,
        is_rerun: this.context.options.earlier.is_some(),
    };
    if let Some(agenda) = continued(this).and_then(|last| last.agenda).filter(|_| !this.context.options.list)
    {
        this.agenda = this.started.agenda.insert(agenda).clone();
    } else if this.context.options.shard.is_none() {
        // The order of the tests decides about the shards, which must agree.
        let tests = this.agenda.tests.make_contiguous();
        tests.sort_by_key(|test| (!test.is_required, !this.history.has_finding_in(&test.name)));
    }
}

/// Returns the last exploration, if this one continues it.
fn continued(this: &Exploration<'_>) -> Option<Started> {
    this.context
        .out
        .started()
        .filter(|last| last.unfinished.is_some() && last.unfinished == this.started.unfinished)
}

/// Takes the runs that still hold, and notes in the folder that this exploration has begun.
pub(crate) fn begin(this: &mut Exploration<'_>) -> Result<(), RunnerError> {
    let (context, out) = (this.context, &this.context.out);
    let kept = continued(this).map(|_| finished_runs(this)).unwrap_or_default();
    out.save_runs(kept.values())?;
    out.save_started(&this.started)?;
    if kept.is_empty() {
        return Ok(());
    }
    let (runs, out_path) = (count(kept.len(), "run"), out.path.display());
    context.note(&format!(
        "This continues an unfinished exploration with {runs}. To begin again, delete {out_path}."
    ));
    // People often interrupt at the first finding, and correct their program. So one run of each finding must still show it.
    let mut examples = HashMap::new();
    for (place, judged) in &kept {
        if let Some(cause) = &judged.cause {
            let example = examples.entry(&cause.key).or_insert(*place);
            if judged.rank() < kept[example].rank() {
                *example = *place;
            }
        }
    }
    let ran = this.run_plans(&examples.values().copied().collect::<Vec<_>>());
    let runs = &mut this.results.runs;
    if examples.iter().any(|(cause, place)| {
        runs.get(place).is_some_and(|judged| judged.cause.as_ref().is_none_or(|now| now.key != **cause))
    }) {
        context.note("A finding of the unfinished exploration is gone, so all plans run again.");
    } else {
        // A repetition that a stop has left unconfirmed must not replace its confirmed run.
        runs.extend(kept);
    }
    out.save_runs(runs.values().filter(|judged| is_final(judged)))?;
    ran
}

/// Returns the runs of the last exploration, by the places of their plans in this one.
fn finished_runs(this: &Exploration<'_>) -> BTreeMap<usize, EvaluatedRun> {
    let places: HashMap<_, _> =
        this.agenda.plans.iter().enumerate().map(|(place, plan)| ((&plan.name, &plan.text), place)).collect();
    let placed = this.context.out.runs().into_iter().filter(is_final).filter_map(|mut judged| {
        let place = *places.get(&(&judged.run.plan.name, &judged.run.plan.text))?;
        judged.run.plan = this.agenda.plans[place].clone();
        Some((place, judged))
    });
    placed.collect()
}

fn is_final(judged: &EvaluatedRun) -> bool {
    judged.cause.is_none() || judged.confirmed
}

/// Returns a hash of all that decides the results: the command and its files, the options, and the calls of the baselines.
fn fingerprint(this: &Exploration<'_>) -> String {
    let (context, options) = (this.context, &this.context.options);
    // In place, the command changes the files that it names.
    let named = options.command.iter().take(if options.in_place { 1 } else { usize::MAX });
    let of_server = options.server.iter().flat_map(|line| line.split_whitespace()).map(OsStr::new);
    let files = named
        .map(OsStr::new)
        .chain(of_server)
        .chain(options.twin.as_ref().map(OsStr::new))
        .filter_map(|word| fs::metadata(context.options.directory.join(word)).ok())
        .filter(fs::Metadata::is_file);
    let files: Vec<_> = files.map(|file| (file.len(), file.modified().ok())).collect();
    let calls: Vec<_> = this.subjects.iter().map(|subject| subject.baseline.read().outline.clone()).collect();
    // The saved plans of tests fit only the same choice.
    let tests = options.test.as_ref().map(|_| (&this.agenda.tests, &options.selection, options.shard));
    let command = (&options.command, &context.options.directory, files, calls, tests);
    let runs = (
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
    let cluster = (context.host.fingerprint(), &options.faults, options.aws, options.in_place);
    digest(&format!("{:?}", (env!("CARGO_PKG_VERSION"), command, runs, cluster)))
}
