//! The content of `secrets.json`. Commands write the file. The daemon reads it for backups, and to compare it
//! with the clusters.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use strongroom_model::{Blob, Role, UserName};
use strongroom_os::files::read_at_most;
use zeroize::{ZeroizeOnDrop, Zeroizing};

use crate::Home;

/// The size of the largest file that the daemon reads.
const MAX_FILE_MIB: u64 = 16;

/// The secrets of all clusters in a home directory, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedPasswords(BTreeMap<String, ClusterSecrets>);

/// The users of a cluster whose passwords are saved.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterSecrets {
    /// The officer `admin`.
    #[serde(default)]
    pub officer: Option<UserSecret>,
    /// The other officers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_officers: Vec<UserSecret>,
    /// The approval keys of officers. They are apart from the passwords, which are removed when they're
    /// wrong.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub approval_keys: BTreeMap<UserName, ApprovalKey>,
    /// The crypto users.
    #[serde(default)]
    pub crypto_users: Vec<UserSecret>,
    /// The first crypto user, if that user's password was wrong and is no longer saved. Commands must not
    /// fall back to the next user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_crypto_user: Option<UserName>,
}

/// A user name and password.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ZeroizeOnDrop)]
pub struct UserSecret {
    /// The name.
    #[zeroize(skip)]
    pub username: UserName,
    /// The password.
    pub password: String,
    /// Whether the password came from a prompt or from standard input. Then `up` never prints it.
    #[serde(default, rename = "unseen", skip_serializing_if = "std::ops::Not::not")]
    pub is_unseen: bool,
}

/// The private key with which an officer approves, in PEM.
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
    /// Returns the users of a new cluster.
    pub fn new(officer: UserSecret, crypto_users: Vec<UserSecret>) -> Self {
        Self { officer: Some(officer), crypto_users, ..Self::default() }
    }

    /// Returns the officers, beginning with `admin`.
    pub fn officers(&self) -> impl Iterator<Item = &UserSecret> {
        self.officer.iter().chain(&self.other_officers)
    }

    /// Returns each user with the role.
    pub fn users(&self) -> impl Iterator<Item = (Role, &UserSecret)> {
        let officers = self.officers().map(|user| (Role::Admin, user));
        officers.chain(self.crypto_users.iter().map(|user| (Role::CryptoUser, user)))
    }
}

impl SavedPasswords {
    /// The name of the file, also in images.
    pub const FILE: &str = "secrets.json";

    /// Reads the file of a home directory. One that is missing or damaged has no passwords.
    pub fn read(home: &Home) -> Self {
        read_at_most(&home.secrets(), MAX_FILE_MIB)
            .map_or_else(|_| Self::default(), |file| Self::parse(&Blob::from(file)))
    }

    /// Parses the content of a file. One that is damaged has no passwords.
    pub fn parse(content: &[u8]) -> Self {
        let text = strongroom_text::decode(content).ok();
        text.and_then(|text| strongroom_text::from_json(&text).ok()).unwrap_or_default()
    }

    /// Returns the content of the file.
    pub fn to_file(&self) -> Blob {
        let mut content = Blob::from(serde_json::to_vec_pretty(self).expect("the keys of the map are text"));
        content.extend(b"\n");
        content
    }

    /// Returns each cluster's name and passwords.
    pub fn clusters(&self) -> impl Iterator<Item = (&str, &ClusterSecrets)> {
        self.0.iter().map(|(name, secrets)| (name.as_str(), secrets))
    }

    /// Returns the passwords of a cluster.
    pub fn of(&self, cluster: &str) -> Option<&ClusterSecrets> {
        self.0.get(cluster)
    }

    /// Replaces the passwords of a cluster.
    pub fn set(&mut self, cluster: &str, secrets: ClusterSecrets) {
        self.0.insert(cluster.to_string(), secrets);
    }

    /// Removes the passwords of a cluster.
    pub fn remove(&mut self, cluster: &str) {
        self.0.remove(cluster);
    }

    /// Returns the name of the officer, or of the first crypto user.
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

    /// Returns the entry of a user, or `None` if there is none.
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

    /// Saves the password of a user.
    pub fn note(&mut self, cluster: &str, role: Role, user: UserSecret) {
        if let Some(known) = self.user_mut(cluster, role, &user.username) {
            *known = user;
            return;
        }
        let secrets = self.0.entry(cluster.to_owned()).or_default();
        match role {
            Role::Admin if user.username == UserName::first_officer() => secrets.officer = Some(user),
            Role::Admin => secrets.other_officers.push(user),
            Role::CryptoUser if secrets.first_crypto_user.as_ref() == Some(&user.username) => {
                secrets.first_crypto_user = None;
                secrets.crypto_users.insert(0, user);
            }
            Role::CryptoUser => secrets.crypto_users.push(user),
            Role::UnactivatedAdmin | Role::Appliance => {}
        }
    }

    /// Removes a wrong password. The first crypto user stays the first.
    pub fn forget_password(&mut self, cluster: &str, role: Role, name: &UserName) {
        let is_first = role == Role::CryptoUser && self.first(cluster, role).as_ref() == Some(name);
        self.remove_password(cluster, role, name);

        if is_first && let Some(secrets) = self.0.get_mut(cluster) {
            secrets.first_crypto_user = Some(name.clone());
        }
    }

    /// Removes a user who was deleted.
    pub fn forget_user(&mut self, cluster: &str, role: Role, name: &UserName) {
        self.remove_password(cluster, role, name);
        self.set_approval_key(cluster, name, None);
    }

    /// Returns the approval key of an officer.
    pub fn approval_key(&self, cluster: &str, name: &UserName) -> Option<&ApprovalKey> {
        self.0.get(cluster)?.approval_keys.get(name)
    }

    /// Saves or removes the approval key of an officer, if the cluster has an entry.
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
