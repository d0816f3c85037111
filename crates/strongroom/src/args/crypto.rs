//! The arguments of `strongroom crypto`, which signs data and verifies signatures.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use strongroom_model::Hash;

use super::access::login_help;
use super::{Access, ApprovalOption, HashName, MgfName};

pub(super) const HELP: &str = concat!(
    "\
Examples:
  strongroom crypto sign ecdsa --key-filter attr.label=web attr.class=private-key --hash-function sha256 --data-path letter.txt
  strongroom crypto verify ecdsa --key-filter attr.label=web attr.class=public-key --hash-function sha256 --data-path letter.txt --signature BASE64
  strongroom crypto sign rsa-pkcs --key-filter attr.label=rsa attr.class=private-key --hash-function sha256 --data-type digest --data BASE64
  strongroom crypto sign rsa-pkcs-pss --key-filter attr.label=rsa attr.class=private-key --hash-function sha256 --mgf mgf1-sha256 --salt-length 32 --data BASE64

--data and --signature take base64. To pass raw bytes, put them in files, and use --data-path and
--signature-path.

",
    login_help!()
);

#[derive(Debug, Subcommand)]
pub(crate) enum CryptoCommand {
    /// Sign data with a private key
    #[command(subcommand)]
    Sign(SignCommand),
    /// Verify a signature with a public key
    #[command(subcommand)]
    Verify(VerifyCommand),
}

#[derive(Debug, Subcommand)]
pub(crate) enum SignCommand {
    /// Use ECDSA; the signature is r followed by s, each as long as the curve's size
    Ecdsa(Sign),
    /// Use RSASSA-PKCS1-v1_5
    RsaPkcs(Sign),
    /// Use RSASSA-PSS
    RsaPkcsPss {
        #[command(flatten)]
        sign: Sign,
        #[command(flatten)]
        pss: Pss,
    },
    /// Use Ed25519, which signs the message itself (RFC 8032)
    Ed25519(SignWhole),
    /// Use Ed25519ph, which signs the SHA-512 digest (RFC 8032)
    Ed25519ph {
        #[command(flatten)]
        sign: SignWhole,
        #[command(flatten)]
        prehash: Prehash,
    },
    /// Use ML-DSA with an empty context and hedged signatures
    MlDsa {
        #[command(flatten)]
        sign: SignWhole,
        #[command(flatten)]
        _hash: MlDsaHash,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum VerifyCommand {
    /// Use ECDSA; the signature is r followed by s, each as long as the curve's size
    Ecdsa(Verify),
    /// Use RSASSA-PKCS1-v1_5
    RsaPkcs(Verify),
    /// Use RSASSA-PSS
    RsaPkcsPss {
        #[command(flatten)]
        verify: Verify,
        #[command(flatten)]
        pss: Pss,
    },
    /// Use Ed25519, which signs the message itself (RFC 8032)
    Ed25519(VerifyWhole),
    /// Use Ed25519ph, which signs the SHA-512 digest (RFC 8032)
    Ed25519ph {
        #[command(flatten)]
        verify: VerifyWhole,
        #[command(flatten)]
        prehash: Prehash,
    },
    /// Use ML-DSA with an empty context
    MlDsa {
        #[command(flatten)]
        verify: VerifyWhole,
        #[command(flatten)]
        _hash: MlDsaHash,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Sign {
    #[command(flatten)]
    pub(crate) access: Access,
    #[command(flatten)]
    pub(crate) message: Message,
    #[command(flatten)]
    pub(crate) approval: ApprovalOption,
}

#[derive(Debug, Args)]
pub(crate) struct Verify {
    #[command(flatten)]
    pub(crate) access: Access,
    #[command(flatten)]
    pub(crate) message: Message,
    #[command(flatten)]
    pub(crate) signature: SignatureOption,
}

/// The arguments for signing with Ed25519, Ed25519ph or ML-DSA.
#[derive(Debug, Args)]
pub(crate) struct SignWhole {
    #[command(flatten)]
    pub(crate) access: Access,
    #[command(flatten)]
    pub(crate) message: WholeMessage,
    #[command(flatten)]
    pub(crate) approval: ApprovalOption,
}

#[derive(Debug, Args)]
pub(crate) struct VerifyWhole {
    #[command(flatten)]
    pub(crate) access: Access,
    #[command(flatten)]
    pub(crate) message: WholeMessage,
    #[command(flatten)]
    pub(crate) signature: SignatureOption,
}

/// The option with which cloudhsm-cli names the only hash of ML-DSA.
#[derive(Clone, Debug, Args)]
pub(crate) struct MlDsaHash {
    /// Hash function: shake256
    #[arg(long = "hash-function", value_name = "HASH", value_parser = ["shake256"], hide_possible_values = true)]
    _name: Option<String>,
}

/// The option that names the hash function of Ed25519ph, which is always SHA-512.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct Prehash {
    /// Hash function: sha512
    #[arg(long, value_name = "HASH", default_value = "sha512")]
    pub(crate) hash_function: HashName,
}

#[derive(Debug, Args)]
pub(crate) struct SignatureOption {
    /// Signature, in base64
    #[arg(long, value_name = "BASE64", required_unless_present = "signature_path")]
    pub(crate) signature: Option<String>,
    /// File that contains the signature
    #[arg(long, value_name = "FILE", conflicts_with = "signature")]
    pub(crate) signature_path: Option<PathBuf>,
}

/// The options that select the key and the data of a signature, for algorithms without a choice of hash
/// function: Ed25519, Ed25519ph and ML-DSA.
#[derive(Debug, Args)]
pub(crate) struct WholeMessage {
    /// Key to use, as attr.NAME=VALUE or key-reference=0x...; exactly one key must match
    #[arg(long, value_name = "FILTER", num_args = 1.., required = true)]
    pub(crate) key_filter: Vec<String>,
    #[command(flatten)]
    pub(crate) data: DataOption,
    /// raw: the data is the message; digest or external-mu: the data is the message's SHA-512 digest, or mu
    /// for ML-DSA
    #[arg(long, value_name = "TYPE", default_value = "raw")]
    pub(crate) data_type: DataType,
}

#[derive(Debug, Args)]
pub(crate) struct DataOption {
    /// Data, in base64
    #[arg(long, value_name = "BASE64", required_unless_present = "data_path")]
    pub(crate) data: Option<String>,
    /// File that contains the data
    #[arg(long, value_name = "FILE", conflicts_with = "data")]
    pub(crate) data_path: Option<PathBuf>,
}

/// The options that select the key, the hash function and the data of an RSA or ECDSA signature.
#[derive(Debug, Args)]
pub(crate) struct Message {
    /// Key to use, as attr.NAME=VALUE or key-reference=0x...; exactly one key must match
    #[arg(long, value_name = "FILTER", num_args = 1.., required = true)]
    pub(crate) key_filter: Vec<String>,
    /// Hash function: sha1, sha224, sha256, sha384 or sha512
    #[arg(long, value_name = "HASH")]
    pub(crate) hash_function: HashName,
    #[command(flatten)]
    pub(crate) data: DataOption,
    /// raw: the data is the message; digest: the data is the message's digest
    #[arg(long, value_name = "TYPE", default_value = "raw")]
    pub(crate) data_type: DataType,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum DataType {
    /// The message
    Raw,
    /// Its digest
    #[value(alias = "external-mu")]
    Digest,
}

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct Pss {
    /// Mask generation function [default: MGF1 with --hash-function]
    #[arg(long, value_name = "MGF")]
    mgf: Option<MgfName>,
    /// Length of the salt in bytes [default: the digest's length]
    #[arg(long, value_name = "N")]
    salt_length: Option<u32>,
}

impl Pss {
    /// Returns the hash function of MGF1 and the salt length in bytes. They default to `hash`, the message's
    /// hash function, and to its digest length.
    pub(crate) fn with_defaults(self, hash: Hash) -> (Hash, u32) {
        let digest_len = u32::try_from(hash.len()).unwrap_or_default();
        (self.mgf.map_or(hash, MgfName::hash), self.salt_length.unwrap_or(digest_len))
    }
}
