//! The native library of the provider for Java, whose classes are in `kits/jce`.
//!
//! Java has the algorithms' names, the digests, the key store and the exceptions. It calls one function with
//! a message, and gets one back (`message.rs`). `commands.rs` turns the message into a request, and
//! `connection.rs` sends it to the cluster.

#![deny(unsafe_code)]

mod commands;
mod connection;
mod connections;
#[allow(unsafe_code, reason = "the only module of this crate that Java calls")]
mod jni;
mod message;
mod parameters;
