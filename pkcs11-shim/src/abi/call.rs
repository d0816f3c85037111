//! A call with its arguments, for devices, fault plans and recordings.
//!
//! An argument's type in the entry point says what it means. Its name only appears in recordings.

use std::ffi::c_void;

use cryptoki_sys::{
    CK_ATTRIBUTE, CK_FLAGS, CK_OBJECT_HANDLE, CK_SESSION_HANDLE, CK_SLOT_ID, CK_ULONG, CK_USER_TYPE,
};
use strongroom_model::{AttributeType, Function, MechanismType, Value};
use strongroom_wire::{Argument, MAX_RECORDED_HANDLES, MAX_TEXT, TemplateValue};

use super::params::message::{Aead, MessageParams};
use super::template::Template;
use super::{InitializeArguments, ParamBlock, RawMechanism, to_usize, widen};

/// The length of a single-part operation's input.
pub(super) type DataLength = CK_ULONG;
/// The length of associated data.
pub(super) type AadLength = CK_ULONG;
/// The length of a PIN, which no recording shows.
pub(super) type PinLength = CK_ULONG;

/// An application's call.
pub(crate) struct Call<'a> {
    function: Function,
    arguments: &'a [(&'static str, RawArgument<'a>)],
}

impl<'a> Call<'a> {
    /// Wraps a function's arguments.
    ///
    /// # Safety
    ///
    /// They are in the function's order, and their pointers are valid as PKCS#11 requires during `'a`.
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

    /// Returns the mechanism's key, or the object that the function manages. It precedes any other handle.
    pub(crate) fn object(&self) -> Option<CK_OBJECT_HANDLE> {
        if self.function.uses_key() || self.function.manages_object() {
            self.number(Meaning::Object)
        } else {
            None
        }
    }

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

    /// Returns the mechanism that `C_GetMechanismInfo` asks about.
    pub(crate) fn mechanism_type(&self) -> Option<MechanismType> {
        self.number(Meaning::MechanismType).map(widen).map(MechanismType)
    }

    pub(crate) fn mechanism(&self) -> Option<RawMechanism<'a>> {
        self.values().find_map(|argument| match argument {
            RawArgument::Mechanism(mechanism) => mechanism,
            _ => None,
        })
    }

    /// Returns the parameters of one message, if they are valid for the running cipher.
    pub(crate) fn message_params(&self, cipher: MechanismType) -> Option<MessageParams> {
        let [_, (_, RawArgument::Untyped(start)), (_, RawArgument::Number(_, len)), ..] = *self.arguments
        else {
            return None;
        };
        // SAFETY: guaranteed by the constructor's caller.
        MessageParams::read(Aead::from_mechanism(cipher)?, unsafe { ParamBlock::new(start, len) }).ok()
    }

    /// Reports whether `C_OpenSession` has `Notify`.
    pub(crate) fn has_callback(&self) -> bool {
        self.values().any(|argument| matches!(argument, RawArgument::Callback { is_null: false }))
    }

    /// Reports whether `C_OpenSession` has `pApplication`.
    pub(crate) fn has_callback_argument(&self) -> bool {
        self.values().any(|argument| matches!(argument, RawArgument::Untyped(pointer) if !pointer.is_null()))
    }

    /// Reports whether the application only asks for the length of an output.
    pub(crate) fn is_length_query(&self) -> bool {
        self.output(true).is_some()
    }

    /// Returns the length of the output, after the function has succeeded.
    pub(crate) fn returned_len(&self) -> Option<u64> {
        // SAFETY: it isn't null, and the application has set it to its buffer's length.
        self.output(false).map(|length| widen(unsafe { length.read_unaligned() }))
    }

    /// Returns the number of objects that `C_FindObjects` has returned, after it has succeeded.
    pub(crate) fn returned_count(&self) -> Option<CK_ULONG> {
        let (Function::C_FindObjects, [.., (_, RawArgument::Length(count))]) =
            (self.function, self.arguments)
        else {
            return None;
        };
        // SAFETY: the function has written it.
        Some(unsafe { count.read_unaligned() })
    }

    /// Returns the first handles that the function has returned, after it has succeeded.
    pub(crate) fn returned_handles(&self) -> Vec<u64> {
        let count = self.returned_count().map_or(1, to_usize).min(MAX_RECORDED_HANDLES);

        let mut handles = Vec::new();
        for argument in self.values() {
            if let RawArgument::Handles(start) = argument
                && !start.is_null()
            {
                // SAFETY: the function has written so many.
                handles.extend((0..count).map(|at| widen(unsafe { start.add(at).read_unaligned() })));
            }
        }
        handles
    }

    /// Returns the arguments as a recording has them. Data and results are left out.
    pub(crate) fn recorded_arguments(&self) -> Vec<(String, Argument)> {
        let mut recorded = Vec::with_capacity(self.arguments.len());
        for (at, &(name, argument)) in self.arguments.iter().enumerate() {
            let value = match (argument, self.arguments.get(at + 1)) {
                (RawArgument::Number(Meaning::PinLength, _), _) => continue,
                (RawArgument::Number(_, number), _) => Argument::Number(widen(number)),
                (RawArgument::Mechanism(Some(mechanism)), _) => Argument::Text(mechanism.kind().to_string()),
                (RawArgument::Template(start), Some(&(_, RawArgument::Number(_, count)))) => {
                    // SAFETY: guaranteed by the constructor's caller.
                    recorded_template(unsafe { Template::new(start, count) })
                }
                _ if argument.is_null() => Argument::Null,
                _ => continue,
            };
            recorded.push((name.to_owned(), value));
        }

        if let (Function::C_Initialize, [(_, RawArgument::Untyped(start))]) = (self.function, self.arguments)
        {
            // SAFETY: guaranteed by the constructor's caller.
            recorded.extend(recorded_locking(&unsafe { InitializeArguments::read(*start) }));
        }
        recorded
    }

    /// Returns the pointer to the length of an output whose buffer is NULL, or isn't.
    fn output(&self, without_buffer: bool) -> Option<*const CK_ULONG> {
        self.values().zip(self.values().skip(1)).find_map(|pair| match pair {
            (RawArgument::Buffer { is_null }, RawArgument::Length(length))
                if is_null == without_buffer && !length.is_null() =>
            {
                Some(length)
            }
            _ => None,
        })
    }

    fn number(&self, wanted: Meaning) -> Option<CK_ULONG> {
        self.values().find_map(|argument| match argument {
            RawArgument::Number(meaning, number) if meaning == wanted => Some(number),
            _ => None,
        })
    }

    fn values(&self) -> impl Iterator<Item = RawArgument<'a>> {
        self.arguments.iter().map(|(_, argument)| *argument)
    }
}

#[derive(Clone, Copy)]
pub(super) enum RawArgument<'a> {
    Number(Meaning, CK_ULONG),
    Mechanism(Option<RawMechanism<'a>>),
    /// An array. The next argument has its length.
    Template(*const CK_ATTRIBUTE),
    /// Data or a list, or room for one.
    Buffer {
        is_null: bool,
    },
    Length(*const CK_ULONG),
    /// Room for the handles of sessions or objects.
    Handles(*const CK_ULONG),
    Untyped(*const c_void),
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
            Self::Number(..) | Self::Template(_) => false,
            Self::Mechanism(mechanism) => mechanism.is_none(),
            Self::Length(pointer) | Self::Handles(pointer) => pointer.is_null(),
            Self::Untyped(pointer) => pointer.is_null(),
            Self::Buffer { is_null } | Self::Callback { is_null } | Self::OtherPointer { is_null } => is_null,
        }
    }
}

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

/// Makes a [`RawArgument`]. It goes by the type's name, since all of these numbers have the same type.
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

/// Describes what the arguments of `C_Initialize` say about threads.
fn recorded_locking(arguments: &InitializeArguments) -> [(String, Argument); 2] {
    let mutex_functions = arguments.mutex_functions.into_iter().map(u64::from).sum();
    [
        ("flags".to_owned(), Argument::Number(widen(arguments.flags))),
        ("mutex_functions".to_owned(), Argument::Number(mutex_functions)),
    ]
}

/// Describes a template. Only attributes that describe the object have their values.
fn recorded_template(template: Template<'_>) -> Argument {
    let Ok(attributes) = template.attributes() else { return Argument::Null };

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
