//! The settings of a new cluster.

use std::path::{Path, PathBuf};

use super::Cluster;

/// The settings of a new cluster, from [`Cluster::builder`].
#[derive(Clone, Debug, Default)]
pub struct Builder {
    pub(crate) name: Option<String>,
    pub(crate) nodes: Option<u16>,
    profile: Option<String>,
    more: Vec<String>,
    pub(super) seed: Option<PathBuf>,
    officer_password: Option<String>,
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
        self.more.push(format!("--token-label={label}"));
        self
    }

    /// Creates the tokens, keys and certificates of a seed file. The other settings override its label and
    /// PINs. A restart doesn't read the file again, so a deleted key stays deleted.
    pub fn seed(mut self, file: impl AsRef<Path>) -> Self {
        self.seed = Some(file.as_ref().to_owned());
        self
    }

    /// Sets the number of nodes, 1 to 28. The default is 2.
    pub fn nodes(mut self, nodes: u16) -> Self {
        self.nodes = Some(nodes);
        self
    }

    /// Sets the profile: `standard`, which is the default, `cloudhsm`, `strict`, or the path of a twin's file.
    pub fn profile(mut self, profile: &str) -> Self {
        self.profile = Some(profile.into());
        self
    }

    /// Lets a twin copy its device's weaker key protection, as `--weak-defaults` does.
    pub fn weak_defaults(mut self) -> Self {
        self.more.push("--weak-defaults".into());
        self
    }

    /// Adds an option of `strongroom up`, such as `--mode`, with its value.
    pub fn option(mut self, name: &str, value: &str) -> Self {
        self.more.extend([name.into(), value.into()]);
        self
    }

    /// Sets the officer's password. The default is a random one.
    pub fn officer_password(mut self, password: &str) -> Self {
        self.officer_password = Some(password.into());
        self
    }

    /// Adds an officer beside `admin`, as `name` or `name:password`. All officers then get approval keys.
    pub fn officer(self, officer: &str) -> Self {
        self.option("--officer", officer)
    }

    /// Sets how many officers must approve. By default no approval is needed.
    pub fn quorum(self, quorum: u8) -> Self {
        self.option("--quorum", &quorum.to_string())
    }

    /// Adds a crypto user. Without any there is `app`, with a random password.
    pub fn crypto_user(mut self, name: &str, password: &str) -> Self {
        self.crypto_users.push((name.into(), password.into()));
        self
    }

    /// Creates no users, so that the token waits for `C_InitToken`.
    pub fn uninitialized(mut self) -> Self {
        self.uninitialized = true;
        self
    }

    /// Creates no users, and leaves the cluster's certificate to a CA of the test.
    pub fn own_ca(mut self) -> Self {
        self.own_ca = true;
        self
    }

    /// Makes clients connect over TLS instead of sockets.
    pub fn by_tls(mut self) -> Self {
        self.by_tls = true;
        self
    }

    /// Sets the daemon's configuration, in TOML.
    pub fn daemon_config(mut self, text: &str) -> Self {
        self.daemon_config = Some(text.into());
        self
    }

    /// Makes the daemon hash passwords at full cost, as in production. By default its hashes are fast and insecure.
    pub fn secure_password_hashes(mut self) -> Self {
        self.secure_password_hashes = true;
        self
    }

    /// Makes the daemon flush each change to the disk, as in production. By default a change survives the
    /// daemon, but not a power failure.
    pub fn durable(mut self) -> Self {
        self.durable = true;
        self
    }

    /// Makes the test panic if a plan ends with a fault that never fired: when the test replaces or clears
    /// the plan, stops or kills the daemon, or drops the cluster.
    pub fn fail_on_unfired(mut self) -> Self {
        self.fails_on_unfired = true;
        self
    }

    /// Starts the cluster.
    ///
    /// # Panics
    ///
    /// When that fails; the message has what `strongroom up` said.
    #[track_caller]
    pub fn start(self) -> Cluster {
        Cluster::bring_up(self)
    }

    /// Returns the daemon's `config.toml`, if it needs one. The cost of hashes is there, so that it holds however a test restarts
    /// the daemon.
    pub(super) fn config(&self) -> Option<String> {
        const FAST_HASHES: &str = "insecure_fast_password_hashes";
        let own = self.daemon_config.as_deref().unwrap_or_default();
        // TOML allows a key only once.
        if self.secure_password_hashes || own.contains(FAST_HASHES) {
            return self.daemon_config.clone();
        }
        Some(format!("{FAST_HASHES} = true\n{own}"))
    }

    /// Reports whether `strongroom up` loads a plan.
    pub(super) fn has_plan(&self) -> bool {
        self.more.iter().any(|option| option == "--faults")
    }

    /// Returns the arguments for `strongroom up`.
    pub(super) fn arguments(&self) -> Vec<String> {
        let mut arguments = Vec::new();
        let mut option = |name: &str, value: String| arguments.extend([name.to_string(), value]);
        self.name.iter().for_each(|name| option("--cluster", name.clone()));
        self.nodes.iter().for_each(|nodes| option("--nodes", nodes.to_string()));
        self.profile.iter().for_each(|profile| option("--profile", profile.clone()));
        self.officer_password.iter().for_each(|password| option("--officer-password", password.clone()));
        self.crypto_users
            .iter()
            .for_each(|(name, password)| option("--crypto-user", format!("{name}:{password}")));
        arguments.extend(self.more.iter().cloned());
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
