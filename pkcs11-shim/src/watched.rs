//! Applies fault plans to calls, and records calls.
//!
//! A *fault plan* lists the failures that a daemon injects into an application's calls. While a fault plan or
//! a recording is active, calls are *watched*: the module notifies the daemon before each call, and the
//! daemon responds with any fault that hits the call. A recorded call's result is reported afterward.
//!
//! While calls aren't watched, only `C_Initialize` and failed calls pass through this code.

mod failure_report;

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use strongroom_client::{CallStart, Client, Route, Scope, SendOptions, trace_file};
use strongroom_model::function::{self, Stage};
use strongroom_model::{
    Error, Function, HANDLES_CHANGED, Handle, IDLE_SESSION_ENDED, MechanismType, NEEDS_REINITIALIZATION,
    Result, ReturnCode, UnusualAnswer,
};
use strongroom_wire::{Argument, CallContext, CallNotification, CallQuery, CallRecord};

use crate::abi::{Call, RawMechanism, narrow, widen};
use crate::device::{Target, call_details};
use crate::lost_sessions::{self, LossCause};
use crate::module::Module;
use crate::session::Session;
use crate::slot::Slot;
use crate::sync::lock;
use crate::{login, objects, operations, state};

/// The session number in a request that belongs to no session.
const NO_SESSION: u64 = 0;

thread_local! {
    /// The unusual but valid result that a fault plan demands from this thread's current call.
    static DEMANDED_RESULT: Cell<Option<UnusualAnswer>> = const { Cell::new(None) };
}

/// A call that a fault plan may affect, or that a daemon or a trace file records.
pub(crate) struct WatchedCall<'a> {
    call: &'a Call<'a>,
    slot: Option<Arc<Slot>>,
    session: Option<Arc<Session>>,
    mechanism: Option<MechanismType>,
    /// The cluster's handle of the call's key, as sent in the notification.
    key: Option<Handle>,
    /// The clients of the clusters that the call concerns, each with its daemon's response to the
    /// notification.
    clusters: Vec<(Arc<Client>, CallContext)>,
    is_recorded: bool,
    /// Whether a fault plan has simulated a restart of the HSM, which closes the process's sessions.
    has_restarted: bool,
    /// Whether a forked child is using its parent's initialization or session, which PKCS#11 doesn't
    /// guarantee to work.
    is_inherited: bool,
    start: CallStart,
}

impl<'a> WatchedCall<'a> {
    pub(crate) fn new(call: &'a Call<'a>) -> Self {
        Self {
            call,
            slot: None,
            session: None,
            mechanism: None,
            key: None,
            clusters: Vec::new(),
            is_recorded: trace_file::is_on(),
            has_restarted: false,
            is_inherited: false,
            start: CallStart::now(),
        }
    }

    /// Notifies the daemon of the call's slot, or all daemons if the call has no slot. Applies any fault that
    /// hits the call.
    ///
    /// # Errors
    ///
    /// The error that a fault plan injects into the call.
    pub(crate) fn notify(&mut self) -> Result<()> {
        let Ok(module) = state::module() else { return Ok(()) };
        self.resolve_session_and_slot(&module);
        self.is_inherited =
            module.is_inherited() || self.session.as_ref().is_some_and(|session| session.is_inherited);

        let Some(query) = self.choose_query() else { return Ok(()) };
        let result = match self.slot.clone() {
            Some(slot) => self.notify_daemons(&[slot], Scope::Cluster, query),
            None => self.notify_daemons(module.slots(), Scope::Module, query),
        };

        let error = result.as_ref().err();
        self.apply_fault_effects(&module, error)?;
        // `CKR_BUFFER_TOO_SMALL` doesn't end an operation, so it needs no cleanup.
        if error.is_some_and(|error| error.code != ReturnCode::BUFFER_TOO_SMALL) {
            // The cleanup's error is ignored. It occurs if there is nothing to clean up, and the application
            // must see the injected error anyway.
            let _ = self.clean_up_after_fault(&module);
        }
        result
    }

    /// Returns what to request from the daemon about the call, or `None` if no notification is needed.
    ///
    /// A *verdict* counts the call, and decides whether a fault hits it. The *context* is only the call's
    /// details for a recording, so no fault fires.
    fn choose_query(&self) -> Option<CallQuery> {
        let function = self.call.function();
        let can_have_fault =
            self.slot.is_some() || (function.scope() == function::Scope::Module && !function.is_local());
        // Only a call that can have a fault needs the daemon's decision on one. A query for the output's
        // length can't: fault plans count it and the call that follows as one call.
        if !can_have_fault || self.call.is_length_query() {
            return Some(CallQuery::Context);
        }

        let Some(session) = &self.session else { return Some(CallQuery::Verdict) };
        if try_skip_notification(session, function) {
            return None;
        }

        let idle_time = lock(&session.last_call).elapsed();
        Some(CallQuery::VerdictAfterIdle(u64::try_from(idle_time.as_millis()).unwrap_or(u64::MAX)))
    }

    /// Closes the sessions and invalidates the object handles that the call's fault affects.
    fn apply_fault_effects(&self, module: &Module, error: Option<&Error>) -> Result<()> {
        let Some(slot) = &self.slot else { return Ok(()) };
        if self.has_restarted {
            lost_sessions::close_all(module, slot, LossCause::Restart);
        }

        let Some(error) = error else { return Ok(()) };
        if self.session.is_some() && error.code == ReturnCode::DEVICE_REMOVED {
            lost_sessions::close_all(module, slot, LossCause::Removal);
        } else if let Some(session) = &self.session
            && error.message == IDLE_SESSION_ENDED
        {
            slot.lost_sessions.record(session.handle(), LossCause::Idle);
            // Closing fails only if another thread has already closed the session.
            let _ = module.close_session(narrow(session.handle())?);
        } else if error.message == NEEDS_REINITIALIZATION || error.message == HANDLES_CHANGED {
            // The application's handles of token objects include an offset. Changing it invalidates them all.
            slot.rotation.randomize();
        }
        Ok(())
    }

    /// Ends the search, operation, login or session that the call would also end during a real outage.
    ///
    /// An injected error skips the function's body. Without this cleanup, a search or session would outlive
    /// the call that closes it. The fault would then break applications that survive a real outage.
    fn clean_up_after_fault(&self, module: &Module) -> Result<()> {
        let call = self.call;
        if call.function() == Function::C_CloseAllSessions
            && let Some(slot) = call.slot()
        {
            return module.close_all_sessions(slot);
        }

        let Some(handle) = call.session() else { return Ok(()) };
        let session = module.session(handle)?;
        match call.function() {
            Function::C_FindObjectsFinal => objects::find_final(&session),
            Function::C_SessionCancel => operations::cancel(&session, call.flags()),
            Function::C_Logout => login::logout(&session),
            Function::C_CloseSession => module.close_session(handle),
            _ => {
                operations::end_after_failure(&session, call);
                Ok(())
            }
        }
    }

    /// Looks up the call's session and slot, and stores them. An invalid handle or ID leaves the field
    /// `None`.
    fn resolve_session_and_slot(&mut self, module: &Module) {
        self.session = self.call.session().and_then(|handle| module.session(handle).ok());
        self.slot = match &self.session {
            Some(session) => Some(session.slot().clone()),
            None => self.call.slot().and_then(|id| module.slot(id).ok().cloned()),
        };
    }

    /// Notifies the daemons of all slots that `C_Initialize` has been called. `module` is passed in, because
    /// [`state::module`] doesn't return it until the call has succeeded.
    ///
    /// # Errors
    ///
    /// The error that a fault plan injects into the call.
    pub(crate) fn notify_initialization(&mut self, module: &Module) -> Result<()> {
        self.notify_daemons(module.slots(), Scope::Module, CallQuery::Verdict)
    }

    /// Fetches the details for recording a `C_Initialize` that has failed before it notified the daemons,
    /// typically because the module is already initialized. Fault plans don't count such a call.
    pub(crate) fn prepare_failed_initialization(&mut self) {
        if self.clusters.is_empty()
            && let Ok(module) = state::module()
        {
            // `CallQuery::Context` never triggers a fault, so there is no error to return.
            let _ = self.notify_daemons(module.slots(), Scope::Module, CallQuery::Context);
        }
    }

    /// Notifies the daemons of `slots` in order, until one of them makes the call fail. Skips a daemon
    /// without a fault plan, unless the call is recorded.
    fn notify_daemons(&mut self, slots: &[Arc<Slot>], scope: Scope, query: CallQuery) -> Result<()> {
        let clients = slots.iter().filter_map(|slot| slot.existing_client());
        self.clusters = clients.map(|client| (client.clone(), CallContext::default())).collect();
        self.is_recorded =
            trace_file::is_on() || self.clusters.iter().any(|(client, _)| client.wants_records());
        if self.is_recorded {
            call_details::start();
        } else if !self.clusters.iter().any(|(client, _)| self.must_notify(client, query)) {
            return Ok(());
        }

        let (mechanism, key) = self.mechanism_and_key();
        self.mechanism = mechanism;
        let notification = self.build_notification(key, query);
        self.key = notification.key;

        let session = self.session.as_ref().map_or(NO_SESSION, |session| session.handle());
        let options = SendOptions { route: Route::of_all(key.as_slice()), session, ..SendOptions::default() };
        for index in 0..self.clusters.len() {
            if self.must_notify(&self.clusters[index].0, query) {
                self.notify_daemon(index, &notification, scope, options)?;
            }
        }
        Ok(())
    }

    /// Returns whether `query` must be sent to the daemon behind `client`.
    fn must_notify(&self, client: &Client, query: CallQuery) -> bool {
        if query != CallQuery::Context {
            return trace_file::is_on() || client.wants_records() || client.has_plan();
        }

        // A fault plan can add slots. A `C_GetSlotList` that only counts the slots must include them too.
        let may_add_slots = self.call.function() == Function::C_GetSlotList && client.has_plan();
        // Skip a daemon that this process hasn't reached yet. It has assigned no process or session numbers,
        // so it has no context to report.
        (self.is_recorded || may_add_slots) && client.cluster().is_some()
    }

    /// Builds the notification for the call, and translates `key` to the handle that the cluster uses.
    fn build_notification(&self, key: Option<Handle>, mut query: CallQuery) -> CallNotification {
        let mut cluster_key = None;
        if let Some(session) = &self.session
            && let Some(key) = key
        {
            if query == CallQuery::Context {
                cluster_key = session.slot().cluster_handle_if_known(key);
            } else if let Ok(key) = session.slot().cluster_handle(key) {
                cluster_key = Some(key);
            } else {
                // The handle is invalid. `CallQuery::Context` never triggers a fault, so the function's body
                // runs and reports that error.
                query = CallQuery::Context;
            }
        }

        let function = self.call.function().name().to_owned();
        CallNotification { function, mechanism: self.mechanism, key: cluster_key, question: query }
    }

    /// Sends the notification to the daemon of `self.clusters[index]`, and stores its response.
    fn notify_daemon(
        &mut self,
        index: usize,
        notification: &CallNotification,
        scope: Scope,
        options: SendOptions<'_>,
    ) -> Result<()> {
        let (client, context) = &mut self.clusters[index];
        let response = client.notify_call(notification, scope, options);

        *context = response.context;
        if notification.question.asks_for_verdict()
            && let Some(session) = &self.session
        {
            session.had_fault.store(context.fault.is_some(), Ordering::Relaxed);
        }
        self.has_restarted |= response.has_restarted;
        // A fault plan can demand an unusual result, such as one object per `C_FindObjects`. If several
        // daemons do so, the first one wins.
        DEMANDED_RESULT.set(DEMANDED_RESULT.get().or(response.answer));

        response.failure.map_or(Ok(()), Err)
    }

    /// Reports the finished call to the trace file and to the daemons that record calls.
    pub(crate) fn end(self, result: ReturnCode) {
        DEMANDED_RESULT.set(None);
        if let Some(session) = &self.session
            && !self.call.is_length_query()
        {
            *lock(&session.last_call) = Instant::now();
        }
        if !self.is_recorded {
            return;
        }

        let record = self.build_record(result);
        if trace_file::is_on() {
            trace_file::write(&record);
        }
        for (client, context) in self.clusters.into_iter().filter(|(client, _)| client.wants_records()) {
            client.record(CallRecord { context, ..record.clone() });
        }
    }

    fn build_record(&self, result: ReturnCode) -> CallRecord {
        let function = self.call.function();
        let mut arguments = self.call.recorded_arguments();
        let mut handles = Vec::new();
        if result == ReturnCode::OK {
            if function.stage() == Stage::Final
                && let Some(len) = self.call.returned_len()
            {
                arguments.push(("returned_len".to_owned(), Argument::Number(len)));
            }
            if let Some(count) = self.call.returned_count() {
                arguments.push(("returned_count".to_owned(), Argument::Number(widen(count))));
            }
            handles = self.call.returned_handles();
        }

        let mut record = CallRecord {
            arguments,
            mechanism: self.mechanism,
            context: self.most_relevant_response().cloned().unwrap_or_default(),
            ..self.start.record(function.name(), result)
        };
        if self.is_inherited {
            record.note_inherited();
        }

        let target = self.slot.as_deref().map(|slot| Target { slot, session: self.session.as_deref() });
        call_details::complete_record(record.with_handles(&handles), self.call, target)
    }

    /// Chooses the daemon's response that goes into the trace file. Among several clusters, it prefers the
    /// cluster whose fault hit the call, then a cluster with a fault plan, then the first that has responded.
    fn most_relevant_response(&self) -> Option<&CallContext> {
        let responses = self.clusters.iter().map(|(_, context)| context);
        responses.min_by_key(|context| {
            // `false` sorts before `true`, so a context that has a value wins over one that doesn't.
            (context.fault.is_none(), context.plan.is_none(), context.process.is_none())
        })
    }

    /// Returns the mechanism and the key of the operation that the call continues, or else those in the
    /// call's arguments.
    fn mechanism_and_key(&self) -> (Option<MechanismType>, Option<Handle>) {
        let key_argument = self.call.object().map(|handle| match &self.session {
            Some(session) => session.slot().resolve_handle(handle),
            None => Handle(widen(handle)),
        });

        // Another thread may be in a call on the same session. Rather than wait for its lock, fall back to
        // the call's arguments.
        if let Some(session) = &self.session
            && let Some(init) = self.call.function().continues().first()
            && let Ok(operations) = session.operations.try_lock()
            && let Some(operation) = operations.started_by(*init)
        {
            return (Some(operation.mechanism), operation.key.or(key_argument));
        }
        (self.call.mechanism().map(RawMechanism::kind), key_argument)
    }
}

/// Returns whether a fault plan demands this unusual result from the thread's current call.
pub(crate) fn fault_plan_demands(answer: UnusualAnswer) -> bool {
    DEMANDED_RESULT.get() == Some(answer)
}

/// Returns true if the call can run without a notification: no fault plan or recording concerns the function,
/// and the node holds no unused fault from the session's previous call.
fn try_skip_notification(session: &Session, function: Function) -> bool {
    !session.had_fault.load(Ordering::Relaxed)
        && session.slot().existing_client().is_some_and(|client| client.skip_notification(function))
}
