//! KMS keys: their specs, states and key material, and the operations that manage them.
//!
//! The operations that encrypt, sign or derive with a key are in [`crate::crypto`].

pub(crate) mod aliases;
pub(crate) mod aws_managed;
mod import;
pub(crate) mod key_state;
pub(crate) mod lifecycle;
pub(crate) mod material;
mod metadata;
mod multi_region;
pub(crate) mod rotation;
pub(crate) mod specs;
pub(crate) mod tags;

use serde::Deserialize;

use crate::values::Paging;
pub(crate) use import::DeletionCause;
pub(crate) use import::unwrapping::{material_id, material_template, store_material};

/// The input of the operations that take only a key.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct KeyInput {
    pub(crate) key_id: String,
}

/// The input of the operations that list the tags or the policies of a key.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct KeyPageInput {
    pub(crate) key_id: String,
    #[serde(flatten)]
    pub(crate) paging: Paging,
}
