//! The native library of the JCE provider for Java, whose classes are in `kits/jce`.
//!
//! The Java classes handle algorithm names, digests, the key store and exceptions. They call a single native
//! function, which takes a message and returns a response (`message.rs`). `commands.rs` turns the message
//! into a request, and `connection.rs` sends the request to the cluster.

#![deny(unsafe_code)]

mod commands;
mod connection;
mod connections;
#[allow(unsafe_code, reason = "the only module of this crate that Java calls")]
mod jni;
mod message;
mod parameters;
