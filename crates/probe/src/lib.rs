//! Probes how any PKCS#11 module behaves, for `strongroom probe`.
//!
//! The probe asks *questions*, such as whether a template may contain some attribute, by making real calls.
//! It saves the answers in a twin file, from which [`strongroom_twin`] can imitate the device.
//!
//! A foreign module may crash, hang or print, so only child processes load it. [`Supervisor`] starts the
//! children and collects their answers, and each child runs [`serve`].
//!
//! - `questions/` is the catalog of questions.
//! - `prober.rs` and `own_objects.rs` enforce the rules that protect the user's device and its keys.
//! - `survey.rs` is the read-only probe, which creates no objects.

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

/// Returns the prefix of the labels of all objects that one run of the probe creates.
pub fn label_prefix(run_id: u32) -> String {
    format!("strongroom-probe-{run_id:08x}")
}
