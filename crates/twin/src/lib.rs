//! Twins: clusters that imitate another PKCS#11 device.
//!
//! `strongroom probe` asks a device each [`Question`] about each [`Subject`], and saves the [`Answers`] in a
//! twin file. A [`Twin`] runs inside Strongroom's PKCS#11 module. It recognizes those questions in an
//! application's calls, and responds as the device did. The probe and the twin share the types of this crate,
//! so they agree on how a question is spelled.
//!
//! `docs/reference/twins.md` describes the file format.

#![forbid(unsafe_code)]

mod answer;
mod answers;
mod comparison;
mod error;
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
pub use error::{FileError, LineError};
pub use kind::{Curve, Kind};
pub use names::digest_mechanism;
pub use question::{Keyword, Measure, Question, Setting};
pub use reader::MAX_FILE_SIZE;
pub use replay::{Change, Object, Provenance, Reading, Rejection, Twin};
pub use strongroom_model::function::Operation;
pub use subject::{Origin, Storage, Subject};

/// The latest version of the file format. [`Question::format`] shows what each version added.
const FORMAT: u32 = 3;
