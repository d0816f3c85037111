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
      create three officers (admin, olga and peter), and require two approvals
  strongroom quorum request bob.json
  strongroom quorum approve bob.json --approver olga
  strongroom quorum approve bob.json --approver peter
  strongroom user create --username bob --role crypto-user --approval bob.json

With a quorum, an operation such as creating a user needs the approval of several users. Write a request to
a file, have the approvers sign it, and pass the file to the operation's command with --approval.";

const TOKEN_SIGN_HELP: &str = concat!(
    "\
Examples:
  strongroom quorum token-sign list-quorum-values
  strongroom quorum token-sign set-quorum-value --service user --value 2
      require two officers' approval to create or delete a user
  strongroom quorum token-sign set-quorum-value --service quorum --value 2
      also require it to change a quorum value; set this value last
  strongroom quorum token-sign sign --token token.json --private-key olga.pem --approver olga
      approve a token; this works on any machine

Run the following commands in `strongroom interactive`, because a token is valid only during the login that
generated it:
  quorum token-sign generate --service registration --token register.json
      request a challenge from each node, to register an approver's key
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
    /// Writes a request (a quorum token) to FILE. Once enough users have approved it, the user who requested
    /// it passes the file to the operation's command with --approval. By default, a request expires after ten
    /// minutes.
    Request {
        #[command(flatten)]
        access: Access,
        /// File to write the request to; it must not exist yet
        #[arg(value_name = "FILE")]
        token: PathBuf,
        /// Kind of operation: user, quorum, cluster, key-usage or key-management
        #[arg(long, value_name = "SERVICE", value_parser = parse::<Service>, default_value = "user")]
        service: Service,
        /// Key that the operation applies to, as attr.NAME=VALUE or key-reference=0x...; only for key-usage
        /// and key-management
        #[arg(long, value_name = "FILTER", num_args = 1..)]
        filter: Vec<String>,
    },
    /// Approve a request; needs no login
    Approve(Approve),
    /// Register the key that you sign approvals with
    Register {
        #[command(flatten)]
        access: Access,
        /// File with your RSA-2048 private key; only the public key is sent to the cluster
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
    /// File with the request; your signature is added to it
    #[arg(value_name = "FILE")]
    pub(crate) token: PathBuf,
    /// Your user name
    #[arg(long, value_name = "NAME", value_parser = parse::<UserName>)]
    pub(crate) approver: UserName,
    /// File with your RSA-2048 private key [default: the key that `up` saved]
    #[arg(long, value_name = "FILE")]
    pub(crate) private_key: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum TokenSignCommand {
    /// Generate a quorum token for approvers to sign
    Generate {
        #[command(flatten)]
        access: Access,
        /// Kind of operation: user, quorum, cluster, key-usage, key-management or registration
        #[arg(long, value_name = "SERVICE", value_parser = parse::<Purpose>)]
        service: Purpose,
        /// File to write the token to; it must not exist yet
        #[arg(long, value_name = "FILE")]
        token: PathBuf,
        /// Key that the operation applies to, as attr.NAME=VALUE or key-reference=0x...; only for key-usage
        /// and key-management
        #[arg(long, value_name = "FILTER", num_args = 1..)]
        filter: Vec<String>,
    },
    /// Sign a token file with a private key; needs no cluster
    ///
    /// The file can contain a quorum token, a key registration, or the challenges for a second factor. The
    /// command adds your signatures to the file, and prints who is requesting what.
    Sign(SignToken),
    /// List the quorum tokens that haven't been used yet
    List {
        #[command(flatten)]
        access: Access,
    },
    /// Delete quorum tokens
    Delete {
        #[command(flatten)]
        access: Access,
        /// user: your own tokens; all: every user's tokens (officers only)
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
        /// Kind of operation: user, quorum or cluster. A key's quorum values are set when the key is created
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
        /// Time allowed for approving a new token, in seconds
        #[arg(long, value_name = "SECONDS", required_unless_present = "approved")]
        generated: Option<u32>,
        /// Time allowed for using an approved token, in seconds
        #[arg(long, value_name = "SECONDS")]
        approved: Option<u32>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct SignToken {
    /// Token file; your signatures are added to it
    #[arg(long, value_name = "FILE")]
    pub(crate) token: PathBuf,
    /// File with your RSA-2048 private key, in PEM or DER
    #[arg(long, value_name = "FILE", required_unless_present = "dry_run")]
    pub(crate) private_key: Option<PathBuf>,
    /// Your user name; required to approve a quorum token
    #[arg(long, value_name = "NAME", value_parser = parse::<UserName>)]
    pub(crate) approver: Option<UserName>,
    /// Print what the file requests, without signing it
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
