//! The rules for attributes, mechanisms and key sizes.
//!
//! `table.rs` has the attributes of each kind of object: who can set them, their defaults, and how they can change. `cell.rs`
//! applies a profile to the table. `mechanisms.rs` has the mechanisms of each profile, and `sizes.rs` its key sizes.

mod apply;
mod cell;
mod certificates;
mod cloudhsm_attributes;
mod cloudhsm_restrictions;
mod derived_attributes;
mod implied_attributes;
mod mechanisms;
mod provenance;
mod sizes;
pub(crate) mod softhsm;
mod strict;
mod table;

pub use apply::Origin;
pub(crate) use apply::{Subject, build, change, check_template, copy, must_exist, persist};
pub(crate) use cell::may_leave_again;
pub use cell::{Cell, cell, difference, exists, is_told, motion};
pub use cloudhsm_attributes::{COLUMNS, Letters, letters};
pub(crate) use cloudhsm_restrictions::{check_agreement, check_signing_hash};
pub(crate) use derived_attributes::{AttributeInheritance, keeps_bytes};
pub(crate) use implied_attributes::implied;
pub use mechanisms::{Allowed, all_allowed, allowed};
pub(crate) use mechanisms::{check_mechanism, ciphertext_overhead};
pub(crate) use provenance::Provenance;
pub(crate) use sizes::{bits, check_generated, check_imported};
pub(crate) use strict::{Strength, check_halves, check_wrapping, keep_trust};
pub use strict::{UNLIKE_WRAPPING, conflicts};
pub(crate) use table::is_secret;
pub use table::{Fallback, Kind, Motion, RULES, Rule, Supply};
