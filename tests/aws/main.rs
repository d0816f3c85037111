//! The AWS APIs, by the clients that people use for AWS. Those of the SDK for Rust are in `tests/sdk`.

mod cloudhsm;
mod kms;
mod lifecycle;
mod private_ca;
