//! Reads seed files, which declare the tokens and keys that a test needs, and the key and certificate files
//! that a seed file refers to.
//!
//! An [`Entry`] is one validated key or certificate. It provides the templates for its PKCS#11 objects, and
//! can be compared with the objects that a token already has. This crate does no I/O: the caller reads the
//! files and sends the requests.

#![forbid(unsafe_code)]

mod comparison;
mod entry;
mod error;
mod flags;
mod key;
mod key_file;
mod seed_file;
mod templates;

pub use comparison::{Comparison, StoredObject};
pub use entry::{Declaration, Entry, KeySource, ReadFile};
pub use error::{ConflictError, EntryError};
pub use flags::{FLAGS, flag_names};
pub use key::{KeyMaterial, KeySpec, KeySpecError};
pub use key_file::{KeyFile, KeyFileError, ObjectKind};
pub use seed_file::{SeedError, Token, parse};
pub use templates::default_usages;
