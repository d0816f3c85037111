//! Lets a new machine join an *installation*: a group of machines that share their clusters through etcd. The
//! machine exchanges an invitation for the root keys. The module `invitation` describes the protocol.

use std::fs;
use std::path::{Component, Path, PathBuf};
use std::time::{Duration, Instant};

use strongroom_crypto::sealed_box::RecipientKey;
use strongroom_daemon_control::StoreSettings;
use strongroom_daemon_home::files::FileError;
use strongroom_daemon_home::{Home, HomeError, KeySource, files};
use strongroom_formats::v2;
use strongroom_store::etcd::{EtcdClient, EtcdError, EtcdRecord, EtcdRevision, Operation, Transaction};

use super::invitation::{InvitationError, InvitationText, State, proof};
use super::message::{OtherVersionError, decode, encode};
use super::settings::{self, ConnectError};
use super::stores::{ABSENT, keys, unconditional};

/// The maximum time that the new machine waits for a response to its join request.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// The delay between checks whether the response has arrived.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The reasons why a machine can't join an installation.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// The data directory already belongs to an installation.
    #[error(
        "{} has keys of its own, but a machine needs a new data directory to join: choose one with --home",
        .0.display()
    )]
    HasKeys(PathBuf),
    /// No daemon of the installation responded in time.
    #[error(
        "no daemon of the installation has responded within {} seconds: check that a daemon is running, and \
         try again",
        RESPONSE_TIMEOUT.as_secs()
    )]
    NoDaemon,
    /// The response contains a path that would escape from the data directory.
    #[error("the other machine has sent a file that doesn't belong in a data directory")]
    ForeignFile,
    /// A request to etcd failed.
    #[error("etcd doesn't respond: {0}")]
    Etcd(#[from] EtcdError),
    /// The response can't be decrypted.
    #[error(transparent)]
    Sealing(strongroom_model::Error),
    /// The response has an unknown format.
    #[error(transparent)]
    OtherVersion(#[from] OtherVersionError),
    /// The invitation isn't valid.
    #[error(transparent)]
    Invitation(#[from] InvitationError),
    /// This machine can't connect to etcd.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The data directory can't be used.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// A file from the response can't be written.
    #[error(transparent)]
    File(#[from] FileError),
}

/// Joins the installation that issued `invitation`, and writes its keys into a new data directory. No daemon
/// may be running in that directory.
///
/// The invitation contains the inviting machine's settings for etcd. Each setting that `overrides` specifies
/// replaces the invitation's value, because certificate files can have other paths on this machine.
///
/// # Errors
///
/// After any [`JoinError`], the data directory hasn't received a root key.
pub fn join(
    home: &Home,
    source: &KeySource,
    invitation: &str,
    overrides: &StoreSettings,
) -> Result<(), JoinError> {
    let invitation = InvitationText::parse(invitation)?;

    home.prepare()?;
    let _lock = home.acquire_lock()?;
    if home.root_key().exists() || home.store_settings().exists() {
        return Err(JoinError::HasKeys(home.path().to_owned()));
    }

    let store = apply_overrides(invitation.store.clone(), overrides.clone());
    let client = settings::connect(&store)?;
    let handshake = Handshake::new(&*client, &settings::key_prefix(&store)?, &invitation);
    let received = handshake.run()?;

    write_files(home, source, &received.files)?;
    if let Err(error) = settings::save(&store, home) {
        // Remove the root key, so that the user can try to join again with the same directory.
        let _ = fs::remove_file(home.root_key());
        return Err(error.into());
    }
    Ok(())
}

fn apply_overrides(settings: StoreSettings, overrides: StoreSettings) -> StoreSettings {
    StoreSettings {
        etcd: if overrides.etcd.is_empty() { settings.etcd } else { overrides.etcd },
        ca_file: overrides.ca_file.or(settings.ca_file),
        cert_file: overrides.cert_file.or(settings.cert_file),
        key_file: overrides.key_file.or(settings.key_file),
    }
}

/// Writes the received files into the data directory. Skips the root keys if they have an external source.
fn write_files(home: &Home, source: &KeySource, received: &[v2::JoiningFile]) -> Result<(), JoinError> {
    // Go in reverse order, so that `root.key`, the first file in the list, is written last. Its presence
    // marks the data directory as usable.
    for file in received.iter().rev() {
        let relative_path = Path::new(&file.path);
        if !relative_path.components().all(|component| matches!(component, Component::Normal(_))) {
            return Err(JoinError::ForeignFile);
        }

        let path = home.path().join(relative_path);
        if source.is_external() && [home.root_key(), home.maker_key()].contains(&path) {
            continue;
        }

        let mode = if file.is_public { files::PUBLIC } else { files::PRIVATE };
        files::replace(&path, &file.content, mode).map_err(|error| FileError::Replace { path, error })?;
    }
    Ok(())
}

/// The new machine's side of the exchange for one invitation. The fields that end in `_key` are etcd keys.
struct Handshake<'a> {
    client: &'a dyn EtcdClient,
    invitation: &'a InvitationText,
    invitation_key: Vec<u8>,
    request_key: Vec<u8>,
    response_key: Vec<u8>,
}

impl<'a> Handshake<'a> {
    fn new(client: &'a dyn EtcdClient, prefix: &str, invitation: &'a InvitationText) -> Self {
        Self {
            client,
            invitation,
            invitation_key: keys::build(prefix, keys::INVITATIONS, &invitation.id),
            request_key: keys::build(prefix, keys::JOIN_REQUESTS, &invitation.id),
            response_key: keys::build(prefix, keys::JOIN_RESPONSES, &invitation.id),
        }
    }

    /// Sends a join request with a new public key, and decrypts the files in the response.
    fn run(&self) -> Result<v2::JoiningFiles, JoinError> {
        let recipient = RecipientKey::generate();
        let public_key = recipient.public();
        self.send_request(&v2::Acceptance {
            proof: proof(&self.invitation.secret, &public_key),
            public_key,
        })?;

        let response = self.wait_for_response()?;
        let plaintext = recipient.open(&response.value).map_err(JoinError::Sealing)?;
        self.delete(&self.response_key)?;
        Ok(decode(&plaintext)?)
    }

    /// Writes the join request, unless the invitation has changed or another machine's request is pending.
    fn send_request(&self, join_request: &v2::Acceptance) -> Result<(), JoinError> {
        let invitation_revision = self.check_invitation_is_open()?;

        let response = self.client.transact(&Transaction {
            when: vec![
                (self.invitation_key.clone(), invitation_revision),
                (self.request_key.clone(), ABSENT),
            ],
            then: vec![Operation::Put(self.request_key.clone(), encode(join_request))],
            ..Transaction::default()
        })?;
        if !response.succeeded {
            return Err(InvitationError::InUse.into());
        }
        Ok(())
    }

    /// Polls until a daemon responds to the request or rejects it. Withdraws the request after
    /// [`RESPONSE_TIMEOUT`].
    fn wait_for_response(&self) -> Result<EtcdRecord, JoinError> {
        let deadline = Instant::now() + RESPONSE_TIMEOUT;
        loop {
            if let Some(response) = self.get(&self.response_key)? {
                return Ok(response);
            }

            // A request that was deleted without a response was rejected. Read the response again to be sure,
            // because a daemon may have deleted the request and responded since the read above.
            if self.get(&self.request_key)?.is_none() && self.get(&self.response_key)?.is_none() {
                // Prefer the more specific error if the invitation was used or has expired.
                self.check_invitation_is_open()?;
                return Err(InvitationError::Rejected.into());
            }

            if Instant::now() >= deadline {
                self.delete(&self.request_key)?;
                return Err(JoinError::NoDaemon);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Checks that the invitation is neither used nor expired, and returns the revision of its record.
    fn check_invitation_is_open(&self) -> Result<EtcdRevision, JoinError> {
        let record = self.get(&self.invitation_key)?.ok_or(InvitationError::Unknown)?;
        match record.value.first() {
            Some(state) if *state == State::Open as u8 => Ok(record.mod_revision),
            Some(state) if *state == State::Used as u8 => Err(InvitationError::Used.into()),
            _ => Err(InvitationError::Expired.into()),
        }
    }

    fn get(&self, key: &[u8]) -> Result<Option<EtcdRecord>, EtcdError> {
        let mut response = self.client.transact(&unconditional(vec![Operation::Get(key.to_vec())]))?;
        Ok(response.records.pop())
    }

    fn delete(&self, key: &[u8]) -> Result<(), EtcdError> {
        self.client.transact(&unconditional(vec![Operation::Delete(key.to_vec())]))?;
        Ok(())
    }
}
