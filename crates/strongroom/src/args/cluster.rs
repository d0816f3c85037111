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
  strongroom up --uninitialized             create a cluster whose only user is an unactivated admin
  strongroom cluster activate               set the password of admin, who becomes the first officer
  strongroom cluster hsm-info               show the nodes that answer

To certify a cluster with your own CA, as on CloudHSM (docs/guides/cluster-certificates.md):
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
    /// Set the password of the first officer, `admin`
    Activate {
        #[command(flatten)]
        selector: ClusterSelector,
        /// Password; - reads it from standard input [default: ask for it]
        #[arg(long, value_name = "P")]
        password: Option<PasswordArg>,
    },
    /// Print the cluster's certificate request and its certificates
    Certificates {
        #[command(flatten)]
        selector: ClusterSelector,
        /// Also write them into this directory, as cluster.csr, hsm.crt ...
        #[arg(long, value_name = "DIR")]
        save: Option<PathBuf>,
    },
    /// Install the cluster certificate that your CA has signed, or a later one
    Initialize(Initialize),
    /// Renew the cluster's certificate while applications keep running
    ///
    /// If your own CA certifies the cluster, this prints the request to sign for `cluster initialize`.
    RenewCertificate {
        #[command(flatten)]
        selector: ClusterSelector,
        /// Also replace the cluster's key for TLS
        #[arg(long)]
        new_key: bool,
        /// Use this data directory's CA, although clients trust another
        #[arg(long)]
        new_ca: bool,
    },
    /// Seal all keys and records under a new masking key while applications keep running
    ///
    /// Earlier backups can still be restored. Clones of the cluster stop being clones.
    RotateMaskingKey {
        #[command(flatten)]
        selector: ClusterSelector,
    },
    /// Delete a cluster with its users and keys, after a last backup
    Delete {
        #[command(flatten)]
        home: HomeOption,
        /// Name of the cluster
        #[arg(long, visible_alias = "cluster-id", value_name = "NAME")]
        cluster: String,
        /// Don't ask for a confirmation
        #[arg(long)]
        yes: bool,
    },
    /// Manage which client certificates the cluster accepts
    #[command(subcommand, after_help = HELP)]
    Mtls(MtlsCommand),
    /// Print model, serial number and firmware of each node; needs no login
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
    /// Stop accepting the clients of a CA
    DeregisterTrustAnchor {
        #[command(flatten)]
        access: Access,
        /// Reference from `list-trust-anchors`, such as 0x01 or 1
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
        /// none: clients need no certificate; cluster: they need one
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
            let message = format!("{text:?} isn't a trust anchor reference: those are numbers such as 0x01");
            Error::new(ReturnCode::ARGUMENTS_BAD, message)
        })
    }
}
