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

`run` sets these environment variables, so that COMMAND can find the cluster:
  STRONGROOM_CONFIG, STRONGROOM_HOME, STRONGROOM_TOKEN_LABEL, STRONGROOM_SLOT, STRONGROOM_MODULE
      for Strongroom's PKCS#11 module and the `strongroom` command
  STRONGROOM_ROLE, STRONGROOM_PIN
      the crypto user that `strongroom` commands log in as
  STRONGROOM_OFFICER_PIN
      the officer's PIN, as user:password
  STRONGROOM_HSM_IP, STRONGROOM_HSM_CA_CERT
      with --listen: the values for the configure tools' -a and --hsm-ca-cert
  PKCS11_MODULE, PKCS11_MODULE_PATH, PKCS11_PROVIDER_MODULE, PYKCS11LIB, PKCS11_TOKEN_LABEL, PKCS11_PIN
      the module, token label and PIN, under the names that common PKCS#11 clients read
  AWS_ENDPOINT_URL, AWS_ENDPOINT_URL_KMS, AWS_REGION, AWS_ACCESS_KEY_ID and others
      with --aws: everything that AWS clients need
  AWS_CA_BUNDLE
      with --aws-https: the CA file that AWS clients must trust
  CLOUDHSM_PIN, OPENSSL_ENGINES, OPENSSL_MODULES
      with --openssl: for the `cloudhsm` OpenSSL engine and provider
  HSM_USER, HSM_PASSWORD
      with --jce: for the implicit login of the `CloudHSM` Java provider
  GODEBUG
      includes a random setting, so that `go test` doesn't report cached results

The options of `run` don't apply to clusters that a test fixture starts, such as the pytest plugin's. Set
those options in the tests.

`run` exits with COMMAND's exit code, or with one of these:
  1      COMMAND succeeded, but --fail-on-unfired found a fault
         that never fired
  125    the cluster didn't start, or --fail-on-unfired can't tell
         whether all faults fired
  126    COMMAND couldn't be run
  127    COMMAND wasn't found
  128+N  COMMAND was killed by signal N

Without COMMAND, `run` prints how to use the cluster, as `up` does, and deletes the cluster when standard
input is closed. A test framework in any language can use this to start clusters that never outlive the
tests.";

#[derive(Debug, Args)]
pub(crate) struct Run {
    #[command(flatten)]
    pub(crate) new_cluster: NewCluster,
    /// Also serve the AWS CloudHSM, KMS and Private CA APIs, at ADDRESS or on a free port
    #[arg(long, value_name = "ADDRESS", value_parser = socket_address, num_args = 0..=1, default_missing_value = "127.0.0.1:0")]
    #[arg(default_value_if("aws_https", "true", "127.0.0.1:0"))]
    #[arg(default_value_if("kms_seed", ArgPredicate::IsPresent, "127.0.0.1:0"))]
    pub(crate) aws: Option<SocketAddr>,
    /// Serve the AWS APIs over HTTPS, and set AWS_CA_BUNDLE; implies --aws
    #[arg(long)]
    pub(crate) aws_https: bool,
    /// Create the KMS keys that a seed file in the format of local-kms lists; implies --aws
    #[arg(long, value_name = "FILE")]
    pub(crate) kms_seed: Option<PathBuf>,
    /// Set up the `cloudhsm` OpenSSL engine and provider, including their PIN
    #[arg(long)]
    pub(crate) openssl: bool,
    /// Log the `CloudHSM` Java provider in as the crypto user
    #[arg(long)]
    pub(crate) jce: bool,
    /// Fail if any fault in a fault plan never fired
    #[arg(long)]
    pub(crate) fail_on_unfired: bool,
    /// Also start the web console, and print its address to standard error
    #[arg(long)]
    pub(crate) console: bool,
    /// Also serve Prometheus metrics, at ADDRESS or on a free port
    #[arg(long, value_name = "ADDRESS", value_parser = socket_address, num_args = 0..=1, default_missing_value = "127.0.0.1:0")]
    pub(crate) metrics: Option<SocketAddr>,
    /// Set a PKCS#11 module option in client.toml, such as retry=off
    #[arg(long, value_name = "NAME=VALUE", value_parser = parse_setting)]
    pub(crate) client: Vec<(String, Setting)>,
    /// Use strong password hashes, as `up` does; logins are slower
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

    let message = format!("`{name}` creates a temporary data directory; use `up --home` for a permanent one");
    Err(super::command().error(ErrorKind::ArgumentConflict, message))
}
