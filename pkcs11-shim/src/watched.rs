//! Announces calls for a fault plan or a recording, and reports them to whoever records them. Only `C_Initialize` and failed calls come here
//! otherwise.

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
use strongroom_wire::{AnnouncedCall, Argument, CallFacts, CallQuery, CallRecord};

use crate::abi::{Call, RawMechanism, narrow, widen};
use crate::device::{Target, call_details};
use crate::lost_sessions::{self, LossCause};
use crate::module::Module;
use crate::session::Session;
use crate::slot::Slot;
use crate::sync::lock;
use crate::{login, objects, operations, state};

thread_local! {
    /// The answer that a fault plan wants for this thread's present call.
    static ANSWER: Cell<Option<UnusualAnswer>> = const { Cell::new(None) };
}

/// A call that a daemon or the user wants to know about.
pub(crate) struct WatchedCall<'a> {
    call: &'a Call<'a>,
    slot: Option<Arc<Slot>>,
    session: Option<Arc<Session>>,
    mechanism: Option<MechanismType>,
    /// The cluster's handle of the key, if the call was announced.
    key: Option<Handle>,
    /// The clusters that the call concerns, each with what its daemon said about it.
    clusters: Vec<(Arc<Client>, CallFacts)>,
    is_recorded: bool,
    /// Whether a fault plan has ended the sessions of the process.
    has_restarted: bool,
    /// Whether a forked child uses its parent's initialization or session, which PKCS#11 doesn't promise.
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

    /// Announces the call to the daemon of its slot or session, or to all if it has none.
    ///
    /// # Errors
    ///
    /// The error that the function must return.
    pub(crate) fn notify(&mut self) -> Result<()> {
        let Ok(module) = state::module() else { return Ok(()) };
        self.find_session_and_slot(&module);
        self.is_inherited =
            module.is_inherited() || self.session.as_ref().is_some_and(|session| session.is_inherited);

        // A query for a length is no call of its own for a fault plan.
        let function = self.call.function();
        let can_fail =
            self.slot.is_some() || (function.scope() == function::Scope::Module && !function.is_local());
        let question = match &self.session {
            _ if !can_fail || self.call.is_length_query() => CallQuery::Facts,
            Some(session) if skip_announcement(session, function) => return Ok(()),
            Some(session) => {
                let idle = lock(&session.last_call).elapsed();
                CallQuery::VerdictAfterIdle(u64::try_from(idle.as_millis()).unwrap_or(u64::MAX))
            }
            None => CallQuery::Verdict,
        };
        let result = match self.slot.clone() {
            Some(slot) => self.announce_to(&[slot], Scope::Cluster, question),
            None => self.announce_to(module.slots(), Scope::Module, question),
        };

        let error = result.as_ref().err();
        self.apply_losses(&module, error)?;
        if error.is_some_and(|error| error.code != ReturnCode::BUFFER_TOO_SMALL) {
            // There may be nothing to end.
            let _ = self.end_after_failure(&module);
        }
        result
    }

    /// Ends the sessions and invalidates the handles that a fault has taken away.
    fn apply_losses(&self, module: &Module, error: Option<&Error>) -> Result<()> {
        let Some(slot) = &self.slot else { return Ok(()) };
        if self.has_restarted {
            lost_sessions::close_all(module, slot, LossCause::Restart);
        }

        match (error, &self.session) {
            (Some(error), Some(_)) if error.code == ReturnCode::DEVICE_REMOVED => {
                lost_sessions::close_all(module, slot, LossCause::Removal);
            }
            (Some(error), Some(session)) if error.message == IDLE_SESSION_ENDED => {
                slot.lost_sessions.record(session.handle(), LossCause::Idle);
                // Another thread may have closed the session.
                let _ = module.close_session(narrow(session.handle())?);
            }
            (Some(error), _)
                if error.message == NEEDS_REINITIALIZATION || error.message == HANDLES_CHANGED =>
            {
                slot.rotation.randomize();
            }
            _ => {}
        }
        Ok(())
    }

    /// Ends what the call would end if no node answered. A search or a session that outlived its closing call
    /// would fail applications that survive a real outage.
    fn end_after_failure(&self, module: &Module) -> Result<()> {
        let call = self.call;
        if let (Function::C_CloseAllSessions, Some(slot)) = (call.function(), call.slot()) {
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

    fn find_session_and_slot(&mut self, module: &Module) {
        self.session = self.call.session().and_then(|handle| module.session(handle).ok());
        self.slot = match &self.session {
            Some(session) => Some(session.slot().clone()),
            None => self.call.slot().and_then(|id| module.slot(id).ok().cloned()),
        };
    }

    /// Announces `C_Initialize` to the daemons of the module that it's about to put into use.
    ///
    /// # Errors
    ///
    /// The error that the function must return.
    pub(crate) fn notify_initialization(&mut self, module: &Module) -> Result<()> {
        self.announce_to(module.slots(), Scope::Module, CallQuery::Verdict)
    }

    /// Prepares the record of a `C_Initialize` that failed by itself, since the module is initialised already. No plan counts it.
    pub(crate) fn prepare_rejected_initialization(&mut self) {
        if let (true, Ok(module)) = (self.clusters.is_empty(), state::module()) {
            // No fault happens after this question.
            let _ = self.announce_to(module.slots(), Scope::Module, CallQuery::Facts);
        }
    }

    /// Asks the daemons of slots, until one makes the call fail. It leaves out those without a plan, unless the call is recorded.
    fn announce_to(&mut self, slots: &[Arc<Slot>], scope: Scope, question: CallQuery) -> Result<()> {
        let clients = slots.iter().filter_map(|slot| slot.existing_client());
        self.clusters = clients.map(|client| (client.clone(), CallFacts::default())).collect();
        self.is_recorded =
            trace_file::is_on() || self.clusters.iter().any(|(client, _)| client.wants_records());
        let is_recorded = self.is_recorded;
        if is_recorded {
            call_details::start();
        }

        // A plan can change the number of slots.
        let counts_slots = self.call.function() == Function::C_GetSlotList;
        let is_asked = |client: &Client| match question {
            // A daemon that the process hasn't reached has no numbers for it.
            CallQuery::Facts => {
                (is_recorded || (counts_slots && client.has_plan())) && client.cluster().is_some()
            }
            _ => trace_file::is_on() || client.wants_records() || client.has_plan(),
        };
        if !is_recorded && !self.clusters.iter().any(|(client, _)| is_asked(client)) {
            return Ok(());
        }

        let (mechanism, key) = self.mechanism_and_key();
        self.mechanism = mechanism;
        let session = self.session.as_ref().map_or(0, |session| session.handle());
        let options = SendOptions { route: Route::of_all(key.as_slice()), session, ..SendOptions::default() };
        let (question, key) = match (&self.session, key) {
            (Some(session), Some(key)) if question == CallQuery::Facts => {
                (question, session.slot().cluster_handle_if_known(key))
            }
            (Some(session), Some(key)) => match session.slot().cluster_handle(key) {
                Ok(key) => (question, Some(key)),
                // The function will say so.
                Err(_) => (CallQuery::Facts, None),
            },
            _ => (question, None),
        };

        self.key = key;

        let call =
            AnnouncedCall { function: self.call.function().name().to_owned(), mechanism, key, question };
        for (client, facts) in self.clusters.iter_mut().filter(|(client, _)| is_asked(client)) {
            let announced = client.announce(&call, scope, options);
            *facts = announced.facts;
            if question.asks_for_verdict()
                && let Some(session) = &self.session
            {
                session.had_fault.store(facts.fault.is_some(), Ordering::Relaxed);
            }
            self.has_restarted |= announced.has_restarted;
            ANSWER.set(ANSWER.get().or(announced.answer));
            announced.failure.map_or(Ok(()), Err)?;
        }
        Ok(())
    }

    /// Reports the call.
    pub(crate) fn end(self, result: ReturnCode) {
        ANSWER.set(None);
        if let Some(session) = &self.session
            && !self.call.is_length_query()
        {
            *lock(&session.last_call) = Instant::now();
        }
        if !self.is_recorded {
            return;
        }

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
            facts: self.main_facts().cloned().unwrap_or_default(),
            ..self.start.record(function.name(), result)
        };
        if self.is_inherited {
            record.note_inherited();
        }
        let target = self.slot.as_deref().map(|slot| Target { slot, session: self.session.as_deref() });
        let record = call_details::complete_record(record.with_handles(&handles), self.call, target);

        if trace_file::is_on() {
            trace_file::write(&record);
        }
        for (client, facts) in self.clusters.into_iter().filter(|(client, _)| client.wants_records()) {
            client.record(CallRecord { facts, ..record.clone() });
        }
    }

    /// Returns the facts for the application's own recording. Of several clusters, it prefers that whose fault happened, then one with
    /// a plan, then the first that answered.
    fn main_facts(&self) -> Option<&CallFacts> {
        let all = self.clusters.iter().map(|(_, facts)| facts);
        all.min_by_key(|facts| (facts.fault.is_none(), facts.plan.is_none(), facts.process.is_none()))
    }

    /// Returns the mechanism and the key.
    fn mechanism_and_key(&self) -> (Option<MechanismType>, Option<Handle>) {
        let named = self.call.object().map(|handle| match &self.session {
            Some(session) => session.slot().resolve_handle(handle),
            None => Handle(widen(handle)),
        });

        // Another thread may be in a call with the same session.
        if let (Some(session), Some(init)) = (&self.session, self.call.function().continues().first())
            && let Ok(operations) = session.operations.try_lock()
            && let Some(running) = operations.started_by(*init)
        {
            return (Some(running.mechanism), running.key.or(named));
        }
        (self.call.mechanism().map(RawMechanism::kind), named)
    }
}

/// Reports whether a fault plan wants this answer for the present call.
pub(crate) fn plan_demands(answer: UnusualAnswer) -> bool {
    ANSWER.get() == Some(answer)
}

/// Lets a call begin without an announcement if possible, and returns true then.
fn skip_announcement(session: &Session, function: Function) -> bool {
    !session.had_fault.load(Ordering::Relaxed)
        && session.slot().existing_client().is_some_and(|client| client.skip_announcement(function.name()))
}
