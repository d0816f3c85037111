//! The AWS API, and backups in a bucket, by the clients that people use for AWS.

mod bucket;
mod control_plane;
mod kms;
mod lifecycle;
mod machines;
mod private_ca;
mod step_by_step;
