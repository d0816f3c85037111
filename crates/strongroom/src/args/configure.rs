//! The arguments of `strongroom configure`, which accepts the options of AWS's `configure-pkcs11`.
//!
//! See the AWS CloudHSM User Guide, "AWS CloudHSM Client SDK 5 configuration syntax":
//! <https://docs.aws.amazon.com/cloudhsm/latest/userguide/configure-tool-syntax5.html>

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand, ValueEnum};

pub(super) const HELP: &str = "\
Examples:
  strongroom configure -a 127.83.4.10 --hsm-ca-cert customerCA.crt
  strongroom configure -a 10.0.1.5 10.0.2.5:2224 --hsm-ca-cert customerCA.crt --config app.toml
  strongroom configure --cluster-id cluster-7xanmpleid2 --endpoint http://127.0.0.1:5556 --hsm-ca-cert customerCA.crt
  strongroom configure --client-cert-hsm-tls-file client.crt --client-key-hsm-tls-file client.key
  strongroom configure --disable-key-availability-check
  strongroom configure add-cluster --cluster-id cluster-7xanmpleid2 -a 10.0.3.5 --hsm-ca-cert customerCA.crt
  strongroom configure remove-cluster --cluster-id cluster-7xanmpleid2
  strongroom configure --config /opt/cloudhsm/etc/cloudhsm-pkcs11.cfg -a 10.0.1.5

The command changes the file given by --config or STRONGROOM_CONFIG. Without either, it changes client.toml
in STRONGROOM_HOME, or else in ~/.config/strongroom. Other settings in the file are kept. A file whose name
ends in .cfg or .json uses CloudHSM's own format.

If you pass only --cluster-id, or the ID of a cluster that isn't in the file, the command looks up the
addresses in the AWS API. It signs that request with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY if they are
set.

When `strongroom` is started through a link named configure-cli, configure-dyn, configure-jce,
configure-openssl-provider or configure-pkcs11, it runs this command. It then changes the matching library's
file in /opt/cloudhsm/etc, or the file in CLOUDHSM_CONFIG_FILENAME. On Windows, configure-ksp does the same
for the key storage provider.";

/// The arguments of `configure`.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Configure {
    #[command(subcommand)]
    pub(crate) command: Option<ConfigureCommand>,
    #[command(flatten)]
    pub(crate) settings: Settings,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigureCommand {
    /// Add a cluster, which applications see as another slot
    AddCluster(Box<Settings>),
    /// Remove a cluster from the configuration file
    RemoveCluster {
        /// ID of the cluster
        #[arg(long, value_name = "ID")]
        cluster_id: String,
        /// Configuration file to change
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
}

/// The settings of a cluster.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("availability").args(["disable_key_availability_check", "enable_key_availability_check"]))]
pub(crate) struct Settings {
    /// Node addresses, as HOST or HOST:PORT (the default port is 2223); they replace the current list
    #[arg(short = 'a', long = "address", value_name = "ADDRESS", num_args = 1..)]
    pub(crate) addresses: Vec<String>,
    /// ID of the cluster; the module rejects nodes that belong to a different cluster
    #[arg(long, value_name = "ID")]
    pub(crate) cluster_id: Option<String>,
    // This help is an attribute, because rustdoc warns about a bare URL in a doc comment.
    #[arg(long, value_name = "URL", requires = "cluster_id")]
    #[arg(help = "Address of the AWS API [default: http://127.0.0.1:5556]")]
    pub(crate) endpoint: Option<String>,
    /// Region for the AWS API [default: AWS_DEFAULT_REGION or us-east-1]
    #[arg(long, value_name = "REGION", requires = "cluster_id")]
    pub(crate) region: Option<String>,
    /// Certificate of the CA that signed the cluster certificate
    #[arg(long, value_name = "FILE")]
    pub(crate) hsm_ca_cert: Option<PathBuf>,
    /// Client certificate for TLS
    #[arg(long, value_name = "FILE", requires = "server_client_key_file")]
    pub(crate) server_client_cert_file: Option<PathBuf>,
    /// Private key of that client certificate
    #[arg(long, value_name = "FILE", requires = "server_client_cert_file")]
    pub(crate) server_client_key_file: Option<PathBuf>,
    /// Client certificate for mutual TLS (see `cluster mtls`); overrides --server-client-cert-file
    #[arg(long, value_name = "FILE", requires = "client_key_hsm_tls_file")]
    pub(crate) client_cert_hsm_tls_file: Option<PathBuf>,
    /// Private key of that client certificate
    #[arg(long, value_name = "FILE", requires = "client_cert_hsm_tls_file")]
    pub(crate) client_key_hsm_tls_file: Option<PathBuf>,
    /// Use and create token keys even if only one node has them
    #[arg(long)]
    pub(crate) disable_key_availability_check: bool,
    /// Use and create token keys only if two nodes have them
    #[arg(long)]
    pub(crate) enable_key_availability_check: bool,
    /// standard: retry failed requests on another node; off: never retry
    #[arg(long, value_name = "MODE")]
    pub(crate) default_retry_mode: Option<RetryMode>,
    /// The module's log level; the log options work only with a .cfg or .json file
    #[arg(long, value_name = "LEVEL")]
    pub(crate) log_level: Option<LogLevel>,
    /// File that the module logs to
    #[arg(long, value_name = "FILE")]
    pub(crate) log_file: Option<PathBuf>,
    /// Log to standard error (term) or to a file
    #[arg(long, value_name = "TYPE")]
    pub(crate) log_type: Option<LogType>,
    /// Start a new log file every hour or day, or never
    #[arg(long, value_name = "INTERVAL")]
    pub(crate) log_rotation: Option<LogRotation>,
    #[command(flatten)]
    pub(crate) library: LibraryOptions,
    #[command(flatten)]
    pub(crate) ineffective: IneffectiveOptions,
    /// Configuration file to change
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
}

/// Options that let libraries do what CloudHSM forbids by default.
#[derive(Debug, Args)]
pub(crate) struct LibraryOptions {
    /// Let the Java provider return the bytes of extractable keys
    #[arg(long, conflicts_with = "disable_clear_key_extraction_in_software")]
    pub(crate) enable_clear_key_extraction_in_software: bool,
    /// Don't let the Java provider return key bytes (the default)
    #[arg(long)]
    pub(crate) disable_clear_key_extraction_in_software: bool,
    /// Let the module and the Java provider use ECDH without a KDF
    #[arg(long, conflicts_with = "disable_ecdh_without_kdf")]
    pub(crate) enable_ecdh_without_kdf: bool,
    /// Require a KDF for ECDH (the default)
    #[arg(long)]
    pub(crate) disable_ecdh_without_kdf: bool,
    /// Let the module store certificates with the `cloudhsm` profile
    #[arg(long, conflicts_with = "disable_certificate_storage")]
    pub(crate) enable_certificate_storage: bool,
    /// Don't store certificates with that profile (the default)
    #[arg(long)]
    pub(crate) disable_certificate_storage: bool,
}

impl LibraryOptions {
    /// If the command line has an option that only the Java provider supports, returns a message that
    /// explains what users of other libraries can do instead.
    pub(crate) fn java_only_message(&self) -> Option<&'static str> {
        const EXTRACTION: &str = "the key extraction option applies only to the CloudHSM Java provider. \
                                  Other libraries, such as SunPKCS11, can read a key's value if the key is \
                                  extractable and not sensitive";

        if self.enable_clear_key_extraction_in_software || self.disable_clear_key_extraction_in_software {
            return Some(EXTRACTION);
        }
        None
    }
}

/// Options of AWS's configure tools that have no effect in Strongroom. They are parsed so that the command
/// can explain why.
#[derive(Debug, Args)]
pub(crate) struct IneffectiveOptions {
    /// As it always is
    #[arg(long, hide = true, conflicts_with = "disable_validate_key_at_init")]
    enable_validate_key_at_init: bool,
    #[arg(long, hide = true)]
    disable_validate_key_at_init: bool,
    #[arg(long, hide = true, conflicts_with = "disable_sdk3_compatibility_mode")]
    enable_sdk3_compatibility_mode: bool,
    #[arg(long, hide = true)]
    disable_sdk3_compatibility_mode: bool,
}

impl IneffectiveOptions {
    /// If the command line has one of these options, returns the message with which to reject it.
    ///
    /// When the program runs as one of AWS's tools, the options are accepted and ignored, because scripts
    /// written for those tools must run unchanged.
    pub(crate) fn rejection_message(&self, is_aws_tool: bool) -> Option<&'static str> {
        const VALIDATION: &str = "the module always checks a key when an operation begins, and needs no \
                                  extra call to do so: omit --disable-validate-key-at-init";
        const SDK_3: &str = "the key storage provider always opens keys by their label, and doesn't read \
                             key reference files: omit --enable-sdk3-compatibility-mode and \
                             --disable-sdk3-compatibility-mode";

        if is_aws_tool {
            None
        } else if self.disable_validate_key_at_init {
            Some(VALIDATION)
        } else if self.enable_sdk3_compatibility_mode || self.disable_sdk3_compatibility_mode {
            Some(SDK_3)
        } else {
            None
        }
    }
}

/// When the module repeats a request on another node.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum RetryMode {
    Off,
    Standard,
}

/// The levels of the module's log.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum LogLevel {
    Error,
    Warn,
    Info,
    Debug,
    Trace,
}

/// The destinations of the module's log.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum LogType {
    Term,
    File,
}

/// How often the module starts a new log file.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum LogRotation {
    // AWS's guide also lists `weekly`. The libraries don't implement weekly rotation, so it's treated as
    // `never`.
    #[value(alias = "weekly")]
    Never,
    Hourly,
    Daily,
}
