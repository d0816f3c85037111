//! The arguments of the `strongroom key` subcommands that generate or import keys.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use strongroom_model::UserName;

use super::names::MlDsaName;
use super::quorum_value::{QuorumValue, QuorumValueParser};
use super::{Access, KeyTypeClass, parse};
use crate::input::password::PasswordArg;

#[derive(Debug, Subcommand)]
pub(crate) enum PairCommand {
    /// Create an RSA key pair
    Rsa {
        #[command(flatten)]
        pair: Pair,
        /// Modulus size, 2048 to 4096; CloudHSM needs a multiple of 256
        #[arg(long, value_name = "BITS")]
        modulus_size_bits: u32,
        /// Public exponent, an odd number such as 65537
        #[arg(long, value_name = "E")]
        public_exponent: u64,
    },
    /// Create an elliptic curve key pair
    Ec {
        #[command(flatten)]
        pair: Pair,
        /// Curve, such as secp256r1 or ed25519; the error for an unknown name lists all curves
        #[arg(long, value_name = "CURVE")]
        curve: String,
    },
    /// Create an ML-DSA key pair (FIPS 204)
    MlDsa {
        #[command(flatten)]
        pair: Pair,
        /// Parameter set: ml-dsa-44, ml-dsa-65 or ml-dsa-87
        #[arg(long, value_name = "SET", ignore_case = true)]
        mldsa_algorithm: MlDsaName,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Pair {
    #[command(flatten)]
    pub(crate) access: Access,
    /// Label of the public key
    #[arg(long, value_name = "LABEL")]
    pub(crate) public_label: String,
    /// Label of the private key
    #[arg(long, value_name = "LABEL")]
    pub(crate) private_label: String,
    /// Create session keys, which last until `quit`; only in interactive mode
    #[arg(long)]
    pub(crate) session: bool,
    /// Attributes of the public key, such as verify=true
    #[arg(long, value_name = "NAME=VALUE", num_args = 1..)]
    pub(crate) public_attributes: Vec<String>,
    /// Attributes of the private key, such as sign=true
    #[arg(long, value_name = "NAME=VALUE", num_args = 1..)]
    pub(crate) private_attributes: Vec<String>,
    /// Crypto users who can also use the private key
    #[arg(long, value_name = "NAME", num_args = 1.., value_parser = parse::<UserName>)]
    pub(crate) share_crypto_users: Vec<UserName>,
    /// Number of approvals needed to wrap, share or change the private key
    #[arg(long, value_name = "M", default_value = "0", value_parser = QuorumValueParser)]
    pub(crate) manage_private_key_quorum_value: QuorumValue,
    /// Number of approvals needed for each use of the private key
    #[arg(long, value_name = "M", default_value = "0", value_parser = QuorumValueParser)]
    pub(crate) use_private_key_quorum_value: QuorumValue,
}

#[derive(Debug, Subcommand)]
pub(crate) enum SymmetricCommand {
    /// Create an AES key of 16, 24 or 32 bytes
    Aes(Symmetric),
    /// Create a generic secret, for HMAC and key derivation
    GenericSecret(Symmetric),
}

#[derive(Debug, Args)]
pub(crate) struct Symmetric {
    #[command(flatten)]
    pub(crate) new_key: NewKeyArgs,
    /// Length of the key in bytes
    #[arg(long, value_name = "N")]
    pub(crate) key_length_bytes: u32,
    #[command(flatten)]
    pub(crate) acl: KeyAclArgs,
}

/// The options shared by commands that create a single key, as opposed to a key pair.
#[derive(Debug, Args)]
pub(crate) struct NewKeyArgs {
    #[command(flatten)]
    pub(crate) access: Access,
    /// Label of the key
    #[arg(long, value_name = "LABEL")]
    pub(crate) label: String,
    /// Create a session key, which lasts until `quit`; only in interactive mode
    #[arg(long)]
    pub(crate) session: bool,
    /// Attributes of the key, such as extractable=false
    #[arg(long, value_name = "NAME=VALUE", num_args = 1..)]
    pub(crate) attributes: Vec<String>,
}

/// The options that share a new key with other users, and set how many approvals its use and management need.
#[derive(Debug, Args)]
pub(crate) struct KeyAclArgs {
    /// Crypto users who can also use the key
    #[arg(long, value_name = "NAME", num_args = 1.., value_parser = parse::<UserName>)]
    pub(crate) share_crypto_users: Vec<UserName>,
    /// Number of approvals needed to wrap, share or change the key
    #[arg(long, value_name = "M", default_value = "0", value_parser = QuorumValueParser)]
    pub(crate) manage_key_quorum_value: QuorumValue,
    /// Number of approvals needed for each use of the key
    #[arg(long, value_name = "M", default_value = "0", value_parser = QuorumValueParser)]
    pub(crate) use_key_quorum_value: QuorumValue,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Import {
    /// Import a private key with its public key and certificates, or a secret key
    ///
    /// The files can be PEM, DER or PKCS#12. For a secret key, pass --type and a file with the key's raw
    /// bytes or hexadecimal digits. All imported objects share one label and one ID, and each key allows the
    /// usages that suit its type.
    ///
    /// Objects that already exist are left unchanged, so it's safe to run the command again.
    File(ImportFile),
    /// Import a private or public key from a PEM or DER file
    ///
    /// The key can be of any type that the cluster's profile supports. Set its usages with --attributes.
    ///
    /// With --wrapping-filter, the command encrypts the private key with a wrapping key, and the cluster
    /// unwraps it. The wrapping key is either an AES key with encrypt=true and unwrap=true, or an RSA private
    /// key with unwrap=true. With the `cloudhsm` profile, it must be an RSA key.
    Pem {
        #[command(flatten)]
        new_key: NewKeyArgs,
        /// File to read
        #[arg(long, value_name = "FILE")]
        path: PathBuf,
        /// Kind of key that the file must contain. By default, the command imports the private key if there
        /// is one, and otherwise the public key
        #[arg(long, value_name = "KIND", value_parser = KeyTypeClass::asymmetric_parser())]
        key_type_class: Option<KeyTypeClass>,
        /// Wrapping key to encrypt the private key with, as attr.NAME=VALUE or key-reference=0x...
        #[arg(long, value_name = "FILTER", num_args = 1..)]
        wrapping_filter: Vec<String>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct ImportFile {
    #[command(flatten)]
    pub(crate) access: Access,
    /// Label of the key and of its certificate
    #[arg(long, value_name = "LABEL")]
    pub(crate) label: String,
    /// Files that contain one key and its certificate chain
    #[arg(long, value_name = "FILE", num_args = 1.., required = true)]
    pub(crate) path: Vec<PathBuf>,
    /// ID in hexadecimal [default: from the public key, or random]
    #[arg(long, value_name = "HEX")]
    pub(crate) id: Option<String>,
    /// Password of the PKCS#12 file or encrypted key, or - to read it from standard input
    #[arg(long, value_name = "P")]
    pub(crate) password: Option<PasswordArg>,
    /// Type of a secret key: aes:BYTES or generic:BYTES
    #[arg(long = "type", value_name = "TYPE")]
    pub(crate) key_type: Option<String>,
    /// Also create a self-signed certificate for this subject, such as CN=signer
    #[arg(long, value_name = "SUBJECT")]
    pub(crate) self_signed: Option<String>,
    /// Import a private key without its public key
    #[arg(long)]
    pub(crate) no_public_key: bool,
    /// Boolean attributes, such as extractable=true; each is set on the keys that support it
    #[arg(long, value_name = "NAME=VALUE", num_args = 1..)]
    pub(crate) attributes: Vec<String>,
}
