//! Reads seed files, which declare the tokens and keys of a test, and the files of keys and certificates that
//! they name.
//!
//! An [`Entry`] is one checked key or certificate. It has the templates of its objects, and compares itself
//! with the objects on a token. The caller reads the files, and sends the requests.

#![forbid(unsafe_code)]

mod comparison;
mod entry;
mod error;
mod key;
mod key_file;
mod seed_file;
mod templates;

pub use comparison::{Comparison, StoredObject};
pub use entry::{Declaration, Entry, KeySource, ReadFile};
pub use error::{ConflictError, EntryError, flag_names};
pub use key::{KeyMaterial, KeySpec};
pub use key_file::{KeyFile, KeyFileError};
pub use seed_file::{SeedError, Token, parse};
pub use templates::{FLAGS, default_usages, flag};
