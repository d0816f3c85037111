//! Tests of the API over real sockets, with operations in memory.

mod access;
mod bad_input;
mod cbor;
mod echo;
mod hostile;
mod http;
mod idempotency;
mod json;
mod pages;
mod random;
mod restarts;
mod samples;
mod sts;
