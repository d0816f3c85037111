//! [`Call`], a uniform view of any entry point's arguments. It serves the code that runs around all
//! functions alike: the imitation of other devices, fault injection, and the recording of calls.
//!
//! The name of an argument's type in the entry point's declaration determines the argument's [`Meaning`].
//! The argument's own name appears only in recordings.

use std::ffi::c_void;

use cryptoki_sys::{
    CK_ATTRIBUTE, CK_FLAGS, CK_OBJECT_HANDLE, CK_SESSION_HANDLE, CK_SLOT_ID, CK_ULONG, CK_USER_TYPE,
};
use strongroom_model::{AttributeType, Function, MechanismType, Value};
use strongroom_wire::{Argument, MAX_RECORDED_HANDLES, MAX_TEXT, TemplateValue};

use super::params::message::{Aead, MessageParams};
use super::template::Template;
use super::{InitializeArguments, ParamBlock, RawMechanism, to_usize, widen};

/// Marks the argument that is the length of a single-part operation's input.
pub(super) type DataLength = CK_ULONG;
/// Marks the argument that is the length of the associated data.
pub(super) type AadLength = CK_ULONG;
/// Marks the argument that is the length of a PIN, so that recordings can omit it.
pub(super) type PinLength = CK_ULONG;

/// A call from the application: the function, and the name and value of each argument.
pub(crate) struct Call<'a> {
    function: Function,
    arguments: &'a [(&'static str, RawArgument<'a>)],
}

impl<'a> Call<'a> {
    /// Wraps a function's arguments.
    ///
    /// # Safety
    ///
    /// `arguments` must be in the order of the function's signature. During `'a`, each pointer among them
    /// must be null or valid as PKCS#11 requires for `function`.
    pub(super) const unsafe fn new(
        function: Function,
        arguments: &'a [(&'static str, RawArgument<'a>)],
    ) -> Self {
        Self { function, arguments }
    }

    pub(super) const fn without_arguments(function: Function) -> Self {
        Self { function, arguments: &[] }
    }

    pub(crate) fn function(&self) -> Function {
        self.function
    }

    pub(crate) fn slot(&self) -> Option<CK_SLOT_ID> {
        self.number(Meaning::Slot)
    }

    pub(crate) fn session(&self) -> Option<CK_SESSION_HANDLE> {
        self.number(Meaning::Session)
    }

    /// Returns the handle of the key that the function uses, or of the object that it manages. If the
    /// function takes several handles, such as `C_WrapKey`, this is the first one.
    pub(crate) fn object(&self) -> Option<CK_OBJECT_HANDLE> {
        if self.function.uses_key() || self.function.manages_object() {
            self.number(Meaning::Object)
        } else {
            None
        }
    }

    /// Returns the `flags` argument, or 0 if the function has none.
    pub(crate) fn flags(&self) -> CK_FLAGS {
        self.number(Meaning::Flags).unwrap_or_default()
    }

    pub(crate) fn user_type(&self) -> Option<CK_USER_TYPE> {
        self.number(Meaning::UserType)
    }

    pub(crate) fn data_len(&self) -> Option<u64> {
        self.number(Meaning::DataLength).map(widen)
    }

    pub(crate) fn has_aad(&self) -> bool {
        self.number(Meaning::AadLength).is_some_and(|len| len > 0)
    }

    /// Returns the mechanism type that is the argument of `C_GetMechanismInfo`.
    pub(crate) fn mechanism_type(&self) -> Option<MechanismType> {
        self.number(Meaning::MechanismType).map(widen).map(MechanismType)
    }

    pub(crate) fn mechanism(&self) -> Option<RawMechanism<'a>> {
        self.values().find_map(|argument| match argument {
            RawArgument::Mechanism(mechanism) => mechanism,
            _ => None,
        })
    }

    /// Reads the per-message parameters of a function such as `C_EncryptMessage`. Returns `None` if the
    /// function has none, or if they aren't valid for `cipher`, the mechanism of the active operation.
    pub(crate) fn message_params(&self, cipher: MechanismType) -> Option<MessageParams> {
        let [_session, (_, RawArgument::Untyped(start)), (_, RawArgument::Number(_, len)), ..] =
            *self.arguments
        else {
            return None;
        };

        // SAFETY: The arguments after the session are `pParameter` and `ulParameterLen`, which `Call::new`
        // requires to be valid.
        let block = unsafe { ParamBlock::new(start, len) };
        MessageParams::read(Aead::from_mechanism(cipher)?, block).ok()
    }

    /// Returns whether the application passes a `Notify` callback to `C_OpenSession`.
    pub(crate) fn has_callback(&self) -> bool {
        self.values().any(|argument| matches!(argument, RawArgument::Callback { is_null: false }))
    }

    /// Returns whether the application passes a `pApplication` pointer to `C_OpenSession`.
    pub(crate) fn has_application_pointer(&self) -> bool {
        self.values().any(|argument| matches!(argument, RawArgument::Untyped(pointer) if !pointer.is_null()))
    }

    /// Returns whether the application passes a NULL buffer to query the length of an output.
    pub(crate) fn is_length_query(&self) -> bool {
        self.outputs().any(|output| !output.has_buffer)
    }

    /// Returns the length of the output that the function has written. Call this only after a success.
    pub(crate) fn returned_len(&self) -> Option<u64> {
        let output = self.outputs().find(|output| output.has_buffer)?;
        // SAFETY: `outputs` skips null length pointers, and `Call::new` requires the others to be valid. The
        // value is initialized, because the application passes the size of its buffer in it.
        Some(widen(unsafe { output.len.read_unaligned() }))
    }

    /// Returns the number of objects that `C_FindObjects` has returned. Call this only after a success.
    pub(crate) fn returned_count(&self) -> Option<CK_ULONG> {
        if self.function != Function::C_FindObjects {
            return None;
        }

        let (_, RawArgument::Length(count)) = self.arguments.last()? else { return None };
        // SAFETY: `C_FindObjects` succeeds only after it has written the count through this pointer.
        Some(unsafe { count.read_unaligned() })
    }

    /// Returns the handles that the function has returned, up to [`MAX_RECORDED_HANDLES`] for each argument.
    /// Call this only after a success.
    pub(crate) fn returned_handles(&self) -> Vec<u64> {
        let count = self.returned_count().map_or(1, to_usize).min(MAX_RECORDED_HANDLES);

        let mut handles = Vec::new();
        for argument in self.values() {
            if let RawArgument::Handles(start) = argument
                && !start.is_null()
            {
                // SAFETY: `start` isn't null, and `Call::new` requires it to be valid for the handles that
                // the function returns: the returned count for `C_FindObjects`, and one for all other
                // functions.
                handles.extend((0..count).map(|at| widen(unsafe { start.add(at).read_unaligned() })));
            }
        }
        handles
    }

    /// Returns the names and values of the arguments for a recording. Data, PINs and results are omitted.
    /// Only mechanisms, templates and `C_Initialize`'s options are read. Any other pointer is recorded only
    /// if it's NULL.
    pub(crate) fn recorded_arguments(&self) -> Vec<(String, Argument)> {
        let mut recorded = Vec::with_capacity(self.arguments.len());
        for (at, &(name, argument)) in self.arguments.iter().enumerate() {
            let next_argument = self.arguments.get(at + 1);
            let value = match (argument, next_argument) {
                (RawArgument::Number(Meaning::PinLength, _), _) => continue,
                (RawArgument::Number(_, number), _) => Argument::Number(widen(number)),
                (RawArgument::Mechanism(Some(mechanism)), _) => Argument::Text(mechanism.kind().to_string()),
                (RawArgument::Template(start), Some(&(_, RawArgument::Number(_, count)))) => {
                    // SAFETY: In every PKCS#11 function, a template is followed by its number of attributes,
                    // and `Call::new` requires the template to be valid.
                    recorded_template(unsafe { Template::new(start, count) })
                }
                _ if argument.is_null() => Argument::Null,
                _ => continue,
            };
            recorded.push((name.to_owned(), value));
        }

        if self.function == Function::C_Initialize
            && let [(_, RawArgument::Untyped(start))] = self.arguments
        {
            // SAFETY: `Call::new` requires the argument of `C_Initialize` to be null or a valid
            // `CK_C_INITIALIZE_ARGS`.
            recorded.extend(recorded_locking(&unsafe { InitializeArguments::read(*start) }));
        }
        recorded
    }

    /// Returns the function's outputs. An output is a buffer argument followed by a non-null length pointer.
    fn outputs(&self) -> impl Iterator<Item = RawOutput> {
        self.values().zip(self.values().skip(1)).filter_map(|pair| match pair {
            (RawArgument::Buffer { is_null }, RawArgument::Length(len)) if !len.is_null() => {
                Some(RawOutput { has_buffer: !is_null, len })
            }
            _ => None,
        })
    }

    /// Returns the first numeric argument with this meaning.
    fn number(&self, meaning: Meaning) -> Option<CK_ULONG> {
        self.values().find_map(|argument| match argument {
            RawArgument::Number(actual, number) if actual == meaning => Some(number),
            _ => None,
        })
    }

    fn values(&self) -> impl Iterator<Item = RawArgument<'a>> {
        self.arguments.iter().map(|(_, argument)| *argument)
    }
}

/// An output buffer and its length, among a function's arguments.
struct RawOutput {
    has_buffer: bool,
    len: *const CK_ULONG,
}

/// The value of an argument, classified by its type.
#[derive(Clone, Copy)]
pub(super) enum RawArgument<'a> {
    Number(Meaning, CK_ULONG),
    Mechanism(Option<RawMechanism<'a>>),
    /// An array of attributes. The next argument is the number of attributes.
    Template(*const CK_ATTRIBUTE),
    /// An input or output buffer, for bytes or for a list.
    Buffer {
        is_null: bool,
    },
    /// A pointer to the length or count of an output.
    Length(*const CK_ULONG),
    /// An output for one or more handles of sessions or objects.
    Handles(*const CK_ULONG),
    /// A `void *`, such as `pReserved` or a message's `pParameter`.
    Untyped(*const c_void),
    /// The `Notify` callback of `C_OpenSession`.
    Callback {
        is_null: bool,
    },
    OtherPointer {
        is_null: bool,
    },
}

impl RawArgument<'_> {
    fn is_null(self) -> bool {
        match self {
            // A NULL template with a count of 0 is a valid, empty template.
            Self::Number(..) | Self::Template(_) => false,
            Self::Mechanism(mechanism) => mechanism.is_none(),
            Self::Length(pointer) | Self::Handles(pointer) => pointer.is_null(),
            Self::Untyped(pointer) => pointer.is_null(),
            Self::Buffer { is_null } | Self::Callback { is_null } | Self::OtherPointer { is_null } => is_null,
        }
    }
}

/// What a numeric argument stands for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Meaning {
    Slot,
    Session,
    Object,
    Flags,
    UserType,
    MechanismType,
    DataLength,
    AadLength,
    PinLength,
    Other,
}

/// Converts an argument to a [`RawArgument`]. The `wrap` form runs before that: it converts a mechanism
/// pointer to a [`RawMechanism`], and leaves all other arguments unchanged.
///
/// The macro matches on the type's name, because all of these numeric types are aliases of `CK_ULONG`.
#[rustfmt::skip]
macro_rules! argument {
    (wrap $function:ident, $value:ident: CK_MECHANISM) => { super::RawMechanism::new($function, $value) };
    (wrap $function:ident, $value:ident: $other:ident) => { $value };

    ($value:ident: CK_SLOT_ID)             => { RawArgument::Number(Meaning::Slot, $value) };
    ($value:ident: CK_SESSION_HANDLE)      => { RawArgument::Number(Meaning::Session, $value) };
    ($value:ident: CK_OBJECT_HANDLE)       => { RawArgument::Number(Meaning::Object, $value) };
    ($value:ident: CK_FLAGS)               => { RawArgument::Number(Meaning::Flags, $value) };
    ($value:ident: CK_USER_TYPE)           => { RawArgument::Number(Meaning::UserType, $value) };
    ($value:ident: CK_MECHANISM_TYPE)      => { RawArgument::Number(Meaning::MechanismType, $value) };
    ($value:ident: DataLength)             => { RawArgument::Number(Meaning::DataLength, $value) };
    ($value:ident: AadLength)              => { RawArgument::Number(Meaning::AadLength, $value) };
    ($value:ident: PinLength)              => { RawArgument::Number(Meaning::PinLength, $value) };
    ($value:ident: CK_NOTIFY)              => { RawArgument::Callback { is_null: $value.is_none() } };
    ($value:ident: CK_BBOOL)               => { RawArgument::Number(Meaning::Other, $value.into()) };
    ($value:ident: $other:ident)           => { RawArgument::Number(Meaning::Other, $value) };
    ($value:ident: *mut CK_MECHANISM)      => { RawArgument::Mechanism($value) };
    ($value:ident: *mut CK_ATTRIBUTE)      => { RawArgument::Template($value) };
    ($value:ident: *mut CK_ULONG)          => { RawArgument::Length($value) };
    ($value:ident: *mut CK_SESSION_HANDLE) => { RawArgument::Handles($value) };
    ($value:ident: *mut CK_OBJECT_HANDLE)  => { RawArgument::Handles($value) };
    ($value:ident: *mut c_void)            => { RawArgument::Untyped($value) };
    ($value:ident: *mut CK_BYTE)           => { RawArgument::Buffer { is_null: $value.is_null() } };
    ($value:ident: *mut CK_SLOT_ID)        => { RawArgument::Buffer { is_null: $value.is_null() } };
    ($value:ident: *mut CK_MECHANISM_TYPE) => { RawArgument::Buffer { is_null: $value.is_null() } };
    ($value:ident: *mut $other:ty)         => { RawArgument::OtherPointer { is_null: $value.is_null() } };
}
pub(super) use argument;

/// Returns the threading options of `C_Initialize` for a recording.
fn recorded_locking(arguments: &InitializeArguments) -> [(String, Argument); 2] {
    let mutex_function_count = arguments.has_mutex_function.into_iter().map(u64::from).sum();
    [
        ("flags".to_owned(), Argument::Number(widen(arguments.flags))),
        ("mutex_functions".to_owned(), Argument::Number(mutex_function_count)),
    ]
}

/// Returns a template for a recording. An invalid template is recorded as NULL.
fn recorded_template(template: Template<'_>) -> Argument {
    let Ok(attributes) = template.attributes() else { return Argument::Null };

    let entries = attributes.iter().map(|(kind, value)| (kind.to_string(), recorded_value(kind, value)));
    Argument::Template(entries.collect())
}

/// Returns an attribute's value for a recording, if it's a flag, a number or the label. Other values could be
/// secret.
fn recorded_value(kind: AttributeType, value: &Value) -> Option<TemplateValue> {
    match value {
        Value::Bool(value) => Some(TemplateValue::Bool(*value)),
        Value::Ulong(value) => Some(TemplateValue::Number(*value)),
        Value::Bytes(label) if kind == AttributeType::LABEL => {
            // `MAX_TEXT` is a limit in bytes. A character needs up to four, so a quarter as many always fit.
            let text = String::from_utf8_lossy(label).chars().take(MAX_TEXT / 4).collect();
            Some(TemplateValue::Text(text))
        }
        _ => None,
    }
}
