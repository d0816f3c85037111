//! Reports an application's failed calls to the daemon, which lists them in `strongroom trace errors`.
//!
//! A library calls [`begin_call`] before each call. The client notes what it knows about each request that
//! fails. If the whole call fails, the library adds its function and its error, and sends the report.

use std::cell::Cell;
use std::collections::VecDeque;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use strongroom_model::{Error, Handle, MechanismType, NodeId, ReturnCode, Role, UserName};
use strongroom_wire::{FailureReport, Request};

use crate::client::Client;
use crate::nodes::selection::Route;
use crate::send::{Patience, SendOptions};
use crate::sync::lock;

/// The most reports that wait for a node. Further ones are dropped, because the first failures of an outage
/// say the most.
const MAX_QUEUED: usize = 100;
/// The most characters of a reason in a report.
const MAX_REASON: usize = 1024;

thread_local! {
    /// The last failure in this thread's current call. The type has no destructor, because the thread may
    /// outlive the library.
    static FAILURE: Cell<Option<Failure>> = const { Cell::new(None) };
}

/// What a library knows about a failed call, apart from the reason.
#[derive(Clone, Copy, Debug)]
pub struct Failure {
    /// The PKCS#11 function, or the command.
    pub function: &'static str,
    /// The return code of the failed request.
    pub code: ReturnCode,
    /// The call's mechanism.
    pub mechanism: Option<MechanismType>,
    /// The cluster's handle of the call's key.
    pub key: Option<Handle>,
    /// The line of the fault that hit the call.
    pub fault: Option<u64>,
    /// The node at which the call failed.
    pub node: Option<NodeId>,
    /// Whether that node has counted a failed request.
    pub is_counted: bool,
    /// Whether the request tried a password. The report then names that user, and not the current one.
    pub is_login: bool,
}

/// The reports of one client.
#[derive(Debug, Default)]
pub(crate) struct Reports {
    /// Whether each request stands for a call of its own.
    of_each_request: bool,
    /// The user of the last login that failed.
    refused_user: Mutex<Option<(Role, Option<UserName>)>>,
    /// The reports that no node has got yet, with the times of their calls.
    queued: Mutex<VecDeque<(Instant, FailureReport)>>,
    /// Whether `queued` may have reports, so that successful calls need no lock.
    has_queued: AtomicBool,
}

/// Forgets the failures of this thread's earlier calls.
#[inline]
pub fn begin_call() {
    FAILURE.set(None);
}

impl Failure {
    /// Returns the failure of a call that the library has refused without a request.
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

    /// Returns the last failed request since [`begin_call`], and forgets it.
    pub fn take() -> Option<Self> {
        FAILURE.take()
    }

    /// Makes this the result of [`Self::take`].
    pub(crate) fn note(self) {
        FAILURE.set(Some(self));
    }
}

impl Client {
    /// Makes the client report each failed request as a failed call. This suits the command, which has no
    /// other calls.
    #[must_use]
    pub fn reporting_failed_requests(mut self) -> Self {
        self.reports.of_each_request = true;
        self
    }

    /// Reports a failed call, unless correct applications expect its error. If no node can be reached at
    /// once, the report follows the next request that gets a response.
    #[cold]
    pub fn report_failure(&self, failure: Failure, error: &Error) {
        if failure.fault.is_none() && error.code.is_expected(!error.message.is_empty()) {
            return;
        }

        let user = if failure.is_login {
            lock(&self.reports.refused_user).clone()
        } else {
            self.state.read().login.as_ref().map(|login| (login.role, login.user.clone()))
        };
        let report = FailureReport {
            function: failure.function.to_owned(),
            error: Error::new(error.code, error.message.chars().take(MAX_REASON).collect::<String>()),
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

        self.send_queued_reports();
        if !self.send_report(report.clone()) {
            let mut queued = lock(&self.reports.queued);
            if queued.len() < MAX_QUEUED {
                queued.push_back((Instant::now(), report));
            }
            self.reports.has_queued.store(true, Ordering::Relaxed);
        }
    }

    /// Notes a request that has failed. `node` is the node that refused the request or lost its response.
    #[cold]
    pub(crate) fn note_failure(&self, request: &Request, node: Option<NodeId>, error: &Error) {
        // The callers of these requests ignore their errors.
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
            *lock(&self.reports.refused_user) = Some((login.role, login.user.clone()));
        }

        // The daemon doesn't count a key that wasn't found, because only the library knows the function that
        // needed the key.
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

        failure.note();
        if self.reports.of_each_request && failure.is_counted && !subject.is_auxiliary {
            self.report_failure(failure, error);
        }
    }

    /// Sends the reports that have waited for a node, the oldest first.
    #[inline]
    pub(crate) fn send_queued_reports(&self) {
        if self.reports.has_queued.load(Ordering::Relaxed) {
            self.drain_queue();
        }
    }

    #[cold]
    fn drain_queue(&self) {
        self.reports.has_queued.store(false, Ordering::Relaxed);

        loop {
            let Some((failed_at, report)) = lock(&self.reports.queued).pop_front() else { return };
            let age_ms = u64::try_from(failed_at.elapsed().as_millis()).unwrap_or(u64::MAX);
            if !self.send_report(FailureReport { age_ms, ..report.clone() }) {
                lock(&self.reports.queued).push_front((failed_at, report));
                self.reports.has_queued.store(true, Ordering::Relaxed);
                return;
            }
        }
    }

    /// Sends a report. Returns false if it should be sent again later.
    ///
    /// The call has already taken its time, so the report must not wait for a node that doesn't respond.
    fn send_report(&self, report: FailureReport) -> bool {
        // A request would start the daemon of a token, or wait for a remote cluster that may not exist.
        let is_local = self.watch.has_page() && self.config.token.is_none();
        if !self.established.load(Ordering::Acquire) && !is_local {
            return false;
        }

        // Only the node of a session key can name the key, or explain its loss.
        let own_node = report.node.or_else(|| Route::Of(report.key?).only());
        // A node that has injected a timeout does respond.
        let is_injected = report.fault.is_some();
        let request = Request::ReportFailure(Box::new(report));
        let send = |route| {
            let options = SendOptions { route, patience: Patience::Probe, ..SendOptions::default() };
            match self.send(&request, options) {
                Ok(_) => true,
                // An older daemon lacks the request, and lists the failed requests instead.
                Err(error) => error.code == ReturnCode::FUNCTION_NOT_SUPPORTED,
            }
        };

        if let Some(node) = own_node
            && (is_injected || self.may_respond(Some(node)))
            && send(Route::Node(node))
        {
            return true;
        }
        self.may_respond(None) && send(Route::Any)
    }

    /// Returns whether a node, or with `None` any node, hasn't timed out lately.
    fn may_respond(&self, node: Option<NodeId>) -> bool {
        let state = self.state.read();
        let mut pools = state.node_pools.iter().filter(|pool| node.is_none() || pool.node() == node);
        pools.any(|pool| !pool.is_silent(|| self.now_ms()))
    }
}
