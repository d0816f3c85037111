//! Mutual authentication between the daemon that serves a token and a client that runs as a different user.
//!
//! Each side proves that it can read the token's files. The proof is the SHA-256 hash of three values: a
//! secret from those files, the prover's side (daemon or client), and the prover's user ID.

use sha2::{Digest, Sha256};
use strongroom_model::Blob;
use strongroom_os::files::User;

const ROOT_UID: u32 = 0;

/// A secret that a process can compute only if it's allowed to read a token's files.
#[derive(Clone, Debug)]
pub struct AccessSecret(Blob);

/// The side of a connection that proves its knowledge of an [`AccessSecret`].
#[derive(Clone, Copy, Debug)]
pub enum Prover {
    /// A process that wants to use the token.
    Client = 0,
    /// The token's daemon.
    Daemon = 1,
}

impl AccessSecret {
    /// Derives the secret from a key that is stored in the token's directory.
    pub(crate) fn derive(stored_key: &[u8]) -> Self {
        let secret = Sha256::new_with_prefix("strongroom token access").chain_update(stored_key).finalize();
        Self(Blob::from(&secret[..]))
    }

    /// Returns the proof that this process knows the secret.
    ///
    /// The proof is bound to the process's user ID, which the peer learns from the kernel, so another user
    /// can't replay it.
    pub fn prove(&self, prover: Prover) -> [u8; 32] {
        // Windows has no numeric user IDs, so 0 stands in for the ID there.
        self.proof(prover, User::current().id().unwrap_or(0))
    }

    /// Returns whether `proof` is valid for a peer that runs with the user ID `user`.
    pub fn verify(&self, prover: Prover, user: u32, proof: &[u8; 32]) -> bool {
        // Compare hashes of the two proofs, so that the timing of the comparison reveals nothing about the
        // valid proof.
        Sha256::digest(self.proof(prover, user)) == Sha256::digest(proof)
    }

    /// Returns whether a peer is trusted without a proof, because it runs as root or as this process's user.
    pub fn is_exempt(user: u32) -> bool {
        user == ROOT_UID || Some(user) == User::current().id()
    }

    fn proof(&self, prover: Prover, user: u32) -> [u8; 32] {
        Sha256::new_with_prefix(&*self.0)
            .chain_update([prover as u8])
            .chain_update(user.to_be_bytes())
            .finalize()
            .into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proof_is_valid_for_one_token_user_and_prover() {
        let [secret, other] = [1, 2].map(|byte| AccessSecret(Blob::from([byte; 32])));
        let proof = secret.proof(Prover::Client, 1000);
        assert!(secret.verify(Prover::Client, 1000, &proof));
        assert!(!secret.verify(Prover::Client, 1001, &proof));
        assert!(!secret.verify(Prover::Daemon, 1000, &proof));
        assert!(!other.verify(Prover::Client, 1000, &proof));
    }
}
