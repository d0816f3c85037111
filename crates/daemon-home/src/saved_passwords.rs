//! The content of `secrets.json`: the saved passwords and approval keys of each cluster. Commands write the
//! file. The daemon reads it to include it in backups, and to compare it with the clusters' users.
//!
//! *Officers* manage users, and *crypto users* own and use keys. An officer signs with an *approval key* to
//! approve an operation that needs a quorum.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use strongroom_model::{Blob, Role, UserName};
use strongroom_os::files::read_at_most;
use zeroize::{ZeroizeOnDrop, Zeroizing};

use crate::Home;

/// The maximum size of `secrets.json` that the daemon reads, in MiB.
const MAX_FILE_MIB: u64 = 16;

/// The saved secrets of all clusters in a data directory, by cluster name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedPasswords(BTreeMap<String, ClusterSecrets>);

/// The saved passwords and approval keys of one cluster's users.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterSecrets {
    /// The officer `admin`.
    #[serde(default)]
    pub officer: Option<UserSecret>,
    /// The officers other than `admin`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_officers: Vec<UserSecret>,
    /// The officers' approval keys. They are stored separately from the passwords, so that a key is kept when
    /// its user's password turns out to be wrong and is removed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub approval_keys: BTreeMap<UserName, ApprovalKey>,
    /// The crypto users. Commands use the first one by default.
    #[serde(default)]
    pub crypto_users: Vec<UserSecret>,
    /// The name of the default crypto user, if that user's password was wrong and has been removed. Without
    /// the name, commands would silently switch to the next user in the list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_crypto_user: Option<UserName>,
}

/// A user name and password.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ZeroizeOnDrop)]
pub struct UserSecret {
    /// The user's name.
    #[zeroize(skip)]
    pub username: UserName,
    /// The user's password, in plaintext.
    pub password: String,
    /// Whether the password came from a prompt or from standard input, and so has never been displayed.
    /// `strongroom up` never prints such a password.
    #[serde(default, rename = "unseen", skip_serializing_if = "std::ops::Not::not")]
    pub is_unseen: bool,
}

/// The private key with which an officer signs quorum tokens, in PEM.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ZeroizeOnDrop)]
pub struct ApprovalKey(pub String);

impl std::fmt::Debug for ApprovalKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an approval key")
    }
}

impl UserSecret {
    /// Returns the PIN for `C_Login`: `user:password`.
    pub fn pin(&self) -> Zeroizing<String> {
        Zeroizing::new(format!("{}:{}", self.username, self.password))
    }
}

impl std::fmt::Debug for UserSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} with a password", self.username)
    }
}

impl ClusterSecrets {
    /// Creates the secrets of a new cluster, whose only officer is `admin`.
    pub fn new(officer: UserSecret, crypto_users: Vec<UserSecret>) -> Self {
        Self { officer: Some(officer), crypto_users, ..Self::default() }
    }

    /// Returns the officers, starting with `admin`.
    pub fn officers(&self) -> impl Iterator<Item = &UserSecret> {
        self.officer.iter().chain(&self.other_officers)
    }

    /// Returns each user together with the user's role, officers first.
    pub fn users(&self) -> impl Iterator<Item = (Role, &UserSecret)> {
        let officers = self.officers().map(|user| (Role::Admin, user));
        officers.chain(self.crypto_users.iter().map(|user| (Role::CryptoUser, user)))
    }
}

impl SavedPasswords {
    /// The name of the file, in a data directory and in backup archives.
    pub const FILE: &str = "secrets.json";

    /// Reads a data directory's `secrets.json`. A missing or corrupt file is treated as empty.
    pub fn read(home: &Home) -> Self {
        match read_at_most(&home.secrets(), MAX_FILE_MIB) {
            Ok(content) => Self::parse(&Blob::from(content)),
            Err(_) => Self::default(),
        }
    }

    /// Parses the content of `secrets.json`. Corrupt content is treated as empty.
    pub fn parse(content: &[u8]) -> Self {
        let Ok(text) = strongroom_text::decode(content) else { return Self::default() };
        strongroom_text::from_json(&text).unwrap_or_default()
    }

    /// Returns the content of `secrets.json`.
    pub fn to_file(&self) -> Blob {
        let mut content = Blob::from(serde_json::to_vec_pretty(self).expect("the keys of the map are text"));
        content.extend(b"\n");
        content
    }

    /// Returns each cluster's name and secrets.
    pub fn clusters(&self) -> impl Iterator<Item = (&str, &ClusterSecrets)> {
        self.0.iter().map(|(name, secrets)| (name.as_str(), secrets))
    }

    /// Returns the secrets of a cluster, if any are saved.
    pub fn get(&self, cluster: &str) -> Option<&ClusterSecrets> {
        self.0.get(cluster)
    }

    /// Replaces all secrets of a cluster.
    pub fn set(&mut self, cluster: &str, secrets: ClusterSecrets) {
        self.0.insert(cluster.to_string(), secrets);
    }

    /// Removes all secrets of a cluster.
    pub fn remove(&mut self, cluster: &str) {
        self.0.remove(cluster);
    }

    /// Returns the name of the default user with this role: the officer `admin`, or the first crypto user.
    pub fn first(&self, cluster: &str, role: Role) -> Option<UserName> {
        let secrets = self.0.get(cluster)?;
        if role == Role::CryptoUser && secrets.first_crypto_user.is_some() {
            return secrets.first_crypto_user.clone();
        }

        let user = match role {
            Role::Admin => secrets.officer.as_ref(),
            Role::CryptoUser => secrets.crypto_users.first(),
            Role::UnactivatedAdmin | Role::Appliance => None,
        };
        user.map(|user| user.username.clone())
    }

    /// Returns a user's saved password for modification, or `None` if it isn't saved.
    pub fn user_mut(&mut self, cluster: &str, role: Role, name: &UserName) -> Option<&mut UserSecret> {
        let secrets = self.0.get_mut(cluster)?;
        match role {
            Role::Admin => secrets
                .officer
                .iter_mut()
                .chain(&mut secrets.other_officers)
                .find(|user| user.username == *name),
            Role::CryptoUser => secrets.crypto_users.iter_mut().find(|user| user.username == *name),
            Role::UnactivatedAdmin | Role::Appliance => None,
        }
    }

    /// Saves a user's password, replacing any previous password of that user.
    pub fn save_password(&mut self, cluster: &str, role: Role, user: UserSecret) {
        if let Some(saved) = self.user_mut(cluster, role, &user.username) {
            *saved = user;
            return;
        }

        let secrets = self.0.entry(cluster.to_owned()).or_default();
        match role {
            Role::Admin if user.username == UserName::first_officer() => secrets.officer = Some(user),
            Role::Admin => secrets.other_officers.push(user),
            // The first crypto user in the list is the default. If this user was the default until
            // `discard_wrong_password` removed the entry, put the user back at the front.
            Role::CryptoUser if secrets.first_crypto_user.as_ref() == Some(&user.username) => {
                secrets.first_crypto_user = None;
                secrets.crypto_users.insert(0, user);
            }
            Role::CryptoUser => secrets.crypto_users.push(user),
            Role::UnactivatedAdmin | Role::Appliance => {}
        }
    }

    /// Removes a password that turned out to be wrong. If its user is the default crypto user, that user
    /// remains the default.
    pub fn discard_wrong_password(&mut self, cluster: &str, role: Role, name: &UserName) {
        let is_default_user = role == Role::CryptoUser && self.first(cluster, role).as_ref() == Some(name);
        self.remove_password(cluster, role, name);

        if is_default_user && let Some(secrets) = self.0.get_mut(cluster) {
            secrets.first_crypto_user = Some(name.clone());
        }
    }

    /// Removes the password and the approval key of a deleted user.
    pub fn remove_user(&mut self, cluster: &str, role: Role, name: &UserName) {
        self.remove_password(cluster, role, name);
        self.set_approval_key(cluster, name, None);
    }

    /// Returns an officer's approval key, if it's saved.
    pub fn approval_key(&self, cluster: &str, name: &UserName) -> Option<&ApprovalKey> {
        self.0.get(cluster)?.approval_keys.get(name)
    }

    /// Saves an officer's approval key, or removes it if `key` is `None`. Does nothing if the cluster has no
    /// saved secrets.
    pub fn set_approval_key(&mut self, cluster: &str, name: &UserName, key: Option<ApprovalKey>) {
        let Some(secrets) = self.0.get_mut(cluster) else { return };
        match key {
            Some(key) => secrets.approval_keys.insert(name.clone(), key),
            None => secrets.approval_keys.remove(name),
        };
    }

    fn remove_password(&mut self, cluster: &str, role: Role, name: &UserName) {
        let Some(secrets) = self.0.get_mut(cluster) else { return };
        match role {
            Role::Admin => {
                secrets.officer.take_if(|officer| officer.username == *name);
                secrets.other_officers.retain(|officer| officer.username != *name);
            }
            Role::CryptoUser => {
                secrets.crypto_users.retain(|user| user.username != *name);
                secrets.first_crypto_user.take_if(|first| first == name);
            }
            Role::UnactivatedAdmin | Role::Appliance => {}
        }
    }
}
