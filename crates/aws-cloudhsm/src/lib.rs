//! The AWS CloudHSM API (`cloudhsmv2`), which manages clusters, HSMs and backups.
//!
//! [`shapes`] defines the inputs and outputs of the 18 operations, and [`OPERATIONS`] lists the operations.
//! [`resources::ResourceManager`] implements them as a [`Service`](strongroom_aws::Service).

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
pub use response::{Output, respond};
pub use service::{API, OPERATIONS, unavailable};
