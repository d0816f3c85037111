//! Reads and decrypts the tokens of SoftHSM 2, whether they are stored as object files or in an SQLite
//! database. An [`Overlay`] records changes to such a token in a separate file, so this crate never modifies
//! SoftHSM's files.
//!
//! Like SoftHSM, the reader continues with a token's remaining objects if one object is unreadable. It
//! reports the unreadable object, so that no key is lost unnoticed.
//!
//! The formats are defined by `src/lib/object_store` and `src/lib/data_mgr` in
//! <https://github.com/softhsm/SoftHSMv2>.

#![forbid(unsafe_code)]

mod overlay;
mod token;
mod token_key;

pub use overlay::{Edit, Keys, Listing, ObjectId, Overlay, Pin, Summary};
pub use strongroom_softhsm_files::TokenError;
pub use token::{Object, Token, Tokens, read};
