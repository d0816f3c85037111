//! Compares the curves that `contract` doesn't have with their standards' vectors and a second
//! implementation.

#[path = "../contract/common.rs"]
#[allow(dead_code, reason = "what all tests of contracts share")]
mod common;
mod edwards;
mod montgomery;
mod weierstrass;
mod wrapping;
