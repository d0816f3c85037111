//! The connection to etcd, for clusters on several machines.
//!
//! The store itself is in `strongroom_store::etcd`, and this crate connects it to a real etcd cluster. It is
//! a separate crate so that no other crate depends on `etcd-client`, which takes minutes to compile and needs
//! `protoc`.

#![cfg(feature = "client")]
#![forbid(unsafe_code)]

mod address;
mod connection;
mod convert;
mod error;
mod tls;
mod version;
mod watch;

pub use address::{AddressError, EtcdAddress};
pub use connection::Connection;
pub use error::ConnectError;
pub use tls::{TlsError, TlsFiles};
pub use version::UnsupportedVersionError;
