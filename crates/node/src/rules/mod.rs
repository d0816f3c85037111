//! The rules for attributes, mechanisms and key sizes.
//!
//! The rules depend on the cluster's profile: `standard`, `strict` or `cloudhsm`.
//!
//! - `table` defines the attributes of each kind of object: who can set them, their defaults, and how they
//!   can change.
//! - `cell` applies a profile to that table.
//! - `apply` checks the templates for new objects, and `changes` those for existing objects.
//! - `mechanisms` defines each profile's mechanisms, and `sizes` its key sizes.

mod apply;
mod cell;
mod certificates;
mod changes;
mod cloudhsm_attributes;
mod cloudhsm_restrictions;
mod derived_attributes;
mod errors;
mod implied_attributes;
mod mechanisms;
mod provenance;
mod sizes;
pub(crate) mod softhsm;
mod strict;
mod subject;
mod table;

pub(crate) use apply::{build_attributes, check_supported, check_template};
pub(crate) use cell::is_extractable_by_default;
pub use cell::{Cell, cell, copy_mutability, exists, is_readable, mutability};
pub(crate) use changes::{changed_attributes, copied_attributes, persisted_attributes};
pub use cloudhsm_attributes::{COLUMNS, Letters, letters};
pub(crate) use cloudhsm_restrictions::{check_agreement, check_signing_hash};
pub(crate) use derived_attributes::{AttributeInheritance, copies_base_key_bytes};
pub(crate) use errors::missing_attribute;
pub(crate) use implied_attributes::implied_value;
pub use mechanisms::{Allowed, all_allowed, allowed};
pub(crate) use mechanisms::{check_mechanism, ciphertext_overhead};
pub(crate) use provenance::Provenance;
pub(crate) use sizes::{bit_length, check_generated, check_imported};
pub use strict::{INCOMPATIBLE_WITH_WRAP, conflicts};
pub(crate) use strict::{Strength, check_key_pair, check_wrapping, require_wrap_with_trusted};
pub use subject::Origin;
pub(crate) use subject::Subject;
pub(crate) use table::is_secret;
pub use table::{Fallback, Kind, Mutability, RULES, Rule, Supply};
