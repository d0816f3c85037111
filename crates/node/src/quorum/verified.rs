//! Approvals whose signatures the node has verified.
//!
//! Verifying a signature takes some 50 us, and a request can bring 512. So the node verifies them once, before it decides and
//! without a lock on its replica, which would block all other requests. It verifies only approvals of the caller's own valid
//! tokens: an unauthenticated client has none.

use strongroom_crypto::ApproverKey;
use strongroom_model::{Blob, Result, UserName, limits};
use strongroom_wire::{Approval, Signature};

use super::approval::{MAX_APPROVALS, approver, token_id};
use super::{data, messages};
use crate::access::Caller;
use crate::state::Replica;

/// The approvals that came with a request.
#[derive(Debug, Default)]
pub(crate) struct VerifiedApprovals(Vec<VerifiedApproval>);

/// An approval of a quorum token.
#[derive(Debug)]
pub(super) struct VerifiedApproval {
    /// The id of the token; `None` if the approved data can't be those of a token.
    pub(super) token: Option<[u8; 32]>,
    /// Whether the approved data has this cluster's mark.
    pub(super) has_mark: bool,
    /// The users who signed the token, or why the signatures don't count.
    pub(super) signers: Result<Vec<Signer>>,
}

/// A user who signed a token.
#[derive(Debug)]
pub(super) struct Signer {
    pub(super) user: UserName,
    /// The key that made the signature. It was the user's when the node verified it.
    pub(super) public_key: Blob,
}

impl VerifiedApprovals {
    pub(super) fn iter(&self) -> impl Iterator<Item = &VerifiedApproval> {
        self.0.iter()
    }
}

impl Caller<'_> {
    /// Verifies the approvals that came with the request. Must not be called with a lock on the replica.
    pub(crate) fn verify_approvals(&self) -> VerifiedApprovals {
        let approvals = self.extras.approvals.iter().take(MAX_APPROVALS);
        VerifiedApprovals(approvals.map(|approval| self.verify_approval(approval)).collect())
    }

    fn verify_approval(&self, approval: &Approval) -> VerifiedApproval {
        let Some(id) = token_id(approval) else {
            return VerifiedApproval { token: None, has_mark: false, signers: Err(messages::malformed()) };
        };
        let has_mark = data::has_mark(&approval.data, self.node.serial());
        let claimed = self.claimed_signers(&self.node.replica.read(), &id, has_mark, &approval.signatures);
        let signers = claimed.and_then(|signers| {
            for (signer, signature) in signers.iter().zip(&approval.signatures) {
                let key = ApproverKey::from_spki(&signer.public_key);
                if !key.is_ok_and(|key| key.verifies(&id, &signature.signature)) {
                    return Err(messages::invalid_pair());
                }
            }
            Ok(signers)
        });
        VerifiedApproval { token: Some(id), has_mark, signers }
    }

    /// Returns the users who claim to have signed a token, one for each signature, if all of them can approve it.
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
        let object = token.key.and_then(|key| self.find_object(replica, key));
        let signer = |signature: &Signature| {
            let role = token.service.approvers();
            if signature.role.is_some_and(|claimed| claimed != role) {
                return None;
            }
            let (_, _, public_key) = approver(replica, token.service, object.as_deref(), &signature.user)?;
            Some(Signer { user: signature.user.clone(), public_key: public_key.clone() })
        };
        signatures.iter().map(|signature| signer(signature).ok_or_else(messages::invalid_pair)).collect()
    }
}
