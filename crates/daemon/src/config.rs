//! Reads and validates the daemon's configuration file, `config.toml`.

use std::io;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use strongroom_client::MAX_CONFIG_MIB;
use strongroom_daemon_backups::{BackupPolicy, RetentionError};
use strongroom_daemon_home::{KeyCommand, check_secret_file};
use strongroom_model::Blob;
use strongroom_os::files;
use strongroom_text::{NotText, ParseError};

use crate::ServeError;
use crate::aws::{AwsConfig, XksConfig};
use crate::cluster::addresses::{InterfaceError, Network};
use crate::monitoring::{MetricsConfig, MonitorError};

/// The daemon's configuration, in TOML.
#[derive(Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Config {
    /// The data directory, unless the command line names one.
    pub(crate) home: Option<PathBuf>,
    /// The log filter, such as `debug` or `strongroom_node=trace,warn`. The variable `STRONGROOM_LOG`
    /// overrides it.
    pub(crate) log: Option<String>,
    /// The schedule and the retention of backups.
    #[serde(default)]
    pub(crate) backups: BackupPolicy,
    /// The command that prints the root keys, if they aren't stored in the data directory.
    pub(crate) root_keys: Option<KeyCommand>,
    /// The retention of audit logs.
    #[serde(default)]
    pub(crate) audit: AuditConfig,
    /// The TCP addresses of nodes.
    #[serde(default)]
    pub(crate) network: Network,
    /// Whether fault plans may be loaded, and whether the capacity of nodes may be limited. Both are for
    /// tests.
    #[serde(default)]
    pub(crate) fault_plans: bool,
    /// Whether passwords are hashed at the lowest cost, which is only for tests.
    #[serde(default)]
    pub(crate) insecure_fast_password_hashes: bool,
    /// The server for Prometheus metrics, which runs only if this section exists.
    pub(crate) metrics: Option<MetricsConfig>,
    /// The AWS APIs, which are served only if this section exists.
    pub(crate) aws: Option<AwsConfig>,
    /// The proxy through which AWS KMS uses the keys of a cluster. It runs only if this section exists.
    pub(crate) xks: Option<XksConfig>,
}

/// `[audit]` in the configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct AuditConfig {
    /// The number of days after which audit records are deleted. 0 keeps them forever.
    pub(crate) retention_days: u32,
}

/// Why the configuration can't be used. The message is printed after the file's name.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("can't be read: {0}")]
    Unreadable(io::Error),
    #[error("it {0}")]
    NotText(NotText),
    #[error(transparent)]
    Toml(ParseError),
    #[error(transparent)]
    Backups(#[from] RetentionError),
    #[error(transparent)]
    Network(#[from] InterfaceError),
    /// `[aws]` is invalid.
    #[error("{0}")]
    Api(strongroom_aws::ConfigError),
    #[error(transparent)]
    Metrics(MonitorError),
}

impl Config {
    /// Reads and validates a configuration file. Fails if the file has secrets and other users can access it.
    pub(crate) fn read(file: &Path) -> Result<Self, ServeError> {
        let with_file_name = |problem| ServeError::Config { file: file.to_owned(), problem };

        let mut config = Self::parse_file(file).map_err(with_file_name)?;
        if config.has_secrets() {
            check_secret_file(file)?;
        }
        config.validate().map_err(with_file_name)?;

        // A relative path is resolved against the configuration file's directory, unless it exists in the
        // daemon's working directory.
        for path in config.files_mut().filter(|path| !path.exists()) {
            *path = file.parent().unwrap_or(file).join(&*path);
        }
        Ok(config)
    }

    /// Returns the paths of all files that the configuration refers to.
    pub(crate) fn files_mut(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        let xks_files = self.xks.iter_mut().flat_map(XksConfig::files_mut);
        let proxies = self.aws.iter_mut().flat_map(|aws| &mut aws.xks_proxies);
        let proxy_cas = proxies.filter_map(|proxy| proxy.ca_file.as_mut());
        let bucket_ca = self.backups.bucket.as_mut().and_then(|bucket| bucket.ca_file.as_mut());

        xks_files.chain(proxy_cas).chain(bucket_ca)
    }

    fn parse_file(file: &Path) -> Result<Self, ConfigError> {
        let bytes = Blob::from(files::read_at_most(file, MAX_CONFIG_MIB).map_err(ConfigError::Unreadable)?);
        let text = strongroom_text::decode(&bytes).map_err(ConfigError::NotText)?;
        strongroom_text::from_toml(&text).map_err(ConfigError::Toml)
    }

    fn validate(&self) -> Result<(), ConfigError> {
        self.backups.validate()?;
        self.network.validate()?;

        if let Some(aws) = &self.aws {
            aws.api.validate().map_err(ConfigError::Api)?;
        }
        Ok(())
    }

    fn has_secrets(&self) -> bool {
        let has_bucket_key =
            self.backups.bucket.as_ref().is_some_and(|bucket| bucket.secret_access_key.is_some());
        let has_aws_credentials = self.aws.as_ref().is_some_and(|aws| !aws.api.credentials.is_empty());

        // The command for the root keys counts as a secret, because anyone who can change the command can
        // obtain the keys. `[xks]` always contains a password.
        has_bucket_key || has_aws_credentials || self.xks.is_some() || self.root_keys.is_some()
    }
}

#[cfg(test)]
mod tests {
    use strongroom_daemon_home::HomeError;

    use super::*;

    fn read(text: impl AsRef<[u8]>) -> Result<Config, ServeError> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        Config::read(file.path())
    }

    fn problem(text: impl AsRef<[u8]>) -> ConfigError {
        match read(text) {
            Err(ServeError::Config { problem, .. }) => problem,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn known_keys_are_read_and_others_refused() {
        let config = read("home = \"/srv/keys\"\nlog = \"debug\"\n").unwrap();
        assert_eq!(config.home.as_deref(), Some(Path::new("/srv/keys")));
        assert_eq!(config.log.as_deref(), Some("debug"));
        assert_eq!(read("").unwrap(), Config::default());
        assert_eq!(read("\u{feff}log = \"debug\"\r\n").unwrap().log.as_deref(), Some("debug"));
        assert!(matches!(problem(b"log = \"\xe4\""), ConfigError::NotText(_)));
        assert_eq!(read("[backups]\nevery_hours = 0\n").unwrap().backups.retention_days, 90);
        assert!(matches!(
            problem("[backups]\nretention_days = 6\n"),
            ConfigError::Backups(RetentionError(6))
        ));
        let network = read("[network]\nenabled = true\naddresses = [\"10.0.0.5\"]\n").unwrap().network;
        assert_eq!((network.enabled, network.port, network.addresses.len()), (true, 2223, 1));
        assert!(matches!(problem("[network]\naddresses = [\"224.0.0.1\"]\n"), ConfigError::Network(_)));
        let bucket = "[backups.bucket]\nendpoint = \"http://localhost:9\"\nname = \"b\"\nregion = \"r\"\n";
        assert_eq!(read(bucket).unwrap().backups.bucket.unwrap().name, "b");
        assert!(matches!(problem("hom = \"/srv\""), ConfigError::Toml(_)));
    }

    #[test]
    fn config_error_names_the_mistake() {
        for (text, words) in [
            (&b"log = \"\xe4\""[..], "save it as UTF-8"),
            (b"[backups]\nretention_days = 6\n", "7 to 379"),
            (b"[network]\naddresses = [\"224.0.0.1\"]\n", "network.addresses"),
            (b"hom = \"/srv\"", "unknown field `hom`"),
        ] {
            let message = read(text).unwrap_err().to_string();
            assert!(message.contains(words), "{message}");
        }
    }

    #[test]
    fn config_with_secret_must_be_private() {
        let bucket = "[backups.bucket]\nendpoint = \"http://localhost:9\"\nname = \"b\"\nregion = \"r\"\naccess_key_id = \"a\"\n\
                      secret_access_key = \"very secret\"\n";
        let caller = "[aws]\n[[aws.credentials]]\naccess_key = \"a\"\nsecret_key = \"very secret\"\n";
        for text in [bucket, caller] {
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(file.path(), text).unwrap();
            let config = Config::read(file.path()).unwrap();
            assert!(!format!("{config:?}").contains("very secret"));
            files::set_mode(file.path(), 0o640).unwrap();
            assert!(matches!(
                Config::read(file.path()),
                Err(ServeError::Home(HomeError::Exposed { wanted: 0o600, .. }))
            ));
        }
    }
}
