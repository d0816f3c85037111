//! What the AWS APIs have in common: wire protocols, signatures, access control and request validation.
//!
//! Each API is a [`Service`]. An [`ApiServer`] validates a request against the service's model (types,
//! lengths, patterns and required members) before it calls the service, which makes all other checks.
//!
//! A new service lists its operations with [`operations!`], and implements [`HostedService`] for the daemon.
//! Shared building blocks are [`tags`], [`paging`], [`stored`] for records, and [`hsm`] for keys.

#![forbid(unsafe_code)]

mod auth;
mod caller;
mod config;
mod exception;
pub mod hsm;
pub mod https;
mod model;
pub mod policy;
mod protocol;
mod quoting;
mod region;
pub mod s3;
mod server;
mod service;
mod sts;
mod time;
pub mod trail;

pub use auth::access::Access;
pub use auth::{presign, signature};
pub use caller::{AccountId, AccountIdError, Caller, Identity, IdentityError, Origin};
pub use config::{ApiConfig, ConfigError, Credential, DEFAULT_PORT, Secret};
pub use exception::Exception;
pub use hsm::key_generation;
pub use model::choices::ChoiceError;
pub use model::shape::{MAX_FILTER_VALUES, MAX_FILTERS, Member, Shape, optional, required};
pub use model::text::{MAX_TEXT, Text, TextError};
pub use protocol::parameters::{percent_decoded, percent_encoded};
pub use protocol::{EncodeError, Protocol};
pub use quoting::{echoed, quoted};
pub use region::{Region, RegionUnavailableError};
pub use server::interceptor::{ApiCall, CallResult, Delivery, Interception, Interceptor};
pub use server::response::{request_id, uuid};
pub use server::{ApiServer, Limits, MAX_BODY, StartError};
pub use service::call_counts::{CallCount, CallCounts, FailingCalls};
pub use service::hosted::{HostedService, KeyMaterial, KeyStoreLogin, MaterialVersion};
pub use service::unavailable::UnavailableService;
pub use service::worker::{ServiceProblem, Worker};
pub use service::{Api, Operation, Service, paging, stored, tags};
pub use time::{Clock, DAY, SystemClock, Timestamp, is_period_running, wire};
