//! Verifies the signatures of a request's approvals. An *approval* is the data of a quorum token, together
//! with the signatures of the users who allow the token's operation.
//!
//! Verifying a signature takes about 50 microseconds, and a request can contain 512 signatures. Doing that
//! under the replica's lock would block all other requests. The node therefore verifies the signatures once,
//! without the lock, before the request's handler runs.
//!
//! Only approvals of the caller's own valid tokens are verified, so an unauthenticated client can't cause
//! this work.

use strongroom_crypto::ApproverKey;
use strongroom_model::{Blob, Result, Service, UserName, limits};
use strongroom_wire::{Approval, Signature};

use super::approval::{MAX_APPROVALS, find_approver, token_id};
use super::{data, messages};
use crate::access::Caller;
use crate::objects::stored_object::StoredObject;
use crate::state::Replica;

/// The approvals of one request, after the verification of their signatures.
#[derive(Debug, Default)]
pub(crate) struct VerifiedApprovals(Vec<VerifiedApproval>);

/// The result of verifying the signatures on one quorum token.
#[derive(Debug)]
pub(super) struct VerifiedApproval {
    /// The token's ID, or `None` if the approved data can't be a token.
    pub(super) token: Option<[u8; 32]>,
    /// Whether the approved data identifies this cluster as its origin (see [`data::with_mark`]).
    pub(super) has_mark: bool,
    /// The users who signed the token, or the reason why the signatures don't count.
    pub(super) signers: Result<Vec<Signer>>,
}

/// A user who signed a token.
#[derive(Debug)]
pub(super) struct Signer {
    pub(super) user: UserName,
    /// The key that verified the signature. The user may have registered another key since then.
    pub(super) public_key: Blob,
}

impl VerifiedApprovals {
    pub(super) fn iter(&self) -> impl Iterator<Item = &VerifiedApproval> {
        self.0.iter()
    }
}

impl Caller<'_> {
    /// Verifies the request's approvals. The caller must not hold a lock on the replica.
    pub(crate) fn verify_approvals(&self) -> VerifiedApprovals {
        let approvals = self.extras.approvals.iter().take(MAX_APPROVALS);
        VerifiedApprovals(approvals.map(|approval| self.verify_approval(approval)).collect())
    }

    fn verify_approval(&self, approval: &Approval) -> VerifiedApproval {
        let Some(id) = token_id(approval) else {
            return VerifiedApproval { token: None, has_mark: false, signers: Err(messages::malformed()) };
        };
        let has_mark = data::has_mark(&approval.data, self.node.serial());

        // The replica is locked only while the signers' keys are looked up.
        let claimed = self.claimed_signers(&self.node.replica.read(), &id, has_mark, &approval.signatures);
        let signers = claimed.and_then(|signers| verify_signatures(&id, signers, &approval.signatures));
        VerifiedApproval { token: Some(id), has_mark, signers }
    }

    /// Returns the user and the public key for each signature on a token, without verifying the signatures.
    /// Fails unless the caller can use the token, and all of these users can approve it.
    fn claimed_signers(
        &self,
        replica: &Replica,
        id: &[u8; 32],
        has_mark: bool,
        signatures: &[Signature],
    ) -> Result<Vec<Signer>> {
        let token = &self.own_token(replica, id, has_mark)?.value;
        self.check_expiry(token)?;
        if signatures.is_empty() {
            return Err(messages::unsigned());
        }
        if signatures.len() > limits::MAX_SIGNATURES {
            return Err(messages::malformed());
        }

        let key = self.token_key(replica, token);
        signatures
            .iter()
            .map(|signature| claimed_signer(replica, token.service, key.as_deref(), signature))
            .collect()
    }
}

/// Returns the signer whom a signature names, if that user can approve an operation of `service` on `key`.
fn claimed_signer(
    replica: &Replica,
    service: Service,
    key: Option<&StoredObject>,
    signature: &Signature,
) -> Result<Signer> {
    if signature.role.is_some_and(|role| role != service.approvers()) {
        return Err(messages::invalid_signer());
    }

    let approver =
        find_approver(replica, service, key, &signature.user).ok_or_else(messages::invalid_signer)?;
    Ok(Signer { user: signature.user.clone(), public_key: approver.public_key.clone() })
}

/// Verifies each signature of the token `id` with the key of the signer at the same position. Returns the
/// signers if all signatures are valid.
fn verify_signatures(id: &[u8; 32], signers: Vec<Signer>, signatures: &[Signature]) -> Result<Vec<Signer>> {
    for (signer, signature) in signers.iter().zip(signatures) {
        let key = ApproverKey::from_spki(&signer.public_key);
        if !key.is_ok_and(|key| key.verifies(id, &signature.signature)) {
            return Err(messages::invalid_signer());
        }
    }
    Ok(signers)
}
