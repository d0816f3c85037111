//! SoftHSM's configuration and token directories, and the files that Strongroom adds when it takes SoftHSM's
//! place. The module needs these, so nothing here decrypts; `crates/softhsm` does that.
//!
//! `src/lib/object_store` in <https://github.com/softhsm/SoftHSMv2> defines SoftHSM's formats.

#![forbid(unsafe_code)]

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

pub use config::{BuildDefaults, Config, ConfigError, MechanismFilter};
pub use directory::{AccessSecret, Prover, TOKEN_FILE, TokenDirectory};
pub use error::TokenError;
pub use header::Header;
pub use switch::Switch;
