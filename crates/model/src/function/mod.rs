//! The functions of PKCS#11 3.2 and their properties. `table.rs` has a row for each function.
//!
//! Messages, fault plans (lists of failures to inject) and call recordings identify a function by a string
//! instead of a [`Function`], because that string can also name an AWS operation.

mod operation;
mod table;

use std::cmp::Ordering;
use std::fmt;

pub use self::operation::Operation;

/// Defines [`Function`] and [`ROWS`] from the rows of the table.
macro_rules! define_functions {
    ($($name:ident: $row:expr;)*) => {
        /// A function of PKCS#11. Functions are ordered by name.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[allow(non_camel_case_types, missing_docs, reason = "they have the standard's names")]
        pub enum Function {
            $($name,)*
        }

        /// The properties of each function, indexed by the discriminant of [`Function`].
        const ROWS: &[Row] = {
            use self::{Function::*, Operation::*, Stage::*};
            &[$($row,)*]
        };

        impl Function {
            /// All functions, in the order of the table.
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// Returns the function with this name.
            pub fn named(name: &str) -> Option<Self> {
                match name {
                    $(stringify!($name) => Some(Self::$name),)*
                    _ => None,
                }
            }

            /// Returns the function's name, such as `C_Sign`.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => stringify!($name),)*
                }
            }
        }
    };
}

crate::functions!(define_functions);

impl Function {
    /// Returns whether the function applies to the module, a slot or a session.
    pub const fn scope(self) -> Scope {
        self.row().scope
    }

    /// Returns the cryptographic operation that the function belongs to. A dual function, such as
    /// `C_DigestEncryptUpdate`, belongs to its cipher operation, which runs first.
    pub const fn operation(self) -> Option<Operation> {
        self.row().operation
    }

    /// Returns which step of an operation or a search the function performs.
    pub const fn stage(self) -> Stage {
        self.row().stage
    }

    /// Returns the `Init` functions of the operations that this function continues. A dual function, such as
    /// `C_DigestEncryptUpdate`, continues two.
    pub const fn continues(self) -> &'static [Self] {
        self.row().continues
    }

    /// Returns whether the module handles the function without notifying the daemon. A fault plan can't
    /// inject a failure into such a function.
    pub const fn is_local(self) -> bool {
        self.has_any_flag(LOCAL)
    }

    /// Returns whether the function only reads information.
    pub const fn reads(self) -> bool {
        self.has_any_flag(READS)
    }

    /// Returns whether the function creates an object.
    pub const fn creates(self) -> bool {
        self.has_any_flag(CREATES)
    }

    /// Returns whether the function creates, modifies or destroys an object, a PIN or a token.
    pub const fn changes(self) -> bool {
        self.has_any_flag(CREATES | CHANGES)
    }

    /// Returns whether the function releases a resource, such as a session. Programs can ignore the errors of
    /// such cleanup.
    pub const fn closes(self) -> bool {
        self.has_any_flag(CLOSES)
    }

    /// Returns whether the function can deliver a result that a program needs, such as a signature or a new
    /// key, as opposed to a preparatory step such as `C_SignInit`.
    pub const fn gives_result(self) -> bool {
        self.has_any_flag(CREATES | RESULT)
    }

    /// Returns whether the function verifies or sets a PIN.
    pub const fn takes_pin(self) -> bool {
        self.has_any_flag(PIN)
    }

    /// Returns whether the function logs a user in.
    pub const fn logs_in(self) -> bool {
        self.takes_pin() && !self.changes()
    }

    /// Returns whether the function takes an object's handle without using the object as a key. For an
    /// unknown handle, such a function returns `CKR_OBJECT_HANDLE_INVALID` instead of
    /// `CKR_KEY_HANDLE_INVALID`.
    pub const fn manages_object(self) -> bool {
        self.has_any_flag(OBJECT)
    }

    /// Returns whether the function uses an existing key, which is either an argument or the key of the
    /// operation that it continues.
    pub fn uses_key(self) -> bool {
        self.has_any_flag(KEY) || self.operation().is_some_and(Operation::uses_key)
    }

    /// Returns whether the function belongs to the message-based API of PKCS#11 3.0, in which ciphers take
    /// different parameter structures.
    pub const fn is_for_messages(self) -> bool {
        self.has_any_flag(MESSAGE)
    }

    const fn has_any_flag(self, flags: u16) -> bool {
        self.row().flags & flags != 0
    }

    const fn row(self) -> &'static Row {
        &ROWS[self as usize]
    }
}

impl fmt::Display for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Ord for Function {
    fn cmp(&self, other: &Self) -> Ordering {
        self.name().cmp(other.name())
    }
}

impl PartialOrd for Function {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// What a function's first argument identifies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Neither a slot nor a session.
    Module,
    /// A slot.
    Slot,
    /// A session.
    Session,
}

/// The step of an operation that a function performs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// A call that stands alone, such as `C_WrapKey`.
    Complete,
    /// The start of an operation, such as `C_SignInit`.
    Init,
    /// A call that takes all data at once, such as `C_Sign`.
    Single,
    /// The start of a multi-part message, such as `C_SignMessageBegin`.
    Begin,
    /// A call that takes or returns one part, such as `C_SignUpdate`.
    Update,
    /// The end of an operation, such as `C_SignFinal`.
    Final,
}

/// The properties of one function.
struct Row {
    scope: Scope,
    operation: Option<Operation>,
    stage: Stage,
    continues: &'static [Function],
    flags: u16,
}

impl Row {
    /// Returns the row with additional flags.
    const fn with(self, flags: u16) -> Self {
        Self { flags: self.flags | flags, ..self }
    }
}

// The bits of `Row::flags`. Their meanings are documented on the methods of `Function` that test them.
const LOCAL: u16 = 1 << 0;
const READS: u16 = 1 << 1;
const CREATES: u16 = 1 << 2;
const CHANGES: u16 = 1 << 3;
const CLOSES: u16 = 1 << 4;
const RESULT: u16 = 1 << 5;
const PIN: u16 = 1 << 6;
const OBJECT: u16 = 1 << 7;
const KEY: u16 = 1 << 8;
const MESSAGE: u16 = 1 << 9;

// The table builds its rows from the following constants and constructors.
const MODULE: Row =
    Row { scope: Scope::Module, operation: None, stage: Stage::Complete, continues: &[], flags: 0 };
const SLOT: Row = Row { scope: Scope::Slot, ..MODULE };
const SESSION: Row = Row { scope: Scope::Session, ..MODULE };

/// Returns the row for a step of an object search.
const fn search(stage: Stage) -> Row {
    Row { stage, flags: READS, ..SESSION }
}

/// Returns the row for a function that performs a whole operation in one call.
const fn complete(operation: Operation) -> Row {
    step(operation, Stage::Complete, &[])
}

/// Returns the row for the `Init` function of an operation.
const fn init(operation: Operation) -> Row {
    step(operation, Stage::Init, &[])
}

/// Returns the row for one step of an operation. `continues` lists the `Init` functions that must precede it.
const fn step(operation: Operation, stage: Stage, continues: &'static [Function]) -> Row {
    Row { operation: Some(operation), stage, continues, ..SESSION }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_agree_with_their_names_and_init_functions() {
        for &function in Function::ALL {
            let name = function.name();
            assert_eq!(Function::named(name), Some(function));
            assert_eq!(function.stage() == Stage::Init, name.ends_with("Init"), "{name}");
            assert_eq!(function.stage() == Stage::Final, name.ends_with("Final"), "{name}");

            if let Some(init) = function.continues().first() {
                assert_eq!((init.stage(), init.operation()), (Stage::Init, function.operation()), "{name}");
                assert_eq!(init.is_for_messages(), function.is_for_messages(), "{name}");
            }
        }
    }
}
