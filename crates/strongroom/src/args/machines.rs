//! The arguments of `strongroom invite`, `join` and `store`, which share clusters between several machines.

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use strongroom_daemon_control::StoreSettings;
use strongroom_daemon_home::AwsApi;

use super::HomeOption;
use crate::input::password::PasswordArg;

pub(super) const INVITE_HELP: &str = "\
Example:
  strongroom invite

The invitation is a secret: anyone who has it and can reach etcd can join, and read all keys. It's valid once, and for one hour.";

pub(super) const JOIN_HELP: &str = "\
Examples:
  strongroom join strongroom-invitation-eyJz...
  strongroom invite | ssh other strongroom join -

The new machine gets the keys that decrypt the clusters, and serves one node of each. It needs a new data directory.";

pub(super) const STORE_HELP: &str = "\
Examples:
  strongroom store move --to etcd://10.0.0.1,10.0.0.2,10.0.0.3 --store-ca ca.pem
  strongroom store move --to home           back into the data directory
  strongroom store accept                   after etcd was restored from a snapshot (docs/guides/several-machines.md)";

/// The options that name the certificates for etcd.
#[derive(Debug, Default, Args)]
pub(crate) struct StoreCertificates {
    /// CA certificate of etcd; needed unless etcd is on this machine
    #[arg(long, value_name = "FILE")]
    pub(crate) store_ca: Option<PathBuf>,
    /// Client certificate for etcd, if it requires one
    #[arg(long, value_name = "FILE", requires = "store_key")]
    pub(crate) store_cert: Option<PathBuf>,
    /// Private key of that certificate
    #[arg(long, value_name = "FILE", requires = "store_cert")]
    pub(crate) store_key: Option<PathBuf>,
}

impl StoreCertificates {
    /// Combines the certificate options with the address of etcd. The paths are made absolute, because the
    /// daemon has a different working directory.
    pub(crate) fn settings(&self, etcd: &str) -> StoreSettings {
        StoreSettings {
            etcd: etcd.trim().to_owned(),
            ca_file: self.store_ca.as_deref().map(absolute_or_original),
            cert_file: self.store_cert.as_deref().map(absolute_or_original),
            key_file: self.store_key.as_deref().map(absolute_or_original),
        }
    }
}

fn absolute_or_original(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

#[derive(Debug, Args)]
pub(crate) struct Join {
    #[command(flatten)]
    pub(crate) home: HomeOption,
    /// What `strongroom invite` printed; - reads standard input
    #[arg(value_name = "INVITATION")]
    pub(crate) invitation: PasswordArg,
    /// Number of nodes that this machine serves, for each cluster
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(0..=27))]
    pub(crate) nodes: u16,
    /// Address of etcd, if this machine reaches it at a different one
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) store: Option<String>,
    #[command(flatten)]
    pub(crate) certificates: StoreCertificates,
}

#[derive(Debug, Subcommand)]
pub(crate) enum StoreCommand {
    /// Move a running cluster to etcd, or back into the data directory
    ///
    /// Signing continues meanwhile. Changes wait until the move is complete.
    Move(MoveStore),
    /// Accept a store that is older than its commit marker, or has lost it
    ///
    /// The daemon refuses a store that may lack acknowledged changes. For one in the data directory, `strongroom status`
    /// says when to run this. After etcd was restored from a snapshot, run it on every machine while the daemon is stopped.
    Accept(AcceptStore),
}

#[derive(Debug, Args)]
pub(crate) struct MoveStore {
    #[command(flatten)]
    pub(crate) home: HomeOption,
    /// Name of the cluster [default: the first in client.toml]
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: Option<String>,
    /// etcd://HOST:PORT, or home for the data directory
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) to: String,
    #[command(flatten)]
    pub(crate) certificates: StoreCertificates,
}

#[derive(Debug, Args)]
pub(crate) struct AcceptStore {
    #[command(flatten)]
    pub(crate) home: HomeOption,
    /// Name of the cluster [default: all in etcd, or else the first in client.toml]
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: Option<String>,
    /// Accept the records of an AWS API instead of a cluster
    #[arg(long, value_name = "API", conflicts_with = "cluster", value_parser = AwsApi::ALL.map(AwsApi::name))]
    pub(crate) api: Option<String>,
    /// Give up the CAs and files that `status` reports as missing or damaged
    #[arg(long, conflicts_with_all = ["cluster", "api"])]
    pub(crate) files: bool,
}
