//! What clients see of nodes that are added, removed or fail (docs/reference/attacks.md A34, A35).

#![allow(clippy::macro_metavars_in_unsafe, reason = "`call!` is for calls that only tests make")]

mod blackout;
mod clusters;
mod cuts;
mod direct;
mod membership;
mod retries;
mod sessions;
pub(crate) mod signers;
