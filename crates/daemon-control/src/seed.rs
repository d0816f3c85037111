//! The control messages that create KMS keys from a seed file, which declares the keys that a test needs.

use serde::{Deserialize, Serialize};
use strongroom_model::Blob;

/// A request to create the KMS keys of a seed file in one AWS account and region.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SeedKms {
    /// The content of the seed file.
    pub file: Blob,
    /// The account that owns the keys, or `None` for the account in the daemon's configuration.
    pub account: Option<String>,
    /// The region of the keys, or `None` for the region in the daemon's configuration.
    pub region: Option<String>,
}

/// The result of a [`SeedKms`] request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeededKms {
    /// The account that owns the seed file's keys.
    pub account: String,
    /// The region in which the keys were created.
    pub region: String,
    /// The aliases that already point to a different key than the one that the seed file declares. They were
    /// left unchanged.
    pub moved_aliases: Vec<String>,
}
