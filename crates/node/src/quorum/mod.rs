//! Quorum approval (M of N): tokens, their approvals, and the users who can approve.
//!
//! A user requests a quorum token for one operation, and other users approve the operation by signing the
//! token. The token is a record in the cluster's state. The change that a token approves also deletes the
//! token, so the token can be used only once, on any node.
//!
//! - `tokens` creates, lists and deletes tokens, and `token` defines the rules for one token.
//! - `data` defines the bytes that approvers sign.
//! - `verified` verifies the signatures in a request, and `approval` then counts them.
//! - `settings` manages the number of approvals that officers' operations need.
//! - `challenge` lets a user prove possession of a private key.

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
pub(crate) use messages::invalid_quorum_value;
pub(crate) use settings::{check_key_removable, check_user_deletable};
pub(crate) use token::DETACHED;
pub(crate) use verified::VerifiedApprovals;
