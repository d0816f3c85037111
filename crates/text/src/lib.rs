//! Reads text and PEM files as people, editors and Windows save them. All files and lines that a user can write go through this
//! crate, so that each of them can have any of these forms. It also builds the commands that messages
//! suggest.

#![forbid(unsafe_code)]

mod address;
mod encoding;
mod hidden;
mod parse;
mod pem;
mod suggestions;

pub use address::{deserialize_socket_address, socket_address};
pub use encoding::{Encoding, NotText, decode};
pub use hidden::{is_hidden, visible};
pub use parse::{ParseError, from_json, from_toml};
pub use pem::{Block, blocks, decode_pem, is_der, objects};
pub use suggestions::CommandTarget;
pub use toml::Spanned;
