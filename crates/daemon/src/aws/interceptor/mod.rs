//! Applies fault plans to AWS calls, records the calls, and adds them to the console's timeline.
//!
//! Fault plans, recordings and timelines belong to clusters, but an AWS call doesn't. The call is therefore
//! assigned to the cluster whose fault plan names the call's API, or else to the default cluster.

mod retries;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;
use serde_json::{Value, json};
use strongroom_aws::{ApiCall, CallResult, Delivery, Exception, Interception, Interceptor};
use strongroom_client::trace_file;
use strongroom_daemon_listener::RunningPlan;
use strongroom_faults::{DropPoint, FailedCall, InterceptedCall, Outcome, Verdict};
use strongroom_http::Delay;
use strongroom_model::{AWS_NO_REPLY, AWS_OK, AWS_THROTTLING, AwsService, MechanismType, ck};
use strongroom_monitor::{ListedCall, Moment};
use strongroom_text::abbreviate;
use strongroom_wire::recorded_time;

use self::retries::Retries;
use crate::cluster::ClusterService;
use crate::manager::ClusterManager;

/// How long the default cluster's name is cached. Looking the name up reads `client.toml`.
const DEFAULT_CLUSTER_TTL: Duration = Duration::from_secs(1);

/// The interceptor of all three APIs.
pub(super) struct AwsInterceptor {
    manager: Arc<ClusterManager>,
    retries: Retries,
    /// The default cluster's name, and when it was looked up.
    default_cluster: Mutex<Option<(String, Instant)>>,
}

/// One attempt at a call, from its arrival to its response. Each retry by an SDK is another attempt.
struct Attempt {
    interceptor: Arc<AwsInterceptor>,
    started: Instant,
    /// `None` while there is neither a plan nor a recording.
    decision: Option<Decision>,
}

/// What the fault plan does to an attempt, along with the details that a recording needs.
struct Decision {
    cluster: Arc<ClusterService>,
    plan: Option<Arc<RunningPlan>>,
    outcome: Outcome,
    /// The attempt's number, counted from 1.
    attempt_number: u32,
    /// When the attempt arrived, since 1970.
    arrival_time: Duration,
    /// The names by which a fault plan can select the call's key, such as its ID, ARN and aliases.
    key_names: Vec<String>,
    /// The file to which AWS calls are recorded, if there is one.
    recording_file: Option<PathBuf>,
}

impl Interceptor for AwsInterceptor {
    fn intercept(self: Arc<Self>, call: &ApiCall<'_>) -> Box<dyn Interception> {
        self.manager.shared_state().is_used.store(true, Ordering::Relaxed);
        Box::new(Attempt { started: Instant::now(), decision: self.evaluate(call), interceptor: self })
    }
}

impl Interception for Attempt {
    fn delay(&self) -> Option<Delay> {
        let Decision { plan, outcome, .. } = self.decision.as_ref()?;
        let duration = match outcome.verdict {
            Verdict::Hang(limit) => outcome.delay + limit,
            _ => outcome.delay,
        };
        if duration.is_zero() {
            return None;
        }

        // Ending the plan cuts the delay short.
        Some(Delay { duration, canceled: Box::pin(plan.clone()?.ended()) })
    }

    fn finish(
        self: Box<Self>,
        call: &ApiCall<'_>,
        execute: &mut dyn FnMut(Delivery) -> CallResult,
    ) -> CallResult {
        let Self { interceptor, started, decision } = *self;

        let result = match &decision {
            Some(Decision { plan: Some(plan), outcome, .. }) => apply_outcome(plan, outcome, call, execute),
            _ => execute(Delivery::Sent),
        };

        let fault_line = decision.as_ref().and_then(|decision| decision.outcome.line);
        interceptor.add_to_timeline(call, &result, fault_line, started);
        if let Some(decision) = decision {
            interceptor.record(call, &result, decision, started);
        }
        result
    }
}

impl AwsInterceptor {
    pub(super) fn new(manager: &Arc<ClusterManager>) -> Arc<Self> {
        Arc::new(Self {
            manager: Arc::clone(manager),
            retries: Retries::default(),
            default_cluster: Mutex::default(),
        })
    }

    /// Counts an attempt, and evaluates the fault plan for it. Returns `None` if there is neither a plan nor
    /// a recording.
    fn evaluate(&self, call: &ApiCall<'_>) -> Option<Decision> {
        let recorder = &self.manager.shared_state().recorder;
        let recording_file = self.manager.aws_recording.read().clone();
        if !recorder.is_watching() && recording_file.is_none() {
            return None;
        }

        let cluster = self.cluster_for(call)?;
        let arrival_time = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let plan = cluster.interceptor().plan.read().clone();

        // Looking up a key's names reads all aliases, so skip it unless a recording or a fault needs them.
        let mut faults = plan.iter().flat_map(|plan| &plan.evaluator.plan().faults);
        let needs_names =
            recording_file.is_some() || recorder.is_on() || faults.any(|fault| fault.when.key.is_some());
        let key_names = if needs_names { call.resource_names() } else { Vec::new() };

        let (outcome, attempt_number) = self.decide(&cluster, plan.as_ref(), call, &key_names);
        Some(Decision { cluster, plan, outcome, attempt_number, arrival_time, key_names, recording_file })
    }

    /// Adds an attempt to the recording file, and to the cluster's live recording. The live recording may
    /// have started while the call was running.
    fn record(&self, call: &ApiCall<'_>, result: &CallResult, decision: Decision, started: Instant) {
        let Decision { cluster, plan, outcome, attempt_number, arrival_time, mut key_names, recording_file } =
            decision;
        let recorder = &self.manager.shared_state().recorder;
        if recording_file.is_none() && !recorder.is_on() {
            return;
        }

        // `other_key_names` leaves out ARNs, and the name that is already recorded as `key`.
        key_names.retain(|name| !name.starts_with("arn:") && call.resource.as_ref() != Some(name));
        let other_key_names = if key_names.is_empty() { None } else { Some(key_names) };

        let mut line = json!({
            "time": recorded_time(arrival_time.as_micros() as u64),
            // The caller's process and thread are unknown. Write 0, because the format requires both.
            "process": 0, "thread": 0,
            "arguments": arguments(call, result),
            "function": function_name(call),
            "result": result_name(result),
            "duration_us": started.elapsed().as_micros() as u64,
            "nth": outcome.numbers.nth,
            "attempt": attempt_number,
            "invocation": call.invocation_id(),
            "key": call.resource,
            "other_key_names": other_key_names,
            "created": result.as_ref().ok().and_then(|response| created_resource(call, response)),
            "plan": plan.as_ref().map(|plan| &plan.source),
            "fault": outcome.line,
        });
        line.as_object_mut().expect("it was written as an object").retain(|_, value| !value.is_null());
        let line = line.to_string();

        if let Some(file) = recording_file
            && let Err(error) = trace_file::append(&file, line.clone())
        {
            tracing::warn!("an AWS call can't be recorded: {error}");
        }
        recorder.add_line(cluster.cluster().name(), line);
    }

    /// Returns the cluster whose plan, recording and timeline handle a call, or `None` for a call to STS.
    fn cluster_for(&self, call: &ApiCall<'_>) -> Option<Arc<ClusterService>> {
        let prefix = AwsService::of(&function_name(call))?.prefix;
        let planned = self.manager.services().into_iter().find(|cluster| plan_names_api(cluster, prefix));
        if planned.is_some() {
            return planned;
        }

        let mut cached = self.default_cluster.lock();
        cached.take_if(|(_, looked_up)| looked_up.elapsed() > DEFAULT_CLUSTER_TTL);
        let (name, _) = cached.get_or_insert_with(|| (self.manager.default_cluster(), Instant::now()));
        self.manager.served(name)
    }

    /// Returns what the plan does to an attempt, and the attempt's number.
    fn decide(
        &self,
        cluster: &ClusterService,
        plan: Option<&Arc<RunningPlan>>,
        call: &ApiCall<'_>,
        key_names: &[String],
    ) -> (Outcome, u32) {
        let interceptor = cluster.interceptor();
        let function = function_name(call);
        let is_ecdsa = call.signing_algorithm.as_ref().is_some_and(|name| name.starts_with("ECDSA"));
        let intercepted = InterceptedCall {
            mechanism: if is_ecdsa { Some(MechanismType(ck::CKM_ECDSA)) } else { None },
            ..InterceptedCall::for_aws(&function, call.resource.as_deref(), key_names)
        };

        self.retries.decide(call, plan, |retry| {
            let outcome = interceptor.with_evaluator(plan.map(Arc::as_ref), |evaluator, now| match retry {
                Some((previous, attempt)) => evaluator.decide_retry(&intercepted, previous, attempt, now),
                None => evaluator.decide(&intercepted, now),
            });

            // Count a fault only once per call, so skip a retry that meets the same fault again. Also skip
            // faults that start an event, which are counted when the event starts.
            if let Some(fault) = plan.and_then(|plan| plan.fired(&outcome))
                && fault.event().is_none()
                && retry.is_none_or(|(previous, _)| previous.fault != outcome.fault)
            {
                interceptor.record_fired(fault);
            }
            outcome
        })
    }

    /// Adds an attempt to the timeline. Successful attempts are added only while the console or the metrics
    /// server runs.
    fn add_to_timeline(
        &self,
        call: &ApiCall<'_>,
        result: &CallResult,
        fault_line: Option<usize>,
        started: Instant,
    ) {
        if result.is_ok() && !self.manager.shared_state().is_measured() {
            return;
        }
        let Some(cluster) = self.cluster_for(call) else { return };

        let listed = ListedCall {
            aws_result: Some(result_name(result)),
            fault: fault_line,
            key: call.resource.as_deref().map(abbreviate),
            message: result.as_ref().err().map(|exception| abbreviate(&exception.message)),
            ..ListedCall::new(function_name(call), None)
        };

        let timeline = &cluster.interceptor().timeline;
        if result.is_err() {
            timeline.add_failed(listed.clone(), Moment::now());
        }
        timeline.add(listed, Moment::now(), Some(started.elapsed()));
    }
}

/// Returns whether a cluster's fault plan has a fault for a function that starts with `prefix`.
fn plan_names_api(cluster: &ClusterService, prefix: &str) -> bool {
    let plan = cluster.interceptor().plan.read();
    let faults = plan.iter().flat_map(|plan| &plan.evaluator.plan().faults);
    faults.flat_map(|fault| &fault.when.functions).any(|function| function.starts_with(prefix))
}

/// Performs or fails an attempt, as the plan has decided. The fault's delay has already passed.
fn apply_outcome(
    plan: &RunningPlan,
    outcome: &Outcome,
    call: &ApiCall<'_>,
    execute: &mut dyn FnMut(Delivery) -> CallResult,
) -> CallResult {
    let Some(fault) = plan.fired(outcome) else {
        return execute(Delivery::Sent);
    };

    let fail = |status, exception| {
        let failed = FailedCall {
            exception,
            caller: &call.caller.arn(),
            function: &function_name(call),
            resource: &resource_arn(call),
        };
        Err(Exception::new(status, exception, fault.aws_message(&failed)))
    };

    match &outcome.verdict {
        Verdict::Throw(exception) => return fail(exception.status, exception.name),
        Verdict::Busy => return fail(400, AWS_THROTTLING),
        Verdict::Drop(point) => {
            // Execute the call, but discard its result, as if the response were lost on its way.
            if *point == DropPoint::After {
                let _ = execute(Delivery::Lost);
            }
            return fail(500, AWS_NO_REPLY);
        }
        Verdict::Answer(answer) => return execute(Delivery::Unusual(*answer)),
        // The call proceeds even if the event turns out to be impossible.
        Verdict::Event(due) => _ = plan.start_event(due),
        // A hang was part of the delay. `Fail` and `Forget` apply only to PKCS#11 calls.
        Verdict::Proceed | Verdict::Hang(_) | Verdict::Fail(_) | Verdict::Forget(_) => {}
    }
    execute(Delivery::Sent)
}

/// Returns a call's resource as AWS's error messages name it. A key is named by its ARN, even if the call
/// uses an alias.
fn resource_arn(call: &ApiCall<'_>) -> String {
    let arn =
        call.resource_names().into_iter().find(|name| name.starts_with("arn:") && !name.contains(":alias/"));
    arn.or_else(|| call.resource.clone()).unwrap_or_else(|| "*".to_owned())
}

/// Returns the name that fault plans use for a call's operation, such as `kms:Sign`.
fn function_name(call: &ApiCall<'_>) -> String {
    format!("{}:{}", call.api.scope, call.operation.name)
}

fn result_name(result: &CallResult) -> &'static str {
    result.as_ref().map_or_else(|exception| exception.name, |_| AWS_OK)
}

/// Returns the parts of a call's input and output that a recording keeps.
fn arguments(call: &ApiCall<'_>, result: &CallResult) -> Value {
    let mut arguments = json!({});
    if let Some(algorithm) = &call.signing_algorithm {
        arguments["SigningAlgorithm"] = algorithm.as_str().into();
    }

    // For a paginated operation, record the number of items, which are in the response's first array.
    if call.operation.page_size().is_some()
        && let Ok(response) = result
        && let Ok(Value::Object(page)) = serde_json::from_slice(response)
    {
        arguments["returned_count"] = page.values().find_map(Value::as_array).map_or(0, Vec::len).into();
    }
    arguments
}

/// Returns the ID of the KMS key, or the name of the alias, that a call has created.
fn created_resource(call: &ApiCall<'_>, response: &[u8]) -> Option<Value> {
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
            strongroom_aws_kms::unavailable,
            strongroom_aws_private_ca::unavailable,
            strongroom_aws_cloudhsm::unavailable,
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
