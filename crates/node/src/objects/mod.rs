//! Objects: their representation, creation, management and search.

pub(crate) mod builtin;
mod creation;
mod duplicates;
mod key_material;
pub(crate) mod management;
pub(crate) mod name_collisions;
mod search;
pub(crate) mod stored_object;
