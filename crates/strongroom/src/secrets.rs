//! `secrets.json`: the passwords of users that `up` created. Only the owner of the home directory can read it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;

use serde::{Deserialize, Serialize};
use strongroom_daemon_home::Home;
use strongroom_model::{Role, UserName};
use strongroom_os::files::{IfExists, PRIVATE, access, command_to_restrict, create};
use zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

use crate::error::{CliError, ErrorCode};
use crate::files;

/// Locks the secrets of a home directory until the file is closed.
pub(crate) fn lock(home: &Home) -> Result<File, CliError> {
    let path = home.path().join("up.lock");
    let file = create(&path, PRIVATE, IfExists::Keep);
    let locked = file.and_then(|file| strongroom_os::files::lock(&file).map(|()| file));
    locked.map_err(|error| {
        CliError::new(ErrorCode::File, format!("{} can't be locked: {error}", path.display()))
    })
}

/// The secrets of all clusters in a home directory, by name.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Secrets(BTreeMap<String, ClusterSecrets>);

/// The users of a cluster whose passwords are saved.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClusterSecrets {
    #[serde(default)]
    pub(crate) officer: Option<UserSecret>,
    #[serde(default)]
    pub(crate) crypto_users: Vec<UserSecret>,
}

/// A user name and password.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ZeroizeOnDrop)]
pub(crate) struct UserSecret {
    #[zeroize(skip)]
    pub(crate) username: UserName,
    pub(crate) password: String,
    /// Whether the password came from a prompt or from standard input. Then `up` never prints it.
    #[serde(default, rename = "unseen", skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_unseen: bool,
}

impl UserSecret {
    /// Returns the PIN for `C_Login`: `user:password`.
    pub(crate) fn pin(&self) -> Zeroizing<String> {
        Zeroizing::new(format!("{}:{}", self.username, self.password))
    }
}

impl std::fmt::Debug for UserSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} with a password", self.username)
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
        strongroom_text::from_json(&text).map_err(|error| damaged(error.to_string()))
    }

    /// Does the same as [`Self::load`], but returns no secrets to users who can't read the file: they can manage keys, too.
    pub(crate) fn if_readable(home: &Home) -> Result<Self, CliError> {
        match File::open(home.secrets()) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(Self::default()),
            _ => Self::load(home),
        }
    }

    /// Changes the secrets while no other command can. `change` returns true if it changed something.
    pub(crate) fn update(home: &Home, change: impl FnOnce(&mut Self) -> bool) -> Result<(), CliError> {
        let mut secrets = Self::if_readable(home)?;
        if secrets.0.is_empty() {
            return Ok(());
        }
        let _alone = lock(home)?;
        secrets = Self::load(home)?;
        if change(&mut secrets) { secrets.save(home) } else { Ok(()) }
    }

    /// Brings back a backup's passwords of the restored clusters, and of those that have none. The caller holds the lock.
    /// Returns whether it has written the file.
    pub(crate) fn restore(
        home: &Home,
        backup: &[u8],
        is_restored: impl Fn(&str) -> bool,
    ) -> Result<bool, CliError> {
        let saved = strongroom_text::decode(backup).ok().and_then(|text| serde_json::from_str(&text).ok());
        let Self(mut saved) = saved.unwrap_or_default();
        let mut present = files::or_set_aside(&home.secrets(), Self::load(home))?;
        saved.retain(|cluster, _| is_restored(cluster) || present.of(cluster).is_none());
        if saved.is_empty() {
            return Ok(false);
        }
        present.0.extend(saved);
        present.save(home).map(|()| true)
    }

    /// Writes the secrets atomically.
    pub(crate) fn save(&self, home: &Home) -> Result<(), CliError> {
        let mut content = serde_json::to_vec_pretty(self).map_err(|error| {
            CliError::new(ErrorCode::Internal, format!("the passwords can't be encoded: {error}"))
        })?;
        content.push(b'\n');
        let outcome = files::replace(&home.secrets(), PRIVATE, &content);
        content.zeroize();
        outcome
    }

    pub(crate) fn of(&self, cluster: &str) -> Option<&ClusterSecrets> {
        self.0.get(cluster)
    }

    pub(crate) fn set(&mut self, cluster: &str, secrets: ClusterSecrets) {
        self.0.insert(cluster.to_string(), secrets);
    }

    pub(crate) fn remove(&mut self, cluster: &str) {
        self.0.remove(cluster);
    }

    /// Returns the name of the officer, or of the first crypto user.
    pub(crate) fn first(&self, cluster: &str, role: Role) -> Option<UserName> {
        let secrets = self.0.get(cluster)?;
        let user = match role {
            Role::Admin => secrets.officer.as_ref(),
            Role::CryptoUser => secrets.crypto_users.first(),
            Role::UnactivatedAdmin | Role::Appliance => None,
        };
        user.map(|user| user.username.clone())
    }

    /// Returns the entry of a user, or `None` if there is none.
    pub(crate) fn user_mut(&mut self, cluster: &str, role: Role, name: &UserName) -> Option<&mut UserSecret> {
        let secrets = self.0.get_mut(cluster)?;
        match role {
            Role::Admin => secrets.officer.as_mut().filter(|officer| officer.username == *name),
            Role::CryptoUser => secrets.crypto_users.iter_mut().find(|user| user.username == *name),
            Role::UnactivatedAdmin | Role::Appliance => None,
        }
    }

    /// Saves the password of a user.
    pub(crate) fn note(&mut self, cluster: &str, role: Role, user: UserSecret) {
        if let Some(known) = self.user_mut(cluster, role, &user.username) {
            *known = user;
            return;
        }
        let secrets = self.0.entry(cluster.to_owned()).or_default();
        match role {
            Role::Admin => secrets.officer = Some(user),
            Role::CryptoUser => secrets.crypto_users.push(user),
            Role::UnactivatedAdmin | Role::Appliance => {}
        }
    }

    /// Removes a user. Returns true if there was an entry.
    pub(crate) fn forget(&mut self, cluster: &str, role: Role, name: &UserName) -> bool {
        if self.user_mut(cluster, role, name).is_none() {
            return false;
        }
        if let Some(secrets) = self.0.get_mut(cluster) {
            match role {
                Role::Admin => secrets.officer = None,
                Role::CryptoUser => secrets.crypto_users.retain(|user| user.username != *name),
                Role::UnactivatedAdmin | Role::Appliance => {}
            }
        }
        true
    }
}
