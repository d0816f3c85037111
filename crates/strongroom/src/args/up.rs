//! The arguments of `strongroom up`, which starts the daemon and creates a cluster.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use strongroom_text::socket_address;

use super::{HomeOption, NewCluster, StoreCertificates};

pub(super) const EXAMPLES: &str = "\
Examples:
  strongroom up
      create the cluster `default` with two nodes, the officer `admin` and the crypto user `app`; the
      generated passwords are saved in secrets.json in the data directory, which only its owner can read
  strongroom up --crypto-user web --crypto-user java:1234-secret
      create two crypto users, and generate a password for `web`
  strongroom up --seed hsm.toml
      also create the seed file's keys and certificates, unless they exist (docs/guides/test-keys.md)
  strongroom up --officer olga --officer peter --quorum 2
      create three officers, two of whom must approve changes; see `strongroom quorum --help`
  strongroom up --cluster test --nodes 1 --profile strict
      add a second cluster to the same daemon, in another slot
  strongroom up --profile cloudhsm --mode NON_FIPS --quirk sdk3-wraps=on
      imitate CloudHSM's hsm2m.medium, but allow wrapping with CKM_AES_KEY_WRAP; docs/reference/quirks.md
      lists all quirks
  strongroom up --listen
      also accept clients over TLS; set them up with `strongroom configure`
  strongroom up --aws
      also serve the AWS CloudHSM, KMS and Private CA APIs at http://127.0.0.1:5556, or at the address in
      config.toml
  strongroom up --store etcd://10.0.0.1,10.0.0.2,10.0.0.3 --store-ca ca.pem
      create a cluster that other machines can also serve after `strongroom join`
      (docs/guides/several-machines.md)
  strongroom up --faults plan.toml --capacity hsm1.medium --console
      fail calls according to a plan, run at the speed of a real HSM, and show all calls in the web console
      (docs/guides/faults.md)
  strongroom up --uninitialized
      create no users, so that an application can call C_InitToken
  strongroom up --profile cloudhsm --own-ca
      imitate a newly created CloudHSM cluster: you sign its certificate request, run `cluster initialize`,
      and then activate it (docs/guides/cluster-certificates.md)";

/// The address at which the daemon serves metrics if `--metrics` has no value.
pub(crate) const METRICS_ADDRESS: &str = "127.0.0.1:9464";

#[derive(Debug, Args)]
pub(crate) struct Up {
    #[command(flatten)]
    pub(crate) home: HomeOption,
    #[command(flatten)]
    pub(crate) new_cluster: NewCluster,
    /// Store new clusters in etcd, so that several machines can serve them: etcd://HOST:PORT
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) store: Option<String>,
    #[command(flatten)]
    pub(crate) certificates: StoreCertificates,
    /// Also serve the AWS CloudHSM, KMS and Private CA APIs. If the daemon is running without them, run
    /// `strongroom down` first
    #[arg(long, value_name = "ADDRESS", value_parser = socket_address, num_args = 0..=1)]
    pub(crate) aws: Option<Option<SocketAddr>>,
    /// Accept only AWS clients that use the credentials in this command's AWS_ACCESS_KEY_ID and
    /// AWS_SECRET_ACCESS_KEY
    #[arg(long, requires = "aws", requires = "foreground")]
    pub(crate) aws_env_credentials: bool,
    /// Create the KMS keys that a seed file in the format of local-kms lists; implies --aws
    #[arg(long, value_name = "FILE")]
    pub(crate) kms_seed: Option<PathBuf>,
    /// Also start the web console, and print its address
    #[arg(long)]
    pub(crate) console: bool,
    /// Also serve Prometheus metrics
    #[arg(long, value_name = "ADDRESS", value_parser = socket_address, num_args = 0..=1, default_missing_value = METRICS_ADDRESS)]
    pub(crate) metrics: Option<SocketAddr>,
    /// Stay in the foreground until a signal stops the daemon; for containers
    #[arg(long)]
    pub(crate) foreground: bool,
    /// Use fast, weak password hashes; only for tests
    #[arg(long)]
    pub(crate) insecure_fast_password_hashes: bool,
}
