//! Invitations of machines. Each is valid once, for an hour.
//!
//! The invitation that the user copies has a secret. The new machine proves that it knows it, and sends a
//! public key. Any daemon of the installation answers with the root keys, encrypted for that key. All
//! messages go through etcd, which learns none of them.

use std::fs;

use base64ct::{Base64UrlUnpadded, Encoding};
use strongroom_crypto::{mac, random, sealed_box};
use strongroom_daemon_control::{Invited, StoreSettings};
use strongroom_daemon_home::files::FileError;
use strongroom_daemon_home::{Home, KeyRing};
use strongroom_formats::{NEWEST, Stored, read, v2, write};
use strongroom_model::{Blob, Hash};
use strongroom_store::etcd::{EtcdRecord, Operation, Transaction};

use super::{MachinesError, SharedStores};

/// How long an invitation is valid, in seconds.
const VALID: u64 = 3600;
/// How long the reason for a refusal can be read, in seconds.
const KEPT: u64 = 24 * 3600;
/// The beginning of an invitation, so that people and programs recognise it.
const MARK: &str = "strongroom-invitation-";

/// The content of an invitation: the id, the secret, and the settings as JSON.
pub(super) struct InvitationText {
    pub(super) store: StoreSettings,
    pub(super) id: [u8; 16],
    pub(super) secret: Blob,
}

/// The state of an invitation. It's the first byte of its record, which the new machine can read.
#[derive(Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum State {
    Open = 1,
    Used = 2,
    Expired = 3,
}

/// Why a machine can't use an invitation.
#[derive(Debug, thiserror::Error)]
pub enum InvitationError {
    #[error(
        "this isn't a complete invitation: copy all that `strongroom invite` has printed, from {MARK} on"
    )]
    Incomplete,
    #[error("the invitation was used, and each is valid once: create another with `strongroom invite`")]
    Used,
    #[error("the invitation has expired after an hour: create another with `strongroom invite`")]
    Expired,
    #[error(
        "etcd has no such invitation: it may have expired, or this is another etcd; create another with `strongroom invite`"
    )]
    Unknown,
    #[error(
        "another machine uses the invitation at this moment, and each is valid once: create another with `strongroom invite`"
    )]
    InUse,
    #[error("the other machine refused the invitation: create another with `strongroom invite`")]
    Refused,
}

/// A message of another machine that this version can't read.
#[derive(Debug, thiserror::Error)]
#[error("a message has another version: use one version on all machines")]
pub struct OtherVersion;

impl InvitationText {
    /// Reads an invitation as people copy it.
    pub(super) fn read(text: &str) -> Result<Self, InvitationError> {
        let text: String = text.chars().filter(|character| !character.is_whitespace()).collect();
        let wrong = || InvitationError::Incomplete;
        // It can still be in the output of the command.
        let (_, coded) = text.split_once(MARK).ok_or_else(wrong)?;
        let is_coded = |character: char| character.is_ascii_alphanumeric() || "-_".contains(character);
        let end = coded.find(|character| !is_coded(character)).unwrap_or(coded.len());
        let plain = Blob::from(Base64UrlUnpadded::decode_vec(&coded[..end]).map_err(|_| wrong())?);
        let (id, rest) = plain.split_first_chunk::<16>().ok_or_else(wrong)?;
        let (secret, settings) = rest.split_first_chunk::<32>().ok_or_else(wrong)?;
        let store = serde_json::from_slice(settings).map_err(|_| wrong())?;
        Ok(Self { store, id: *id, secret: Blob::from(*secret) })
    }

    fn write(&self) -> Blob {
        let settings = serde_json::to_vec(&self.store).expect("`store.json` has the same settings as JSON");
        let plain = Blob::from([&self.id[..], &self.secret, &settings].concat());
        Blob::from(format!("{MARK}{}", Base64UrlUnpadded::encode_string(&plain)).into_bytes())
    }
}

/// Proves that the owner of a public key knows the secret.
pub(super) fn proof(secret: &Blob, public_key: &[u8]) -> Vec<u8> {
    mac::hmac(Hash::Sha256, secret, &[b"strongroom join 1", public_key]).to_vec()
}

pub(super) fn encode(content: &impl Stored) -> Vec<u8> {
    [&[NEWEST][..], &write(content)].concat()
}

pub(super) fn decode<T: Stored>(value: &[u8]) -> Result<T, OtherVersion> {
    let (format, content) = value.split_first().unwrap_or((&0, &[]));
    read(*format, content).map_err(|_| OtherVersion)
}

impl SharedStores {
    /// Creates an invitation.
    pub fn invite(&self) -> Result<Invited, MachinesError> {
        let (id, secret, expires) = (random::bytes(), random::blob(32), self.clock() + VALID);
        let invitation = v2::Invitation { secret: secret.clone(), expires };
        let sealed = self.invitations.seal(&id, &encode(&invitation));
        let value = [&[State::Open as u8][..], &sealed].concat();
        let then = vec![Operation::Put(self.key("i/", &id), value)];
        self.transact(Transaction { then, ..Transaction::default() })?;
        let text = InvitationText { store: self.settings().clone(), id, secret };
        Ok(Invited { invitation: text.write(), expires })
    }

    /// Answers the message of a machine that wants to join.
    pub fn answer(&self, home: &Home, keys: &KeyRing, message: &EtcdRecord) -> Result<(), MachinesError> {
        let id = message.key[self.key("j/", &[]).len()..].to_vec();
        let invitation_key = self.key("i/", &id);
        let then = vec![Operation::Get(invitation_key.clone())];
        let answer = self.transact(Transaction { then, ..Transaction::default() })?;
        let delete = Operation::Delete(message.key.clone());
        let when = vec![(message.key.clone(), message.changed)];
        let Some(invitation) = answer.records.first() else {
            self.transact(Transaction { when, then: vec![delete], ..Transaction::default() })?;
            return Ok(());
        };
        let when = [when, vec![(invitation_key.clone(), invitation.changed)]].concat();
        let (state, sealed) = invitation.value.split_first().unwrap_or((&0, &[]));
        let known = self.invitations.open(&id, sealed).map_err(MachinesError::Sealing)?;
        let known: v2::Invitation = decode(&known)?;
        let wish: v2::Acceptance = decode(&message.value)?;
        let mark =
            |state: State| Operation::Put(invitation_key.clone(), [&[state as u8][..], sealed].concat());

        let is_right = mac::compare(&proof(&known.secret, &wish.public_key), &wish.proof).is_ok();
        let then = if *state != State::Open as u8 || !is_right {
            vec![delete]
        } else if self.clock() >= known.expires {
            vec![delete, mark(State::Expired)]
        } else {
            let files = encode(&v2::JoiningFiles { files: files(home, keys)? });
            let sealed = sealed_box::seal_for(&wish.public_key, &Blob::from(files));
            let sealed = sealed.map_err(MachinesError::Sealing)?;
            tracing::info!("a machine joins with an invitation");
            vec![delete, mark(State::Used), Operation::Put(self.key("k/", &id), sealed)]
        };
        self.transact(Transaction { when, then, ..Transaction::default() })?;
        Ok(())
    }

    /// Deletes old invitations.
    pub fn delete_old_invitations(&self) -> Result<(), MachinesError> {
        let prefix = self.key("i/", &[]);
        let then = vec![Operation::GetAll(prefix.clone())];
        let found = self.transact(Transaction { then, ..Transaction::default() })?.records;
        let is_old = |record: &&EtcdRecord| {
            let (id, sealed) = (&record.key[prefix.len()..], record.value.get(1..).unwrap_or_default());
            let known = self.invitations.open(id, sealed).ok();
            let known = known.and_then(|known| decode::<v2::Invitation>(&known).ok());
            known.is_none_or(|known| self.clock() >= known.expires + KEPT)
        };
        let delete = |record: &EtcdRecord| Operation::Delete(record.key.clone());
        let then: Vec<_> = found.iter().filter(is_old).map(delete).take(100).collect();
        if then.is_empty() {
            return Ok(());
        }
        self.transact(Transaction { then, ..Transaction::default() })?;
        Ok(())
    }
}

/// Returns the files that all machines of an installation have.
fn files(home: &Home, keys: &KeyRing) -> Result<Vec<v2::JoiningFile>, FileError> {
    let [key_ring, _] = home.key_ring();
    let mut contents = vec![
        (home.root_key(), keys.root.to_bytes()),
        (home.maker_key(), keys.maker.to_bytes()),
        (key_ring, keys.to_file().into()),
    ];
    let folder = home.authorities();
    let failed = |path: &std::path::Path, error| FileError::Read { path: path.to_owned(), error };
    for entry in fs::read_dir(&folder).map_err(|error| failed(&folder, error))? {
        let path = entry.map_err(|error| failed(&folder, error))?.path();
        let content = fs::read(&path).map_err(|error| failed(&path, error))?;
        contents.push((path, content.into()));
    }
    let mut files = Vec::new();
    for (path, content) in contents {
        let name = path.strip_prefix(home.path()).unwrap_or(&path).to_string_lossy().into_owned();
        let is_public = path.extension().is_some_and(|extension| extension == "crt");
        files.push(v2::JoiningFile { path: name, content, is_public });
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invitation_survives_wrapping_and_reports_truncation() {
        let store = StoreSettings { etcd: "etcd://a".to_owned(), ..StoreSettings::default() };
        let text = InvitationText { store: store.clone(), id: [7; 16], secret: random::blob(32) };
        let written = String::from_utf8(text.write().to_vec()).unwrap();
        let broken = format!("  \"{}\n {}\"\r\n", &written[..50], &written[50..]);
        let output = format!(
            "{{\"error_code\":0,\"data\":{{\"invitation\":\"{written}\",\"valid_seconds\":3600}}}}\n"
        );
        for copy in [&written, &broken, &output] {
            let read = InvitationText::read(copy).unwrap();
            assert_eq!((read.store, read.id, read.secret), (store.clone(), text.id, text.secret.clone()));
        }
        for copy in ["", &written[11..], &written[..written.len() - 9], "strongroom-invitation-"] {
            assert!(matches!(InvitationText::read(copy), Err(InvitationError::Incomplete)));
        }
    }
}
