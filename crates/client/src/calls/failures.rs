//! Reports an application's failed calls to the daemon, which lists them in `strongroom trace errors`.
//!
//! A library calls [`begin_call`] at the start of each call. Whenever a request fails, the client saves the
//! details in a thread-local [`Failure`]. If the call as a whole fails, the library takes those details, adds
//! the function's name and error, and passes them to [`Client::report_failure`].

use std::cell::Cell;
use std::collections::VecDeque;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use strongroom_model::{Error, Function, Handle, MechanismType, NodeId, ReturnCode, Role, UserName};
use strongroom_wire::{FailureReport, Request};

use crate::client::Client;
use crate::nodes::selection::Route;
use crate::send::SendOptions;
use crate::sync::lock;

/// The maximum number of reports that wait for a reachable node. Later reports are dropped, because the first
/// failures of an outage are the most informative.
const MAX_QUEUED_REPORTS: usize = 100;
/// The maximum length of the error message in a report, in characters.
const MAX_MESSAGE_CHARS: usize = 1024;

thread_local! {
    /// The last failure in this thread's current call. `Failure` must not have a destructor, because the
    /// thread may outlive the library that would contain the destructor's code.
    static FAILURE: Cell<Option<Failure>> = const { Cell::new(None) };
}

/// The details of a failed call, apart from its error message.
#[derive(Clone, Copy, Debug)]
pub struct Failure {
    /// The name of the PKCS#11 function or of the `strongroom` command.
    pub function: &'static str,
    /// The return code of the failed request.
    pub code: ReturnCode,
    /// The call's mechanism.
    pub mechanism: Option<MechanismType>,
    /// The call's key. This is the cluster's handle, which may differ from the one that the application sees.
    pub key: Option<Handle>,
    /// If an injected fault hit the call, the fault's line number in the fault plan.
    pub fault: Option<u64>,
    /// The node at which the call failed.
    pub node: Option<NodeId>,
    /// Whether the daemon's statistics already include a failed request of this call. If so, the daemon
    /// doesn't count the report as another failure.
    pub is_counted: bool,
    /// Whether the request contained a password. If so, the report names the user of that password instead of
    /// the user who is logged in.
    pub is_login: bool,
}

/// A client's state for reporting failed calls.
#[derive(Debug, Default)]
pub(crate) struct Reports {
    /// Whether each failed request is reported as a failed call of its own.
    reports_each_request: bool,
    /// The user whose password was in the last failed request that had one. See [`Failure::is_login`].
    failed_login_user: Mutex<Option<(Role, Option<UserName>)>>,
    /// The reports that couldn't be delivered yet, each with the time of its failure.
    queued: Mutex<VecDeque<(Instant, FailureReport)>>,
    /// Whether `queued` may be non-empty. This flag lets successful calls skip the lock.
    has_queued: AtomicBool,
}

/// Clears the failure that an earlier call on this thread may have left. Call this at the start of each call.
#[inline]
pub fn begin_call() {
    FAILURE.set(None);
}

impl Failure {
    /// Creates a failure without details, such as for a call that the library rejected without sending a
    /// request.
    pub const fn new(function: &'static str, code: ReturnCode) -> Self {
        Self {
            function,
            code,
            mechanism: None,
            key: None,
            fault: None,
            node: None,
            is_counted: false,
            is_login: false,
        }
    }

    /// Removes and returns this thread's last failure since [`begin_call`].
    pub fn take() -> Option<Self> {
        FAILURE.take()
    }

    /// Stores this failure as the thread's last one, for [`Self::take`].
    pub(crate) fn save(self) {
        FAILURE.set(Some(self));
    }
}

impl Client {
    /// Makes the client report each failed request as a failed call. This is for the `strongroom` command,
    /// which sends requests directly instead of making PKCS#11 calls.
    #[must_use]
    pub fn reporting_failed_requests(mut self) -> Self {
        self.reports.reports_each_request = true;
        self
    }

    /// Reports a failed call to the daemon. An error that correct applications get routinely is reported only
    /// if it was injected.
    ///
    /// If no node is reachable right now, the report is queued and sent after the next successful request.
    #[cold]
    pub fn report_failure(&self, failure: Failure, error: &Error) {
        let has_reason = !error.message.is_empty();
        if failure.fault.is_none() && error.code.is_expected(has_reason) {
            return;
        }

        let user = if failure.is_login {
            lock(&self.reports.failed_login_user).clone()
        } else {
            self.state.read().login.as_ref().map(|login| (login.role, login.user.clone()))
        };
        let report = FailureReport {
            function: failure.function.to_owned(),
            error: Error::new(error.code, error.message.chars().take(MAX_MESSAGE_CHARS).collect::<String>()),
            mechanism: failure.mechanism,
            key: failure.key,
            user,
            node: failure.node,
            is_counted: failure.is_counted,
            fault: failure.fault,
            program: strongroom_os::application::name(),
            process: std::process::id(),
            age_ms: 0,
        };

        // Send the older reports first, so that the daemon receives the failures in order.
        self.send_queued_reports();
        if !self.try_send_report(report.clone()) {
            let mut queued = lock(&self.reports.queued);
            if queued.len() < MAX_QUEUED_REPORTS {
                queued.push_back((Instant::now(), report));
            }
            self.reports.has_queued.store(true, Ordering::Relaxed);
        }
    }

    /// Saves a failed request as the thread's last failure, and reports it at once if the client reports each
    /// request. `node` is the node that rejected the request or lost its response.
    #[cold]
    pub(crate) fn record_failed_request(&self, request: &Request, node: Option<NodeId>, error: &Error) {
        // Callers ignore the errors of these cleanup and renewal requests, so they never cause a failed call.
        if matches!(
            request,
            Request::Logout | Request::Renew | Request::CloseSession | Request::Abandon { .. }
        ) {
            return;
        }

        let subject = request.subject();
        let login = match request {
            Request::Login(login) | Request::LoginWithKey { login, .. } | Request::SetPin { login, .. } => {
                Some(login)
            }
            _ => None,
        };
        if let Some(login) = login {
            *lock(&self.reports.failed_login_user) = Some((login.role, login.user.clone()));
        }

        // The daemon counts failed requests itself, except for a failed lookup of a key: only the library
        // knows which function needed the key. Mark that failure as uncounted, so that the daemon counts it
        // when the library reports it.
        let is_missing_key =
            matches!(request, Request::Object { .. }) && error.code == ReturnCode::OBJECT_HANDLE_INVALID;
        let failure = Failure {
            mechanism: request.properties().mechanism,
            key: subject.handle,
            node,
            is_counted: node.is_some() && !is_missing_key,
            is_login: login.is_some(),
            ..Failure::new(subject.function, error.code)
        };

        failure.save();
        if self.reports.reports_each_request && failure.is_counted && !subject.is_auxiliary {
            self.report_failure(failure, error);
        }
    }

    /// Sends any queued reports, oldest first.
    #[inline]
    pub(crate) fn send_queued_reports(&self) {
        if self.reports.has_queued.load(Ordering::Relaxed) {
            self.drain_queue();
        }
    }

    /// Sends queued reports until the queue is empty, or until one of them can't be delivered.
    #[cold]
    fn drain_queue(&self) {
        self.reports.has_queued.store(false, Ordering::Relaxed);

        loop {
            let Some((failed_at, report)) = lock(&self.reports.queued).pop_front() else { return };
            let age_ms = u64::try_from(failed_at.elapsed().as_millis()).unwrap_or(u64::MAX);
            if !self.try_send_report(FailureReport { age_ms, ..report.clone() }) {
                lock(&self.reports.queued).push_front((failed_at, report));
                self.reports.has_queued.store(true, Ordering::Relaxed);
                return;
            }
        }
    }

    /// Sends a report. Returns false if the report should be retried later.
    ///
    /// The failed call has already cost the application time, so this avoids nodes that might not respond.
    fn try_send_report(&self, report: FailureReport) -> bool {
        // Before the first connection, send a report only if a local daemon is known to exist, because its
        // status file (the watch page) was found. Otherwise the report could wait for a cluster that doesn't
        // exist. SoftHSM mode (with a `token`) is excluded, because sending could start a daemon.
        let has_known_daemon = self.watch.has_page() && self.config.token.is_none();
        if !self.has_connected.load(Ordering::Acquire) && !has_known_daemon {
            return false;
        }

        // Prefer the node of the failed call. Only the node that owns a session key can name the key or
        // explain its loss.
        let preferred_node = report.node.or_else(|| Route::Of(report.key?).pinned_node());
        // After an injected timeout, the node looks unresponsive but actually responds, so try it anyway.
        let is_injected = report.fault.is_some();
        let request = Request::ReportFailure(Box::new(report));

        if let Some(node) = preferred_node
            && (is_injected || self.is_node_responsive(node))
            && self.deliver_report(&request, Route::Node(node))
        {
            return true;
        }
        self.is_any_node_responsive() && self.deliver_report(&request, Route::Any)
    }

    /// Sends a report on one route. Returns whether the report needs no further attempt.
    fn deliver_report(&self, request: &Request, route: Route) -> bool {
        match self.send(request, SendOptions::probe(route)) {
            Ok(_) => true,
            // An older daemon doesn't support reports, so a retry is pointless. Such a daemon lists the
            // failed requests instead.
            Err(error) => error.code == ReturnCode::FUNCTION_NOT_SUPPORTED,
        }
    }

    /// Returns whether a node is known and hasn't timed out recently.
    fn is_node_responsive(&self, node: NodeId) -> bool {
        let state = self.state.read();
        let mut pools = state.node_pools.iter().filter(|pool| pool.node() == Some(node));
        pools.any(|pool| !pool.is_unresponsive(|| self.now_ms()))
    }

    /// Returns whether at least one node hasn't timed out recently.
    fn is_any_node_responsive(&self) -> bool {
        let state = self.state.read();
        state.node_pools.iter().any(|pool| !pool.is_unresponsive(|| self.now_ms()))
    }
}

/// Returns the name of a PKCS#11 function with the `'static` lifetime that [`Failure`] needs. The result is
/// empty for an unknown name.
pub(super) fn static_function_name(name: &str) -> &'static str {
    Function::named(name).map_or("", Function::name)
}
