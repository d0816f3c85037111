//! The rules that look at the objects and files that a run leaves.

use strongroom_model::{AwsService, ISSUED_CERTIFICATE};

use super::{Case, Verdict, failed_check};
use crate::baseline::Difference;
use crate::{Effect, Object, RunResult, SecondRun, functions};

impl Case<'_> {
    pub(super) fn extra_objects(&self) -> Option<Difference> {
        let extra = self.baseline.state.extra_objects(&self.run.state, |object| self.could_avoid(object))?;
        let holder = if AwsService::of(&self.plan.function).is_some() { "account" } else { "token" };
        Some(Difference { text: format!("the {holder} has {} more than usual", extra.text), ..extra })
    }

    /// Reports whether a sound program would have no extra object of this kind. On AWS, the SDK's retry
    /// creates one behind its back, and a key that an outage has left without an alias can't be found again.
    fn could_avoid(&self, object: &Object) -> bool {
        let is_helpless = self.failure.effect == Effect::LostReply || self.failure.is_outage();
        !(object.is_aws && (is_helpless || object.class == ISSUED_CERTIFICATE))
    }

    pub(super) fn damage(&self) -> Option<Verdict> {
        if self.run.ended.is_success() {
            return None;
        }

        let exit = self.run.ended.exit;
        let mut differences = self.baseline.state.destroyed(&self.run.state);
        let check = failed_check(self.run.check.as_ref());
        differences.extend(check.map(|check| Difference {
            text: format!("{}, which succeeds before the run", check.text),
            ..check
        }));
        Verdict::finding(RunResult::Damage, &format!("{exit}, and "), differences)
    }

    pub(super) fn stuck(&self) -> Option<Verdict> {
        let second = self.run.second.as_ref().filter(|second| !second.ended.is_success())?;
        let missing = self.baseline.state.missing(&self.run.state);
        // It refuses to do its work twice, and the work is done.
        if self.baseline.refuses_second_run && missing.is_empty() {
            return None;
        }
        let text = format!("the next run without a fault fails ({})", second.ended.exit);
        let mut differences = vec![Difference::new(text, "the next run fails").uncertain_if(true)];
        differences.extend(missing);
        Verdict::finding(RunResult::Stuck, &format!("{}, and ", self.run.ended.exit), differences)
    }

    pub(super) fn leftover(&self) -> Option<Verdict> {
        let second = self
            .run
            .second
            .as_ref()
            .filter(|second| second.ended.is_success() && !self.run.ended.is_success())?;
        let extra = self
            .baseline
            .state
            .extra_objects(&second.state, |object| self.could_avoid(object))
            .filter(|_| !self.could_not_undo(second));
        let mut differences = Vec::from_iter(
            extra.map(|extra| Difference { text: format!("it left {}", extra.text), ..extra }),
        );
        let mut missing = self.baseline.state.missing(&second.state);
        // The second run may remove something in the baseline, too.
        if let Some(after_two) = &self.baseline.after_two {
            let also = after_two.missing(&second.state);
            missing.retain(|difference| also.iter().any(|other| other.cause == difference.cause));
        }
        missing.extend(failed_check(second.check.as_ref()));
        let later = |difference: Difference| Difference {
            text: format!("after the next run, {}", difference.text),
            ..difference
        };
        differences.extend(missing.into_iter().map(later));
        Verdict::finding(RunResult::Leftover, &format!("{}, and ", self.run.ended.exit), differences)
    }

    /// Reports whether a command that adds keys in each run has added just those, when it had no way or no
    /// reason to remove them.
    fn could_not_undo(&self, second: &SecondRun) -> bool {
        let is_as_after_two =
            self.baseline.after_two.as_ref().is_some_and(|two| {
                two.extra_objects(&second.state, |object| self.could_avoid(object)).is_none()
            });
        is_as_after_two
            && (self.failure.outlasts_waiting()
                || (functions::closes(&self.plan.function) && self.has_done_all_work()))
    }
}
