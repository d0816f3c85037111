//! Quorum approval (M of N): tokens, their approvals, and the users who can approve.
//!
//! A quorum token is a record in the cluster's state. The change that a token approves also deletes the
//! token, so the token can be used only once, on any node.
//!
//! `tokens` handles the requests for tokens, `token` has the rules for one token, and `data` the bytes that
//! approvers sign. `verified` checks the signatures of a request, and `approval` then counts them. `settings`
//! has the quorum values of officers, and `challenge` the proof that a user has a private key.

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
pub(crate) use settings::{check_approvers_without, check_officers_without};
pub(crate) use token::DETACHED;
pub(crate) use verified::VerifiedApprovals;
