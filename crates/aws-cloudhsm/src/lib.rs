//! The AWS API `cloudhsmv2`: its operations, and the clusters, HSMs and backups behind them.
//!
//! [`shapes`] has the inputs and outputs of the 18 operations. [`resources::ResourceManager`] carries them
//! out, as a [`Service`](strongroom_aws::Service) with the table [`OPERATIONS`].

#![forbid(unsafe_code)]

mod answer;
mod constraints;
pub mod errors;
mod model;
pub mod resources;
mod service;
pub mod shapes;
mod tokens;

pub use answer::{Output, answer};
pub use resources::RECORD_KINDS;
pub use service::{API, OPERATIONS, unserved};
