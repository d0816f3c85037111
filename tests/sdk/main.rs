//! The AWS APIs by the SDK for Rust, and backups in the bucket of an S3 server.

mod bucket;
mod cloudhsm;
#[expect(dead_code, reason = "only its exceptions are used here")]
#[path = "../../crates/aws-cloudhsm/tests/wire/echo.rs"]
mod echo;
mod exceptions;
mod kms;
mod machines;
#[path = "../aws/cloudhsm/refusing_server.rs"]
mod refusing_server;
