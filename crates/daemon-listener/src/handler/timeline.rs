//! Records completed requests in the node's statistics and in the cluster's timeline, which is the history of
//! calls that the web console shows.
//!
//! While the console or the metrics server is running, every request is timed and recorded. Otherwise, only
//! calls that fail or have a warning reach the timeline.

use std::time::{Duration, Instant};

use strongroom_model::{Error, Handle, Library, MechanismType, ReturnCode, Role, UserName};
use strongroom_monitor::{ListedCall, Moment};
use strongroom_node::Connection;
use strongroom_node::audit::is_failed_login;
use strongroom_wire::{
    Attach, Envelope, REPORTS_FAILURES as FIRST_PROTOCOL_WITH_REPORTS, Readiness, Reply, Request, Response,
    Work,
};

use super::ConnectionHandler;
use super::failures::display_name;

const AMBIGUOUS_SEARCH_WARNING: &str = "some objects were omitted, because several users have objects with \
    this label or ID: log in before the search";

/// The properties of a request that the timeline needs. They are copied before the request is executed,
/// because the node consumes the request.
#[derive(Clone, Debug)]
pub(super) struct RequestSummary {
    function: &'static str,
    handle: Option<Handle>,
    mechanism: Option<MechanismType>,
    /// The kind of operation under which the statistics count the request.
    work: Work,
    /// Whether the request only prepares or continues a call. The timeline omits such a request if it
    /// succeeds without a fault.
    is_auxiliary: bool,
    /// Whether the PKCS#11 module sent the request to look up the key for another function.
    is_lookup: bool,
    /// Whether the request is a search without a login, for a label or ID that objects of several users have.
    /// The node omits objects from the result of such a search, so the timeline shows a warning.
    is_ambiguous_search: bool,
    /// The user whom the request logs in or out.
    login: Option<LoginUser>,
    /// The name of the object that the request deletes, which can't be looked up afterward.
    deleted_name: Option<String>,
    /// When the call started, or `None` if the daemon isn't timing it.
    started: Option<Instant>,
    /// The line number, in the fault plan, of the fault that fired on the call.
    pub(super) fault_line: Option<usize>,
}

#[derive(Clone, Debug)]
enum LoginUser {
    Named(UserName),
    /// The default user of a role, for a login without a user name.
    Default(Role),
}

/// A request that has been executed or rejected, and is ready to be recorded.
#[derive(Debug)]
pub(super) struct CompletedCall {
    work: Work,
    code: ReturnCode,
    started: Option<Instant>,
    /// The entry for the timeline, or `None` if the request counts only in the statistics.
    entry: Option<ListedCall>,
}

impl RequestSummary {
    pub(super) fn new(connection: &Connection, envelope: &Envelope, started: Option<Instant>) -> Self {
        let request = &envelope.request;
        let subject = request.subject();
        let properties = request.properties();
        let mut summary = Self {
            function: subject.function,
            handle: subject.handle,
            mechanism: properties.mechanism,
            work: properties.work,
            is_auxiliary: subject.is_auxiliary,
            is_lookup: false,
            is_ambiguous_search: false,
            login: subject.login.cloned().map(LoginUser::Named),
            deleted_name: None,
            started,
            fault_line: None,
        };

        match request {
            Request::Find { template, .. } => {
                summary.is_ambiguous_search =
                    !will_be_logged_in(connection, envelope) && connection.is_ambiguous_search(template);
            }
            Request::Login(login) if summary.login.is_none() => {
                summary.login = Some(LoginUser::Default(login.role));
            }
            Request::Logout => summary.login = connection.user().map(LoginUser::Named),
            Request::Destroy { handle } => {
                summary.deleted_name = connection.named_object(*handle).map(|object| display_name(&object));
            }
            Request::Object { .. } => {
                // Only the optional `extras` name the client's library. Without them, it's the PKCS#11
                // module.
                summary.is_lookup =
                    envelope.extras.as_ref().is_none_or(|extras| extras.library == Library::Pkcs11);
            }
            _ => {}
        }
        summary
    }
}

impl ConnectionHandler<'_> {
    /// Records the deletions, failovers and failed logins that a node's reply reveals, and returns the
    /// completed call. Returns `None` for an ordinary success while the daemon isn't timing requests.
    pub(super) fn observe_reply(
        &self,
        connection: &Connection,
        mut summary: RequestSummary,
        reply: &Reply,
    ) -> Option<CompletedCall> {
        let cluster = &self.interceptor.cluster;
        if let Some(name) = &summary.deleted_name
            && let Some(handle) = summary.handle
            && reply.result.is_ok()
        {
            cluster.record_deletion(handle, name.clone(), connection.user());
        }

        if summary.started.is_none() && reply.result.is_ok() && !summary.is_ambiguous_search {
            return None;
        }

        let error = reply.result.as_ref().err();
        match reply.readiness {
            Readiness::Disconnected => self.record_lost_node(),
            // A busy node hasn't served the client, but the client hasn't lost that node either.
            Readiness::Busy => {}
            _ => {
                cluster.record_served(self.instance, self.node.id());
                if let Some(Error { code, .. }) = error
                    && self.is_reported_by_module(&summary, *code)
                {
                    let RequestSummary { work, started, .. } = summary;
                    return Some(CompletedCall { work, code: *code, started, entry: None });
                }
            }
        }

        // A request that names no object is listed with the last object in its response, such as a new key.
        let returned = reply.result.as_ref().ok().and_then(|response| Response::objects(response).last());
        summary.handle = summary.handle.or(returned.map(|object| object.handle));
        let call = self.complete_call(connection, summary, error);

        if call.work == Work::Password && is_failed_login(call.code) {
            let user = call.entry.as_ref().and_then(|entry| entry.user.as_deref());
            cluster.clients.record_failed_login(&cluster.name, self.peer, user.unwrap_or("an unnamed user"));
        }
        Some(call)
    }

    /// Returns whether a failed request is a key lookup that the timeline should omit.
    ///
    /// The module reports such a failure itself, with the function that needed the key and the code that the
    /// application gets. Only an older module that connects over TCP can't send that report.
    fn is_reported_by_module(&self, summary: &RequestSummary, code: ReturnCode) -> bool {
        let is_failed_lookup = summary.is_lookup && code == ReturnCode::OBJECT_HANDLE_INVALID;
        is_failed_lookup && (self.protocol >= FIRST_PROTOCOL_WITH_REPORTS || !self.channel.is_remote())
    }

    /// Combines the summary of a request with the request's error, if it had one.
    pub(super) fn complete_call(
        &self,
        connection: &Connection,
        summary: RequestSummary,
        error: Option<&Error>,
    ) -> CompletedCall {
        let RequestSummary { work, started, .. } = summary;
        let code = error.map_or(ReturnCode::OK, |error| error.code);
        if summary.is_auxiliary && error.is_none() && summary.fault_line.is_none() {
            return CompletedCall { work, code, started, entry: None };
        }

        let user = match summary.login {
            Some(LoginUser::Named(name)) => Some(name),
            Some(LoginUser::Default(role)) => connection.default_user(role),
            None => connection.user(),
        };
        let mut entry = ListedCall {
            handle: summary.handle,
            mechanism: summary.mechanism,
            fault: summary.fault_line,
            user: user.map(|user| user.as_str().to_owned()),
            key: summary.deleted_name,
            ..ListedCall::new(summary.function, Some(self.node.id()))
        };
        if summary.is_ambiguous_search {
            entry.message = Some(AMBIGUOUS_SEARCH_WARNING.to_owned());
        }

        CompletedCall { work, code, started, entry: Some(self.add_details(connection, entry, error)) }
    }

    /// Adds a call to the statistics if it was timed, and to the timeline if it has an entry.
    pub(super) fn record_call(&self, call: CompletedCall) {
        let now = Instant::now();
        let duration = call.started.map(|started| now.saturating_duration_since(started));

        if let Some(duration) = duration {
            self.interceptor.statistics.count(call.work, call.code, duration);
        }
        if let Some(entry) = call.entry {
            self.add_to_timeline(entry, now, duration);
        }
    }

    /// Adds a timeline entry for a call that failed before it could send a request.
    pub(super) fn add_failure_to_timeline(
        &self,
        connection: &Connection,
        call: ListedCall,
        error: &Error,
        duration: Option<Duration>,
    ) {
        let user = connection.user().map(|user| user.as_str().to_owned());
        let call = self.add_details(connection, ListedCall { user, ..call }, Some(error));
        self.add_to_timeline(call, Instant::now(), duration);
    }

    /// Records that the client can no longer use this node, or that a fault has broken its connection. If
    /// another node then serves the client, the console shows a failover.
    pub(super) fn record_lost_node(&self) {
        if self.shared.is_measured() {
            self.interceptor.cluster.record_lost_node(self.instance, self.node.id());
        }
    }

    fn add_to_timeline(&self, mut call: ListedCall, now: Instant, duration: Option<Duration>) {
        let timeline = &self.interceptor.cluster.timeline;
        if call.needs_attention() {
            call.process = self.peer.process();
            call.program = Some(self.peer.program().to_owned()).filter(|name| !name.is_empty());

            // Current clients report their failed calls themselves. The node adds what no client reports: the
            // errors of older clients, and warnings about successful calls.
            if self.protocol < FIRST_PROTOCOL_WITH_REPORTS || !call.is_error() {
                timeline.add_failed(call.clone(), Moment::from_instant(now));
            }
        }

        if call.needs_attention() || self.shared.is_measured() {
            timeline.add(call, Moment::from_instant(now), duration);
        }
    }
}

/// Returns whether the node will execute a request for a logged-in user. The request's envelope can change
/// the connection's login before the request runs.
fn will_be_logged_in(connection: &Connection, envelope: &Envelope) -> bool {
    match envelope.attach {
        Some(Attach::Ticket(_)) => true,
        Some(Attach::Nobody) => false,
        None => connection.is_authenticated(),
    }
}
