//! Twins of other PKCS#11 devices.
//!
//! `strongroom probe` asks a device each [`Question`] about each [`Subject`], and saves the [`Answers`] in a
//! file. A [`Twin`] finds those questions in an application's calls, and answers as the device did. Both
//! sides use these types, so they can't spell a question differently. `docs/reference/twin-files.md`
//! describes the file.

#![forbid(unsafe_code)]

mod answer;
mod answers;
mod comparison;
mod kind;
mod names;
pub mod point;
mod question;
mod reader;
mod replay;
mod subject;
mod writer;

pub use answer::{Answer, MechanismInfo};
pub use answers::Answers;
pub use comparison::{Comparison, Difference, DifferenceKind, compare};
pub use kind::{Curve, Kind};
pub use names::digest_mechanism;
pub use question::{Measure, Question, Setting, Word};
pub use reader::{FileError, MAX_FILE};
pub use replay::{Change, Object, Provenance, Reading, Refusal, Twin};
pub use strongroom_model::function::Operation;
pub use subject::{Origin, Storage, Subject};

/// The latest version of the file's format. [`Question::format`] says what each has added.
const FORMAT: u32 = 3;
