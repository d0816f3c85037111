//! The functions of PKCS#11 3.2, and what each does.
//!
//! Messages, plans and recordings have a function's name, since theirs can also be that of an AWS call.

mod operation;
mod table;

use std::cmp::Ordering;
use std::fmt;

pub use self::operation::Operation;

macro_rules! define {
    ($($name:ident: $row:expr;)*) => {
        /// A function of PKCS#11. Functions are ordered by name.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[allow(non_camel_case_types, missing_docs, reason = "they have the standard's names")]
        pub enum Function {
            $($name,)*
        }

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

            /// Returns its name, such as `C_Sign`.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => stringify!($name),)*
                }
            }
        }
    };
}

crate::functions!(define);

impl Function {
    /// Returns what its first argument names.
    pub const fn scope(self) -> Scope {
        self.row().scope
    }

    /// Returns its use of a mechanism. A dual function has that of its cipher, which runs first.
    pub const fn operation(self) -> Option<Operation> {
        self.row().operation
    }

    /// Returns its part in an operation or a search.
    pub const fn stage(self) -> Stage {
        self.row().stage
    }

    /// Returns the `Init` functions of the operations that it continues. A dual function has two.
    pub const fn continues(self) -> &'static [Self] {
        self.row().continues
    }

    /// Reports whether no daemon is asked about it, so that no plan can make it fail.
    pub const fn is_local(self) -> bool {
        self.has(LOCAL)
    }

    /// Reports whether it only looks something up.
    pub const fn reads(self) -> bool {
        self.has(READS)
    }

    /// Reports whether it creates an object.
    pub const fn creates(self) -> bool {
        self.has(CREATES)
    }

    /// Reports whether it creates, changes or destroys something.
    pub const fn changes(self) -> bool {
        self.has(CREATES | CHANGES)
    }

    /// Reports whether it ends something, so that a program can ignore its errors.
    pub const fn closes(self) -> bool {
        self.has(CLOSES)
    }

    /// Reports whether it can complete work that a program needs. Other functions only prepare that.
    pub const fn gives_result(self) -> bool {
        self.has(CREATES | RESULT)
    }

    /// Reports whether it checks or sets a PIN.
    pub const fn takes_pin(self) -> bool {
        self.has(PIN)
    }

    /// Reports whether it logs a user in.
    pub const fn logs_in(self) -> bool {
        self.takes_pin() && !self.changes()
    }

    /// Reports whether it names an object without using it as a key. The code for an unknown handle differs.
    pub const fn manages_object(self) -> bool {
        self.has(OBJECT)
    }

    /// Reports whether it uses a key that exists already: its own, or that of its operation.
    pub fn uses_key(self) -> bool {
        self.has(KEY) || self.operation().is_some_and(Operation::uses_key)
    }

    /// Reports whether it's message-based (PKCS#11 3.0), so that ciphers have other parameter structures.
    pub const fn is_for_messages(self) -> bool {
        self.has(MESSAGE)
    }

    const fn has(self, flags: u16) -> bool {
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

/// What a function's first argument names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Neither a slot nor a session.
    Module,
    /// A slot.
    Slot,
    /// A session.
    Session,
}

/// A function's part in an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// It needs no other call.
    Complete,
    /// It begins the operation.
    Init,
    /// It takes all data at once.
    Single,
    /// It begins a message that comes in parts.
    Begin,
    /// It takes or returns a part.
    Update,
    /// It ends the operation.
    Final,
}

struct Row {
    scope: Scope,
    operation: Option<Operation>,
    stage: Stage,
    continues: &'static [Function],
    flags: u16,
}

impl Row {
    const fn with(self, flags: u16) -> Self {
        Self { flags: self.flags | flags, ..self }
    }
}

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

const MODULE: Row =
    Row { scope: Scope::Module, operation: None, stage: Stage::Complete, continues: &[], flags: 0 };
const SLOT: Row = Row { scope: Scope::Slot, ..MODULE };
const SESSION: Row = Row { scope: Scope::Session, ..MODULE };

const fn search(stage: Stage) -> Row {
    Row { stage, flags: READS, ..SESSION }
}

const fn complete(operation: Operation) -> Row {
    step(operation, Stage::Complete, &[])
}

const fn init(operation: Operation) -> Row {
    step(operation, Stage::Init, &[])
}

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
