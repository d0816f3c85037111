//! The arguments of `strongroom quorum`, which requests, approves and configures M-of-N approvals.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use clap::{Args, Subcommand, ValueEnum};
use strongroom_model::{Error, Service, UserName};

use super::access::login_help;
use super::{Access, ApprovalOption, ClusterSelector, parse};

pub(super) const HELP: &str = "\
Examples:
  strongroom up --officer olga --officer peter --quorum 2
      creates three officers with approval keys, of whom two must approve
  strongroom quorum request bob.json
  strongroom quorum approve bob.json --approver olga
  strongroom quorum approve bob.json --approver peter
  strongroom user create --username bob --role crypto-user --approval bob.json";

const TOKEN_SIGN_HELP: &str = concat!(
    "\
Examples:
  strongroom quorum token-sign list-quorum-values
  strongroom quorum token-sign set-quorum-value --service user --value 2
      two officers must approve before a user is created or deleted
  strongroom quorum token-sign set-quorum-value --service quorum --value 2
      and before a value changes; set this one last
  strongroom quorum token-sign sign --token token.json --private-key olga.pem --approver olga
      approves a token, on any machine

In `strongroom interactive`, because a token ends with the login that generated it:
  quorum token-sign generate --service registration --token register.json
      a challenge of each node, to register the key of an approver
  quorum token-sign sign --token register.json --private-key mine.pem
  user change-quorum token-sign register --public-key mine.pub --signed-token register.json
  quorum token-sign generate --service user --token token.json
  quorum token-sign list
  user create --username bob --role crypto-user --approval token.json
  quorum token-sign generate --service key-usage --token use.json --filter attr.label=payments

",
    login_help!()
);

#[derive(Debug, Subcommand)]
pub(crate) enum QuorumCommand {
    /// Request approval for one operation
    ///
    /// The request is a quorum token that outlasts this command. The same user passes it to a later command
    /// with --approval. It expires after ten minutes by default.
    Request {
        #[command(flatten)]
        access: Access,
        /// File for the request; it must not exist
        #[arg(value_name = "FILE")]
        token: PathBuf,
        /// user, quorum, cluster, key-usage or key-management
        #[arg(long, value_name = "SERVICE", value_parser = parse::<Service>, default_value = "user")]
        service: Service,
        /// Filter for exactly one key, for key-usage and key-management
        #[arg(long, value_name = "FILTER", num_args = 1..)]
        filter: Vec<String>,
    },
    /// Approve a request; needs no login
    Approve(Approve),
    /// Register your approval key
    Register {
        #[command(flatten)]
        access: Access,
        /// File with your RSA-2048 private key; the cluster gets only the public key
        #[arg(long, value_name = "FILE")]
        private_key: PathBuf,
    },
    /// Manage quorum values and tokens, as cloudhsm-cli does
    #[command(subcommand, after_help = TOKEN_SIGN_HELP)]
    TokenSign(TokenSignCommand),
}

#[derive(Debug, Args)]
pub(crate) struct Approve {
    #[command(flatten)]
    pub(crate) selector: ClusterSelector,
    /// File of the request, which gets the signature
    #[arg(value_name = "FILE")]
    pub(crate) token: PathBuf,
    /// Your user name
    #[arg(long, value_name = "NAME", value_parser = parse::<UserName>)]
    pub(crate) approver: UserName,
    /// File with your RSA-2048 private key [default: the key that `up` has saved]
    #[arg(long, value_name = "FILE")]
    pub(crate) private_key: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum TokenSignCommand {
    /// Generate a token for approvers to sign
    Generate {
        #[command(flatten)]
        access: Access,
        /// user, quorum, cluster, key-usage, key-management or registration
        #[arg(long, value_name = "SERVICE", value_parser = parse::<Purpose>)]
        service: Purpose,
        /// File for the token; it must not exist
        #[arg(long, value_name = "FILE")]
        token: PathBuf,
        /// Filter for exactly one key, for key-usage and key-management
        #[arg(long, value_name = "FILTER", num_args = 1..)]
        filter: Vec<String>,
    },
    /// Sign a token file with a private key; needs no cluster
    ///
    /// The file has a quorum token, a registration, or the challenges for a second factor. The command adds
    /// the signatures to it, and prints who requests what.
    Sign(SignToken),
    /// List the unused tokens
    List {
        #[command(flatten)]
        access: Access,
    },
    /// Delete tokens
    Delete {
        #[command(flatten)]
        access: Access,
        /// user: your own tokens; all: those of all users, for officers
        #[arg(long, value_name = "SCOPE")]
        scope: Scope,
    },
    /// Print how many approvals each service needs; needs no login
    #[command(visible_alias = "get-quorum-values")]
    ListQuorumValues {
        #[command(flatten)]
        selector: ClusterSelector,
    },
    /// Print how long tokens are valid, in seconds; needs no login
    ListTimeouts {
        #[command(flatten)]
        selector: ClusterSelector,
    },
    /// Set how many approvals a service needs
    SetQuorumValue {
        #[command(flatten)]
        access: Access,
        /// user, quorum or cluster; a key's value is set when it's created
        #[arg(long, value_name = "SERVICE", value_parser = parse::<Service>)]
        service: Service,
        /// Number of approvals, 2 to 8; 1 turns the quorum off
        #[arg(long, value_name = "M")]
        value: u8,
        #[command(flatten)]
        approval: ApprovalOption,
    },
    /// Set how long new tokens are valid
    SetTimeout {
        #[command(flatten)]
        access: Access,
        /// Seconds until a token must be approved
        #[arg(long, value_name = "SECONDS", required_unless_present = "approved")]
        generated: Option<u32>,
        /// Seconds until an approved token must be used
        #[arg(long, value_name = "SECONDS")]
        approved: Option<u32>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct SignToken {
    /// Token file, which gets the signatures
    #[arg(long, value_name = "FILE")]
    pub(crate) token: PathBuf,
    /// File with your RSA-2048 private key, in PEM or DER
    #[arg(long, value_name = "FILE", required_unless_present = "dry_run")]
    pub(crate) private_key: Option<PathBuf>,
    /// Your user name, to approve a quorum token
    #[arg(long, value_name = "NAME", value_parser = parse::<UserName>)]
    pub(crate) approver: Option<UserName>,
    /// Only print what the file requests
    #[arg(long)]
    pub(crate) dry_run: bool,
}

/// What a token file is generated for, as `--service` of `quorum token-sign generate` names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// The file has challenges, with which a user registers an approval key.
    Registration,
    /// The file has a quorum token for one operation of the service.
    Service(Service),
}

impl fmt::Display for Purpose {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Registration => f.write_str("registration"),
            Self::Service(service) => write!(f, "{service}"),
        }
    }
}

impl FromStr for Purpose {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        if text == "registration" { Ok(Self::Registration) } else { text.parse().map(Self::Service) }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Scope {
    /// Your own tokens
    User,
    /// The tokens of all users
    All,
}
