//! Users: their permissions, second factors and approvals.

mod accounts;
mod approvals;
mod bad_input;
mod client_trust;
#[path = "../common/mod.rs"]
mod common;
mod constraints;
mod departures;
mod factor;
mod hash_cost;
mod key_rules;
mod lifetimes;
mod lockout;
mod namesakes;
mod people;
mod permissions;
mod races;
mod tokens;
mod world;
