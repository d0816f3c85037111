//! Collects the settings of a new cluster, and converts them to arguments for `strongroom up`.

use std::path::{Path, PathBuf};

use super::Cluster;

/// The settings of a new cluster. [`Cluster::builder`] returns the defaults.
#[derive(Clone, Debug, Default)]
pub struct Builder {
    name: Option<String>,
    pub(crate) nodes: Option<u16>,
    profile: Option<String>,
    /// Further arguments for `strongroom up`, which are passed unchanged.
    extra_arguments: Vec<String>,
    pub(super) seed: Option<PathBuf>,
    officer_password: Option<String>,
    /// The name and the password of each crypto user.
    crypto_users: Vec<(String, String)>,
    uninitialized: bool,
    own_ca: bool,
    pub(super) by_tls: bool,
    daemon_config: Option<String>,
    secure_password_hashes: bool,
    pub(super) durable: bool,
    pub(crate) fails_on_unfired: bool,
}

impl Builder {
    /// Sets the cluster's name. The default is `default`.
    pub fn name(mut self, name: &str) -> Self {
        self.name = Some(name.into());
        self
    }

    /// Sets the token's label, such as `My Token`. The default is the cluster's name.
    pub fn token_label(mut self, label: &str) -> Self {
        self.extra_arguments.push(format!("--token-label={label}"));
        self
    }

    /// Creates the tokens, keys and certificates that a seed file describes. The builder's other settings
    /// override the file's label and PINs. A restart doesn't read the file again, so a deleted key stays
    /// deleted.
    pub fn seed(mut self, file: impl AsRef<Path>) -> Self {
        self.seed = Some(file.as_ref().to_owned());
        self
    }

    /// Sets the number of nodes, 1 to 28. The default is 2.
    pub fn nodes(mut self, nodes: u16) -> Self {
        self.nodes = Some(nodes);
        self
    }

    /// Sets the profile, which selects the cluster's rules: `standard` (the default), `cloudhsm`, `strict`,
    /// or the path of a twin file. A twin file describes another device, which the cluster then imitates.
    pub fn profile(mut self, profile: &str) -> Self {
        self.profile = Some(profile.into());
        self
    }

    /// With a twin file, also imitates the device's weaker key protection, like the option `--weak-defaults`.
    pub fn weak_defaults(mut self) -> Self {
        self.extra_arguments.push("--weak-defaults".into());
        self
    }

    /// Adds an option of `strongroom up`, such as `--mode`, with its value.
    pub fn option(mut self, name: &str, value: &str) -> Self {
        self.extra_arguments.extend([name.into(), value.into()]);
        self
    }

    /// Sets the password of the officer `admin`. The default is a random password.
    pub fn officer_password(mut self, password: &str) -> Self {
        self.officer_password = Some(password.into());
        self
    }

    /// Adds an officer in addition to `admin`, as `name` or `name:password`. Each officer then gets a key
    /// with which to approve operations that need a [quorum](Self::quorum).
    pub fn officer(self, officer: &str) -> Self {
        self.option("--officer", officer)
    }

    /// Sets how many officers must approve an operation. By default, no approval is needed.
    pub fn quorum(self, quorum: u8) -> Self {
        self.option("--quorum", &quorum.to_string())
    }

    /// Adds a crypto user. If none is added, the cluster has the crypto user `app` with a random password.
    pub fn crypto_user(mut self, name: &str, password: &str) -> Self {
        self.crypto_users.push((name.into(), password.into()));
        self
    }

    /// Creates no users, so that the test can initialize the token with `C_InitToken`.
    pub fn uninitialized(mut self) -> Self {
        self.uninitialized = true;
        self
    }

    /// Creates no users, and lets the test sign the cluster's certificate with its own CA.
    pub fn own_ca(mut self) -> Self {
        self.own_ca = true;
        self
    }

    /// Makes clients connect over TLS instead of Unix sockets.
    pub fn by_tls(mut self) -> Self {
        self.by_tls = true;
        self
    }

    /// Sets the daemon's configuration, in TOML.
    pub fn daemon_config(mut self, text: &str) -> Self {
        self.daemon_config = Some(text.into());
        self
    }

    /// Makes the daemon hash passwords at full cost, as in production. By default, it uses fast, insecure
    /// hashes.
    pub fn secure_password_hashes(mut self) -> Self {
        self.secure_password_hashes = true;
        self
    }

    /// Makes the daemon flush each change to disk, as in production. By default, a change survives a crash of
    /// the daemon, but not a power failure.
    pub fn durable(mut self) -> Self {
        self.durable = true;
        self
    }

    /// Makes the test panic if a [fault plan](Cluster::load_plan) ends with a fault that never fired. A plan
    /// ends when the test replaces or clears it, stops or kills the daemon, or drops the cluster.
    pub fn fail_on_unfired(mut self) -> Self {
        self.fails_on_unfired = true;
        self
    }

    /// Starts the cluster.
    ///
    /// # Panics
    ///
    /// Panics with the output of `strongroom up` if the cluster doesn't start.
    #[track_caller]
    pub fn start(self) -> Cluster {
        Cluster::create(self)
    }

    pub(super) fn cluster_name(&self) -> &str {
        self.name.as_deref().unwrap_or("default")
    }

    /// Returns the content of the daemon's `config.toml`, or `None` if the daemon needs no such file. Fast
    /// password hashes are enabled in that file, so that they stay enabled no matter how the test restarts
    /// the daemon.
    pub(super) fn config_file(&self) -> Option<String> {
        const FAST_HASHES: &str = "insecure_fast_password_hashes";
        let custom = self.daemon_config.as_deref().unwrap_or_default();

        // Don't add the setting if the test's configuration already has it, because TOML forbids duplicate
        // keys.
        if self.secure_password_hashes || custom.contains(FAST_HASHES) {
            return self.daemon_config.clone();
        }
        Some(format!("{FAST_HASHES} = true\n{custom}"))
    }

    /// Returns whether the arguments make `strongroom up` load a fault plan.
    pub(super) fn has_plan(&self) -> bool {
        self.extra_arguments.iter().any(|argument| argument == "--faults")
    }

    /// Returns the arguments for `strongroom up`, except for the seed file.
    pub(super) fn arguments(&self) -> Vec<String> {
        let mut arguments = Vec::new();

        let options = [
            ("--cluster", self.name.clone()),
            ("--nodes", self.nodes.map(|nodes| nodes.to_string())),
            ("--profile", self.profile.clone()),
            ("--officer-password", self.officer_password.clone()),
        ];
        for (option, value) in options {
            if let Some(value) = value {
                arguments.extend([option.to_owned(), value]);
            }
        }

        for (name, password) in &self.crypto_users {
            arguments.extend(["--crypto-user".to_owned(), format!("{name}:{password}")]);
        }
        arguments.extend(self.extra_arguments.iter().cloned());

        if self.uninitialized {
            arguments.push("--uninitialized".into());
        }
        if self.own_ca {
            arguments.push("--own-ca".into());
        }
        if self.by_tls {
            arguments.push("--listen".into());
        }
        arguments
    }
}
