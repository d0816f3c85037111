//! The request for the keys of a seed file, and its response.

use serde::{Deserialize, Serialize};
use strongroom_model::Blob;

/// A seed file for KMS, and the owner of its keys.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SeedKms {
    /// The file's content.
    pub file: Blob,
    /// The account, by default that of the daemon's configuration.
    pub account: Option<String>,
    /// The region, by default that of the daemon's configuration.
    pub region: Option<String>,
}

/// Where the keys of a seed file are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeededKms {
    /// Their account.
    pub account: String,
    /// Their region.
    pub region: String,
    /// The aliases that existed with another target, and have kept it.
    pub moved_aliases: Vec<String>,
}
