//! Questions any PKCS#11 module, for `strongroom probe`.
//!
//! Only child processes load the module, since it may crash, hang or print. [`Supervisor`] starts them and
//! collects their answers; each runs [`serve`]. `questions/` has the catalog. `prober.rs` and
//! `own_objects.rs` have the rules that keep somebody's device safe, and `survey.rs` is the read-only probe.

#![deny(unsafe_code)]

mod child;
mod error;
#[allow(unsafe_code, reason = "the only module of this crate that calls C")]
mod ffi;
mod material;
mod objects;
mod own_objects;
mod prober;
mod process;
mod protocol;
mod questions;
mod supervisor;
mod survey;
mod watchdog;

pub use child::serve;
pub use error::ProbeError;
pub use protocol::{Options, TokenDescription};
pub use supervisor::{Observer, Outcome, Supervisor};

/// Returns the beginning of the labels of a run's objects.
pub fn label_prefix(run: u32) -> String {
    format!("strongroom-probe-{run:08x}")
}
