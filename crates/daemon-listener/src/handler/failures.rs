//! Lists the failed calls that clients report, and explains why a call has failed.

use std::time::{Duration, Instant};

use strongroom_model::{Error, Handle, NodeId, ObjectLocation, UserName};
use strongroom_monitor::{ListedCall, Moment, short, short_reason};
use strongroom_node::{Connection, StoredObject};
use strongroom_wire::{FailureReport, REPORTS_FAILURES};

use super::Conversation;

/// More bytes of a label than a list shows.
const LABEL_BYTES: usize = 1024;
/// The longest ID that names a key, in bytes.
pub(super) const MAX_ID_BYTES: usize = 256;
/// The most characters of a function's name.
const MAX_FUNCTION: usize = 40;
/// The greatest age of a report. The timeline keeps no older calls.
const MAX_AGE: Duration = Duration::from_secs(3600);

impl Conversation<'_> {
    /// Adds a client's report to the list of failed calls. If no node has counted a failed request for the
    /// call, this also counts the call and adds it to the console's list.
    pub(super) fn list_report(&self, connection: &Connection, report: FailureReport) {
        let age = Duration::from_millis(report.age_ms);
        if age > MAX_AGE {
            return;
        }

        let user = match report.user {
            Some((role, name)) => name.or_else(|| connection.default_user(role)),
            None if self.protocol < REPORTS_FAILURES => connection.user(),
            None => None,
        };
        let call = ListedCall {
            handle: report.key,
            mechanism: report.mechanism,
            fault: report.fault.and_then(|line| usize::try_from(line).ok()),
            user: user.map(|user| user.as_str().to_owned()),
            program: report.program.as_deref().map(short),
            process: Some(report.process),
            ..named(&report.function, report.node)
        };
        let call = self.explained(connection, call, Some(&report.error));

        let timeline = &self.interceptor.cluster.timeline;
        let now = Instant::now();
        if !report.is_counted {
            timeline.add(call.clone(), Moment::of(now), None);
        }
        timeline.add_failed(call, Moment::of(now.checked_sub(age).unwrap_or(now)));
    }

    /// Adds the key's name and the error to a call. Its operator also learns why a handle is invalid, which
    /// clients mustn't.
    pub(super) fn explained(
        &self,
        connection: &Connection,
        mut call: ListedCall,
        error: Option<&Error>,
    ) -> ListedCall {
        let object = call.handle.and_then(|handle| connection.named_object(handle));
        call.key = call.key.or_else(|| object.as_deref().map(name_of));

        let Some(error) = error else { return call };
        call.result = error.code;
        call.message = Some(short_reason(&error.message)).filter(|message| !message.is_empty());

        let is_injected = call.fault.is_some() && call.message.is_some();
        let Some(handle) = call.handle.filter(|_| error.is_missing_object() && !is_injected) else {
            return call;
        };

        match (object, self.interceptor.cluster.destroyed(handle)) {
            (Some(object), _) if connection.sees(&object) => {}
            (Some(_), _) if call.user.is_none() => call.message = Some("nobody is logged in".to_owned()),
            (Some(_), _) => {
                call.message =
                    Some("the user doesn't own the key, and it isn't shared with this user".to_owned());
            }
            (None, Some((name, user))) => {
                let user = user.as_ref().map_or("a client", UserName::as_str);
                call.key = Some(name);
                call.message = Some(format!("{user} has deleted the key"));
            }
            (None, None) => _ = call.message.get_or_insert_with(|| self.why_missing(handle)),
        }
        call
    }

    /// Explains the handle of an object that doesn't exist, as far as this node knows.
    fn why_missing(&self, handle: Handle) -> String {
        match handle.location() {
            ObjectLocation::Cluster => "the node has no such key".to_owned(),
            ObjectLocation::Node(NodeId(node)) if self.node.has_lost(handle) => format!(
                "the session key was on node {node}, which has lost its session keys in a restart or a fault"
            ),
            ObjectLocation::Node(NodeId(node)) => format!(
                "node {node} has no such session key: it may have been destroyed, or have ended with its \
                 session or login"
            ),
        }
    }
}

/// Returns a call whose function a client has named.
pub(super) fn named(function: &str, node: Option<NodeId>) -> ListedCall {
    ListedCall::of(function.chars().take(MAX_FUNCTION).collect::<String>(), node)
}

/// Returns an object's label, or its ID if it has no label.
pub(super) fn name_of(object: &StoredObject) -> String {
    let label = object.label(LABEL_BYTES);
    if label.is_empty()
        && let Some(id) = object.id_name(MAX_ID_BYTES)
    {
        return short(&id);
    }
    short(&label)
}
