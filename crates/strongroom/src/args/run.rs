//! The arguments of `strongroom run`, which runs a program with a temporary cluster.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;

use clap::builder::ArgPredicate;
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args};
use strongroom_daemon_home::Setting;
use strongroom_text::socket_address;

use super::NewCluster;
use super::value_parsers::parse_setting;

pub(super) const HELP: &str = "\
Examples:
  strongroom run pytest
  strongroom run --seed hsm.toml -- go test ./...
  strongroom run --nodes 3 --profile cloudhsm -- mvn test
  strongroom run --client retry=off --console -- pytest
  strongroom run --aws -- aws kms create-key
  strongroom run --openssl -- openssl genrsa -engine cloudhsm -out web.key 2048
  strongroom run --jce -- java -jar application.jar
  strongroom run -- sh -c 'pkcs11-tool --module $PKCS11_MODULE --list-slots'

The command finds the cluster through these variables:
  STRONGROOM_CONFIG, STRONGROOM_HOME, STRONGROOM_TOKEN_LABEL, STRONGROOM_SLOT, STRONGROOM_MODULE
      for the module and for `strongroom`
  STRONGROOM_ROLE, STRONGROOM_PIN
      the crypto user whom `strongroom` logs in as
  STRONGROOM_OFFICER_PIN
      the officer, as user:password
  STRONGROOM_HSM_IP, STRONGROOM_HSM_CA_CERT
      with --listen, for -a and --hsm-ca-cert of the configure tools
  PKCS11_MODULE, PKCS11_MODULE_PATH, PKCS11_PROVIDER_MODULE, PYKCS11LIB, PKCS11_TOKEN_LABEL, PKCS11_PIN
      for other clients
  AWS_ENDPOINT_URL, AWS_ENDPOINT_URL_KMS, AWS_REGION, AWS_ACCESS_KEY_ID
      and others: with --aws, for AWS clients, which need no other setting
  AWS_CA_BUNDLE
      with --aws-https, the CA file that AWS clients must trust
  CLOUDHSM_PIN, OPENSSL_ENGINES, OPENSSL_MODULES
      with --openssl, for the engine and provider cloudhsm
  HSM_USER, HSM_PASSWORD
      with --jce, for the implicit login of the Java provider CloudHSM
  GODEBUG
      gets a random setting, so that `go test` reports no cached result

The clusters that a test kit starts have only the options that their tests name.

The exit code is the command's, or 128 plus the number of the signal that ended it. It's 127 if there is no such command, 126 if it can't
be run, and 125 if there is no cluster. With --fail-on-unfired, a command that succeeds gets 1 if a fault of any plan
never fired, and 125 if that is unknown.

Without a command, `run` prints how to use the cluster, as `up` does, and removes it when standard input ends. So a test
framework in any language can have clusters that never outlive it.";

#[derive(Debug, Args)]
pub(crate) struct Run {
    #[command(flatten)]
    pub(crate) new_cluster: NewCluster,
    /// Also serve AWS CloudHSM, KMS and Private CA, at a free port by default
    #[arg(long, value_name = "ADDRESS", value_parser = socket_address, num_args = 0..=1, default_missing_value = "127.0.0.1:0")]
    #[arg(default_value_if("aws_https", "true", "127.0.0.1:0"))]
    #[arg(default_value_if("kms_seed", ArgPredicate::IsPresent, "127.0.0.1:0"))]
    pub(crate) aws: Option<SocketAddr>,
    /// Serve the AWS APIs over HTTPS, and set AWS_CA_BUNDLE; implies --aws
    #[arg(long)]
    pub(crate) aws_https: bool,
    /// Create the KMS keys of a local-kms seed file; implies --aws
    #[arg(long, value_name = "FILE")]
    pub(crate) kms_seed: Option<PathBuf>,
    /// Let OpenSSL find the engine and provider cloudhsm, and their PIN
    #[arg(long)]
    pub(crate) openssl: bool,
    /// Let the Java provider CloudHSM log in as the crypto user
    #[arg(long)]
    pub(crate) jce: bool,
    /// Fail if a fault of a plan never fired
    #[arg(long)]
    pub(crate) fail_on_unfired: bool,
    /// Also start the console; print its address on standard error
    #[arg(long)]
    pub(crate) console: bool,
    /// Also serve metrics for Prometheus, at a free port by default
    #[arg(long, value_name = "ADDRESS", value_parser = socket_address, num_args = 0..=1, default_missing_value = "127.0.0.1:0")]
    pub(crate) metrics: Option<SocketAddr>,
    /// Set an option of the module in client.toml, such as retry=off
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_setting)]
    pub(crate) client: Vec<(String, Setting)>,
    /// Hash passwords at full cost, as `up` does; logins are slower
    #[arg(long)]
    pub(crate) secure_password_hashes: bool,
    /// Supervise the runs of a job; `strongroom explore` uses this
    #[arg(long, hide = true)]
    pub(crate) supervise: bool,
    /// Command to run, with its arguments
    #[arg(value_name = "COMMAND", trailing_var_arg = true)]
    pub(crate) command: Vec<OsString>,
}

/// Rejects the global option `--home` for `run` and `explore`, which create a temporary data directory.
///
/// `STRONGROOM_HOME` is ignored instead of rejected, because `run` itself sets that variable for the user's
/// program, which may call `run` again.
pub(super) fn reject_home_option(matches: &ArgMatches) -> Result<(), clap::Error> {
    let Some((name @ ("run" | "explore"), subcommand)) = matches.subcommand() else { return Ok(()) };
    if subcommand.value_source("home") != Some(ValueSource::CommandLine) {
        return Ok(());
    }

    let message = format!("`{name}` makes a temporary data directory; use `up --home` for one that stays");
    Err(super::command().error(ErrorKind::ArgumentConflict, message))
}
