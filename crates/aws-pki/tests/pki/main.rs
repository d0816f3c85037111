//! What the crate promises. The tests encode their inputs by hand, sign as a node does, and read the results
//! with `x509-cert`.

mod authority;
#[path = "../../../../fuzz/targets/ca_inputs.rs"]
mod ca_inputs;
mod constraints;
mod encoding;
mod imports;
mod mutations;
mod passthrough;
mod requests;
mod revocation;
mod signatures;
mod templates;
mod validities;
