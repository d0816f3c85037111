//! The AWS APIs, and backups in a bucket, by the clients that people use for AWS.

mod bucket;
mod cloudhsm;
mod https;
mod kms;
mod lifecycle;
mod machines;
mod private_ca;
mod service;
