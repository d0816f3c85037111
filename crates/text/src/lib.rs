//! Reads the text, PEM, TOML and JSON that users supply, in the encodings that editors and Windows tools
//! produce.
//!
//! Every file or line that a user can write goes through this crate, so that the same encodings are accepted
//! everywhere. The crate also prepares text for output: it escapes invisible characters, shortens long
//! strings, and adds missing options to the commands that messages suggest.

#![forbid(unsafe_code)]

mod abbreviate;
mod address;
mod encoding;
pub mod format;
mod hidden;
mod parse;
mod pem;
mod suggestions;

pub use abbreviate::{abbreviate, abbreviate_to};
pub use address::{AddressError, deserialize_socket_address, socket_address};
pub use encoding::{Encoding, NotText, decode};
pub use hidden::{is_hidden, visible};
pub use parse::{ParseError, from_json, from_toml};
pub use pem::{Block, PemError, blocks, decode_pem, is_der, objects};
pub use suggestions::CommandTarget;
pub use toml::Spanned;
