//! Reads and writes `secrets.json`, which has the passwords and approval keys of the users that
//! `strongroom up` created. Only the owner of the data directory can read the file.
//!
//! An approval key is the private key with which an officer (a user who manages other users) approves an
//! operation that needs a quorum.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::fs::File;
use std::io;
use std::ops::{Deref, DerefMut};
use std::path::{Path, PathBuf};

use strongroom_daemon_control::{ControlRequest, call};
pub(crate) use strongroom_daemon_home::{ApprovalKey, ClusterSecrets, UserSecret};
use strongroom_daemon_home::{Home, ListedFile, SavedPasswords};
use strongroom_model::UserName;
use strongroom_os::files::{IfExists, PRIVATE, access, command_to_restrict, create};
use strongroom_wire::QuorumSettings;
use zeroize::Zeroizing;

use crate::daemon;
use crate::error::{CliError, ErrorCode};
use crate::system::files;
use crate::tokens::SigningKey;

/// The content of `secrets.json`, with the methods that load and save it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Secrets(SavedPasswords);

impl Deref for Secrets {
    type Target = SavedPasswords;

    fn deref(&self) -> &SavedPasswords {
        &self.0
    }
}

impl DerefMut for Secrets {
    fn deref_mut(&mut self) -> &mut SavedPasswords {
        &mut self.0
    }
}

impl Secrets {
    /// Reads the secrets of a data directory. A missing file counts as empty, and a file that other users can
    /// read is an error.
    pub(crate) fn load(home: &Home) -> Result<Self, CliError> {
        let path = home.secrets();
        let Some(content) = files::read(&path)?.map(Zeroizing::new) else { return Ok(Self::default()) };

        if access(&path).is_ok_and(|permissions| !permissions.is_private()) {
            let command = command_to_restrict(&[&path], PRIVATE);
            let message =
                format!("other users can read the passwords in {}: run `{command}`", path.display());
            return Err(CliError::new(ErrorCode::Secrets, message));
        }

        let text = strongroom_text::decode(&content)
            .map_err(|error| corrupt_file_error(&path, format!("it {error}")))?;
        strongroom_text::from_json(&text).map(Self).map_err(|error| corrupt_file_error(&path, error))
    }

    /// Reads the secrets like [`Self::load`], but treats the file as empty if the user has no permission to
    /// read it. Such users can still manage keys with their own passwords.
    pub(crate) fn load_if_readable(home: &Home) -> Result<Self, CliError> {
        match File::open(home.secrets()) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(Self::default()),
            _ => Self::load(home),
        }
    }

    /// Changes the secrets under the [`lock`], and saves them if they differ. Returns `None` without calling
    /// `change` if there are no secrets that this user can read.
    pub(crate) fn update<T>(home: &Home, change: impl FnOnce(&mut Self) -> T) -> Result<Option<T>, CliError> {
        // This check comes before the lock, because a user who can't read the secrets may not be able to
        // open the lock file either.
        if Self::load_if_readable(home)?.clusters().next().is_none() {
            return Ok(None);
        }

        let _lock = lock(home)?;
        let before = Self::load(home)?;
        let mut secrets = before.clone();
        let result = change(&mut secrets);

        if *secrets != *before {
            secrets.save(home)?;
        }
        Ok(Some(result))
    }

    /// Replaces the file with the passwords that the daemon has selected from a backup. If the current file
    /// is corrupt, it's first renamed so that it isn't lost. The caller must hold the [`lock`].
    pub(crate) fn restore(home: &Home, content: &[u8]) -> Result<(), CliError> {
        files::or_quarantine(&home.secrets(), Self::load(home))?;
        // `save` isn't used here, because it notifies the daemon. The daemon would then record that the
        // previous file was lost, and report the restored one as incomplete.
        files::replace(&home.secrets(), PRIVATE, &SavedPasswords::parse(content).to_file())
    }

    /// Writes the secrets atomically.
    pub(crate) fn save(&self, home: &Home) -> Result<(), CliError> {
        daemon::notify_before_write(home, ListedFile::SavedPasswords);
        files::replace(&home.secrets(), PRIVATE, &self.to_file())
    }
}

/// Waits for the lock that serializes the commands that change `secrets.json` or `client.toml`. The lock is
/// held until the returned file is dropped.
pub(crate) fn lock(home: &Home) -> Result<File, CliError> {
    let path = lock_path(home);
    let file = create(&path, PRIVATE, IfExists::Keep);
    let locked = file.and_then(|file| strongroom_os::files::lock(&file).map(|()| file));
    locked.map_err(|error| {
        CliError::new(ErrorCode::File, format!("{} can't be locked: {error}", path.display()))
    })
}

/// Waits until no `strongroom up` holds the [`lock`]. A user who can't open the lock file doesn't wait.
pub(crate) fn wait_for_up(home: &Home) -> Result<(), CliError> {
    if strongroom_os::files::is_locked(&lock_path(home)) {
        // The lock is acquired just to wait for its holder, and is released at once.
        lock(home)?;
    }
    Ok(())
}

fn lock_path(home: &Home) -> PathBuf {
    home.path().join("up.lock")
}

/// Queries the daemon for the quorum values of a cluster.
pub(crate) fn quorum_settings(home: &Home, cluster: &str) -> Result<QuorumSettings, CliError> {
    Ok(call(home, ControlRequest::QuorumSettings { cluster: cluster.to_owned() })?)
}

/// Returns whether an officer's saved approval key is no longer the one that is registered in the cluster.
/// The officer may have replaced or removed the key, for example from another machine.
///
/// If the daemon can't be queried, the key counts as current, because approving must also work while the
/// cluster is unreachable.
pub(crate) fn is_approval_key_replaced(
    home: &Home,
    cluster: &str,
    officer: &UserName,
    saved: &ApprovalKey,
) -> bool {
    let request = ControlRequest::ApprovalKey { cluster: cluster.to_owned(), officer: officer.clone() };
    let Ok(registered) = call::<Option<Vec<u8>>>(home, request) else { return false };

    // A corrupt saved key doesn't count as replaced, so that the attempt to sign with it reports the
    // corruption.
    let Ok(public_key) = SigningKey::from_saved(home, saved).and_then(|key| key.public_key()) else {
        return false;
    };
    registered.as_deref() != Some(&*public_key)
}

/// Returns whether the saved secrets of a cluster are enough for a quorum of officers. An officer's password
/// counts like an approval key, because whoever has the password can register a new key.
pub(crate) fn has_quorum(home: &Home, cluster: &str, saved: &ClusterSecrets) -> bool {
    let mut officers: BTreeSet<_> = saved.officers().map(|officer| &officer.username).collect();
    for (officer, key) in &saved.approval_keys {
        if !officers.contains(officer) && !is_approval_key_replaced(home, cluster, officer, key) {
            officers.insert(officer);
        }
    }

    // The smallest possible quorum is two officers, so with fewer there's no need to query the daemon.
    if officers.len() < 2 {
        return false;
    }

    let needed = quorum_settings(home, cluster).ok().and_then(|settings| settings.smallest_quorum());
    needed.is_some_and(|needed| officers.len() >= needed.into())
}

/// Returns the warning for a cluster for which [`has_quorum`] is true.
pub(crate) fn saved_quorum_note(cluster: &str) -> String {
    format!(
        "Anyone who can read {} can approve as a quorum of the officers of {cluster}.",
        SavedPasswords::FILE
    )
}

fn corrupt_file_error(path: &Path, cause: impl Display) -> CliError {
    let message = format!(
        "{} is damaged ({cause}): restore it with `strongroom backup restore --id ID --only files`, or move it away \
         to continue without saved passwords",
        path.display()
    );
    CliError::new(ErrorCode::Secrets, message)
}
