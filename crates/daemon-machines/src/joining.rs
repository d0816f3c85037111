//! Joining an installation on a new machine.

use std::fs;
use std::path::{Component, Path, PathBuf};
use std::time::{Duration, Instant};

use strongroom_crypto::sealed_box::RecipientKey;
use strongroom_daemon_control::StoreSettings;
use strongroom_daemon_home::files::FileError;
use strongroom_daemon_home::{Home, HomeError, KeySource, files};
use strongroom_formats::v2;
use strongroom_store::etcd::{EtcdClient, EtcdError, EtcdRevision, Operation, Transaction, TxnResponse};

use super::invitation::{InvitationError, InvitationText, OtherVersion, State, decode, encode, proof};
use super::settings;
use super::settings::ConnectError;

/// How long the other machines may take to answer.
const PATIENCE: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(200);

/// Why a machine can't join. The message says what to do.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// The home directory belongs to an installation.
    #[error(
        "{} has keys of its own, and a machine joins with a new home directory: choose one with --home",
        .0.display()
    )]
    HasKeys(PathBuf),
    /// No daemon answers.
    #[error(
        "no daemon of the installation has answered within {} seconds: check that one runs, and try again",
        PATIENCE.as_secs()
    )]
    NoDaemon,
    /// The answer has a path that leaves the home directory.
    #[error("the other machine has sent a file that doesn't belong in a home directory")]
    ForeignFile,
    /// A request to etcd failed.
    #[error("etcd doesn't answer: {0}")]
    Etcd(#[from] EtcdError),
    /// The answer can't be decrypted.
    #[error(transparent)]
    Sealing(strongroom_model::Error),
    /// The answer has another format.
    #[error(transparent)]
    OtherVersion(#[from] OtherVersion),
    /// The invitation isn't valid.
    #[error(transparent)]
    Invitation(#[from] InvitationError),
    /// There is no connection to etcd.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The home directory can't be used.
    #[error(transparent)]
    Home(#[from] HomeError),
    /// A file of the answer can't be written.
    #[error(transparent)]
    File(#[from] FileError),
}

/// Joins the installation that an invitation names: writes its keys into a new home directory. The daemon
/// must not run yet. `certificates` replaces the files that the inviting machine uses for etcd, where it
/// names some.
///
/// # Errors
///
/// [`JoinError`]. Then the home directory has no keys.
pub fn join(
    home: &Home,
    source: &KeySource,
    invitation: &str,
    certificates: &StoreSettings,
) -> Result<(), JoinError> {
    let text = InvitationText::read(invitation)?;
    home.prepare()?;
    let _lock = home.take()?;
    if home.root_key().exists() || home.store_settings().exists() {
        return Err(JoinError::HasKeys(home.path().to_owned()));
    }
    let StoreSettings { etcd, ca_file, cert_file, key_file } = certificates.clone();
    let store = StoreSettings {
        etcd: if etcd.is_empty() { text.store.etcd.clone() } else { etcd },
        ca_file: ca_file.or(text.store.ca_file.clone()),
        cert_file: cert_file.or(text.store.cert_file.clone()),
        key_file: key_file.or(text.store.key_file.clone()),
    };
    let client = settings::connect(&store)?;
    let prefix = format!("/{}/", settings::prefix(&store)?);
    let files = exchange(&*client, &prefix, &text)?;
    // The root key comes last, because it marks a home directory that can be used.
    for file in files.files.iter().rev() {
        let path = Path::new(&file.path);
        if !path.components().all(|part| matches!(part, Component::Normal(_))) {
            return Err(JoinError::ForeignFile);
        }
        let mode = if file.is_public { files::PUBLIC } else { files::PRIVATE };
        let path = home.path().join(path);
        if source.is_external() && [home.root_key(), home.maker_key()].contains(&path) {
            continue;
        }
        files::replace(&path, &file.content, mode).map_err(|error| FileError::Replace { path, error })?;
    }
    settings::save(&store, home).map(drop).map_err(|error| {
        let _ = fs::remove_file(home.root_key());
        error.into()
    })
}

/// Sends the acceptance, and waits for the keys.
fn exchange(
    client: &dyn EtcdClient,
    prefix: &str,
    text: &InvitationText,
) -> Result<v2::JoiningFiles, JoinError> {
    let transact = |transaction: Transaction| client.transact(&transaction);
    let key = |kind: &str| [prefix.as_bytes(), kind.as_bytes(), &text.id].concat();
    let (invitation, message, answer) = (key("i/"), key("j/"), key("k/"));
    let recipient = RecipientKey::generate();
    let public_key = recipient.public();
    let acceptance = v2::Acceptance { proof: proof(&text.secret, &public_key), public_key };
    let get =
        |key: &Vec<u8>| Transaction { then: vec![Operation::Get(key.clone())], ..Transaction::default() };
    let found = check_open(&transact(get(&invitation))?)?;
    let sent = transact(Transaction {
        when: vec![(invitation.clone(), found), (message.clone(), 0)],
        then: vec![Operation::Put(message.clone(), encode(&acceptance))],
        ..Transaction::default()
    })?;
    if !sent.succeeded {
        return Err(InvitationError::InUse.into());
    }
    let deadline = Instant::now() + PATIENCE;
    loop {
        if let Some(found) = transact(get(&answer))?.records.first() {
            let plain = recipient.open(&found.value).map_err(JoinError::Sealing)?;
            let then = vec![Operation::Delete(answer)];
            transact(Transaction { then, ..Transaction::default() })?;
            return Ok(decode(&plain)?);
        }
        // The answer and the end of the message are one transaction, so the answer can have come since it was
        // looked for.
        if transact(get(&message))?.records.is_empty() && transact(get(&answer))?.records.is_empty() {
            check_open(&transact(get(&invitation))?)?;
            return Err(InvitationError::Refused.into());
        }
        if Instant::now() >= deadline {
            transact(Transaction { then: vec![Operation::Delete(message)], ..Transaction::default() })?;
            return Err(JoinError::NoDaemon);
        }
        std::thread::sleep(PAUSE);
    }
}

/// Checks that etcd's record of an invitation is open, and returns its revision.
fn check_open(found: &TxnResponse) -> Result<EtcdRevision, InvitationError> {
    let record = found.records.first().ok_or(InvitationError::Unknown)?;
    match record.value.first() {
        Some(state) if *state == State::Open as u8 => Ok(record.changed),
        Some(state) if *state == State::Used as u8 => Err(InvitationError::Used),
        _ => Err(InvitationError::Expired),
    }
}
