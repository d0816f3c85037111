//! Applies fault plans to AWS calls, records them, and lists them for the console.
//!
//! AWS calls belong to no cluster. They meet the plan that names their API, and are otherwise counted with
//! the calls of the cluster that commands use by default.

mod retries;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use serde_json::{Value, json};
use strongroom_aws::{ApiCall, CallResult, Delivery, Exception, Interceptor};
use strongroom_client::trace_file;
use strongroom_daemon_listener::RunningPlan;
use strongroom_faults::{Break, InterceptedCall, Outcome, Verdict};
use strongroom_model::{AWS_NO_REPLY, AWS_OK, AWS_THROTTLING, AwsService, MechanismType, ck};
use strongroom_monitor::{ListedCall, Moment, short};
use strongroom_wire::recorded_time;

use self::retries::Retries;
use crate::cluster::ClusterService;
use crate::manager::ClusterManager;

/// How long the name of the default cluster is cached, which comes from a file.
const CACHE_TIME: Duration = Duration::from_secs(1);

/// The interceptor of all three APIs.
pub(super) struct AwsInterceptor {
    manager: Arc<ClusterManager>,
    retries: Retries,
    default_cluster: Mutex<Option<(String, Instant)>>,
    is_stopping: AtomicBool,
}

impl Interceptor for AwsInterceptor {
    fn intercept(&self, call: &ApiCall<'_>, perform: &mut dyn FnMut(Delivery) -> CallResult) -> CallResult {
        self.manager.common().is_used.store(true, Ordering::Relaxed);
        let recorder = &self.manager.common().recorder;
        let begun = Instant::now();
        let file = self.manager.aws_recording.read().clone();
        let is_watched = recorder.is_watching() || file.is_some();
        let Some(cluster) = is_watched.then(|| self.cluster_for(call)).flatten() else {
            let result = perform(Delivery::Sent);
            self.list(call, &result, None, begun);
            return result;
        };
        let time = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let function = function(call);
        let plan = cluster.interceptor().plan.read().clone();
        let is_recorded = || file.is_some() || recorder.is_on();
        // Finding them reads all aliases.
        let mut faults = plan.iter().flat_map(|plan| &plan.judge.plan().faults);
        let needs_names = is_recorded() || faults.any(|fault| fault.when.key.is_some());
        let mut key_names = if needs_names { (call.resource_names)() } else { Vec::new() };
        let (outcome, attempt) = self.decide(&cluster, plan.as_ref(), call, &key_names);
        let result = match &plan {
            Some(plan) => self.carry_out(plan, &outcome, perform),
            None => perform(Delivery::Sent),
        };
        self.list(call, &result, outcome.line, begun);
        // A recording may have begun during the call.
        if !is_recorded() {
            return result;
        }

        key_names.retain(|name| !name.starts_with("arn:") && call.resource.as_ref() != Some(name));
        let mut line = json!({
            "time": recorded_time(time.as_micros() as u64),
            // The daemon doesn't know them, and programs that read recordings rely on these members.
            "process": 0, "thread": 0,
            "arguments": arguments(call, &result),
            "function": function,
            "result": result_name(&result),
            "duration_us": begun.elapsed().as_micros() as u64,
            "nth": outcome.numbers.nth,
            "attempt": attempt,
            "invocation": call.invocation_id(),
            "key": call.resource,
            "other_key_names": Some(key_names).filter(|names| !names.is_empty()),
            "created": result.as_ref().ok().and_then(|response| created(call, response)),
            "plan": plan.as_ref().map(|plan| &plan.source),
            "fault": outcome.line,
        });
        line.as_object_mut().expect("it was written as an object").retain(|_, value| !value.is_null());
        let line = line.to_string();
        if let Some(Err(error)) = file.map(|file| trace_file::append(&file, line.clone())) {
            tracing::warn!("an AWS call can't be recorded: {error}");
        }
        recorder.add_line(cluster.cluster().name(), line);
        result
    }
}

impl AwsInterceptor {
    pub(super) fn new(manager: &Arc<ClusterManager>) -> Arc<Self> {
        Arc::new(Self {
            manager: Arc::clone(manager),
            retries: Retries::default(),
            default_cluster: Mutex::default(),
            is_stopping: AtomicBool::new(false),
        })
    }

    /// Releases the calls that a plan delays, because the server waits for them before it stops.
    pub(super) fn stop(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    /// Returns the cluster whose plan, recording and timeline have a call; `None` for a call of STS.
    fn cluster_for(&self, call: &ApiCall<'_>) -> Option<Arc<ClusterService>> {
        let prefix = AwsService::of(&function(call))?.prefix;
        let planned = self.manager.services().into_iter().find(|cluster| {
            let plan = cluster.interceptor().plan.read();
            let faults = plan.iter().flat_map(|plan| &plan.judge.plan().faults);
            faults.flat_map(|fault| &fault.when.functions).any(|function| function.starts_with(prefix))
        });
        planned.or_else(|| {
            let mut cached = self.default_cluster.lock();
            cached.take_if(|(_, read)| read.elapsed() > CACHE_TIME);
            let (name, _) = cached.get_or_insert_with(|| (self.manager.first_cluster(), Instant::now()));
            self.manager.served(name)
        })
    }

    /// Returns what happens to an attempt, and its number.
    fn decide(
        &self,
        cluster: &ClusterService,
        plan: Option<&Arc<RunningPlan>>,
        call: &ApiCall<'_>,
        key_names: &[String],
    ) -> (Outcome, u32) {
        let interceptor = cluster.interceptor();
        let function = function(call);
        let is_ecdsa = call.signing_algorithm.as_ref().is_some_and(|name| name.starts_with("ECDSA"));
        let intercepted = InterceptedCall {
            mechanism: is_ecdsa.then_some(MechanismType(ck::CKM_ECDSA)),
            ..InterceptedCall::of_aws(&function, call.resource.as_deref(), key_names)
        };
        self.retries.decide(call, plan, |retry| {
            let outcome = interceptor.with_judge(plan.map(Arc::as_ref), |judge, now| match retry {
                Some((previous, attempt)) => judge.decide_retry(&intercepted, previous, attempt, now),
                None => judge.decide(&intercepted, now),
            });
            // The plan notes its events itself.
            if let Some(fault) = plan.and_then(|plan| plan.fired(&outcome))
                && fault.event().is_none()
                && retry.is_none_or(|(previous, _)| previous.fault != outcome.fault)
            {
                interceptor.note_happened(fault);
            }
            outcome
        })
    }

    /// Does what a plan has decided about an attempt.
    fn carry_out(
        &self,
        plan: &RunningPlan,
        outcome: &Outcome,
        perform: &mut dyn FnMut(Delivery) -> CallResult,
    ) -> CallResult {
        let Some(fault) = plan.fired(outcome) else {
            return perform(Delivery::Sent);
        };
        let wait = |time| plan.delay(time, || self.is_stopping.load(Ordering::Relaxed));
        let fail = |status, name| Err(Exception::new(status, name, fault.message()));
        wait(outcome.delay);
        match &outcome.verdict {
            Verdict::Throw(exception) => return fail(exception.status, exception.name),
            Verdict::Busy => return fail(400, AWS_THROTTLING),
            Verdict::Drop(point) => {
                if *point == Break::After {
                    let _ = perform(Delivery::Lost);
                }
                return fail(500, AWS_NO_REPLY);
            }
            Verdict::Answer(answer) => return perform(Delivery::Unusual(*answer)),
            Verdict::Hang(limit) => wait(*limit),
            Verdict::Event(due) => _ = plan.cause(due),
            Verdict::GoOn | Verdict::Fail(_) | Verdict::Forget(_) => {}
        }
        perform(Delivery::Sent)
    }

    /// Adds an attempt to the timeline: each one while the daemon measures, and otherwise those that fail.
    fn list(&self, call: &ApiCall<'_>, result: &CallResult, fault: Option<usize>, begun: Instant) {
        if (result.is_err() || self.manager.common().is_measured())
            && let Some(cluster) = self.cluster_for(call)
        {
            let listed = ListedCall {
                aws_result: Some(result_name(result)),
                fault,
                key: call.resource.as_deref().map(short),
                message: result.as_ref().err().map(|exception| short(&exception.message)),
                ..ListedCall::of(function(call), None)
            };
            cluster.interceptor().timeline.add(listed, Moment::now(), Some(begun.elapsed()));
        }
    }
}

fn function(call: &ApiCall<'_>) -> String {
    format!("{}:{}", call.api.scope, call.operation.name)
}

fn result_name(result: &CallResult) -> &'static str {
    result.as_ref().map_or_else(|exception| exception.name, |_| AWS_OK)
}

/// Returns what a recording says about a call's input and output.
fn arguments(call: &ApiCall<'_>, result: &CallResult) -> Value {
    let mut arguments = json!({});
    if let Some(algorithm) = &call.signing_algorithm {
        arguments["SigningAlgorithm"] = algorithm.as_str().into();
    }

    if call.operation.page_size().is_some()
        && let Ok(response) = result
        && let Ok(Value::Object(page)) = serde_json::from_slice(response)
    {
        arguments["returned_count"] = page.values().find_map(Value::as_array).map_or(0, Vec::len).into();
    }
    arguments
}

/// Returns the ID of the KMS key that a call has created, or the name of the alias.
fn created(call: &ApiCall<'_>, response: &[u8]) -> Option<Value> {
    let (document, member) = match call.operation.name {
        "CreateKey" => (response, "/KeyMetadata/KeyId"),
        "CreateAlias" => (call.request.body, "/AliasName"),
        _ => return None,
    };
    serde_json::from_slice::<Value>(document).ok()?.pointer_mut(member).map(Value::take)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn plans_know_every_operation_that_is_served() {
        let served = [
            strongroom_aws_kms::unserved,
            strongroom_aws_private_ca::unserved,
            strongroom_aws_cloudhsm::unserved,
        ];
        for (known, service) in AwsService::ALL.into_iter().zip(served.map(|new| new(String::new()))) {
            let api = service.api();
            assert_eq!((known.internal, known.denied), (api.internal, api.denied));
            let operations = service.operations().iter();
            let served: BTreeSet<_> = operations
                .map(|one| (format!("{}:{}", api.scope, one.name), one.changes, one.page_size().is_some()))
                .collect();
            let listed = known
                .functions()
                .map(|name| (name.to_owned(), known.changing.contains(&name), known.paged.contains(&name)));
            assert_eq!(served, listed.collect());
        }
    }
}
