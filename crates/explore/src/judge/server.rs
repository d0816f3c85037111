//! The rules for a server. Its requests show whether it works, so they need few rules about calls.

use super::calls::STORM;
use super::{Case, Expect, STAYS_DOWN, Verdict, failed_check};
use crate::baseline::Difference;
use crate::report::{count, duration};
use crate::{Effect, Exit, Limit, Recovery, RunResult, ServerRun};

impl Case<'_> {
    pub(super) fn judge_server(&self, server: &ServerRun, expect: Expect) -> Verdict {
        let finding = self
            .crash()
            .or_else(|| self.stays_down(server))
            .or_else(|| self.serves_wrongly())
            .or_else(|| self.floods(server));
        if let Some(finding) = finding {
            return finding;
        }
        let reason = match (server.exit, server.recovery) {
            (Some(exit), _) if server.ready_after.is_none() => {
                format!("the server ended with {exit} before it was ready")
            }
            (Some(exit), _) => format!("the server ended with {exit}"),
            (None, Some(Recovery { seconds, .. })) if server.failed > 0 => {
                format!(
                    "{} failed, and it worked again after {}",
                    count(server.failed, "request"),
                    duration(seconds)
                )
            }
            (None, None) => {
                return Verdict::harmless(RunResult::NotReached, "no request followed the fault".to_owned());
            }
            (None, _) => return Verdict::harmless(RunResult::Survived, String::new()),
        };
        let has_exited = server.exit.is_some() && server.ready_after.is_some();
        let hint = has_exited
            .then(|| "The server exits after a fault, so it needs a supervisor that restarts it".to_owned());
        Verdict { hint, ..self.clean_error(reason, expect) }
    }

    fn stays_down(&self, server: &ServerRun) -> Option<Verdict> {
        if matches!(self.run.ended.exit, Exit::Stopped(limit) if limit != Limit::Time) {
            return self.floods(server).or_else(|| self.hang());
        }
        let Recovery { seconds, requests, failed, .. } =
            server.recovery.filter(|recovery| !recovery.works && server.exit.is_none())?;
        let (result, text) = match self.run.ended.exit {
            Exit::Stopped(_) => (RunResult::Hang, "requests get no answer".to_owned()),
            _ if failed < requests => (RunResult::Lasting, format!("{failed} of {requests} requests fail")),
            _ => (RunResult::Lasting, format!("all {requests} requests fail")),
        };
        let text = format!("{text} for {}", duration(seconds));
        let difference = Difference::new(text, STAYS_DOWN).uncertain_if(failed < requests);
        Verdict::finding(result, "the HSM works again, but ", vec![difference])
    }

    fn serves_wrongly(&self) -> Option<Verdict> {
        let mut differences = Vec::from_iter(failed_check(self.run.check.as_ref()));
        // The number of requests differs from the baseline's, so only what doesn't depend on it is compared.
        if self.run.ended.is_success() && self.baseline.server.as_ref()?.keeps_objects {
            differences.extend(self.baseline.state.missing_objects(&self.run.state));
            differences.extend(self.extra_objects());
        }
        Verdict::finding(RunResult::Silent, "a request succeeded, but ", differences)
    }

    fn floods(&self, server: &ServerRun) -> Option<Verdict> {
        let failed = self.run.recording.calls.iter().filter(|call| call.has_failed()).count();
        // A server may poll an absent HSM in the background, and the run's length decides how often.
        let is_absent = self.failure.effect == Effect::Unreachable;
        let polls = if is_absent { STORM * self.run.ended.seconds.ceil() as usize } else { 0 };
        let text = format!("{failed} failed calls for {}", count(server.requests, "request"));
        let is_storm = failed > server.requests * (3 * self.baseline.calls + STORM) + polls;
        Verdict::finding(
            RunResult::Storm,
            "",
            Vec::from_iter(is_storm.then(|| Difference::new(text, "too many calls"))),
        )
    }
}
