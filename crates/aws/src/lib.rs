//! What the APIs of AWS have in common: their protocols, signatures, access control, and the checks of
//! requests.
//!
//! Each API is a [`Service`]. An [`ApiServer`] checks a request against the service's model before it calls
//! the service: types, lengths, patterns and required members. The service checks the rest.
//!
//! A new service lists its operations with [`operations!`], and implements [`HostedService`] for the daemon.
//! It uses [`tags`], [`paging`], [`stored`] for its records, and [`hsm`] for its keys.

#![forbid(unsafe_code)]

mod access;
mod caller;
mod calls;
mod check;
mod choices;
mod clock;
mod config;
mod exception;
mod expected_signature;
mod foreign;
mod front;
mod hosted;
pub mod hsm;
pub mod https;
mod idempotency;
mod interceptor;
pub mod key_generation;
mod operations;
pub mod paging;
mod parameters;
pub mod policy;
pub mod presign;
mod protocol;
mod region;
pub mod s3;
mod scope;
mod server;
mod service;
mod shape;
pub mod signature;
pub mod stored;
mod sts;
pub mod tags;
mod text;
mod timestamp;
pub mod trail;
mod unserved;
mod violations;
mod worker;
mod xml;

pub use access::Access;
pub use caller::{AccountId, Caller, Identity, Origin};
pub use calls::{CallCount, CallCounts, FailingCalls};
pub use clock::{Clock, SystemClock, lasts};
pub use config::{ApiConfig, Credential, DEFAULT_PORT, Secret};
pub use exception::Exception;
pub use front::{request_id, uuid};
pub use hosted::{HostedService, KeyMaterial, KeyStoreLogin, MaterialVersion};
pub use interceptor::{ApiCall, CallResult, Delivery, Interception, Interceptor};
pub use parameters::{percent_decoded, percent_encoded};
pub use protocol::{Protocol, echoed, shown};
pub use region::Region;
pub use server::{ApiServer, Limits, MAX_BODY, StartError};
pub use service::{Api, Operation, Service};
pub use shape::{MAX_FILTER_VALUES, MAX_FILTERS, Member, Shape, optional, required};
pub use text::{MAX_TEXT, Text};
pub use timestamp::{DAY, Timestamp, wire};
pub use unserved::Unserved;
pub use worker::{ServiceTrouble, Worker};
