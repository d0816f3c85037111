//! Attributes a bad result to a mistake in the program, and computes the IDs of that mistake. Many faults can
//! trigger the same mistake, and several rules can detect it.
//!
//! Mishandling an error is a separate mistake at each call site, so that accepting one finding doesn't hide
//! another. Missing code, such as a missing reconnect, has no call site. It's identified by the state in
//! which the program gets stuck.
//!
//! Users accept a finding by listing its ID in a file, so no string that goes into an ID may change.
//! `findings/ids.rs` explains how the different IDs are used.

use serde::{Deserialize, Serialize};
use strongroom_model::UnusualAnswer;

use super::location::Location;
use super::place::{Lines, Place};
use super::{Evaluator, SERVER_DOWN_RULE, Verdict, WAITING_RULE};
use crate::baseline::EXTRA_OBJECTS;
use crate::findings::legacy_ids::LegacyId;
use crate::recording::RecordedCall;
use crate::stack::Depth;
use crate::{Effect, RunResult, digest, functions};

/// The mistake that a run exposes, with the IDs that identify the mistake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cause {
    /// The kind of mistake.
    pub mistake: Mistake,
    /// A hash of the mistake and its location, without line numbers.
    pub id: String,
    /// A hash like `id`, but with line numbers. Runs with the same `key` belong to the same finding.
    pub key: String,
    /// Identifies how the program is stuck: by `key`, the state that it lost, and the return code that it
    /// keeps getting. The runner waits the full time for a recovery only once for each symptom.
    pub symptom: String,
    /// A lowercase clause that describes the mistake, such as `never reconnects`.
    pub title: String,
    /// The inputs of the ID that the finding had up to version 0.4.
    #[serde(rename = "former")]
    pub(crate) legacy: LegacyId,
    /// For a crash or a deadlock, a second pair of `id` and `key`, which is computed from the failed call
    /// that triggered it. Users can accept the finding by either pair.
    #[serde(default)]
    pub(crate) by_trigger: Option<(String, String)>,
    /// The IDs that the mistake may have had before its callers were edited, or in an earlier version.
    #[serde(default)]
    pub(crate) aliases: Vec<String>,
    /// The aliases of the ID in `by_trigger`.
    #[serde(default)]
    pub(crate) trigger_aliases: Vec<String>,
}

/// The hashes of a mistake at one location. [`Cause`] describes the fields.
struct Identity {
    id: String,
    key: String,
    aliases: Vec<String>,
}

/// A kind of mistake. Finding IDs are built from the names of these variants, so they must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mistake {
    /// The program reports success after an error.
    IgnoredError,
    /// The program creates an object twice.
    Duplicate,
    /// The program crashes after an error.
    Crash,
    /// The program waits forever without making calls.
    Deadlock,
    /// The program never stops retrying.
    EndlessRetry,
    /// The program retries without a delay.
    NoBackoff,
    /// The program fails although `--expect` requires success.
    NoRetry,
    /// The program destroys an earlier result before it has the replacement.
    EarlyOverwrite,
    /// The program leaves its work half done.
    NoRollback,
    /// The program neither logs in again nor reinitializes the module.
    NoReconnect,
    /// The program reconnects, but omits a step.
    PartialReconnect,
    /// The program leaves a search or an operation active after an error.
    ActiveOperation,
    /// A server keeps running although its startup failed.
    FailedStart,
    /// The program caches an error, an empty result or a stale handle.
    StaleState,
    /// The program assumes that the integers in a signature have a fixed length.
    ShortSignature,
    /// The program treats the first page of a list as the whole list.
    IncompleteList,
    /// The program holds more sessions or session objects after each request.
    Leak,
    /// The program's threads interfere with each other.
    Race,
    /// A server fails after a number of requests, although its calls show no reason.
    Exhaustion,
}

/// A mistake with its location, before its IDs are computed.
pub(super) struct Diagnosis<'a> {
    pub(super) mistake: Mistake,
    pub(super) title: String,
    pub(super) location: Location,
    /// The call whose stack the report shows.
    pub(super) call: Option<&'a RecordedCall>,
}

impl Cause {
    /// Returns every ID that a report can show for this cause.
    pub(crate) fn ids(&self) -> impl Iterator<Item = &String> {
        [&self.id, &self.key].into_iter().chain(self.by_trigger.iter().flat_map(|(id, key)| [id, key]))
    }

    /// Prefixes a run's reason with the title. The reason for a server that stays down has that prefix
    /// already.
    pub(crate) fn headline(&self, reason: &str) -> String {
        if reason.starts_with(&self.title) { reason.to_owned() } else { format!("{}: {reason}", self.title) }
    }
}

impl Evaluator<'_> {
    /// Adds the cause to a verdict that a rule has produced. Any other verdict is returned unchanged.
    pub(super) fn add_cause(&self, mut verdict: Verdict) -> Verdict {
        let Some(rule) = verdict.rule.take() else { return verdict };
        let legacy = self.legacy_id(&verdict, &rule);
        let stall = self.stall();

        // A *stall* is a program that keeps failing after the fault has ended.
        let is_stalled = verdict.result == RunResult::Lasting
            || (verdict.result == RunResult::Hang && rule == SERVER_DOWN_RULE);
        let mut diagnosis = match self.fault_spec.effect {
            Effect::Load(load) => self.diagnose_load(load, &verdict, &rule),
            Effect::UnusualResponse(answer) => self.diagnose_unusual_answer(answer),
            _ if is_stalled => self.diagnose_stall(&stall, &mut verdict),
            _ => self.diagnose(&verdict, &rule),
        };

        let (by_trigger, trigger_aliases) = match self.move_to_root_cause(&mut diagnosis) {
            Some(Identity { id, key, aliases }) => (Some((id, key)), aliases),
            None => (None, Vec::new()),
        };
        let Identity { id, key, aliases } = self.identify(&diagnosis);
        let loss = self.fault_spec.loss_description();
        let recurring_code = stall.recurring_failure.map_or("", |call| &call.result);
        let symptom = format!("{key} {loss} {recurring_code}");

        let Diagnosis { mistake, title, call, .. } = diagnosis;
        verdict.has_recurring_code = stall.recurring_failure.is_some();
        verdict.stack = call.map(RecordedCall::stack).cloned().unwrap_or_default();
        verdict.cause =
            Some(Cause { mistake, id, key, symptom, title, legacy, by_trigger, aliases, trigger_aliases });
        verdict
    }

    fn identify(&self, diagnosis: &Diagnosis<'_>) -> Identity {
        let Diagnosis { mistake, location, .. } = diagnosis;
        // The key refines the ID, normally by line numbers. `NoReconnect` has none, so its key names what the
        // fault made the program lose instead.
        let variant = if *mistake == Mistake::NoReconnect { self.fault_spec.loss_description() } else { "" };

        let id = hash_id(*mistake, &location.name);
        let key = hash_key(&id, &location.lines, variant);

        // Earlier versions hashed only the innermost frames, and those IDs stay valid as aliases.
        let inner_id = hash_id(*mistake, &location.inner_name);
        let mut aliases = vec![hash_key(&inner_id, &location.inner_lines, variant), inner_id];
        aliases.extend(location.aliases.iter().map(|name| hash_id(*mistake, name)));
        aliases.retain(|alias| *alias != id && *alias != key);

        Identity { id, key, aliases }
    }

    /// Moves the diagnosis of a crash or a deadlock from the call that triggered it to the place that all of
    /// its triggers share. Returns the identity from before the move, or `None` if the diagnosis is
    /// unchanged.
    fn move_to_root_cause<'a>(&'a self, diagnosis: &mut Diagnosis<'a>) -> Option<Identity> {
        let by_trigger = self.identify(diagnosis);

        match diagnosis.mistake {
            Mistake::Crash if !self.plan.is_load() => diagnosis.location = self.crash_location()?,
            // Only a command's deadlock is moved. A server's is already located at its last failed call.
            Mistake::Deadlock if self.run.server.is_none() => {
                let last_failure = self.last_failure_of_thread(diagnosis.call?)?;
                *diagnosis = self.deadlock(Some(last_failure));
            }
            _ => return None,
        }
        Some(by_trigger)
    }

    /// Blames the code that received an unusual response, whatever the consequences were.
    fn diagnose_unusual_answer(&self, answer: UnusualAnswer) -> Diagnosis<'_> {
        let (mistake, title_prefix) = match answer {
            UnusualAnswer::LeadingZeroR | UnusualAnswer::LeadingZeroS => {
                (Mistake::ShortSignature, "mishandles a leading zero in the result of")
            }
            UnusualAnswer::ShortPage => (Mistake::IncompleteList, "reads only one page of"),
            // The verdict must be a crash, because `evaluate` turns all other results of this fault into
            // hints.
            UnusualAnswer::OtherSlot => (Mistake::Crash, "crashes on additional slots from"),
        };

        let call = self.since_fault().first();
        let location = self.locate(call, Place::for_direct_caller);
        Diagnosis { location, ..self.blame_call(mistake, title_prefix, call) }
    }

    /// Diagnoses a finding that no more specific method covers: a call has failed, and the program isn't
    /// stalled.
    fn diagnose(&self, verdict: &Verdict, rule: &str) -> Diagnosis<'_> {
        let culprit = self.culprit(verdict.result);

        match verdict.result {
            RunResult::Silent if rule == EXTRA_OBJECTS => {
                self.blame_call(Mistake::Duplicate, "leaves an extra object after a failed", culprit)
            }
            // For a server, blame the failed call of the incomplete request, if that request is the finding.
            RunResult::Silent | RunResult::Output => match self.incomplete_request() {
                Some((missing, Some(call))) if missing.rule == rule => {
                    self.blame_call(Mistake::IgnoredError, "mishandles a failed", Some(call))
                }
                _ => self.ignored_error(culprit),
            },
            RunResult::Crash => {
                let location =
                    self.locate(culprit, |call, depth| Place::for_crash(call, &verdict.crash_stack, depth));
                Diagnosis { location, ..self.blame_call(Mistake::Crash, "crashes after a failed", culprit) }
            }
            RunResult::Hang if rule == WAITING_RULE => self.deadlock(culprit),
            RunResult::Hang => self.endless_retry(),
            RunResult::Storm => {
                self.blame_call(Mistake::NoBackoff, "has no backoff for", self.loop_head().or(culprit))
            }
            RunResult::Damage => self.early_overwrite(culprit),
            RunResult::Stuck => self.half_done(culprit),
            RunResult::Leftover => self.missing_cleanup(culprit),
            // What remains is a clean error that counts as a finding.
            _ => {
                let mut diagnosis = self.blame_call(Mistake::NoRetry, "gives up after a failed", culprit);
                diagnosis.location.append(self.fault_spec.loss_description());
                diagnosis
            }
        }
    }

    /// Returns a diagnosis that is located at one call. Its title is `title_prefix` and the call's function.
    pub(super) fn blame_call<'a>(
        &self,
        mistake: Mistake,
        title_prefix: &str,
        call: Option<&'a RecordedCall>,
    ) -> Diagnosis<'a> {
        let function = call.map_or(&self.plan.function, |call| &call.function);
        let title = format!("{title_prefix} {function}");
        Diagnosis { mistake, title, location: self.locate(call, Place::for_call), call }
    }

    pub(super) fn endless_retry(&self) -> Diagnosis<'_> {
        let call = self.loop_head().or(self.culprit(RunResult::Hang));
        self.blame_call(Mistake::EndlessRetry, "never stops retrying", call)
    }

    pub(super) fn deadlock<'a>(&self, call: Option<&'a RecordedCall>) -> Diagnosis<'a> {
        let location = self.locate(call, Place::for_deadlock);
        Diagnosis { location, ..self.blame_call(Mistake::Deadlock, "hangs after a failed", call) }
    }

    /// Blames the call whose error was ignored, or else the script that ignored a program's exit code.
    fn ignored_error<'a>(&'a self, culprit: Option<&'a RecordedCall>) -> Diagnosis<'a> {
        // Prefer a failed call in an operation with a product, such as a signature. A program may tolerate
        // other errors, but not that one.
        let call = self
            .new_failures()
            .filter(|call| culprit.is_some_and(|culprit| culprit.process == call.process))
            .find(|call| call.operation_product().is_some())
            .or(culprit);

        match call {
            // The process did report the error in its exit code, so the mistake is in whatever started it.
            Some(call) if self.run.recording.failed_processes.contains(&call.process) => {
                self.ignored_exit_code(call)
            }
            _ => self.blame_call(Mistake::IgnoredError, "mishandles a failed", call),
        }
    }

    /// Blames a script for ignoring the exit code of the process that made `call`. The process is identified
    /// by its program, and by the work that it does in the run without a fault.
    fn ignored_exit_code<'a>(&self, call: &'a RecordedCall) -> Diagnosis<'a> {
        let processes = self.run.recording.processes();
        let process_index = processes.iter().take_while(|process| **process != call.process).count();
        let work = self.baseline.sites.work_of(process_index);

        let program = call.program.as_deref().unwrap_or("a process");
        Diagnosis {
            mistake: Mistake::IgnoredError,
            title: format!("ignores the exit code of {program}"),
            location: Location::named(format!("{} {work}", call.program_name())),
            call: Some(call),
        }
    }

    /// Identifies damage by the destroyed file or object, because no call shows where it was destroyed.
    fn early_overwrite<'a>(&'a self, culprit: Option<&'a RecordedCall>) -> Diagnosis<'a> {
        let mut diagnosis = self.half_done(culprit);
        diagnosis.mistake = Mistake::EarlyOverwrite;
        diagnosis.title = "destroys a result too early".into();

        if let Some(destroyed) = self.baseline.state.destroyed(&self.run.state).into_iter().next() {
            diagnosis.location = Location::named(destroyed.text);
        }
        diagnosis
    }

    /// Blames the last change of state that took effect up to the fault. All failures after that change need
    /// the same cleanup, so they form one finding.
    fn half_done<'a>(&'a self, culprit: Option<&'a RecordedCall>) -> Diagnosis<'a> {
        let until_fault = &self.run.recording.calls[..self.fault_index().map_or(0, |index| index + 1)];
        let change = until_fault
            .iter()
            .rfind(|call| self.took_effect(call) && functions::changes_state(&call.function));
        if change.is_none() {
            return self.blame_call(Mistake::NoRollback, "doesn't clean up after a failed", culprit);
        }

        let title_prefix = match self.fault_spec.effect {
            Effect::LostReply => "overlooks the effect of a failed",
            _ => "leaves its work half done after",
        };
        let mut diagnosis = self.blame_call(Mistake::NoRollback, title_prefix, change);
        // The finding's ID is a hash of the location. The suffix keeps it apart from the ID of a finding in
        // which the same call failed.
        diagnosis.location.append(" done");
        Diagnosis { call: culprit, ..diagnosis }
    }

    /// Diagnoses a leftover object. Two special cases get IDs of their own, because teams often accept them.
    /// One is a lost reply, which leaves the program no handle to delete. The other is a failed deletion.
    fn missing_cleanup<'a>(&'a self, culprit: Option<&'a RecordedCall>) -> Diagnosis<'a> {
        if self.fault_spec.effect == Effect::LostReply {
            let mut diagnosis = self.half_done(culprit);
            diagnosis.location.append(" lost");
            return diagnosis;
        }

        let deletion = self
            .since_fault()
            .iter()
            .find(|call| functions::changes_state(&call.function) && call.is_cleanup());
        if deletion.is_some_and(RecordedCall::has_failed) {
            return self.blame_call(Mistake::NoRollback, "never retries a failed", deletion);
        }
        self.half_done(culprit)
    }

    /// Computes the inputs of the ID that the finding had up to version 0.4.
    fn legacy_id(&self, verdict: &Verdict, rule: &str) -> LegacyId {
        let culprit = self.culprit(verdict.result);

        let mut site = culprit.map_or_else(|| self.plan.function.clone(), |call| call.site_at(Depth::Inner));
        if culprit.is_some_and(RecordedCall::is_identified_by_key)
            && let Some(key) = &self.plan.key
        {
            site += key;
        }

        let loss = if verdict.result == RunResult::Lasting { self.fault_spec.loss_description() } else { "" };
        let trigger = format!("{rule} {site} {loss} {}", verdict.crash_stack.site(Depth::Inner));
        let caller = culprit.map(RecordedCall::site).unwrap_or_default();
        LegacyId::new(self.plan, verdict.result, &trigger, caller)
    }
}

/// Computes [`Cause::id`] from the name of a location.
fn hash_id(mistake: Mistake, location_name: &str) -> String {
    digest(&format!("{mistake:?} {location_name}"))
}

/// Computes [`Cause::key`] from an ID and the lines of its location. `variant` can refine the key further.
fn hash_key(id: &str, lines: &Lines, variant: &str) -> String {
    let lines: String = lines.iter().map(|(line, file)| format!("{file}:{};", line.unwrap_or(0))).collect();
    digest(&format!("{id} {lines} {variant}"))
}
