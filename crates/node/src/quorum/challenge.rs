//! Challenges: data that a user signs to prove possession of a private key.
//!
//! Unauthenticated clients can request challenges, so storing them would let any client fill the node's
//! memory. Instead, the node recognizes its own challenges by their nonce, which is a MAC over the other
//! fields. Only the nonces of used challenges are stored, to prevent replays.
//!
//! A challenge has the same layout as one part of a quorum token (see [`data`]).

use std::collections::HashMap;
use std::sync::atomic::{AtomicU32, Ordering};

use parking_lot::Mutex;
use strongroom_crypto::{ApproverKey, mac, random};
use strongroom_model::{Blob, Error, Hash, Result, ReturnCode, Role, UserName, limits};
use strongroom_wire::{ChallengeKind, InstanceId, Response, SignedChallenge};

use super::data::{self, NONCE, NONCE_LEN, Nonce, PART_LEN, TokenPart};
use super::token;
use crate::access::Caller;

/// The time within which a challenge must be signed and used, in seconds.
const MAX_CHALLENGE_AGE_SECONDS: u64 = 600;
/// The maximum number of used challenges that a node stores. Each is evicted after
/// [`MAX_CHALLENGE_AGE_SECONDS`].
const MAX_USED_CHALLENGES: usize = 16_384;
/// The maximum number of signed challenges that a node examines in one request. A request can have several,
/// because a challenge is valid only on the node that issued it, and a client may send one from each node.
const MAX_SIGNED_CHALLENGES: usize = 2 * limits::MAX_NODES;

/// The length of [`Challenges::secret`], in bytes.
const SECRET_LEN: usize = 32;

/// Issues and verifies a node's challenges.
pub(crate) struct Challenges {
    /// The key of the MAC that computes the nonces. It's random, so a restart invalidates all challenges.
    secret: Blob,
    next_id: AtomicU32,
    /// The nonces of the used challenges, each with the time at which it can be evicted.
    used: Mutex<HashMap<Nonce, u64>>,
}

impl Default for Challenges {
    fn default() -> Self {
        Self { secret: random::blob(SECRET_LEN), next_id: AtomicU32::new(1), used: Mutex::default() }
    }
}

/// The purpose, the process and the user for which a challenge is valid.
struct Scope<'a> {
    kind: ChallengeKind,
    instance: InstanceId,
    role: Role,
    user: &'a UserName,
}

impl Caller<'_> {
    /// Returns a new challenge that is valid only for the caller's process and the given user.
    pub(crate) fn issue_challenge(
        &self,
        kind: ChallengeKind,
        role: Role,
        user: &UserName,
    ) -> Result<Response> {
        let scope = Scope { kind, instance: self.hello.instance, role, user };
        let challenge = self.node.auth.challenges.generate(&scope, self.node.clock.now());
        Ok(Response::Bytes(Blob::from(challenge)))
    }

    /// Checks that this node issued one of the `signed` challenges for this process, user and purpose, and
    /// that `key` verifies its signature. Marks that challenge as used.
    ///
    /// # Errors
    ///
    /// `CKR_SIGNATURE_INVALID` if there's no such challenge, or if the challenge has expired or was used
    /// before. `CKR_DEVICE_MEMORY` if too many challenges were used recently.
    pub(crate) fn verify_challenge(
        &self,
        kind: ChallengeKind,
        role: Role,
        user: &UserName,
        key: &ApproverKey,
        signed: &[SignedChallenge],
    ) -> Result<()> {
        let scope = Scope { kind, instance: self.hello.instance, role, user };
        let challenges = &self.node.auth.challenges;
        let now = self.node.clock.now();

        for SignedChallenge { data, signature } in signed.iter().take(MAX_SIGNED_CHALLENGES) {
            let Some(challenge) = challenges.recognize(&scope, data, now) else { continue };
            // As with a quorum token, the user signs the hash of the data.
            if key.verifies(&token::id(challenge), signature) {
                return challenges.mark_used(challenge, now);
            }
        }

        let message = format!(
            "no signed challenge is valid on this node: request one, sign it with the key, and use it within \
             {MAX_CHALLENGE_AGE_SECONDS} seconds"
        );
        Err(Error::new(ReturnCode::SIGNATURE_INVALID, message))
    }
}

impl Challenges {
    fn generate(&self, scope: &Scope<'_>, now: u64) -> [u8; PART_LEN] {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let fields = TokenPart {
            service: scope.service(),
            id,
            key: None,
            nonce: [0; NONCE_LEN],
            user: scope.user,
            time: now,
        };

        // The nonce is a MAC over the other encoded fields, so it's filled in last.
        let mut challenge = fields.encode();
        let nonce = self.compute_nonce(scope, &challenge);
        challenge[NONCE].copy_from_slice(&nonce);
        challenge
    }

    /// Returns `data` as a challenge, if this node generated the challenge for `scope` and it hasn't expired.
    fn recognize<'a>(&self, scope: &Scope<'_>, data: &'a [u8], now: u64) -> Option<&'a [u8; PART_LEN]> {
        let challenge: &[u8; PART_LEN] = data.try_into().ok()?;
        let is_authentic = self.compute_nonce(scope, challenge)[..] == challenge[NONCE];
        let age = now.saturating_sub(data::time(challenge));
        if is_authentic && age < MAX_CHALLENGE_AGE_SECONDS { Some(challenge) } else { None }
    }

    /// Records that a challenge is used. Fails if the challenge was used before, or if no capacity is left.
    fn mark_used(&self, challenge: &[u8; PART_LEN], now: u64) -> Result<()> {
        let mut used = self.used.lock();
        used.retain(|_, evict_at| *evict_at > now);
        if used.len() >= MAX_USED_CHALLENGES {
            let message = format!(
                "{MAX_USED_CHALLENGES} challenges were used in the last {MAX_CHALLENGE_AGE_SECONDS} \
                 seconds: try again later"
            );
            return Err(Error::new(ReturnCode::DEVICE_MEMORY, message));
        }

        let mut nonce = [0; NONCE_LEN];
        nonce.copy_from_slice(&challenge[NONCE]);

        // The nonce is kept for at least as long as the challenge is valid, even if the clock was set back.
        let evict_at = now.max(data::time(challenge)) + MAX_CHALLENGE_AGE_SECONDS;
        if used.insert(nonce, evict_at).is_some() {
            return Err(Error::new(
                ReturnCode::SIGNATURE_INVALID,
                "the challenge was used before: request another",
            ));
        }
        Ok(())
    }

    /// Computes a challenge's nonce, which is a MAC over the scope and over the challenge's other fields.
    fn compute_nonce(&self, scope: &Scope<'_>, challenge: &[u8; PART_LEN]) -> Nonce {
        // Only the last input has a variable length, so different inputs never concatenate to the same bytes.
        let inputs: [&[u8]; 7] = [
            b"strongroom challenge",
            &scope.service().to_be_bytes(),
            &scope.instance.0,
            &[scope.role as u8],
            &challenge[..NONCE.start],
            &challenge[NONCE.end..],
            scope.user.as_str().as_bytes(),
        ];

        let mut nonce = [0; NONCE_LEN];
        nonce.copy_from_slice(&mac::hmac(Hash::Sha256, &self.secret, &inputs)[..NONCE_LEN]);
        nonce
    }
}

impl Scope<'_> {
    /// Returns the value for the challenge's service field. No quorum service has these numbers, so a signed
    /// challenge can never serve as the approval of a quorum token.
    const fn service(&self) -> u16 {
        match self.kind {
            ChallengeKind::Registration => 1,
            ChallengeKind::Login => 2,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expired_challenges_are_evicted() {
        let challenges = Challenges::default();
        let code = |time, now| {
            let user = UserName::first_officer();
            let part = TokenPart { service: 2, id: 0, key: None, nonce: [7; 16], user: &user, time };
            challenges.mark_used(&part.encode(), now).err().map(|error| error.code)
        };
        assert_eq!(code(1000, 1000), None);
        let nonce = |number: usize| (number as u128).to_be_bytes();
        challenges.used.lock().extend((1..MAX_USED_CHALLENGES).map(|number| (nonce(number), 1600)));
        assert_eq!(code(1599, 1599), Some(ReturnCode::DEVICE_MEMORY));
        assert_eq!(code(1600, 1600), None);
        assert_eq!(challenges.used.lock().len(), 1, "the others are forgotten");
        assert_eq!(code(1600, 1300), Some(ReturnCode::SIGNATURE_INVALID), "the clock was set back");
    }
}
