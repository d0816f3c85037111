//! Records the failed calls that clients report, and explains each failure for the operator.
//!
//! The cluster's timeline lists calls in two ways. The *call list* has the requests as the nodes saw them,
//! and appears in the web console. The *failure list* has the calls that returned an error to an application,
//! and feeds `strongroom trace errors`. Clients report those calls themselves, because a node can't infer
//! them from requests: a client rejects some calls locally, and retries some requests that fail.

use std::time::{Duration, Instant};

use strongroom_model::{Error, Handle, NodeId, ObjectLocation, UserName};
use strongroom_monitor::{ListedCall, Moment};
use strongroom_node::{Connection, StoredObject};
use strongroom_text::{abbreviate, abbreviate_to};
use strongroom_wire::{FailureReport, REPORTS_FAILURES as FIRST_PROTOCOL_WITH_REPORTS};

use super::ConnectionHandler;

/// The maximum number of bytes that are read from a key's label. The console shows fewer than that.
const MAX_LABEL_BYTES: usize = 1024;
/// The maximum length of a `CKA_ID` that is used as the name of a key, in bytes.
pub(super) const MAX_ID_BYTES: usize = 256;
/// The maximum length of a function name that a client supplies, in characters.
const MAX_FUNCTION_CHARS: usize = 40;
/// The maximum length of the reason for a failed call, in characters. A limit is needed because a reason may
/// quote user input. The limit is generous, because the end of a reason tells the user what to do.
const MAX_REASON_CHARS: usize = 400;
/// The maximum age of a failure report. Older reports are ignored, because the timeline covers only an hour.
const MAX_REPORT_AGE: Duration = Duration::from_secs(3600);

impl ConnectionHandler<'_> {
    /// Adds a call that a client has reported to the failure list.
    ///
    /// If the call sent a request that failed, the node has already added that request to the call list. Any
    /// other call is added to the call list here, so that the console shows and counts each call once.
    pub(super) fn record_failure_report(&self, connection: &Connection, report: FailureReport) {
        let age = Duration::from_millis(report.age_ms);
        if age > MAX_REPORT_AGE {
            return;
        }

        let user = match report.user {
            Some((role, name)) => name.or_else(|| connection.default_user(role)),
            // The reports of older clients have no user, so the connection's current user is the best guess.
            None if self.protocol < FIRST_PROTOCOL_WITH_REPORTS => connection.user(),
            None => None,
        };
        let fault_line = report.fault.and_then(|line| usize::try_from(line).ok());
        let call = ListedCall {
            handle: report.key,
            mechanism: report.mechanism,
            fault: fault_line,
            user: user.map(|user| user.as_str().to_owned()),
            program: report.program.as_deref().map(abbreviate),
            process: Some(report.process),
            ..blank_call(&report.function, report.node)
        };
        let call = self.add_details(connection, call, Some(&report.error));

        let timeline = &self.interceptor.cluster.timeline;
        let now = Instant::now();
        if !report.is_counted {
            let duration = None;
            timeline.add(call.clone(), Moment::from_instant(now), duration);
        }
        timeline.add_failed(call, Moment::from_instant(now.checked_sub(age).unwrap_or(now)));
    }

    /// Adds the name of the key to a call, and the return code and reason if the call has failed.
    pub(super) fn add_details(
        &self,
        connection: &Connection,
        mut call: ListedCall,
        error: Option<&Error>,
    ) -> ListedCall {
        let object = call.handle.and_then(|handle| connection.named_object(handle));
        call.key = call.key.or_else(|| object.as_deref().map(display_name));

        let Some(error) = error else { return call };
        call.result = error.code;
        let reason = abbreviate_to(&error.message, MAX_REASON_CHARS);
        call.message = Some(reason).filter(|reason| !reason.is_empty());

        // An injected error already has the right explanation, so it must keep its message. A fault that
        // fails a call supplies a message. Without one, the fault had another effect, such as a delay, and
        // the error is real.
        let is_injected = call.fault.is_some() && call.message.is_some();
        if let Some(handle) = call.handle
            && error.is_missing_object()
            && !is_injected
        {
            match object {
                Some(object) => explain_hidden_object(&mut call, connection, &object),
                None => self.explain_missing_object(&mut call, handle),
            }
        }
        call
    }

    /// Sets the call's message to the reason why no object has `handle`. An existing message is replaced only
    /// if the object is known to have been deleted.
    fn explain_missing_object(&self, call: &mut ListedCall, handle: Handle) {
        if let Some(deleted) = self.interceptor.cluster.deleted_object(handle) {
            let user = deleted.user.as_ref().map_or("a client", UserName::as_str);
            call.message = Some(format!("{user} has deleted the key"));
            call.key = Some(deleted.name);
            return;
        }

        call.message.get_or_insert_with(|| match handle.location() {
            ObjectLocation::Cluster => "the node has no such key".to_owned(),
            ObjectLocation::Node(NodeId(node)) if self.node.has_lost(handle) => format!(
                "the session key was on node {node}, which has lost its session keys in a restart or a fault"
            ),
            ObjectLocation::Node(NodeId(node)) => format!(
                "node {node} has no such session key: the key may have been destroyed explicitly, or when \
                 its session or login ended"
            ),
        });
    }
}

/// Sets the call's message to the reason why the client can't see an object that exists. Does nothing if the
/// client can see the object.
///
/// The message is for the operator. The client must not learn the reason, and gets the same error as for an
/// invalid handle.
fn explain_hidden_object(call: &mut ListedCall, connection: &Connection, object: &StoredObject) {
    if connection.sees(object) {
        return;
    }

    let reason = match call.user {
        None => "nobody is logged in",
        Some(_) => "the user doesn't own the key, and it isn't shared with this user",
    };
    call.message = Some(reason.to_owned());
}

/// Creates a call that has only a function name and a node, for use with struct update syntax. The name comes
/// from a client and is untrusted, so it's truncated.
pub(super) fn blank_call(function: &str, node: Option<NodeId>) -> ListedCall {
    ListedCall::new(function.chars().take(MAX_FUNCTION_CHARS).collect::<String>(), node)
}

/// Returns the name under which the console shows an object: its label, or its ID if the label is empty.
pub(super) fn display_name(object: &StoredObject) -> String {
    let label = object.label(MAX_LABEL_BYTES);
    if label.is_empty()
        && let Some(id) = object.id_name(MAX_ID_BYTES)
    {
        return abbreviate(&id);
    }
    abbreviate(&label)
}
