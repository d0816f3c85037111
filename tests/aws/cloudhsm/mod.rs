//! The AWS API by real clients: boto3 and Debian's `awscli`.
//!
//! What each wire protocol does with every single member is in `crates/aws-cloudhsm/tests`, where the
//! operations in memory are from, too.

mod aws_cli;
mod boto3;
#[expect(dead_code, reason = "what it remembers is for the tests it's from")]
#[path = "../../../crates/aws-cloudhsm/tests/wire/echo.rs"]
mod echo;
mod exceptions;
mod members;
mod refusing_server;
mod terraform;
