//! `secrets.json`: the passwords and approval keys of users that `up` created. Only the owner of the home
//! directory can read it.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::ops::{Deref, DerefMut};
use std::path::PathBuf;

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

/// Locks the secrets of a home directory until the file is closed.
pub(crate) fn lock(home: &Home) -> Result<File, CliError> {
    let path = lock_path(home);
    let file = create(&path, PRIVATE, IfExists::Keep);
    let locked = file.and_then(|file| strongroom_os::files::lock(&file).map(|()| file));
    locked.map_err(|error| {
        CliError::new(ErrorCode::File, format!("{} can't be locked: {error}", path.display()))
    })
}

/// Waits until no `up` is at work in a home directory. Users who can't read the lock don't wait.
pub(crate) fn wait_for_up(home: &Home) -> Result<(), CliError> {
    if strongroom_os::files::is_locked(&lock_path(home)) {
        lock(home)?;
    }
    Ok(())
}

fn lock_path(home: &Home) -> PathBuf {
    home.path().join("up.lock")
}

/// Returns the quorum values of a cluster.
pub(crate) fn quorum_settings(home: &Home, cluster: &str) -> Result<QuorumSettings, CliError> {
    Ok(call(home, ControlRequest::QuorumSettings { cluster: cluster.to_owned() })?)
}

/// Returns whether an officer has replaced or removed a saved approval key, such as on another machine.
/// Without a daemon that can tell, this returns false, because approving needs no cluster.
pub(crate) fn is_approval_key_replaced(
    home: &Home,
    cluster: &str,
    officer: &UserName,
    saved: &ApprovalKey,
) -> bool {
    let request = ControlRequest::ApprovalKey { cluster: cluster.to_owned(), officer: officer.clone() };
    let Ok(registered) = call::<Option<Vec<u8>>>(home, request) else { return false };

    // Signing reports a damaged key.
    let Ok(public_key) = SigningKey::from_saved(home, saved).and_then(|key| key.public_key()) else {
        return false;
    };
    registered.as_deref() != Some(&*public_key)
}

/// Returns whether the saved secrets of a cluster are enough to approve an operation. A password counts,
/// because it can replace the officer's approval key.
pub(crate) fn has_quorum(home: &Home, cluster: &str, saved: &ClusterSecrets) -> bool {
    let with_password = saved.officers().map(|officer| &officer.username);
    let mut officers: BTreeSet<_> = with_password.collect();
    for (officer, key) in &saved.approval_keys {
        if !officers.contains(officer) && !is_approval_key_replaced(home, cluster, officer, key) {
            officers.insert(officer);
        }
    }
    if officers.len() < 2 {
        return false;
    }

    let needed = quorum_settings(home, cluster).ok().and_then(|settings| settings.smallest_quorum());
    needed.is_some_and(|needed| officers.len() >= needed.into())
}

/// Returns the sentence for a cluster for which [`is_quorum`] holds.
pub(crate) fn saved_quorum_note(cluster: &str) -> String {
    format!("Whoever can read {} has a quorum of the officers of {cluster}.", SavedPasswords::FILE)
}

/// The saved passwords as a command reads and writes them.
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
    /// Reads the secrets of a home directory. Without a file there are none.
    pub(crate) fn load(home: &Home) -> Result<Self, CliError> {
        let path = home.secrets();
        let Some(content) = files::read(&path)?.map(Zeroizing::new) else { return Ok(Self::default()) };
        if access(&path).is_ok_and(|found| !found.is_private()) {
            let command = command_to_restrict(&[&path], PRIVATE);
            return Err(CliError::new(
                ErrorCode::Secrets,
                format!("other users can read the passwords in {}: run `{command}`", path.display()),
            ));
        }
        let damaged = |why: String| {
            CliError::new(
                ErrorCode::Secrets,
                format!(
                    "{} is damaged ({why}): restore it with `strongroom backup restore --id ID --only files`, or \
                     move it away to continue without saved passwords",
                    path.display()
                ),
            )
        };
        let text = strongroom_text::decode(&content).map_err(|why| damaged(format!("it {why}")))?;
        strongroom_text::from_json(&text).map(Self).map_err(|error| damaged(error.to_string()))
    }

    /// Does the same as [`Self::load`], but returns no secrets to users who can't read the file: they can manage keys, too.
    pub(crate) fn load_if_readable(home: &Home) -> Result<Self, CliError> {
        match File::open(home.secrets()) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(Self::default()),
            _ => Self::load(home),
        }
    }

    /// Changes the secrets while no other command can. Returns `None` if there are none that this user can
    /// read.
    pub(crate) fn update<T>(home: &Home, change: impl FnOnce(&mut Self) -> T) -> Result<Option<T>, CliError> {
        if Self::load_if_readable(home)?.clusters().next().is_none() {
            return Ok(None);
        }

        let _alone = lock(home)?;
        let before = Self::load(home)?;
        let mut secrets = before.clone();
        let result = change(&mut secrets);
        if *secrets != *before {
            secrets.save(home)?;
        }
        Ok(Some(result))
    }

    /// Writes the passwords that the daemon has chosen in a restore. The caller holds the lock.
    pub(crate) fn restore(home: &Home, content: &[u8]) -> Result<(), CliError> {
        files::or_quarantine(&home.secrets(), Self::load(home))?;
        // `save` would make the daemon report the restored file as incomplete.
        files::replace(&home.secrets(), PRIVATE, &SavedPasswords::parse(content).to_file())
    }

    /// Writes the secrets atomically.
    pub(crate) fn save(&self, home: &Home) -> Result<(), CliError> {
        daemon::notify_before_write(home, ListedFile::SavedPasswords);
        files::replace(&home.secrets(), PRIVATE, &self.to_file())
    }
}
