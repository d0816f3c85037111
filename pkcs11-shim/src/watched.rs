//! Announces calls for a fault plan or a recording, and reports them to whoever records them. Only `C_Initialize` and failed calls come here
//! otherwise.

mod arguments;

use std::cell::Cell;
use std::mem::ManuallyDrop;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use cryptoki_sys::CKF_RW_SESSION;
use strongroom_client::{
    CallStart, Client, NodeResponse, Route, Scope, SendOptions, take_request_failure, trace_file,
};
use strongroom_model::{Error, Handle, MechanismType, NodeId, Profile, Result, ReturnCode};
use strongroom_wire::{AnnouncedCall, CallFacts, CallQuery, CallRecord, Request};

pub(crate) use self::arguments::{Arguments, Described, RawArgument, mechanism, number};
use self::arguments::{described, returned_length};
use crate::abi::{narrow, widen};
use crate::module::Module;
use crate::session::Session;
use crate::slot::Slot;
use crate::sync::lock;
use crate::{login, objects, operations, state};

thread_local! {
    /// What a twin has refused in this thread's call, while that is recorded. It has no destructor, since a thread may
    /// outlive the module.
    static TWIN_REFUSALS: ManuallyDrop<Cell<Option<Vec<String>>>> = const { ManuallyDrop::new(Cell::new(None)) };
}

/// A call that a daemon or the user wants to know about.
pub(crate) struct WatchedCall {
    function: &'static str,
    arguments: Arguments,
    session: Option<Arc<Session>>,
    mechanism: Option<MechanismType>,
    /// The clusters that the call concerns, each with what its daemon said about it.
    clusters: Vec<(Arc<Client>, CallFacts)>,
    is_recorded: bool,
    /// Whether a fault plan has ended the sessions of the process.
    has_restarted: bool,
    start: CallStart,
}

impl WatchedCall {
    pub(crate) fn new(function: &'static str, arguments: Arguments) -> Self {
        Self {
            function,
            arguments,
            session: None,
            mechanism: None,
            clusters: Vec::new(),
            is_recorded: trace_file::is_on(),
            has_restarted: false,
            start: CallStart::now(),
        }
    }

    /// Announces the call to the daemon of its slot or session, or to all if it has none.
    ///
    /// # Errors
    ///
    /// The error that the function must return.
    pub(crate) fn announce(&mut self) -> Result<()> {
        let Ok(module) = state::module() else { return Ok(()) };
        let slot = self.find_session_and_slot(&module);
        let can_fail = slot.is_some() || matches!(self.function, "C_GetInfo" | "C_GetSlotList");
        let question =
            if can_fail && !self.asks_for_length() { CallQuery::Verdict } else { CallQuery::Facts };
        let result = match &slot {
            Some(slot) => self.announce_to(std::slice::from_ref(slot), Scope::Cluster, question),
            None => self.announce_to(module.slots(), Scope::Module, question),
        };
        if let Some(slot) = slot.filter(|_| self.has_restarted) {
            module.close_all_sessions(narrow(slot.id())?)?;
        }
        result.inspect_err(|error| {
            self.leave_removed_token(error.code);
            if error.code != ReturnCode::BUFFER_TOO_SMALL {
                // There may be nothing to end.
                let _ = self.end_after_failure(&module);
            }
        })
    }

    /// Ends what the call would end if no node answered. A search or a session that outlived its closing call
    /// would fail applications that survive a real outage.
    fn end_after_failure(&self, module: &Module) -> Result<()> {
        let number = |name| number(&self.arguments, name).unwrap_or_default();
        match self.function {
            "C_FindObjectsFinal" => objects::find_final(module, number("session")),
            "C_SessionCancel" => operations::cancel(module, number("session"), number("flags")),
            "C_Logout" => login::logout(module, number("session")),
            "C_CloseSession" => module.close_session(number("session")),
            "C_CloseAllSessions" => module.close_all_sessions(number("slot")),
            function => {
                // Without a mechanism, an `Init` function cancels its operation.
                let canceled = function.strip_suffix("Init").filter(|_| mechanism(&self.arguments).is_none());
                if let Some(session) = &self.session {
                    operations::end_after_failure(session, canceled.unwrap_or(function));
                }
                Ok(())
            }
        }
    }

    /// Finds the session of the call, and returns its slot.
    fn find_session_and_slot(&mut self, module: &Module) -> Option<Arc<Slot>> {
        let number = |wanted| number(&self.arguments, wanted);
        let slot = number("slot").and_then(|id| module.slot(id).ok().cloned());
        self.session = number("session").and_then(|handle| module.session(handle).ok());
        self.session.as_ref().map(|session| session.slot().clone()).or(slot)
    }

    /// Announces `C_Initialize` to the daemons of the module that it's about to put into use.
    ///
    /// # Errors
    ///
    /// The error that the function must return.
    pub(crate) fn announce_initialization(&mut self, module: &Module) -> Result<()> {
        self.announce_to(module.slots(), Scope::Module, CallQuery::Verdict)
    }

    /// Prepares the record of a `C_Initialize` that failed by itself, since the module is initialised already. No plan counts it.
    pub(crate) fn note_refused_initialization(&mut self) {
        if let (true, Ok(module)) = (self.clusters.is_empty(), state::module()) {
            // No fault happens after this question.
            let _ = self.announce_to(module.slots(), Scope::Module, CallQuery::Facts);
        }
    }

    /// Asks the daemons of slots, until one makes the call fail. It leaves out those without a plan, unless the call is recorded.
    fn announce_to(&mut self, slots: &[Arc<Slot>], scope: Scope, question: CallQuery) -> Result<()> {
        let clients = slots.iter().filter_map(|slot| slot.connected());
        self.clusters = clients.map(|client| (client.clone(), CallFacts::default())).collect();
        self.is_recorded =
            trace_file::is_on() || self.clusters.iter().any(|(client, _)| client.wants_records());
        if self.is_recorded
            && let Some(session) = &self.session
        {
            session.notes().begin();
        }
        let is_recorded = self.is_recorded;
        TWIN_REFUSALS.with(|refusals| refusals.set(is_recorded.then(Vec::new)));
        let is_asked = |client: &Client| match question {
            // A daemon that the process hasn't reached has no numbers for it.
            CallQuery::Facts => is_recorded && client.cluster().is_some(),
            _ => trace_file::is_on() || client.wants_records() || client.has_plan(),
        };
        if !is_recorded && !self.clusters.iter().any(|(client, _)| is_asked(client)) {
            return Ok(());
        }
        let (mechanism, key) = self.uses();
        self.mechanism = mechanism;
        let session = self.session.as_ref().map_or(0, |session| session.handle());
        let options = SendOptions { route: Route::of_all(key.as_slice()), session, ..SendOptions::default() };
        let (question, key) = match (&self.session, key) {
            (Some(session), Some(key)) if question == CallQuery::Facts => {
                (question, session.slot().known_handle(key))
            }
            (Some(session), Some(key)) => match session.slot().cluster_handle(key) {
                Ok(key) => (question, Some(key)),
                // The function will say so.
                Err(_) => (CallQuery::Facts, None),
            },
            _ => (question, None),
        };
        let call = AnnouncedCall { function: self.function.to_owned(), mechanism, key, question };
        for (client, facts) in self.clusters.iter_mut().filter(|(client, _)| is_asked(client)) {
            let announced = client.announce(&call, scope, options);
            *facts = announced.facts;
            self.has_restarted |= announced.has_restarted;
            announced.failure.map_or(Ok(()), Err)?;
        }
        Ok(())
    }

    /// Closes the sessions if the token was removed from the slot (PKCS#11 3.2, section 5.6).
    fn leave_removed_token(&self, code: ReturnCode) {
        if code == ReturnCode::DEVICE_REMOVED
            && let (Some(session), Ok(module)) = (&self.session, state::module())
        {
            let _ = narrow(session.slot().id()).and_then(|id| module.close_all_sessions(id));
        }
    }

    /// Reports the call.
    pub(crate) fn end(self, result: ReturnCode) {
        if !self.is_recorded {
            return;
        }
        let (node, cloudhsm) = self.session.as_ref().map(|session| session.notes().end()).unwrap_or_default();
        let mut arguments = described(&self.arguments);
        if result == ReturnCode::OK && self.function.ends_with("Final") {
            // SAFETY: the function has succeeded, so it has written the length.
            arguments.extend(unsafe { returned_length(&self.arguments) });
        }
        let record = CallRecord {
            arguments,
            node,
            cloudhsm: cloudhsm.or_else(|| self.refused_by_cloudhsm()).filter(|_| result == ReturnCode::OK),
            mechanism: self.mechanism,
            facts: self.main_facts().cloned().unwrap_or_default(),
            ..self.start.record(self.function, result)
        };
        let record =
            record.with_twin_refusals(&TWIN_REFUSALS.with(|refusals| refusals.take()).unwrap_or_default());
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

    /// Reports whether the application only asks for the length of an output: its pointer is NULL, and one to a length follows. That's
    /// no call of its own for a fault plan.
    fn asks_for_length(&self) -> bool {
        self.arguments.windows(2).any(|pair| {
            matches!(
                pair,
                [
                    (_, RawArgument::Bytes { is_null: true })
                        | ("list", RawArgument::Pointer { is_null: true }),
                    (_, RawArgument::Pointer { is_null: false } | RawArgument::Output(_))
                ]
            )
        })
    }

    /// Returns the mechanism and the key.
    fn uses(&self) -> (Option<MechanismType>, Option<Handle>) {
        let running = self.session.as_ref().and_then(|session| {
            // Another thread may be in a call with the same session.
            session.ops.try_lock().ok()?.used_by(self.function)
        });
        let (running_mechanism, running_key) = running.unzip();
        let mechanism = mechanism(&self.arguments).map(|given| MechanismType(widen(given.mechanism)));
        let names = ["key", "object", "wrapping", "unwrapping", "public", "private", "base"];
        let key = self.arguments.iter().find_map(|(name, argument)| match argument {
            RawArgument::Number(handle) if names.contains(name) => Some(match &self.session {
                Some(session) => session.slot().object(*handle),
                None => Handle(widen(*handle)),
            }),
            _ => None,
        });
        (running_mechanism.or(mechanism), running_key.flatten().or(key))
    }

    /// Returns the code of AWS CloudHSM for a call without a session, if it refuses one that this cluster's profile allows.
    fn refused_by_cloudhsm(&self) -> Option<ReturnCode> {
        let flags = number(&self.arguments, "flags")?;
        (self.function == "C_OpenSession" && flags & CKF_RW_SESSION == 0)
            .then_some(ReturnCode::FUNCTION_FAILED)
    }
}

/// Adds a twin's refusal to the record of this thread's call, if there will be one.
pub(crate) fn note_twin_refusal(text: &str) {
    TWIN_REFUSALS.with(|cell| {
        let mut refusals = cell.take();
        refusals.iter_mut().for_each(|refusals| refusals.push(text.to_owned()));
        cell.set(refusals);
    });
}

/// Reports a failed call to the consoles that run, unless a node has seen it fail. A call without a slot concerns all clusters.
#[cold]
pub(crate) fn report_refusal(function: &'static str, described: &dyn Fn() -> Arguments, error: &Error) {
    // Applications try the interfaces from the newest on, so a missing one is no failure.
    if take_request_failure() || error.code.is_expected() || function == "C_GetInterface" {
        return;
    }
    let Ok(module) = state::module() else { return };
    let wants = |slot: &Slot| slot.connected().is_some_and(|client| client.wants_refusals());
    if !module.slots().iter().any(|slot| wants(slot)) {
        return;
    }
    let mut call = WatchedCall::new(function, described());
    let slots =
        call.find_session_and_slot(&module).map_or_else(|| module.slots().to_vec(), |slot| vec![slot]);
    let (mechanism, key) = call.uses();
    for slot in slots.iter().filter(|slot| wants(slot)) {
        let record = CallRecord { mechanism, ..call.start.record(function, error.code) };
        let record = record.into_refusal(key.and_then(|key| slot.known_handle(key)), &error.message);
        slot.connected().into_iter().for_each(|client| client.record(record.clone()));
    }
}

/// What a session learns about the call that is being recorded.
#[derive(Default)]
pub(crate) struct Notes {
    are_taken: AtomicBool,
    content: Mutex<(Option<NodeId>, Option<ReturnCode>)>,
}

impl Notes {
    /// Reports whether a call is being recorded.
    pub(crate) fn are_taken(&self) -> bool {
        self.are_taken.load(Ordering::Relaxed)
    }

    fn begin(&self) {
        *lock(&self.content) = (None, None);
        self.are_taken.store(true, Ordering::Relaxed);
    }

    /// Returns the node that answered, and the code of AWS CloudHSM.
    fn end(&self) -> (Option<NodeId>, Option<ReturnCode>) {
        self.are_taken.store(false, Ordering::Relaxed);
        std::mem::take(&mut *lock(&self.content))
    }
}

impl Session {
    /// Notes the code with which AWS CloudHSM would refuse the call.
    pub(crate) fn note_cloudhsm(&self, code: impl FnOnce() -> Option<ReturnCode>) {
        if self.notes().are_taken()
            && self.slot().profile_settings().profile != Profile::CloudHsm
            && let Some(code) = code()
        {
            lock(&self.notes().content).1.get_or_insert(code);
        }
    }

    /// Notes which node has answered a request, and asks it what AWS CloudHSM would answer.
    #[cold]
    pub(crate) fn note_request(
        &self,
        request: &Request,
        options: SendOptions<'_>,
        result: &Result<NodeResponse>,
    ) {
        let Ok(NodeResponse { node, .. }) = result else { return };
        lock(&self.notes().content).0 = Some(*node);
        let options = SendOptions { route: Route::Node(*node), ..options };
        self.note_cloudhsm(|| self.client().rehearse(request, *node, options));
    }
}
