//! The arguments of `strongroom key`. Those for new keys are in `key_generate.rs`, and those for wrapping in
//! `key_wrap.rs`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use strongroom_model::{Role, UserName};

use super::access::login_help;
use super::key_generate::{Import, PairCommand, SymmetricCommand};
use super::key_wrap::{UnwrapCommand, WrapCommand};
use super::user::ReplicationClusters;
use super::{Access, ApprovalOption, parse};

pub(super) const HELP: &str = concat!(
    "\
Examples:
  strongroom key generate-symmetric aes --label payments --key-length-bytes 32 --attributes encrypt=true decrypt=true
  strongroom key generate-asymmetric-pair rsa --public-label web --private-label web --modulus-size-bits 2048 --public-exponent 65537 --public-attributes verify=true --private-attributes sign=true
  strongroom key generate-asymmetric-pair ec --public-label tls --private-label tls --curve secp256r1 --public-attributes verify=true --private-attributes sign=true
  strongroom key list
  strongroom key list --verbose --filter attr.class=private-key attr.key-type=rsa
  strongroom key set-attribute --filter attr.label=payments --name label --value invoices
  strongroom key share --filter attr.label=payments --username bob --role crypto-user
  strongroom key wrap aes-zero-pad --payload-filter attr.label=payments --wrapping-filter attr.label=kek --path out.bin
  strongroom key generate-file --encoding pem --path web.pem --filter attr.label=web attr.class=public-key
  strongroom key delete --filter key-reference=0x000000000000002a
  strongroom key delete --pair --filter attr.label=web
  STRONGROOM_PIN=bob:1234-secret strongroom key list

New keys have the same defaults as in cloudhsm-cli: they are extractable, and AES keys and generic secrets
can sign and verify. Every other key usage needs an attribute, such as sign=true for a private key. You can
list several NAME=VALUE pairs after --attributes.

If you don't set id=0x..., the command generates an ID, which both keys of a pair share. With the `cloudhsm`
profile, it leaves the ID empty.

",
    login_help!()
);

#[derive(Debug, Subcommand)]
pub(crate) enum KeyCommand {
    /// List keys
    List {
        #[command(flatten)]
        access: Access,
        /// Show only keys that match all these conditions: attr.NAME=VALUE or key-reference=0x...
        #[arg(long, value_name = "FILTER", num_args = 1..)]
        filter: Vec<String>,
        /// Show all attributes, owners, shares and quorum values
        #[arg(short, long)]
        verbose: bool,
        /// Maximum number of keys to list
        ///
        /// The default is all keys, or 10 if you pass --starting-token or run the program as cloudhsm-cli.
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
        max_items: Option<u32>,
        /// Continue from the previous page; pass that page's next_token
        #[arg(long, value_name = "TOKEN")]
        starting_token: Option<String>,
    },
    /// Delete a key or a key pair
    Delete {
        #[command(flatten)]
        key: OneKey,
        /// Delete a private key together with its public key and its certificates
        #[arg(long)]
        pair: bool,
    },
    /// Create a key pair
    #[command(subcommand)]
    GenerateAsymmetricPair(PairCommand),
    /// Create a secret key
    #[command(subcommand)]
    GenerateSymmetric(SymmetricCommand),
    /// Write a public key, or a reference to a private key, to a PEM file
    GenerateFile {
        #[command(flatten)]
        key: OneKey,
        /// What to write to the file
        #[arg(long, value_name = "ENCODING")]
        encoding: Encoding,
        /// File to write; it must not exist yet
        #[arg(long, value_name = "FILE")]
        path: PathBuf,
    },
    /// Import a key from a file
    #[command(subcommand)]
    Import(Import),
    /// Change an attribute of a key
    SetAttribute {
        #[command(flatten)]
        key: OneKey,
        /// Attribute to change, such as label or sign; only officers can set `trusted`
        #[arg(long, value_name = "NAME")]
        name: String,
        /// New value
        #[arg(long, value_name = "VALUE")]
        value: String,
        /// Change the label or the ID of a private key together with its public key and its certificates
        #[arg(long)]
        pair: bool,
        #[command(flatten)]
        approval: ApprovalOption,
    },
    /// Allow another crypto user to use a key
    Share(Share),
    /// Stop another crypto user from using a key
    Unshare(Share),
    /// Export a key, encrypted with another key
    #[command(subcommand)]
    Wrap(WrapCommand),
    /// Import a key that was wrapped
    #[command(subcommand)]
    Unwrap(UnwrapCommand),
    /// Check that all nodes have a key, or copy it to a cloned cluster
    ///
    /// To copy the key, pass --source-cluster-id and --destination-cluster-id. The clusters must be clones:
    /// one was restored from a backup of the other, or both from the same backup. The copy has the same
    /// attributes, owner, shares and quorum values, but a new key reference. The key's owner must exist in
    /// the destination. Shares with users who don't exist there are omitted.
    ///
    /// The key's owner or an officer can copy the key. The command logs in to both clusters. To use a
    /// different login for the destination, set DESTINATION_STRONGROOM_ROLE and DESTINATION_STRONGROOM_PIN
    /// (user:password).
    Replicate {
        #[command(flatten)]
        key: OneKey,
        #[command(flatten)]
        clusters: ReplicationClusters,
    },
}

/// The options that select a cluster, a user and exactly one key.
#[derive(Debug, Args)]
pub(crate) struct OneKey {
    #[command(flatten)]
    pub(crate) access: Access,
    /// Key to use, as attr.NAME=VALUE or key-reference=0x...; exactly one key must match
    #[arg(long, value_name = "FILTER", num_args = 1.., required = true)]
    pub(crate) filter: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Encoding {
    /// A reference to a private key, for the `cloudhsm` OpenSSL engine and provider (alias:
    /// cloudhsm-reference-pem)
    #[value(alias = "cloudhsm-reference-pem")]
    ReferencePem,
    /// A reference that only the `cloudhsm` OpenSSL provider reads; without that provider, OpenSSL rejects
    /// the file
    ProviderReferencePem,
    /// The PKCS#11 URI of a private key, for pkcs11-provider
    Pkcs11UriPem,
    /// A public key, as SubjectPublicKeyInfo
    Pem,
}

#[derive(Debug, Args)]
pub(crate) struct Share {
    #[command(flatten)]
    pub(crate) key: OneKey,
    /// Name of the crypto user
    #[arg(long, value_name = "NAME", value_parser = parse::<UserName>)]
    pub(crate) username: UserName,
    /// Role of that user, which must be crypto-user
    #[arg(long, value_name = "ROLE", value_parser = parse::<Role>, default_value = "crypto-user")]
    pub(crate) role: Role,
    #[command(flatten)]
    pub(crate) approval: ApprovalOption,
}
