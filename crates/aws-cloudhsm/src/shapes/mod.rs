//! The inputs and outputs of the operations, with the names of the API's published model.
//!
//! These types define the wire format, in which members without a value are omitted. The IDs and the
//! enumerations also appear in the stored records, so changing their encoding changes the stored format too.

mod backups;
mod clusters;
mod enums;
mod hsms;
mod ids;
mod paging;
mod policies;
mod tags;

pub use backups::*;
pub use clusters::*;
pub use enums::*;
pub use hsms::*;
pub use ids::*;
pub use paging::{Page, Position, PositionError};
pub use policies::*;
pub use strongroom_aws::{Region, Timestamp};
pub use tags::*;
