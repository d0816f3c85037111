//! The on-disk formats of Strongroom's records and backups.
//!
//! The structs in this crate are used only for storage, so the types of other crates can change without
//! affecting stored bytes. There are two separate version numbers:
//!
//! - The *record format* is the encoding of one record. New records are written in format 2 ([`v2`]), which
//!   is CBOR with a number for every field. Format 1 (`v1`) is only read. Each record starts with its format
//!   number, so one store can mix both formats.
//! - The *home format* ([`HOME`]) is the version of a daemon's data directory as a whole, and of its backups.
//!
//! `docs/internals/storage.md` explains how to add a field.

#![forbid(unsafe_code)]

mod cbor;
mod v1;
pub mod v2;

use minicbor::{Decode, Encode};
use strongroom_model::Blob;

/// The record format that this version writes.
pub const NEWEST: u8 = 2;

/// The home format that this version writes. Every change to a stored struct must increment it.
pub const HOME: u32 = 6;

/// The oldest version of Strongroom that can read the format [`HOME`].
pub const READABLE_SINCE: &str = "0.6.0";

/// Returns the record format that a backup of the given home format uses.
pub const fn record_format_of_backup(home_format: u32) -> u8 {
    if home_format == 1 { 1 } else { NEWEST }
}

/// A struct of the newest record format, which [`read`] can also decode from format 1.
pub trait Stored: Encode<()> + for<'b> Decode<'b, ()> {
    /// Decodes the struct's counterpart in format 1. Returns `None` if the bytes are invalid, or if format 1
    /// has no such struct.
    fn from_v1(bytes: &[u8]) -> Option<Self>;
}

/// Implements [`Stored`] for structs that have a counterpart of the same name in format 1.
macro_rules! stored_since_v1 {
    ($($name:ident)*) => {$(
        impl Stored for v2::$name {
            fn from_v1(bytes: &[u8]) -> Option<Self> {
                v1::decode::<v1::$name>(bytes).map(Into::into)
            }
        }
    )*};
}

stored_since_v1!(Record KeyMaterial Cluster Members Count State Missed BackupHeader Backup);

/// Implements [`Stored`] for structs that didn't exist in format 1.
macro_rules! stored_since_v2 {
    ($($name:ident)*) => {$(
        impl Stored for v2::$name {
            fn from_v1(_: &[u8]) -> Option<Self> {
                None
            }
        }
    )*};
}

stored_since_v2! {
    Head Fence Presence LargeCommit Part Machine NodeStates Layout
    Invitation Acceptance JoiningFiles ArchiveRequest ArchivePart Archive
}

/// The reason why stored bytes can't be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unreadable {
    /// The bytes have an unknown record format with this number, so a later version must have written them.
    Format(u8),
    /// The bytes are corrupt.
    Damaged,
}

/// Encodes a struct in the newest format. The result is wiped on drop, because records contain secrets.
pub fn write(content: &impl Encode<()>) -> Blob {
    cbor::encode(content)
}

/// Decodes a struct that was stored in the record format `format`.
///
/// # Errors
///
/// [`Unreadable::Format`] if the format is unknown, or [`Unreadable::Damaged`] if the bytes are invalid.
pub fn read<T: Stored>(format: u8, bytes: &[u8]) -> Result<T, Unreadable> {
    match format {
        1 => T::from_v1(bytes).ok_or(Unreadable::Damaged),
        NEWEST => cbor::decode(bytes).ok_or(Unreadable::Damaged),
        unknown => Err(Unreadable::Format(unknown)),
    }
}

/// Decodes the items in one chunk of a backup archive.
///
/// # Errors
///
/// [`Unreadable::Damaged`] if the bytes aren't a sequence of items.
pub fn read_items(bytes: &[u8]) -> Result<Vec<v2::ArchiveItem>, Unreadable> {
    cbor::decode_sequence(bytes).ok_or(Unreadable::Damaged)
}
