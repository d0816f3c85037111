//! The arguments of `strongroom up`, which starts the daemon and creates a cluster.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use strongroom_text::socket_address;

use super::{HomeOption, NewCluster, StoreCertificates};

pub(super) const EXAMPLES: &str = "\
Examples:
  strongroom up
      cluster `default` with two nodes, officer `admin` and crypto user `app`; the generated passwords are in
      secrets.json in the data directory, which only its owner can read
  strongroom up --crypto-user web --crypto-user java:1234-secret
      two crypto users; the password of the first is generated
  strongroom up --seed hsm.toml
      also creates the keys and certificates of a file that the cluster lacks (docs/guides/test-keys.md)
  strongroom up --officer olga --officer peter --quorum 2
      three officers with approval keys, of whom two must approve; see `strongroom quorum --help`
  strongroom up --cluster test --nodes 1 --profile strict
      a second cluster in the same daemon, in another slot
  strongroom up --profile cloudhsm --mode NON_FIPS --quirk sdk3-wraps=on
      behaves like CloudHSM's hsm2m.medium, but wraps with CKM_AES_KEY_WRAP; docs/reference/quirks.md lists all quirks
  strongroom up --listen
      also accepts clients over TLS; configure them with `strongroom configure`
  strongroom up --aws
      also serves the AWS APIs of CloudHSM, KMS and Private CA: at http://127.0.0.1:5556, or where config.toml says
  strongroom up --store etcd://10.0.0.1,10.0.0.2,10.0.0.3 --store-ca ca.pem
      a cluster that other machines serve, too, after `strongroom join` (docs/guides/several-machines.md)
  strongroom up --faults plan.toml --capacity hsm1.medium --console
      fails calls according to a plan, is as slow as a real HSM, and shows all calls in the console (docs/guides/faults.md)
  strongroom up --uninitialized
      creates no users; an application calls C_InitToken
  strongroom up --profile cloudhsm --own-ca
      behaves like a new CloudHSM cluster: sign its certificate request, initialize it with `cluster initialize`,
      then activate it (docs/guides/cluster-certificates.md)";

/// The address at which the daemon serves metrics if `--metrics` has no value.
pub(crate) const METRICS_ADDRESS: &str = "127.0.0.1:9464";

#[derive(Debug, Args)]
pub(crate) struct Up {
    #[command(flatten)]
    pub(crate) home: HomeOption,
    #[command(flatten)]
    pub(crate) new_cluster: NewCluster,
    /// Put new clusters into etcd, for several machines: etcd://HOST:PORT
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) store: Option<String>,
    #[command(flatten)]
    pub(crate) certificates: StoreCertificates,
    /// Also serve the AWS APIs; the daemon must not be running
    #[arg(long, value_name = "ADDRESS", value_parser = socket_address, num_args = 0..=1)]
    pub(crate) aws: Option<Option<SocketAddr>>,
    /// Require AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY of AWS clients
    #[arg(long, requires = "aws", requires = "foreground")]
    pub(crate) aws_env_credentials: bool,
    /// Create the KMS keys of a local-kms seed file; implies --aws
    #[arg(long, value_name = "FILE")]
    pub(crate) kms_seed: Option<PathBuf>,
    /// Also start the console, and print its address for a browser
    #[arg(long)]
    pub(crate) console: bool,
    /// Also serve metrics for Prometheus
    #[arg(long, value_name = "ADDRESS", value_parser = socket_address, num_args = 0..=1, default_missing_value = METRICS_ADDRESS)]
    pub(crate) metrics: Option<SocketAddr>,
    /// Stay in the foreground until a signal stops the daemon; for containers
    #[arg(long)]
    pub(crate) foreground: bool,
    /// Hash passwords at the lowest cost; only for tests
    #[arg(long)]
    pub(crate) insecure_fast_password_hashes: bool,
}
