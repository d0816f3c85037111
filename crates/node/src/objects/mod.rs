//! Objects: their representation, creation, management and search.
//!
//! `stored_object` defines an object, and `key_material` its sealed part. `management` handles the PKCS#11
//! functions for objects, and `creation` stores new objects. `search` finds objects, with the help of
//! `duplicates` and `name_collisions` for objects of different users that have the same label or ID.
//! `builtin` has the objects that describe the token.

pub(crate) mod builtin;
mod creation;
mod duplicates;
mod key_material;
mod management;
pub(crate) mod name_collisions;
mod search;
pub(crate) mod stored_object;
