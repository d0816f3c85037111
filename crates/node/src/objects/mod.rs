//! Objects: their representation, creation, management and search.
//!
//! - `stored_object` defines an object, and `key_material` its encrypted secrets.
//! - `management` handles the PKCS#11 functions for objects, and `creation` stores new objects.
//! - `search` finds objects. `duplicates` and `name_collisions` handle different users' objects that have the
//!   same label or ID.
//! - `builtin` defines the objects that describe the token.

pub(crate) mod builtin;
mod creation;
mod duplicates;
mod key_material;
mod management;
pub(crate) mod name_collisions;
mod search;
pub(crate) mod stored_object;
