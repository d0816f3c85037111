//! Quorum approval (M of N): tokens, their approvals, and the users who can approve.
//!
//! A token is a record of the cluster. The change that it approves also deletes it, so a token is used once, on whichever
//! node.

mod approval;
mod challenge;
mod data;
mod messages;
mod settings;
mod token;
mod tokens;
mod verified;

pub(crate) use approval::Approved;
pub(crate) use challenge::Challenges;
pub(crate) use messages::invalid_value;
pub(crate) use token::DETACHED;
pub(crate) use verified::VerifiedApprovals;
