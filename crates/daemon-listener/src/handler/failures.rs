//! Adds the failed calls that clients report to the timeline, and explains each failure for the operator.

use std::time::{Duration, Instant};

use strongroom_model::{Error, Handle, NodeId, ObjectLocation, UserName};
use strongroom_monitor::{ListedCall, Moment};
use strongroom_node::{Connection, StoredObject};
use strongroom_text::{abbreviate, abbreviate_to};
use strongroom_wire::{FailureReport, REPORTS_FAILURES};

use super::ConnectionHandler;

/// The maximum number of bytes that are read from a key's label. The console shows fewer than that.
const MAX_LABEL_BYTES: usize = 1024;
/// The maximum length of a `CKA_ID` that is used as the name of a key, in bytes.
pub(super) const MAX_ID_BYTES: usize = 256;
/// The maximum length of a function name that a client supplies, in characters.
const MAX_FUNCTION_CHARS: usize = 40;
/// The maximum length of the reason for a failed call, in characters. A reason may quote a user-supplied
/// string. Reasons get more space than other strings, because their last part tells the user what to do.
const MAX_REASON_CHARS: usize = 400;
/// The maximum age of a failure report. Older reports are ignored, because the timeline covers only an hour.
const MAX_REPORT_AGE: Duration = Duration::from_secs(3600);

impl ConnectionHandler<'_> {
    /// Adds a client's failure report to the list of failed calls.
    ///
    /// If no node has counted a failed request for the call, the call is also added to the console's list of
    /// calls and to its totals.
    pub(super) fn record_failure_report(&self, connection: &Connection, report: FailureReport) {
        let age = Duration::from_millis(report.age_ms);
        if age > MAX_REPORT_AGE {
            return;
        }

        let user = match report.user {
            Some((role, name)) => name.or_else(|| connection.default_user(role)),
            // The reports of older clients never name the user.
            None if self.protocol < REPORTS_FAILURES => connection.user(),
            None => None,
        };
        let call = ListedCall {
            handle: report.key,
            mechanism: report.mechanism,
            fault: report.fault.and_then(|line| usize::try_from(line).ok()),
            user: user.map(|user| user.as_str().to_owned()),
            program: report.program.as_deref().map(abbreviate),
            process: Some(report.process),
            ..reported_call(&report.function, report.node)
        };
        let call = self.add_details(connection, call, Some(&report.error));

        let timeline = &self.interceptor.cluster.timeline;
        let now = Instant::now();
        if !report.is_counted {
            timeline.add(call.clone(), Moment::from_instant(now), None);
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

    /// Explains to the operator why the object that a call names doesn't exist.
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
                "node {node} has no such session key: it may have been destroyed, or have ended with its \
                 session or login"
            ),
        });
    }
}

/// Explains to the operator why a client can't see an object that exists.
///
/// The client itself must not learn the reason: it gets the same error as for an invalid handle.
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

/// Creates a timeline entry for a function name that came from a client. The name is untrusted, so its length
/// is limited.
pub(super) fn reported_call(function: &str, node: Option<NodeId>) -> ListedCall {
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
