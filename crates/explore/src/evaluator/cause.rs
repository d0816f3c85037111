//! Finds the mistake behind a result. Many faults can trigger one mistake, and several rules can notice it.
//!
//! A mishandled error is a mistake for each place, so that accepting one doesn't hide another. Missing code
//! has no place, and is known by the state that it leaves.

use serde::{Deserialize, Serialize};
use strongroom_model::UnusualAnswer;

use super::location::Location;
use super::place::{Lines, Place};
use super::{Case, STAYS_DOWN, Verdict, WAITS};
use crate::baseline::EXTRA_OBJECTS;
use crate::catalog::Loss;
use crate::findings::legacy_ids::FormerId;
use crate::recording::RecordedCall;
use crate::stack::Depth;
use crate::{Effect, RunResult, digest, functions};

/// The mistake that a run shows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cause {
    /// The kind of mistake.
    pub mistake: Mistake,
    /// A hash of the mistake and its place, without line numbers.
    pub id: String,
    /// The same with them. Runs with the same key are one finding.
    pub key: String,
    /// The key, and what the program sees meanwhile. One wait for a recovery stands for all runs with it.
    pub symptom: String,
    /// The mistake, as a clause: `never reconnects`.
    pub title: String,
    pub(crate) former: FormerId,
    /// The ID and the key that a crash or a deadlock has by the call that triggers it. Users' files have
    /// those.
    #[serde(default)]
    pub(crate) by_trigger: Option<(String, String)>,
    /// The IDs that it may have had before an edit of its callers, or in an earlier version.
    #[serde(default)]
    pub(crate) aliases: Vec<String>,
    /// The same for its ID by trigger.
    #[serde(default)]
    pub(crate) trigger_aliases: Vec<String>,
}

/// The hashes of a mistake at its location. [`Cause`] describes them.
struct Identity {
    id: String,
    key: String,
    aliases: Vec<String>,
}

/// A kind of mistake. IDs contain these names, so they must not change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mistake {
    /// It reports success after an error.
    IgnoredError,
    /// It creates an object twice.
    Duplicate,
    /// It crashes after an error.
    Crash,
    /// It waits forever, and makes no calls.
    Deadlock,
    /// It never gives up.
    EndlessRetry,
    /// It retries without a pause.
    NoBackoff,
    /// It fails although `--expect` demands success.
    NoRetry,
    /// It destroys a result before it has the next.
    EarlyOverwrite,
    /// It leaves work half done.
    NoRollback,
    /// It neither logs in nor initializes the module again.
    NoReconnect,
    /// It reconnects, but leaves out a step.
    PartialReconnect,
    /// It doesn't end a search or an operation after an error.
    ActiveOperation,
    /// A server keeps running after its start has failed.
    FailedStart,
    /// It keeps an error, an empty result or a stale handle.
    StaleState,
    /// It takes the numbers of a signature to have a fixed length.
    ShortSignature,
    /// It takes one page for the whole list.
    IncompleteList,
    /// It holds more on the HSM with each request.
    Leak,
    /// Its threads disturb each other.
    Race,
    /// It fails after some requests, although its calls show no reason.
    Exhaustion,
}

/// A mistake, and the call that shows it.
pub(super) struct Diagnosis<'a> {
    pub(super) mistake: Mistake,
    pub(super) title: String,
    pub(super) location: Location,
    pub(super) call: Option<&'a RecordedCall>,
}

impl Cause {
    /// Returns all IDs that its finding can have.
    pub(crate) fn ids(&self) -> impl Iterator<Item = &String> {
        [&self.id, &self.key].into_iter().chain(self.by_trigger.iter().flat_map(|(id, key)| [id, key]))
    }

    /// Puts the title before a run's reason. That of a server which stays down begins with it already.
    pub(crate) fn headline(&self, reason: &str) -> String {
        if reason.starts_with(&self.title) { reason.to_owned() } else { format!("{}: {reason}", self.title) }
    }
}

impl Case<'_> {
    /// Adds the cause to a verdict that a rule has made.
    pub(super) fn explain(&self, mut verdict: Verdict) -> Verdict {
        let Some(rule) = verdict.rule.take() else { return verdict };
        let former = self.former_id(&verdict, &rule);
        let stall = self.stall();
        let mut diagnosis = match (self.failure.effect, verdict.result) {
            (Effect::Load(load), _) => self.diagnose_load(load, &verdict, &rule),
            (Effect::Answer(answer), _) => self.mishandled(answer),
            (_, RunResult::Lasting) => self.diagnose_stall(&stall, &mut verdict),
            (_, RunResult::Hang) if rule == STAYS_DOWN => self.diagnose_stall(&stall, &mut verdict),
            _ => self.diagnose(&verdict, &rule),
        };
        let trigger = self.move_to_cause(&mut diagnosis);
        let (by_trigger, trigger_aliases) = match trigger {
            Some(Identity { id, key, aliases }) => (Some((id, key)), aliases),
            None => (None, Vec::new()),
        };
        let Identity { id, key, aliases } = self.identify(&diagnosis);

        let loss = Loss::id(self.failure.loss);
        let symptom = format!("{key} {loss} {}", stall.failure.map_or("", |call| &call.result));
        let Diagnosis { mistake, title, call, .. } = diagnosis;
        verdict.has_recurring_code = stall.failure.is_some();
        verdict.stack = call.map(RecordedCall::stack).cloned().unwrap_or_default();
        verdict.cause =
            Some(Cause { mistake, id, key, symptom, title, former, by_trigger, aliases, trigger_aliases });
        verdict
    }

    fn identify(&self, Diagnosis { mistake, location, .. }: &Diagnosis<'_>) -> Identity {
        let variant = if *mistake == Mistake::NoReconnect { Loss::id(self.failure.loss) } else { "" };
        let id_of = |name: &String| digest(&format!("{mistake:?} {name}"));
        let key_of = |id: &str, lines: &Lines| {
            let lines: String =
                lines.iter().map(|(line, file)| format!("{file}:{};", line.unwrap_or(0))).collect();
            digest(&format!("{id} {lines} {variant}"))
        };

        let id = id_of(&location.name);
        let key = key_of(&id, &location.lines);

        let inner_id = id_of(&location.inner_name);
        let mut aliases = vec![key_of(&inner_id, &location.inner_lines), inner_id];
        aliases.extend(location.aliases.iter().map(id_of));
        aliases.retain(|alias| *alias != id && *alias != key);
        Identity { id, key, aliases }
    }

    /// Moves a crash or a deadlock from its trigger to the place that all of its triggers share. Returns the
    /// identity that it had.
    fn move_to_cause<'a>(&'a self, diagnosis: &mut Diagnosis<'a>) -> Option<Identity> {
        let by_trigger = self.identify(diagnosis);
        match diagnosis.mistake {
            Mistake::Crash if !self.plan.is_load() => diagnosis.location = self.crash_location()?,
            // That of a server is at its last failed call already.
            Mistake::Deadlock if self.run.server.is_none() => {
                *diagnosis = self.deadlock(Some(self.last_failure_of_thread(diagnosis.call?)?));
            }
            _ => return None,
        }
        Some(by_trigger)
    }

    /// Blames the code that gets an unusual answer, whatever follows from it.
    fn mishandled(&self, answer: UnusualAnswer) -> Diagnosis<'_> {
        let (mistake, words) = match answer {
            UnusualAnswer::LeadingZeroR | UnusualAnswer::LeadingZeroS => {
                (Mistake::ShortSignature, "mishandles a leading zero in the result of")
            }
            UnusualAnswer::ShortPage => (Mistake::IncompleteList, "reads only one page of"),
            // Nothing else is a finding after it.
            UnusualAnswer::OtherSlot => (Mistake::Crash, "crashes on further slots from"),
        };

        let call = self.since_fault().first();
        Diagnosis { location: self.locate(call, Place::of_caller), ..self.at_call(mistake, words, call) }
    }

    fn diagnose(&self, verdict: &Verdict, rule: &str) -> Diagnosis<'_> {
        let culprit = self.culprit(verdict.result);
        let at_culprit = |mistake, words| self.at_call(mistake, words, culprit);
        match verdict.result {
            RunResult::Silent if rule == EXTRA_OBJECTS => {
                at_culprit(Mistake::Duplicate, "leaves an extra object after a failed")
            }
            RunResult::Silent | RunResult::Output => match self.missing_result() {
                Some((missing, Some(call))) if missing.cause == rule => {
                    self.at_call(Mistake::IgnoredError, "mishandles a failed", Some(call))
                }
                _ => self.ignored_error(culprit),
            },
            RunResult::Crash => Diagnosis {
                location: self
                    .locate(culprit, |call, depth| Place::of_crash(call, &verdict.crash_stack, depth)),
                ..at_culprit(Mistake::Crash, "crashes after a failed")
            },
            RunResult::Hang if rule == WAITS => self.deadlock(culprit),
            RunResult::Hang => self.endless_retry(),
            RunResult::Storm => {
                self.at_call(Mistake::NoBackoff, "has no backoff for", self.loop_head().or(culprit))
            }
            RunResult::Damage => {
                let mut diagnosis = self.half_done(culprit);
                if let Some(destroyed) = self.baseline.state.destroyed(&self.run.state).into_iter().next() {
                    diagnosis.location = Location::named(destroyed.text);
                }
                Diagnosis {
                    mistake: Mistake::EarlyOverwrite,
                    title: "destroys a result too early".into(),
                    ..diagnosis
                }
            }
            RunResult::Stuck => self.half_done(culprit),
            RunResult::Leftover => self.leftover_cause(culprit),
            _ => {
                let mut diagnosis = at_culprit(Mistake::NoRetry, "gives up after a failed");
                diagnosis.location.append(Loss::id(self.failure.loss));
                diagnosis
            }
        }
    }

    /// Describes a mistake in the handling of one call. Its function follows the words.
    pub(super) fn at_call<'a>(
        &self,
        mistake: Mistake,
        words: &str,
        call: Option<&'a RecordedCall>,
    ) -> Diagnosis<'a> {
        let title = format!("{words} {}", call.map_or(&self.plan.function, |call| &call.function));
        Diagnosis { mistake, title, location: self.locate(call, Place::of_call), call }
    }

    pub(super) fn endless_retry(&self) -> Diagnosis<'_> {
        self.at_call(
            Mistake::EndlessRetry,
            "never stops retrying",
            self.loop_head().or(self.culprit(RunResult::Hang)),
        )
    }

    pub(super) fn deadlock<'a>(&self, call: Option<&'a RecordedCall>) -> Diagnosis<'a> {
        let location = self.locate(call, Place::of_deadlock);
        Diagnosis { location, ..self.at_call(Mistake::Deadlock, "hangs after a failed", call) }
    }

    fn ignored_error<'a>(&'a self, culprit: Option<&'a RecordedCall>) -> Diagnosis<'a> {
        let recording = &self.run.recording;
        // A program may tolerate other errors, but not that of a call whose result it uses.
        let is_needed =
            |call: &&RecordedCall| functions::result_of(functions::operation(&call.function)).is_some();
        let mut failed =
            self.new_failures().filter(|call| culprit.is_some_and(|first| first.process == call.process));
        let call = failed.find(is_needed).or(culprit);
        let Some(reported) = call.filter(|call| recording.failed_processes.contains(&call.process)) else {
            return self.at_call(Mistake::IgnoredError, "mishandles a failed", call);
        };
        let program = reported.program.as_deref().unwrap_or("a process");
        let process = recording.processes().iter().take_while(|other| **other != reported.process).count();
        Diagnosis {
            mistake: Mistake::IgnoredError,
            title: format!("ignores the exit code of {program}"),
            location: Location::named(format!(
                "{} {}",
                reported.program_name(),
                self.baseline.sites.work_of(process)
            )),
            call,
        }
    }

    /// Blames the last change that the HSM made. Any later call can fail, and each needs the same cleanup.
    fn half_done<'a>(&'a self, culprit: Option<&'a RecordedCall>) -> Diagnosis<'a> {
        let mut until_fault = self.run.recording.calls.iter().take(self.fault().map_or(0, |at| at + 1));
        let change = until_fault.rfind(|call| self.has_worked(call) && functions::changes(&call.function));
        if change.is_none() {
            return self.at_call(Mistake::NoRollback, "doesn't clean up after a failed", culprit);
        }
        let words = match self.failure.effect {
            Effect::LostReply => "overlooks the effect of a failed",
            _ => "leaves its work half done after",
        };
        let mut diagnosis = self.at_call(Mistake::NoRollback, words, change);
        diagnosis.location.append(" done");
        Diagnosis { call: culprit, ..diagnosis }
    }

    /// Keeps a missing cleanup apart from one that has no handle, and from one that fails. Teams often accept
    /// those two.
    fn leftover_cause<'a>(&'a self, culprit: Option<&'a RecordedCall>) -> Diagnosis<'a> {
        let destroys =
            |call: &&RecordedCall| functions::changes(&call.function) && functions::closes(&call.function);
        match self.since_fault().iter().find(destroys).filter(|call| call.has_failed()) {
            _ if self.failure.effect == Effect::LostReply => {
                let mut diagnosis = self.half_done(culprit);
                diagnosis.location.append(" lost");
                diagnosis
            }
            None => self.half_done(culprit),
            cleanup => self.at_call(Mistake::NoRollback, "never retries a failed", cleanup),
        }
    }

    fn former_id(&self, verdict: &Verdict, rule: &str) -> FormerId {
        let culprit = self.culprit(verdict.result);
        let key = self.plan.key.as_deref().filter(|_| culprit.is_some_and(RecordedCall::is_known_by_key));
        let site = culprit.map_or_else(|| self.plan.function.clone(), |call| call.site_at(Depth::Inner))
            + key.unwrap_or_default();
        let loss = if verdict.result == RunResult::Lasting { Loss::id(self.failure.loss) } else { "" };
        FormerId::new(
            self.plan,
            verdict.result,
            &format!("{rule} {site} {loss} {}", verdict.crash_stack.site(Depth::Inner)),
            culprit.map(RecordedCall::site).unwrap_or_default(),
        )
    }
}
