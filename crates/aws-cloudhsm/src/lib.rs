//! The AWS API `cloudhsmv2`: its operations, and the clusters, HSMs and backups behind them.
//!
//! [`shapes`] has the inputs and outputs of the 18 operations. [`resources::ResourceManager`] carries them
//! out, as a [`Service`](strongroom_aws::Service) with the table [`OPERATIONS`].

#![forbid(unsafe_code)]

mod constraints;
pub mod errors;
mod model;
mod next_token;
pub mod resources;
mod response;
mod service;
pub mod shapes;

pub use resources::RECORD_KINDS;
pub use response::{Output, answer};
pub use service::{API, OPERATIONS, unserved};
