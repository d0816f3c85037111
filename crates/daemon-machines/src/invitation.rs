//! Creates invitations for new machines, and responds to their join requests. The module `joining` implements
//! the new machine's side.
//!
//! 1. A daemon creates an invitation, which is valid once, for an hour. It contains a secret.
//! 2. A user copies the invitation to the new machine.
//! 3. The new machine sends a join request: a public key, with proof that it knows the secret.
//! 4. Any running daemon responds with the root keys, encrypted for that public key.
//!
//! All messages pass through etcd, which learns neither the secret nor the root keys.

use std::fs;
use std::io;
use std::path::Path;

use base64ct::{Base64UrlUnpadded, Encoding};
use strongroom_crypto::{mac, random, sealed_box};
use strongroom_daemon_control::{Invited, StoreSettings};
use strongroom_daemon_home::files::FileError;
use strongroom_daemon_home::{Home, KeyRing};
use strongroom_formats::v2;
use strongroom_model::{Blob, Hash};
use strongroom_store::etcd::{EtcdRecord, Operation, Transaction};

use super::message::{decode, encode};
use super::stores::keys;
use super::{MachinesError, SharedStores};

/// The time for which an invitation is valid, in seconds.
const VALIDITY_SECONDS: u64 = 3600;
/// The time for which an invitation stays in etcd after it expires, in seconds. Until then, a machine that
/// tries the invitation learns why it's rejected.
const RETENTION_SECONDS: u64 = 24 * 3600;
/// The maximum number of old invitations that one transaction deletes.
const MAX_DELETIONS: usize = 100;
/// The start of an invitation's text, by which people and programs recognize it.
const TEXT_PREFIX: &str = "strongroom-invitation-";
const ID_LEN: usize = 16;
const SECRET_LEN: usize = 32;

/// The invitation that a user copies. Its text is [`TEXT_PREFIX`], followed by the URL-safe Base64 encoding
/// of the ID, the secret, and the settings for etcd as JSON.
pub(super) struct InvitationText {
    pub(super) store: StoreSettings,
    pub(super) id: [u8; ID_LEN],
    pub(super) secret: Blob,
}

/// The state of an invitation. It's the first byte of the invitation's record in etcd, and isn't encrypted,
/// so that the new machine can read it.
#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum State {
    Open = 1,
    Used = 2,
    Expired = 3,
}

/// The reasons why a machine can't use an invitation.
#[derive(Debug, thiserror::Error)]
pub enum InvitationError {
    #[error(
        "this isn't a complete invitation: copy everything that `strongroom invite` printed, starting with \
         {TEXT_PREFIX}"
    )]
    Incomplete,
    #[error(
        "the invitation was used already, and can be used only once: create another with `strongroom invite`"
    )]
    Used,
    #[error("the invitation has expired after an hour: create another with `strongroom invite`")]
    Expired,
    #[error(
        "etcd has no such invitation: it may have expired, or may belong to a different etcd cluster; \
         create another with `strongroom invite`"
    )]
    Unknown,
    #[error(
        "another machine is using the invitation right now, and it can be used only once: create another \
         with `strongroom invite`"
    )]
    InUse,
    #[error("the other machine rejected the invitation: create another with `strongroom invite`")]
    Rejected,
}

impl InvitationText {
    /// Parses an invitation that a user has pasted. The text may be wrapped across lines, and may be
    /// surrounded by other output of `strongroom invite`.
    pub(super) fn parse(text: &str) -> Result<Self, InvitationError> {
        let text: String = text.chars().filter(|character| !character.is_whitespace()).collect();
        let (_, rest) = text.split_once(TEXT_PREFIX).ok_or(InvitationError::Incomplete)?;

        let end = rest.find(|character| !is_base64_url(character)).unwrap_or(rest.len());
        Self::from_base64(&rest[..end]).ok_or(InvitationError::Incomplete)
    }

    fn from_base64(encoded: &str) -> Option<Self> {
        let bytes = Blob::from(Base64UrlUnpadded::decode_vec(encoded).ok()?);
        let (id, rest) = bytes.split_first_chunk::<ID_LEN>()?;
        let (secret, settings) = rest.split_first_chunk::<SECRET_LEN>()?;

        let store = serde_json::from_slice(settings).ok()?;
        Some(Self { store, id: *id, secret: Blob::from(*secret) })
    }

    fn to_text(&self) -> Blob {
        let settings = serde_json::to_vec(&self.store).expect("`store.json` has the same settings as JSON");
        let bytes = Blob::from([&self.id[..], &self.secret, &settings].concat());
        Blob::from(format!("{TEXT_PREFIX}{}", Base64UrlUnpadded::encode_string(&bytes)).into_bytes())
    }
}

impl SharedStores {
    /// Creates an invitation, and stores its secret in etcd, in encrypted form.
    pub fn invite(&self) -> Result<Invited, MachinesError> {
        let id = random::bytes();
        let secret = random::blob(SECRET_LEN);
        let expires = self.now() + VALIDITY_SECONDS;

        let invitation = v2::Invitation { secret: secret.clone(), expires };
        let sealed = self.invitation_key.seal(&id, &encode(&invitation));
        self.execute(vec![self.put_invitation(&id, State::Open, &sealed)])?;

        let text = InvitationText { store: self.settings().clone(), id, secret };
        Ok(Invited { invitation: text.to_text(), expires })
    }

    /// Responds to a machine's join request. Sends the root keys if the request proves that the machine knows
    /// the secret of an open, unexpired invitation. Unless an error is returned, the request is deleted, even
    /// if it was rejected.
    pub fn respond_to_join_request(
        &self,
        home: &Home,
        key_ring: &KeyRing,
        request: &EtcdRecord,
    ) -> Result<(), MachinesError> {
        let id = &request.key[self.key(keys::JOIN_REQUESTS, &[]).len()..];

        // Require that the request and the invitation are unchanged, so that only one daemon responds, and
        // the invitation is used only once.
        let mut transaction = Transaction {
            when: vec![(request.key.clone(), request.mod_revision)],
            then: vec![Operation::Delete(request.key.clone())],
            ..Transaction::default()
        };
        if let Some(invitation) = self.get(self.key(keys::INVITATIONS, id))? {
            transaction.then.extend(self.evaluate_join_request(home, key_ring, id, &invitation, request)?);
            transaction.when.push((invitation.key, invitation.mod_revision));
        }

        self.transact(transaction)?;
        Ok(())
    }

    /// Returns the etcd operations that update the invitation and send the response. The list is empty if the
    /// invitation isn't open or the proof is wrong.
    fn evaluate_join_request(
        &self,
        home: &Home,
        key_ring: &KeyRing,
        id: &[u8],
        invitation_record: &EtcdRecord,
        request: &EtcdRecord,
    ) -> Result<Vec<Operation>, MachinesError> {
        // An empty record yields no sealed content, so `open_invitation` rejects it.
        let (state, sealed) = invitation_record.value.split_first().unwrap_or((&0, &[]));
        let invitation = self.open_invitation(id, sealed)?;
        let join_request: v2::Acceptance = decode(&request.value)?;

        let expected_proof = proof(&invitation.secret, &join_request.public_key);
        let has_valid_proof = mac::compare(&expected_proof, &join_request.proof).is_ok();
        if *state != State::Open as u8 || !has_valid_proof {
            return Ok(Vec::new());
        }
        if self.now() >= invitation.expires {
            return Ok(vec![self.put_invitation(id, State::Expired, sealed)]);
        }

        let files = Blob::from(encode(&v2::JoiningFiles { files: shared_files(home, key_ring)? }));
        let response =
            sealed_box::seal_for(&join_request.public_key, &files).map_err(MachinesError::Sealing)?;
        tracing::info!("a machine joins with an invitation");
        Ok(vec![
            self.put_invitation(id, State::Used, sealed),
            Operation::Put(self.key(keys::JOIN_RESPONSES, id), response),
        ])
    }

    /// Deletes invitations that expired more than a day ago, and invitations that can't be decrypted.
    pub fn delete_old_invitations(&self) -> Result<(), MachinesError> {
        let prefix = self.key(keys::INVITATIONS, &[]);
        let records = self.execute(vec![Operation::GetAll(prefix.clone())])?.records;

        let deletions: Vec<_> = records
            .into_iter()
            .filter(|record| self.is_obsolete(&record.key[prefix.len()..], &record.value))
            .take(MAX_DELETIONS)
            .map(|record| Operation::Delete(record.key))
            .collect();

        if !deletions.is_empty() {
            self.execute(deletions)?;
        }
        Ok(())
    }

    fn is_obsolete(&self, id: &[u8], value: &[u8]) -> bool {
        // Skip the first byte, which is the state.
        let sealed = value.get(1..).unwrap_or_default();
        match self.open_invitation(id, sealed) {
            Ok(invitation) => self.now() >= invitation.expires + RETENTION_SECONDS,
            Err(_) => true,
        }
    }

    /// Returns the operation that writes an invitation's record: its state, followed by its sealed content.
    fn put_invitation(&self, id: &[u8], state: State, sealed: &[u8]) -> Operation {
        Operation::Put(self.key(keys::INVITATIONS, id), [&[state as u8][..], sealed].concat())
    }

    fn open_invitation(&self, id: &[u8], sealed: &[u8]) -> Result<v2::Invitation, MachinesError> {
        let plaintext = self.invitation_key.open(id, sealed).map_err(MachinesError::Sealing)?;
        Ok(decode(&plaintext)?)
    }
}

/// Computes the MAC with which the owner of `public_key` proves knowledge of an invitation's secret.
pub(super) fn proof(secret: &Blob, public_key: &[u8]) -> Vec<u8> {
    mac::hmac(Hash::Sha256, secret, &[b"strongroom join 1", public_key]).to_vec()
}

const fn is_base64_url(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '-' | '_')
}

/// Returns the files that a new machine needs: the root keys, the key ring, and the CAs. `root.key` must come
/// first, because the new machine writes the files in reverse order, and must write that file last.
fn shared_files(home: &Home, key_ring: &KeyRing) -> Result<Vec<v2::JoiningFile>, FileError> {
    let [key_ring_path, _] = home.key_ring();
    let mut files = vec![
        joining_file(home, &home.root_key(), key_ring.root.to_bytes()),
        joining_file(home, &home.maker_key(), key_ring.maker.to_bytes()),
        joining_file(home, &key_ring_path, key_ring.to_file().into()),
    ];

    let authorities = home.authorities();
    for entry in fs::read_dir(&authorities).map_err(|error| read_error(&authorities, error))? {
        let path = entry.map_err(|error| read_error(&authorities, error))?.path();
        let content = fs::read(&path).map_err(|error| read_error(&path, error))?;
        files.push(joining_file(home, &path, content.into()));
    }
    Ok(files)
}

fn joining_file(home: &Home, path: &Path, content: Blob) -> v2::JoiningFile {
    let relative_path = path.strip_prefix(home.path()).unwrap_or(path);
    let is_public = path.extension().is_some_and(|extension| extension == "crt");
    v2::JoiningFile { path: relative_path.to_string_lossy().into_owned(), content, is_public }
}

fn read_error(path: &Path, error: io::Error) -> FileError {
    FileError::Read { path: path.to_owned(), error }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invitation_survives_wrapping_and_reports_truncation() {
        let store = StoreSettings { etcd: "etcd://a".to_owned(), ..StoreSettings::default() };
        let text = InvitationText { store: store.clone(), id: [7; 16], secret: random::blob(32) };
        let written = String::from_utf8(text.to_text().to_vec()).unwrap();
        let broken = format!("  \"{}\n {}\"\r\n", &written[..50], &written[50..]);
        let output = format!(
            "{{\"error_code\":0,\"data\":{{\"invitation\":\"{written}\",\"valid_seconds\":3600}}}}\n"
        );
        for copy in [&written, &broken, &output] {
            let read = InvitationText::parse(copy).unwrap();
            assert_eq!((read.store, read.id, read.secret), (store.clone(), text.id, text.secret.clone()));
        }
        for copy in ["", &written[11..], &written[..written.len() - 9], "strongroom-invitation-"] {
            assert!(matches!(InvitationText::parse(copy), Err(InvitationError::Incomplete)));
        }
    }
}
