//! The rules for a server. Its requests show whether it works, and each successful one is judged like a
//! command.

use strongroom_model::AwsService;

use super::calls::STORM;
use super::{Case, Expect, STAYS_DOWN, Verdict, failed_check};
use crate::baseline::Difference;
use crate::recording::RecordedCall;
use crate::report::{count, duration};
use crate::{Effect, Exit, Limit, Recovery, RunResult, ServerRun, Suspicion, functions};

impl Case<'_> {
    pub(super) fn judge_server(&self, server: &ServerRun, expect: Expect) -> Verdict {
        let finding = self
            .crash()
            .or_else(|| self.stays_down(server))
            .or_else(|| self.serves_wrongly())
            .or_else(|| self.floods(server))
            .or_else(|| self.programming_error());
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
            (None, _) => {
                let hint = self.server_hint(server);
                return Verdict { hint, ..Verdict::harmless(RunResult::Survived, String::new()) };
            }
        };

        let verdict = self.clean_error(reason, expect);
        Verdict { hint: verdict.hint.clone().or_else(|| self.server_hint(server)), ..verdict }
    }

    fn server_hint(&self, server: &ServerRun) -> Option<Suspicion> {
        if server.exit.is_some() && server.ready_after.is_some() {
            let text = "The server exits after a fault, so it needs a supervisor that restarts it";
            return Some(Suspicion::new("server-exit", text));
        }
        if self.leaks_sessions(server) {
            return Some(Suspicion::new("server-leak", "The server leaks sessions after a fault"));
        }
        None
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
        let service = if AwsService::of(&self.plan.function).is_some() { "AWS" } else { "the HSM" };
        Verdict::finding(result, &format!("{service} works again, but "), vec![difference])
    }

    fn serves_wrongly(&self) -> Option<Verdict> {
        let mut differences = Vec::from_iter(failed_check(self.run.check.as_ref()));
        // The number of requests differs from the baseline's, so only what doesn't depend on it is compared.
        if self.run.ended.is_success() && self.baseline.server.as_ref()?.keeps_objects {
            differences.extend(self.baseline.state.missing_objects(&self.run.state));
            differences.extend(self.extra_objects());
        }
        differences.extend(self.missing_result().map(|(difference, _)| difference));
        Verdict::finding(RunResult::Silent, "a request succeeded, but ", differences)
    }

    /// Finds a request that succeeded without a result that every request needs, as a command must not. Also
    /// returns the failed call. A later request is no retry, and calls in the background don't count.
    pub(super) fn missing_result(&self) -> Option<(Difference, Option<&RecordedCall>)> {
        let (recording, expected) = (&self.run.recording, &self.baseline.requests);
        let fault = self.since_fault().first()?.offset;
        let needed = expected.needed_results();
        let own_calls = |bytes| recording.during(&bytes).iter().filter(|call| !expected.is_background(call));

        for request in self.run.server.as_ref()?.served.iter().filter(|request| request.end > fault) {
            let failed: Vec<_> =
                own_calls(request.start.max(fault)..request.end).filter(|call| call.has_failed()).collect();
            // Without a failed call, the work may just have ended after the response.
            let end = if failed.is_empty() { u64::MAX } else { request.end };

            for (result, count) in &needed {
                if let Some(difference) = self.lacking(result, *count, own_calls(request.start..end)) {
                    let is_step = |call: &&&RecordedCall| {
                        functions::result_of(functions::operation(&call.function)) == Some(result)
                    };
                    let call = failed.iter().find(is_step).or(failed.first()).copied();
                    return Some((difference.uncertain_if(failed.is_empty()), call));
                }
            }
        }
        None
    }

    /// Reports whether more sessions than usual stay open after the last requests.
    fn leaks_sessions(&self, server: &ServerRun) -> bool {
        let (Some(usual), Some(last)) =
            (self.baseline.requests.steady_sessions(), server.served.last_chunk::<3>())
        else {
            return false;
        };
        self.run.recording.sessions_after(last).iter().all(|open| *open > usual)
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
