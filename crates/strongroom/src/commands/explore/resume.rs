//! Continues an exploration that was interrupted, or whose budget ended.

use std::collections::{BTreeMap, HashMap};
use std::{env, fs};

use strongroom_explore::report::count;
use strongroom_explore::{Judged, digest};

use super::Context;
use super::earlier::Earlier;
use super::exploration::Prepared;
use super::job::Job;
use super::out::Started;
use super::schedule::Schedule;
use crate::error::CliError;

/// Puts the runs that still hold into the schedule, and notes in the folder that this exploration has begun.
pub(super) fn begin(
    context: &Context,
    prepared: &Prepared,
    earlier: Option<&Earlier>,
    schedule: &mut Schedule<'_>,
    jobs: &mut [Job],
) -> Result<Started, CliError> {
    let out = &context.out;
    let started = Started {
        words: earlier.and_then(|earlier| earlier.words.clone()).unwrap_or_else(|| env::args_os().collect()),
        directory: context.directory.clone().into(),
        unfinished: earlier.is_none().then(|| fingerprint(context, prepared)),
    };
    let is_same = started.unfinished.is_some()
        && out.started().is_some_and(|last| last.unfinished == started.unfinished);
    let kept = if is_same { finished_runs(context, prepared) } else { BTreeMap::new() };
    out.save_runs(kept.values())?;
    out.save_started(&started)?;
    if kept.is_empty() {
        return Ok(started);
    }
    let (runs, out_path) = (count(kept.len(), "run"), out.path.display());
    context.note(&format!(
        "This continues an unfinished exploration with {runs}. To begin again, delete {out_path}."
    ));
    // People often interrupt at the first finding, and correct their program. So one run of each finding must still show it.
    let mut examples = HashMap::new();
    for (place, judged) in &kept {
        if let Some(cause) = &judged.cause {
            examples.entry(cause).or_insert(*place);
        }
    }
    schedule.run(jobs, examples.values().copied())?;
    let runs = &mut schedule.results().runs;
    if examples
        .iter()
        .any(|(cause, place)| runs.get(place).is_some_and(|judged| judged.cause.as_ref() != Some(cause)))
    {
        context.note("A finding of the unfinished exploration is gone, so all plans run again.");
    } else {
        // A repetition that a stop has left unconfirmed must not replace its confirmed run.
        runs.extend(kept);
    }
    out.save_runs(runs.values().filter(|judged| is_final(judged)))?;
    Ok(started)
}

/// Returns the runs of the last exploration, by the places of their plans in this one.
fn finished_runs(context: &Context, prepared: &Prepared) -> BTreeMap<usize, Judged> {
    let places: HashMap<_, _> =
        prepared.plans.iter().enumerate().map(|(place, plan)| ((&plan.name, &plan.text), place)).collect();
    let placed = context.out.runs().into_iter().filter(is_final).filter_map(|mut judged| {
        let place = *places.get(&(&judged.run.plan.name, &judged.run.plan.text))?;
        judged.run.plan = prepared.plans[place].clone();
        Some((place, judged))
    });
    placed.collect()
}

fn is_final(judged: &Judged) -> bool {
    judged.cause.is_none() || judged.confirmed
}

/// Returns a hash of all that decides the results: the command and its files, the options, and the calls of the baselines.
fn fingerprint(context: &Context, prepared: &Prepared) -> String {
    let arguments = &context.arguments;
    // In place, the command changes the files that it names.
    let named = arguments.command.iter().take(if arguments.in_place { 1 } else { usize::MAX });
    let files = named
        .filter_map(|word| fs::metadata(context.directory.join(word)).ok())
        .filter(fs::Metadata::is_file);
    let files: Vec<_> = files.map(|file| (file.len(), file.modified().ok())).collect();
    let calls: Vec<_> =
        prepared.subjects.iter().map(|subject| subject.baseline.read().outline.clone()).collect();
    let command = (&arguments.command, &context.directory, files, calls);
    let runs = (
        &arguments.setup,
        &arguments.check,
        &arguments.test,
        &arguments.results,
        arguments.expect,
        arguments.timeout,
    );
    let cluster = (
        &arguments.new,
        &arguments.client,
        &context.faults,
        arguments.aws,
        arguments.openssl,
        arguments.jce,
        arguments.in_place,
    );
    digest(&format!("{:?}", (env!("CARGO_PKG_VERSION"), command, runs, cluster)))
}
