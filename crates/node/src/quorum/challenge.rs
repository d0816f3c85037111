//! Challenges: random data that a user signs to prove that it has a private key.
//!
//! Anybody can request challenges, so the node doesn't store them. It recognises its own by the nonce, which is a MAC over the
//! other fields. It stores only the nonces of answered challenges, so that nobody can answer a challenge twice.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU32, Ordering};

use parking_lot::Mutex;
use strongroom_crypto::{ApproverKey, mac, random};
use strongroom_model::{Blob, Error, Hash, Result, ReturnCode, Role, UserName, limits};
use strongroom_wire::{ChallengeKind, InstanceId, Response, SignedChallenge};

use super::data::{self, NONCE, PART_LEN, TokenPart};
use super::token;
use crate::access::Caller;

/// The time for answering a challenge, in seconds.
const MAX_CHALLENGE_AGE_SECONDS: u64 = 600;
/// The most answered challenges that a node stores; it deletes each after [`MAX_CHALLENGE_AGE_SECONDS`].
const MAX_ANSWERED: usize = 16_384;

/// A node's challenges.
pub(crate) struct Challenges {
    secret: Blob,
    next: AtomicU32,
    /// The nonces of answered challenges, and when they can be deleted.
    answered: Mutex<HashMap<[u8; 16], u64>>,
}

impl Default for Challenges {
    fn default() -> Self {
        Self { secret: random::blob(32), next: AtomicU32::new(1), answered: Mutex::default() }
    }
}

/// The user and the purpose of a challenge.
struct Purpose<'a> {
    kind: ChallengeKind,
    instance: InstanceId,
    role: Role,
    user: &'a UserName,
}

impl Caller<'_> {
    pub(crate) fn issue_challenge(
        &self,
        kind: ChallengeKind,
        role: Role,
        user: &UserName,
    ) -> Result<Response> {
        let purpose = Purpose { kind, instance: self.hello.instance, role, user };
        let part = self.node.auth.challenges.generate(&purpose, self.node.clock.now());
        Ok(Response::Bytes(Blob::from(part)))
    }

    /// Checks that one of the signed challenges is this node's, for this process, user and purpose, and signed with the key.
    /// Marks it as used.
    ///
    /// # Errors
    ///
    /// `CKR_SIGNATURE_INVALID` if there's none, or it's too old or used already; `CKR_DEVICE_MEMORY`.
    pub(crate) fn verify_challenge(
        &self,
        kind: ChallengeKind,
        role: Role,
        user: &UserName,
        key: &ApproverKey,
        signed: &[SignedChallenge],
    ) -> Result<()> {
        let purpose = Purpose { kind, instance: self.hello.instance, role, user };
        let (challenges, now) = (&self.node.auth.challenges, self.node.clock.now());
        for SignedChallenge { data, signature } in signed.iter().take(2 * limits::MAX_NODES) {
            let Some(part) = challenges.own(&purpose, data, now) else { continue };
            if key.verifies(&token::id(part), signature) {
                return challenges.use_up(part, now);
            }
        }
        Err(Error::new(
            ReturnCode::SIGNATURE_INVALID,
            format!(
                "no signed challenge is valid on this node: request one, sign it with the key, and use it within \
                 {MAX_CHALLENGE_AGE_SECONDS} seconds"
            ),
        ))
    }
}

impl Challenges {
    fn generate(&self, purpose: &Purpose<'_>, now: u64) -> [u8; PART_LEN] {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let service = purpose.service();
        let part = TokenPart { service, id, key: None, nonce: [0; 16], user: purpose.user, time: now };
        let mut part = part.encode();
        let nonce = self.nonce(purpose, &part);
        part[NONCE].copy_from_slice(&nonce);
        part
    }

    /// Returns the challenge, if this node generated it for the purpose and it isn't too old.
    fn own<'a>(&self, purpose: &Purpose<'_>, data: &'a [u8], now: u64) -> Option<&'a [u8; PART_LEN]> {
        let part: &[u8; PART_LEN] = data.try_into().ok()?;
        let is_own = self.nonce(purpose, part)[..] == part[NONCE];
        (is_own && now.saturating_sub(data::time(part)) < MAX_CHALLENGE_AGE_SECONDS).then_some(part)
    }

    fn use_up(&self, part: &[u8; PART_LEN], now: u64) -> Result<()> {
        let mut answered = self.answered.lock();
        answered.retain(|_, ends| *ends > now);
        if answered.len() >= MAX_ANSWERED {
            return Err(Error::new(
                ReturnCode::DEVICE_MEMORY,
                format!(
                    "{MAX_ANSWERED} challenges were answered in the last {MAX_CHALLENGE_AGE_SECONDS} seconds: \
                     try again later"
                ),
            ));
        }
        let mut nonce = [0; 16];
        nonce.copy_from_slice(&part[NONCE]);
        // Stored for longer than the challenge is valid, in case the clock is set back.
        match answered.insert(nonce, now.max(data::time(part)) + MAX_CHALLENGE_AGE_SECONDS) {
            None => Ok(()),
            Some(_) => Err(Error::new(
                ReturnCode::SIGNATURE_INVALID,
                "the challenge was used before: request another",
            )),
        }
    }

    /// Computes the nonce: a MAC over the other fields of the challenge, its purpose and its user.
    fn nonce(&self, purpose: &Purpose<'_>, part: &[u8; PART_LEN]) -> [u8; 16] {
        // All parts except the user have a fixed length, so no two lists of parts give the same bytes.
        let parts: [&[u8]; 7] = [
            b"strongroom challenge",
            &purpose.service().to_be_bytes(),
            &purpose.instance.0,
            &[purpose.role as u8],
            &part[..NONCE.start],
            &part[NONCE.end..],
            purpose.user.as_str().as_bytes(),
        ];
        let mut nonce = [0; 16];
        nonce.copy_from_slice(&mac::hmac(Hash::Sha256, &self.secret, &parts)[..16]);
        nonce
    }
}

impl Purpose<'_> {
    /// Returns a number that no quorum service has, so that an answer is never an approval.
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
            challenges.use_up(&part.encode(), now).err().map(|error| error.code)
        };
        assert_eq!(code(1000, 1000), None);
        let nonce = |number: usize| (number as u128).to_be_bytes();
        challenges.answered.lock().extend((1..MAX_ANSWERED).map(|number| (nonce(number), 1600)));
        assert_eq!(code(1599, 1599), Some(ReturnCode::DEVICE_MEMORY));
        assert_eq!(code(1600, 1600), None);
        assert_eq!(challenges.answered.lock().len(), 1, "the others are forgotten");
        assert_eq!(code(1600, 1300), Some(ReturnCode::SIGNATURE_INVALID), "the clock was set back");
    }
}
