//! The arguments of `strongroom cluster`, which activates and deletes clusters, and manages their
//! certificates.

use std::path::PathBuf;
use std::str::FromStr;

use clap::{Args, Subcommand};
use strongroom_model::{Error, MtlsEnforcement, ReturnCode};

use super::access::login_help;
use super::{Access, ApprovalOption, ClusterSelector, HomeOption, parse};
use crate::input::password::PasswordArg;

pub(super) const HELP: &str = concat!(
    "\
Examples:
  strongroom up --uninitialized             create a cluster that isn't activated yet
  strongroom cluster activate               set the password of the first officer, `admin`
  strongroom cluster hsm-info               show the nodes that respond

To sign a cluster's certificate with your own CA, as on CloudHSM (docs/guides/cluster-certificates.md):
  strongroom up --own-ca
  strongroom cluster certificates --save pems
  openssl x509 -req -sha256 -days 3652 -in pems/cluster.csr -CA customerCA.crt -CAkey customerCA.key -CAcreateserial -out signed.crt
  strongroom cluster initialize --signed-cert signed.crt --trust-anchor customerCA.crt
  strongroom cluster mtls register-trust-anchor --path clients.crt

",
    login_help!()
);

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Activate a new cluster by setting the password of its first officer, `admin`
    Activate {
        #[command(flatten)]
        selector: ClusterSelector,
        /// Password, or - to read it from standard input [default: prompt]
        #[arg(long, value_name = "P")]
        password: Option<PasswordArg>,
    },
    /// Print the cluster's certificates and its certificate signing request
    Certificates {
        #[command(flatten)]
        selector: ClusterSelector,
        /// Also write them to files in this directory, such as cluster.csr and hsm.crt
        #[arg(long, value_name = "DIR")]
        save: Option<PathBuf>,
    },
    /// Install or replace the cluster certificate that your own CA has signed
    Initialize(Initialize),
    /// Renew the cluster's certificate while applications keep running
    ///
    /// If the cluster uses your own CA, the command prints a certificate signing request instead. Sign it,
    /// and install the certificate with `cluster initialize`.
    RenewCertificate {
        #[command(flatten)]
        selector: ClusterSelector,
        /// Also replace the cluster's TLS key
        #[arg(long)]
        new_key: bool,
        /// Switch to this data directory's CA, even though clients trust a different one
        #[arg(long)]
        new_ca: bool,
    },
    /// Re-encrypt all keys and records with a new masking key
    ///
    /// The masking key encrypts everything that the cluster stores. Applications keep running, and earlier
    /// backups can still be restored. Afterward, you can no longer replicate keys or users between this
    /// cluster and its clones.
    RotateMaskingKey {
        #[command(flatten)]
        selector: ClusterSelector,
    },
    /// Make a final backup, then delete a cluster with its users and keys
    Delete {
        #[command(flatten)]
        home: HomeOption,
        /// Cluster to delete
        #[arg(long, visible_alias = "cluster-id", value_name = "NAME")]
        cluster: String,
        /// Don't ask for confirmation
        #[arg(long)]
        yes: bool,
    },
    /// Manage which client certificates the cluster accepts
    #[command(subcommand, after_help = HELP)]
    Mtls(MtlsCommand),
    /// Print each node's model, serial number and firmware; needs no login
    HsmInfo {
        #[command(flatten)]
        selector: ClusterSelector,
    },
}

/// The arguments of `cluster initialize`.
#[derive(Debug, Args)]
pub(crate) struct Initialize {
    #[command(flatten)]
    pub(crate) selector: ClusterSelector,
    /// Certificate that your CA issued for the cluster's request, in PEM
    #[arg(long, value_name = "FILE")]
    pub(crate) signed_cert: PathBuf,
    /// Self-signed certificate of your CA, in PEM
    #[arg(long, value_name = "FILE")]
    pub(crate) trust_anchor: PathBuf,
}

#[derive(Debug, Subcommand)]
pub(crate) enum MtlsCommand {
    /// Accept clients whose certificates this CA has signed
    RegisterTrustAnchor {
        #[command(flatten)]
        access: Access,
        /// Certificate of the CA, in PEM
        #[arg(long, value_name = "FILE")]
        path: PathBuf,
        #[command(flatten)]
        approval: ApprovalOption,
    },
    /// Stop accepting clients whose certificates a CA has signed
    DeregisterTrustAnchor {
        #[command(flatten)]
        access: Access,
        /// The CA's reference from `list-trust-anchors`, such as 0x01 or 1
        #[arg(long, value_name = "REFERENCE", value_parser = parse::<Reference>)]
        certificate_reference: Reference,
        #[command(flatten)]
        approval: ApprovalOption,
    },
    /// List the CAs whose clients are accepted; needs no login
    ListTrustAnchors {
        #[command(flatten)]
        selector: ClusterSelector,
    },
    /// Set whether clients need a certificate; only `admin` can do this
    SetEnforcement {
        #[command(flatten)]
        access: Access,
        /// none: client certificates are optional; cluster: they are required
        #[arg(long, value_name = "LEVEL", value_parser = parse::<MtlsEnforcement>)]
        level: MtlsEnforcement,
        #[command(flatten)]
        approval: ApprovalOption,
    },
    /// Print whether clients need a certificate
    GetEnforcement {
        #[command(flatten)]
        access: Access,
    },
}

/// The number that identifies a trust anchor. It's parsed from decimal, or from hexadecimal with a `0x`
/// prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Reference(pub(crate) u32);

impl FromStr for Reference {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let number = match text.strip_prefix("0x") {
            Some(digits) => u32::from_str_radix(digits, 16),
            None => text.parse(),
        };

        number.map(Self).map_err(|_| {
            let message = format!("{text:?} isn't a trust anchor reference: use a number such as 0x01");
            Error::new(ReturnCode::ARGUMENTS_BAD, message)
        })
    }
}
