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

Keep the invitation secret: anyone who has it and can reach etcd can join and read all keys. It can be used
once, and expires after one hour.";

pub(super) const JOIN_HELP: &str = "\
Examples:
  strongroom join strongroom-invitation-eyJz...
  strongroom invite | ssh other strongroom join -

Run this command on the new machine, with a new data directory. The machine receives the keys that decrypt
the clusters, and by default runs one node of each cluster.";

pub(super) const STORE_HELP: &str = "\
Examples:
  strongroom store move --to etcd://10.0.0.1,10.0.0.2,10.0.0.3 --store-ca ca.pem
  strongroom store move --to home           move the cluster back into the data directory
  strongroom store accept                   continue after restoring etcd from a snapshot (docs/guides/several-machines.md)";

/// The options that name the certificates for etcd.
#[derive(Debug, Default, Args)]
pub(crate) struct StoreCertificates {
    /// CA certificate for etcd; required unless etcd runs on this machine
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
    /// Invitation from `strongroom invite`, or - to read standard input
    #[arg(value_name = "INVITATION")]
    pub(crate) invitation: PasswordArg,
    /// Number of nodes that this machine runs for each cluster
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(0..=27))]
    pub(crate) nodes: u16,
    /// Address of etcd, if this machine needs a different address than the one in the invitation
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) store: Option<String>,
    #[command(flatten)]
    pub(crate) certificates: StoreCertificates,
}

#[derive(Debug, Subcommand)]
pub(crate) enum StoreCommand {
    /// Move a running cluster to etcd, or back into the data directory
    ///
    /// Applications can keep signing during the move. Calls that change the cluster wait until the move is
    /// complete.
    Move(MoveStore),
    /// Accept that stored data has lost recent changes, and serve it anyway
    ///
    /// The daemon refuses to serve a store that may be missing acknowledged changes: one that is older than
    /// its commit marker, or whose marker is lost. For a store in the data directory, `strongroom status`
    /// tells you when to run this command. After restoring etcd from a snapshot, run it on every machine
    /// while the daemon is stopped.
    Accept(AcceptStore),
}

#[derive(Debug, Args)]
pub(crate) struct MoveStore {
    #[command(flatten)]
    pub(crate) home: HomeOption,
    /// Cluster to use [default: the first in client.toml]
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: Option<String>,
    /// Destination: etcd://HOST:PORT, or `home` for the data directory
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) to: String,
    #[command(flatten)]
    pub(crate) certificates: StoreCertificates,
}

#[derive(Debug, Args)]
pub(crate) struct AcceptStore {
    #[command(flatten)]
    pub(crate) home: HomeOption,
    /// Cluster to accept [default: all in etcd, or else the first in client.toml]
    #[arg(long, value_name = "NAME")]
    pub(crate) cluster: Option<String>,
    /// Accept an AWS API's records instead of a cluster
    #[arg(long, value_name = "API", conflicts_with = "cluster", value_parser = AwsApi::ALL.map(AwsApi::name))]
    pub(crate) api: Option<String>,
    /// Accept the loss of the CAs and files that `status` reports as missing or damaged
    #[arg(long, conflicts_with_all = ["cluster", "api"])]
    pub(crate) files: bool,
}
