//! Reads SoftHSM's configuration and token directories, and manages the files that Strongroom adds in SoftHSM
//! mode, where its PKCS#11 module replaces SoftHSM's library.
//!
//! That module is loaded into applications and links this crate, so the crate decrypts nothing. Decryption is
//! in `crates/softhsm`.
//!
//! SoftHSM's file formats are defined by `src/lib/object_store` in <https://github.com/softhsm/SoftHSMv2>.

#![forbid(unsafe_code)]

mod access_secret;
mod config;
pub mod database;
mod directory;
mod encoding;
mod error;
pub mod files;
pub mod header;
pub mod homes;
pub mod object_file;
mod sqlite;
mod switch;

pub use access_secret::{AccessSecret, Prover};
pub use config::{BuildDefaults, Config, ConfigError, MechanismFilter};
pub use directory::TokenDirectory;
pub use error::{FormatError, TokenError};
pub use header::{Header, TOKEN_FILE};
pub use sqlite::SqliteError;
pub use switch::Switch;
