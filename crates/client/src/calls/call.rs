//! Presents the operations of the OpenSSL and Java libraries as PKCS#11 calls. The daemon can then inject
//! failures into them (from a *fault plan*) and record them, as it does for the PKCS#11 module's calls.

use strongroom_model::{Function, Handle, MechanismType, NodeId, Result, ReturnCode};
use strongroom_wire::{
    Argument, CallNotification, CallQuery, CallRecord, NoForecast, Objection, Request, Response,
};

use super::call_start::CallStart;
use super::failures::{Failure, static_function_name};
use super::notification::{NotificationResult, Scope};
use crate::client::Client;
use crate::nodes::selection::Route;
use crate::output::process_log::{self, Level};
use crate::output::trace_file;
use crate::send::{NO_SESSION, NodeResponse, SendOptions};

/// The PKCS#11 call that a library's operation is equivalent to.
#[derive(Clone, Copy, Debug)]
pub struct Call<'a> {
    /// The name of the function, such as `C_Sign`.
    pub function: &'a str,
    /// The call's mechanism, if it has one.
    pub mechanism: Option<MechanismType>,
    /// The key that the call uses, if any.
    pub key: Option<Handle>,
}

impl<'a> Call<'a> {
    /// Creates a call without a mechanism or a key.
    pub const fn of(function: &'a str) -> Self {
        Self { function, mechanism: None, key: None }
    }

    /// Returns the call's mechanism and key as the arguments of a [`CallRecord`].
    fn arguments(self) -> Vec<(String, Argument)> {
        let mut arguments = Vec::new();
        if let Some(mechanism) = self.mechanism {
            arguments.push(("mechanism".to_owned(), Argument::Text(mechanism.to_string())));
        }
        if let Some(key) = self.key {
            arguments.push(("key".to_owned(), Argument::Number(key.0)));
        }
        arguments
    }

    /// Saves this call as the thread's last failure, with the details of its failed request if it had one.
    /// `fault` is the line of the fault plan that hit the call.
    fn save_failure(self, code: ReturnCode, fault: Option<u64>) {
        let function = static_function_name(self.function);
        let request_failure = Failure::take().unwrap_or(Failure::new(function, code));

        let mechanism = self.mechanism.or(request_failure.mechanism);
        let key = self.key.or(request_failure.key);
        Failure { function, mechanism, key, fault, ..request_failure }.save();
    }
}

impl Client {
    /// Runs a call that consists of a single request. The session in `options` is ignored.
    ///
    /// # Errors
    ///
    /// Returns the error that the fault plan injects, or the error of [`Self::send`].
    pub fn send_call(&self, call: Call<'_>, request: &Request, options: SendOptions<'_>) -> Result<Response> {
        self.run_call(
            call,
            |session| {
                let NodeResponse { node, response } =
                    self.send(request, SendOptions { session, ..options })?;
                Ok((Some(node), response))
            },
            |node| self.forecast(request, SendOptions { route: Route::Node(node), ..options }).err(),
        )
    }

    /// Runs `work` as a call that a fault plan can make fail, and records the call if recording is on.
    ///
    /// `work` receives the session ID to use for its requests. It returns the node that responded, together
    /// with its result.
    ///
    /// # Errors
    ///
    /// Returns the error that the fault plan injects, or the error of `work`.
    pub fn run_watched<T>(
        &self,
        call: Call<'_>,
        work: impl FnOnce(u64) -> Result<(Option<NodeId>, T)>,
    ) -> Result<T> {
        self.run_call(call, work, |_| None)
    }

    /// Implements [`Self::run_watched`] and [`Self::send_call`].
    ///
    /// For the record of a successful call, `forecast` queries the responding node about whether AWS CloudHSM
    /// would have accepted the call too. `forecast` returns `None` if it has no objection.
    fn run_call<T>(
        &self,
        call: Call<'_>,
        work: impl FnOnce(u64) -> Result<(Option<NodeId>, T)>,
        forecast: impl FnOnce(NodeId) -> Option<Objection>,
    ) -> Result<T> {
        self.look_for_daemon();
        let is_under_plan = self.has_plan()
            && !Function::named(call.function).is_some_and(|function| self.skip_notification(function));
        let is_recorded = self.wants_records() || trace_file::is_on();

        // The daemon injects a planned fault into the next request with the session number that
        // `notify_start` sends. Use the thread's ID as that number, so that another thread's request can't
        // get the fault.
        let session = if is_under_plan { strongroom_os::thread::id().into() } else { NO_SESSION };

        let mut start = None;
        let mut notified = NotificationResult::default();
        if is_under_plan || is_recorded {
            start = Some(CallStart::now());
            notified = self.notify_start(call, session);
        }

        let result = match notified.failure {
            Some(injected) => Err(injected),
            None => work(session),
        };
        if let Err(error) = &result {
            call.save_failure(error.code, notified.context.fault);
        }

        let code = result.as_ref().map_or_else(|error| error.code, |_| ReturnCode::OK);
        process_log::write(Level::Trace, format_args!("{} -> {code}", call.function));

        if is_recorded && let Some(start) = start {
            // Stop the clock now, so that the recorded duration doesn't include the query that `forecast`
            // sends below.
            let timed = start.record(call.function, code);
            let record = CallRecord {
                arguments: call.arguments(),
                node: result.as_ref().ok().and_then(|(node, _)| *node),
                mechanism: call.mechanism,
                context: notified.context,
                ..timed
            };
            self.finish_record(record, result.is_ok(), forecast);
        }
        result.map(|(_, value)| value)
    }

    /// Notifies the daemon that the call is about to start, and returns the daemon's instructions.
    fn notify_start(&self, Call { function, mechanism, key }: Call<'_>, session: u64) -> NotificationResult {
        let notification =
            CallNotification { function: function.to_owned(), mechanism, key, question: CallQuery::Verdict };
        let options = SendOptions { route: Route::of_all(key.as_slice()), session, ..SendOptions::default() };
        self.notify_call(&notification, Scope::Cluster, options)
    }

    /// Adds the CloudHSM forecast to a call's record, and passes the record to the trace file and the daemon.
    fn finish_record(
        &self,
        mut record: CallRecord,
        succeeded: bool,
        forecast: impl FnOnce(NodeId) -> Option<Objection>,
    ) {
        if self.has_forecasts() {
            let objection = if succeeded {
                record.node.and_then(forecast)
            } else {
                Some(Objection::Unknown(NoForecast::Failed))
            };
            record = record.with_forecast(objection);
        }

        trace_file::write(&record);
        if self.wants_records() {
            self.record(record);
        }
    }
}
