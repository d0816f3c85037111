//! The rules that examine the token objects and files that a run leaves behind.
//!
//! They are compared with those of the *baseline*, the runs without a fault. After a run with a fault, the
//! command may get a *second run* without one, which shows whether it repairs what the first run left behind.

use strongroom_model::ISSUED_CERTIFICATE;

use super::{Evaluator, Verdict, failed_check};
use crate::baseline::Difference;
use crate::{Effect, Object, RunResult, SecondRun, functions};

impl Evaluator<'_> {
    /// Returns a difference if the run created more objects than the baseline, and could have avoided that.
    pub(super) fn extra_objects(&self) -> Option<Difference> {
        let extra = self.baseline.state.extra_objects(&self.run.state, |object| self.is_avoidable(object))?;
        let holder = if self.plan.is_aws() { "account" } else { "token" };
        Some(Difference { text: format!("the {holder} has {} more than usual", extra.text), ..extra })
    }

    /// Reports whether a correct program could avoid an extra object of this kind.
    ///
    /// On AWS that isn't always possible. After a lost reply, the SDK's retry creates a duplicate without the
    /// program's knowledge. After an outage, the program can't find a key that has no alias yet. Certificates
    /// that a CA has issued are never counted as extra objects.
    fn is_avoidable(&self, object: &Object) -> bool {
        if !object.is_aws {
            return true;
        }
        self.fault_spec.effect != Effect::LostReply
            && !self.fault_spec.is_outage()
            && object.class != ISSUED_CERTIFICATE
    }

    /// Detects a command that failed, and destroyed a file or an object that existed before the run.
    pub(super) fn detect_damage(&self) -> Option<Verdict> {
        if self.run.ended.is_success() {
            return None;
        }

        let mut differences = self.baseline.state.destroyed(&self.run.state);
        if let Some(mut check) = failed_check(self.run.check.as_ref()) {
            check.text += ", which succeeds before the run";
            differences.push(check);
        }
        Verdict::from_differences(RunResult::Damage, &self.exit_prefix(), differences)
    }

    /// Detects a run that makes the second run fail, although the second run has no fault.
    pub(super) fn detect_stuck_state(&self) -> Option<Verdict> {
        let second = self.run.second.as_ref().filter(|second| !second.ended.is_success())?;

        // Some commands always fail when they run twice. If the first run of such a command finished its
        // work, the second run's failure is expected.
        let missing = self.baseline.state.missing(&self.run.state);
        if self.baseline.fails_second_run && missing.is_empty() {
            return None;
        }

        let text = format!("the next run without a fault fails ({})", second.ended.exit);
        let mut differences = vec![Difference::new(text, "the next run fails").uncertain()];
        differences.extend(missing);
        Verdict::from_differences(RunResult::Stuck, &self.exit_prefix(), differences)
    }

    /// Detects a failed run that leaves extra or missing objects or files, even after a successful second
    /// run.
    pub(super) fn detect_leftover(&self) -> Option<Verdict> {
        let second = self.run.second.as_ref()?;
        if self.run.ended.is_success() || !second.ended.is_success() {
            return None;
        }

        let mut differences = Vec::new();
        if let Some(extra) =
            self.baseline.state.extra_objects(&second.state, |object| self.is_avoidable(object))
            && !self.may_keep_objects(second)
        {
            differences.push(Difference { text: format!("it left {}", extra.text), ..extra });
        }

        for missing in self.missing_after_second_run(second) {
            differences.push(Difference { text: format!("after the next run, {}", missing.text), ..missing });
        }
        Verdict::from_differences(RunResult::Leftover, &self.exit_prefix(), differences)
    }

    fn missing_after_second_run(&self, second: &SecondRun) -> Vec<Difference> {
        let mut missing = self.baseline.state.missing(&second.state);

        // A second run may remove an object or a file even without a fault. So keep only the kinds of
        // difference that also show when comparing with two runs without a fault.
        if let Some(after_two_runs) = &self.baseline.state_after_two_runs {
            let also_missing = after_two_runs.missing(&second.state);
            missing.retain(|difference| also_missing.iter().any(|other| other.rule == difference.rule));
        }

        missing.extend(failed_check(second.check.as_ref()));
        missing
    }

    /// Reports whether the failed run was right to keep its new objects.
    ///
    /// That requires a command that adds objects in every run, and no more objects than after two such runs.
    /// The failed run must also have had no way to remove its objects, or no reason because its work was
    /// done.
    fn may_keep_objects(&self, second: &SecondRun) -> bool {
        let Some(after_two_runs) = &self.baseline.state_after_two_runs else { return false };
        if after_two_runs.extra_objects(&second.state, |object| self.is_avoidable(object)).is_some() {
            return false;
        }

        let could_not_clean_up = self.fault_spec.outlasts_waiting();
        let failed_only_in_cleanup = functions::is_cleanup(&self.plan.function) && self.has_done_all_work();
        could_not_clean_up || failed_only_in_cleanup
    }

    /// Returns the start of a reason, such as `exit code 1, and `.
    fn exit_prefix(&self) -> String {
        format!("{}, and ", self.run.ended.exit)
    }
}
