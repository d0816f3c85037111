//! Shows the work of the libraries for OpenSSL and Java to fault plans and recordings, as calls of PKCS#11 functions.

use strongroom_model::{Handle, MechanismType, NodeId, Result, ReturnCode};
use strongroom_wire::{AnnouncedCall, CallRecord, Question, Request, Response};

use crate::announce::Scope;
use crate::call_start::CallStart;
use crate::choice::Route;
use crate::client::Client;
use crate::process_log::{self, Level};
use crate::send::{NodeResponse, SendOptions};
use crate::trace_file;

/// The call of a PKCS#11 function that some work stands for.
#[derive(Clone, Copy, Debug)]
pub struct Call<'a> {
    /// The function's name.
    pub function: &'a str,
    /// The mechanism.
    pub mechanism: Option<MechanismType>,
    /// The key.
    pub key: Option<Handle>,
}

impl<'a> Call<'a> {
    /// Returns a call without a mechanism and a key.
    pub const fn of(function: &'a str) -> Self {
        Self { function, mechanism: None, key: None }
    }
}

impl Client {
    /// Sends the one request of a call.
    ///
    /// # Errors
    ///
    /// The fault plan's, and those of [`Self::send`].
    pub fn call(&self, call: Call<'_>, request: &Request, options: SendOptions<'_>) -> Result<Response> {
        self.watched(call, || {
            self.send(request, options).map(|NodeResponse { node, response }| (Some(node), response))
        })
    }

    /// Runs a call unless the fault plan makes it fail, and records it. `run` also returns the node that answered.
    ///
    /// # Errors
    ///
    /// The fault plan's, and that of `run`.
    pub fn watched<T>(&self, call: Call<'_>, run: impl FnOnce() -> Result<(Option<NodeId>, T)>) -> Result<T> {
        let Call { function, mechanism, key } = call;
        self.look_for_daemon();
        let announced = (self.has_plan() || self.wants_records() || trace_file::is_on()).then(|| {
            let call =
                AnnouncedCall { function: function.to_owned(), mechanism, key, question: Question::Verdict };
            let options = SendOptions { route: Route::of_all(key.as_slice()), ..SendOptions::default() };
            (CallStart::now(), self.announce(&call, Scope::Cluster, options))
        });
        let fault = announced.as_ref().and_then(|(_, announced)| announced.failure.clone());
        let result = fault.map_or_else(run, Err);
        let code = result.as_ref().map_or_else(|error| error.code, |_| ReturnCode::OK);
        process_log::write(Level::Trace, format_args!("{function} -> {code}"));
        if let Some((start, announced)) = announced {
            let node = result.as_ref().ok().and_then(|(node, _)| *node);
            let record =
                CallRecord { node, mechanism, facts: announced.facts, ..start.record(function, code) };
            trace_file::write(&record);
            if self.wants_records() {
                self.record(record);
            }
        }
        result.map(|(_, value)| value)
    }
}
