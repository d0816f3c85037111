//! Reads the tokens of SoftHSM 2 with all their objects, in both formats: a file for each object, or an SQLite database.
//!
//! SoftHSM's source defines the formats: `src/lib/object_store` and `src/lib/data_mgr` in
//! <https://github.com/softhsm/SoftHSMv2>. This crate never changes SoftHSM's files. Like SoftHSM, it reads
//! the other objects of a token if one is unreadable. It reports that object, so no key is lost unnoticed.

#![forbid(unsafe_code)]

mod overlay;
mod token;
mod token_key;

pub use overlay::{Edit, Keys, Listing, ObjectId, Overlay, Pin, Summary};
pub use strongroom_softhsm_files::TokenError;
pub use token::{Object, Token, Tokens, read};
