//! The formats of stored records: structs that serve only the disk, with explicit numbers.
//!
//! Format 2 ([`v2`]) is written; it's CBOR, and every member has a number. Format 1 (`v1`) is only read. Each record has
//! its format in front, so records of both can be in one store. `docs/internals/storage.md` explains how to add a member.

#![forbid(unsafe_code)]

mod cbor;
mod v1;
pub mod v2;

use minicbor::{Decode, Encode};
use strongroom_model::Blob;

/// The format of records that is written.
pub const NEWEST: u8 = 2;

/// The format of a home directory as a whole, and of backups. Every change of a stored struct raises it.
pub const HOME: u32 = 6;

/// The oldest version of Strongroom that can read it.
pub const READABLE_SINCE: &str = "0.6.0";

/// The format of the records in a backup, by the backup's own.
pub const fn records_in(backup: u32) -> u8 {
    if backup == 1 { 1 } else { NEWEST }
}

/// A stored struct of the newest format.
pub trait Stored: Encode<()> + for<'b> Decode<'b, ()> {
    /// Decodes what format 1 has in its place; `None` for anything else.
    fn from_v1(bytes: &[u8]) -> Option<Self>;
}

macro_rules! stored {
    ($($name:ident)*) => {$(
        impl Stored for v2::$name {
            fn from_v1(bytes: &[u8]) -> Option<Self> {
                v1::decode::<v1::$name>(bytes).map(Into::into)
            }
        }
    )*};
}

stored!(Record KeyMaterial Cluster Members Count State Missed BackupHeader Backup);

macro_rules! later {
    ($($name:ident)*) => {$(
        impl Stored for v2::$name {
            fn from_v1(_: &[u8]) -> Option<Self> {
                None
            }
        }
    )*};
}

// Format 1 had none of them.
later!(Head Fence Presence LargeCommit Part Machine NodeStates Invitation Acceptance JoiningFiles ImageRequest ImagePart Image);
later!(Layout);

/// The reason why stored bytes can't be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unreadable {
    /// A later version wrote them, in this format.
    Format(u8),
    /// They aren't what was written.
    Damaged,
}

/// Encodes a struct in the newest format. The buffer wipes itself, since records hold secrets.
pub fn write(content: &impl Encode<()>) -> Blob {
    cbor::encode(content)
}

/// Decodes a struct of any known format.
///
/// # Errors
///
/// [`Unreadable`].
pub fn read<T: Stored>(format: u8, bytes: &[u8]) -> Result<T, Unreadable> {
    match format {
        1 => T::from_v1(bytes).ok_or(Unreadable::Damaged),
        NEWEST => cbor::decode(bytes).ok_or(Unreadable::Damaged),
        later => Err(Unreadable::Format(later)),
    }
}

/// Decodes the items in a chunk of an image.
///
/// # Errors
///
/// [`Unreadable::Damaged`].
pub fn read_items(bytes: &[u8]) -> Result<Vec<v2::ImageItem>, Unreadable> {
    cbor::decode_sequence(bytes).ok_or(Unreadable::Damaged)
}
