//! The arguments of a call: what the entry points say about them, and what a recording shows.

use std::ffi::c_void;

use cryptoki_sys::*;
use strongroom_model::{AttributeType, MechanismType, Value};
use strongroom_wire::{Argument, MAX_TEXT, TemplateValue};

use crate::abi::widen;
use crate::template::Template;

/// The arguments of a call, by the names in its definition.
pub(crate) type Arguments = Vec<(&'static str, RawArgument)>;

/// An argument of a call.
#[derive(Clone, Copy)]
pub(crate) enum RawArgument {
    Number(CK_ULONG),
    Mechanism(CK_MECHANISM),
    /// An array. The next argument has its length.
    Template(*const CK_ATTRIBUTE),
    /// The pointer to data or to room for some.
    Bytes {
        is_null: bool,
    },
    /// Room for a length or a handle. It isn't NULL.
    Output(*const CK_ULONG),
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

impl Described for CK_ULONG {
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
        RawArgument::Mechanism(unsafe { self.read_unaligned() })
    }
}

impl Described for *mut u8 {
    unsafe fn describe(self) -> RawArgument {
        RawArgument::Bytes { is_null: self.is_null() }
    }
}

impl Described for *mut CK_ULONG {
    unsafe fn describe(self) -> RawArgument {
        if self.is_null() { RawArgument::Pointer { is_null: true } } else { RawArgument::Output(self) }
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
    c_void CK_INFO CK_SLOT_INFO CK_TOKEN_INFO CK_MECHANISM_INFO CK_SESSION_INFO CK_ASYNC_DATA
    *mut CK_FUNCTION_LIST
}

/// Returns a numeric argument by its name.
pub(crate) fn number(arguments: &Arguments, wanted: &str) -> Option<CK_ULONG> {
    arguments.iter().find_map(|(name, argument)| match argument {
        RawArgument::Number(number) if *name == wanted => Some(*number),
        _ => None,
    })
}

/// Returns the call's mechanism, if it has one.
pub(crate) fn mechanism(arguments: &Arguments) -> Option<CK_MECHANISM> {
    arguments.iter().find_map(|(_, argument)| match argument {
        RawArgument::Mechanism(given) => Some(*given),
        _ => None,
    })
}

/// Returns the arguments as a recording has them.
pub(super) fn described(arguments: &Arguments) -> Vec<(String, Argument)> {
    let mut described = Vec::with_capacity(arguments.len());
    for (at, (name, argument)) in arguments.iter().enumerate() {
        // Nobody needs to know how long a password is.
        if ["pin_len", "old_len", "new_len"].contains(name) {
            continue;
        }
        let argument = match *argument {
            RawArgument::Number(number) => Argument::Number(widen(number)),
            RawArgument::Mechanism(given) => {
                Argument::Text(MechanismType(widen(given.mechanism)).to_string())
            }
            RawArgument::Bytes { is_null: true } | RawArgument::Pointer { is_null: true } => Argument::Null,
            // Its content is data or a result.
            RawArgument::Bytes { is_null: false }
            | RawArgument::Pointer { is_null: false }
            | RawArgument::Output(_) => continue,
            RawArgument::Template(start) => match arguments.get(at + 1) {
                Some((_, RawArgument::Number(count))) => template(start, *count),
                _ => continue,
            },
        };
        described.push(((*name).to_owned(), argument));
    }
    described
}

/// Returns the length of a function's output, as one more argument.
///
/// # Safety
///
/// The function has written that length.
pub(super) unsafe fn returned_length(arguments: &Arguments) -> Option<(String, Argument)> {
    let [.., (_, RawArgument::Bytes { is_null: false }), (_, RawArgument::Output(length))] = arguments[..]
    else {
        return None;
    };
    // SAFETY: the pointer is valid and its target is initialized, by the contract.
    Some(("returned_len".to_owned(), Argument::Number(widen(unsafe { length.read_unaligned() }))))
}

/// Describes a template. Only attributes that describe the object have their values.
fn template(start: *const CK_ATTRIBUTE, count: CK_ULONG) -> Argument {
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
