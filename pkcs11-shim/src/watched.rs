//! Announces calls to a daemon with a fault plan, and reports them to whoever records them. Calls come here only then.

use std::ffi::c_void;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

use cryptoki_sys::*;
use strongroom_client::{Client, NodeResponse, Route, SendOptions};
use strongroom_model::{AttributeType, Handle, MechanismType, NodeId, Profile, Result, ReturnCode, Value};
use strongroom_wire::{AnnouncedCall, Argument, CallRecord, MAX_TEXT, Request, TemplateValue};

use crate::session::Session;
use crate::slot::{Slot, route_of};
use crate::sync::lock;
use crate::template::Template;
use crate::{operations, state, trace_file};

/// The arguments of a call, by the names in its definition.
pub(crate) type Arguments = Vec<(&'static str, RawArgument)>;

/// An argument of a call.
#[derive(Clone, Copy)]
pub(crate) enum RawArgument {
    Number(u64),
    Mechanism(MechanismType),
    /// An array. The next argument has its length.
    Template(*const CK_ATTRIBUTE),
    /// The pointer to data or to room for some.
    Bytes {
        is_null: bool,
    },
    /// Another pointer.
    Pointer {
        is_null: bool,
    },
}

/// A type of arguments.
pub(crate) trait Described {
    /// Describes an argument.
    ///
    /// # Safety
    ///
    /// A pointer to a mechanism is null or valid.
    unsafe fn describe(self) -> RawArgument;
}

impl Described for u64 {
    unsafe fn describe(self) -> RawArgument {
        RawArgument::Number(self)
    }
}

impl Described for u8 {
    unsafe fn describe(self) -> RawArgument {
        RawArgument::Number(self.into())
    }
}

impl Described for CK_NOTIFY {
    unsafe fn describe(self) -> RawArgument {
        RawArgument::Pointer { is_null: self.is_none() }
    }
}

impl Described for *mut CK_ATTRIBUTE {
    unsafe fn describe(self) -> RawArgument {
        RawArgument::Template(self)
    }
}

impl Described for *mut CK_MECHANISM {
    unsafe fn describe(self) -> RawArgument {
        if self.is_null() {
            return RawArgument::Pointer { is_null: true };
        }
        // SAFETY: not null, so valid by the contract.
        RawArgument::Mechanism(MechanismType(unsafe { self.read_unaligned() }.mechanism))
    }
}

impl Described for *mut u8 {
    unsafe fn describe(self) -> RawArgument {
        RawArgument::Bytes { is_null: self.is_null() }
    }
}

macro_rules! pointers {
    ($($target:ty)*) => {
        $(impl Described for *mut $target {
            unsafe fn describe(self) -> RawArgument {
                RawArgument::Pointer { is_null: self.is_null() }
            }
        })*
    };
}

pointers! {
    u64 c_void CK_INFO CK_SLOT_INFO CK_TOKEN_INFO CK_MECHANISM_INFO CK_SESSION_INFO CK_ASYNC_DATA
    *mut CK_FUNCTION_LIST
}

/// A call that a daemon or the user wants to know about.
pub(crate) struct WatchedCall {
    function: &'static str,
    arguments: Arguments,
    session: Option<Arc<Session>>,
    client: Option<Arc<Client>>,
    is_recorded: bool,
    time: Duration,
    begun: Instant,
}

impl WatchedCall {
    pub(crate) fn new(function: &'static str, arguments: Arguments) -> Self {
        let module = state::module().ok();
        let number = |wanted| match arguments.first() {
            Some((name, RawArgument::Number(number))) if *name == wanted => Some(*number),
            _ => None,
        };
        let session = number("session").and_then(|handle| module.as_ref()?.session(handle).ok());
        let slot = number("slot").and_then(|id| module.as_ref()?.slot(id).ok().cloned());
        let slot = session.as_ref().map(|session| session.slot().clone()).or(slot);
        let client = slot.as_deref().and_then(Slot::connected).cloned();
        let is_recorded = trace_file::is_on() || client.as_ref().is_some_and(|client| client.wants_records());
        if is_recorded && let Some(session) = &session {
            session.notes().begin();
        }
        let time = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        Self { function, arguments, session, client, is_recorded, time, begun: Instant::now() }
    }

    /// Announces the call, if the daemon has a fault plan.
    ///
    /// # Errors
    ///
    /// The error that the function must return.
    pub(crate) fn announce(&self) -> Result<()> {
        let Some(client) = self.client.as_ref().filter(|client| client.wants_announcements()) else {
            return Ok(());
        };
        if self.asks_for_length() {
            return Ok(());
        }
        let (mechanism, key) = self.uses();
        let function = self.function.to_owned();
        let announcement = Request::Announce(AnnouncedCall { function, mechanism, key });
        let handle = self.session.as_ref().map_or(0, |session| session.handle());
        let options = SendOptions { route: route_of(key.as_slice()), ..SendOptions::default() };
        let result = match &self.session {
            Some(session) => match session.slot().for_cluster(&announcement) {
                Ok(announcement) => client.announce(handle, &announcement, options),
                // The function will say so.
                Err(_) => Ok(()),
            },
            None => client.announce(handle, &announcement, options),
        };
        result.inspect_err(|error| {
            self.leave_removed_token(error.code);
            if let Some(session) = &self.session
                && error.code != ReturnCode::BUFFER_TOO_SMALL
            {
                operations::end_after_failure(session, self.function);
            }
        })
    }

    /// Closes the sessions if the token was removed from the slot (PKCS#11 3.2, section 5.6).
    fn leave_removed_token(&self, code: ReturnCode) {
        if code == ReturnCode::DEVICE_REMOVED
            && let (Some(session), Ok(module)) = (&self.session, state::module())
        {
            let _ = module.close_all_sessions(session.slot().id() as u64);
        }
    }

    /// Reports the call.
    pub(crate) fn end(self, result: ReturnCode) {
        if !self.is_recorded {
            return;
        }
        let (node, cloudhsm) = self.session.as_ref().map(|session| session.notes().end()).unwrap_or_default();
        let record = CallRecord {
            time: micros(self.time),
            duration: micros(self.begun.elapsed()),
            process: std::process::id(),
            thread: u32::try_from(rustix::thread::gettid().as_raw_nonzero().get()).unwrap_or(0),
            function: self.function.to_owned(),
            arguments: self.described(),
            result,
            node,
            cloudhsm: cloudhsm.or_else(|| self.refused_by_cloudhsm()).filter(|_| result == ReturnCode::OK),
        };
        if trace_file::is_on() {
            trace_file::write(&record);
        }
        if let Some(client) = self.client.filter(|client| client.wants_records()) {
            client.record(record);
        }
    }

    /// Reports whether the application only asks for the length of an output: its pointer is NULL, and one to a length follows. That's
    /// no call of its own for a fault plan.
    fn asks_for_length(&self) -> bool {
        self.arguments.windows(2).any(|pair| {
            matches!(
                pair,
                [(_, RawArgument::Bytes { is_null: true }), (_, RawArgument::Pointer { is_null: false })]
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
        let mechanism = self.arguments.iter().find_map(|(_, argument)| match argument {
            RawArgument::Mechanism(kind) => Some(*kind),
            _ => None,
        });
        let names = ["key", "object", "wrapping", "unwrapping", "public", "private", "base"];
        let key = self.arguments.iter().find_map(|(name, argument)| match argument {
            RawArgument::Number(handle) if names.contains(name) => Some(Handle(*handle)),
            _ => None,
        });
        (running_mechanism.or(mechanism), running_key.flatten().or(key))
    }

    /// Returns the code of AWS CloudHSM for a call without a session, if it refuses one that this cluster's profile allows.
    fn refused_by_cloudhsm(&self) -> Option<ReturnCode> {
        let flags = self.arguments.iter().find_map(|(name, argument)| match argument {
            RawArgument::Number(flags) if *name == "flags" => Some(*flags),
            _ => None,
        })?;
        (self.function == "C_OpenSession" && flags & CKF_RW_SESSION == 0)
            .then_some(ReturnCode::FUNCTION_FAILED)
    }

    fn described(&self) -> Vec<(String, Argument)> {
        let mut described = Vec::with_capacity(self.arguments.len());
        for (at, (name, argument)) in self.arguments.iter().enumerate() {
            // Nobody needs to know how long a password is.
            if ["pin_len", "old_len", "new_len"].contains(name) {
                continue;
            }
            let argument = match *argument {
                RawArgument::Number(number) => Argument::Number(number),
                RawArgument::Mechanism(kind) => Argument::Text(kind.to_string()),
                RawArgument::Bytes { is_null: true } | RawArgument::Pointer { is_null: true } => {
                    Argument::Null
                }
                // Its content is data or a result.
                RawArgument::Bytes { is_null: false } | RawArgument::Pointer { is_null: false } => continue,
                RawArgument::Template(start) => match self.arguments.get(at + 1) {
                    Some((_, RawArgument::Number(count))) => template(start, *count),
                    _ => continue,
                },
            };
            described.push(((*name).to_owned(), argument));
        }
        described
    }
}

/// Describes a template. Only attributes that describe the object have their values.
fn template(start: *const CK_ATTRIBUTE, count: u64) -> Argument {
    // SAFETY: the application has passed the pointer with its length.
    let Ok(attributes) = unsafe { Template::new(start, count) }.attributes() else { return Argument::Null };
    let value = |kind: AttributeType, value: &Value| match value {
        Value::Bool(value) => Some(TemplateValue::Bool(*value)),
        Value::Ulong(value) => Some(TemplateValue::Number(*value)),
        Value::Bytes(label) if kind == AttributeType::LABEL => {
            Some(TemplateValue::Text(String::from_utf8_lossy(label).chars().take(MAX_TEXT / 4).collect()))
        }
        _ => None,
    };
    Argument::Template(
        attributes.iter().map(|(kind, given)| (kind.to_string(), value(kind, given))).collect(),
    )
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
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
