//! The arguments of `strongroom key wrap` and `key unwrap`, which have a subcommand for each mechanism.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::key_generate::{KeyAclArgs, NewKeyArgs};
use super::{Access, HashName, KeyTypeClass, MgfName};

#[derive(Debug, Subcommand)]
pub(crate) enum WrapCommand {
    /// Use AES-GCM, and print the generated IV separately
    AesGcm {
        #[command(flatten)]
        wrap: Wrap,
        #[command(flatten)]
        gcm: Gcm,
    },
    /// Use AES-GCM, and prepend the generated IV to the wrapped key
    CloudhsmAesGcm {
        #[command(flatten)]
        wrap: Wrap,
        #[command(flatten)]
        gcm: Gcm,
    },
    /// Use AES key wrap (RFC 3394); the key's length must be a multiple of 8 bytes
    AesNoPad(Wrap),
    /// Use AES key wrap after PKCS#5 padding, for keys of 8 bytes or more
    AesPkcs5Pad(Wrap),
    /// Use AES key wrap with padding (RFC 5649), for any key
    AesZeroPad(Wrap),
    /// Use a new AES-256 key (RFC 5649), itself wrapped by RSA-OAEP
    RsaAes {
        #[command(flatten)]
        wrap: Wrap,
        #[command(flatten)]
        oaep: Oaep,
    },
    /// Use RSA-OAEP
    RsaOaep {
        #[command(flatten)]
        wrap: Wrap,
        #[command(flatten)]
        oaep: Oaep,
    },
    /// Use RSAES-PKCS1-v1_5
    RsaPkcs(Wrap),
}

#[derive(Debug, Subcommand)]
pub(crate) enum UnwrapCommand {
    /// Use AES-GCM
    AesGcm {
        #[command(flatten)]
        unwrap: Unwrap,
        #[command(flatten)]
        gcm: Gcm,
        /// IV that `key wrap` printed, in hexadecimal
        #[arg(long, visible_alias = "iv", value_name = "HEX")]
        initial_vector: String,
    },
    /// Use AES-GCM, with the IV at the start of the wrapped key
    CloudhsmAesGcm {
        #[command(flatten)]
        unwrap: Unwrap,
        #[command(flatten)]
        gcm: Gcm,
    },
    /// Use AES key wrap (RFC 3394)
    AesNoPad(Unwrap),
    /// Use AES key wrap after PKCS#5 padding
    AesPkcs5Pad(Unwrap),
    /// Use AES key wrap with padding (RFC 5649)
    AesZeroPad(Unwrap),
    /// Use an AES-256 key (RFC 5649), itself wrapped by RSA-OAEP
    RsaAes {
        #[command(flatten)]
        unwrap: Unwrap,
        #[command(flatten)]
        oaep: Oaep,
    },
    /// Use RSA-OAEP
    RsaOaep {
        #[command(flatten)]
        unwrap: Unwrap,
        #[command(flatten)]
        oaep: Oaep,
    },
    /// Use RSAES-PKCS1-v1_5
    RsaPkcs(Unwrap),
}

#[derive(Debug, Args)]
pub(crate) struct Wrap {
    #[command(flatten)]
    pub(crate) access: Access,
    /// Key to export, as attr.NAME=VALUE or key-reference=0x...
    #[arg(long, value_name = "FILTER", num_args = 1.., required = true)]
    pub(crate) payload_filter: Vec<String>,
    /// Key to encrypt it with, as attr.NAME=VALUE or key-reference=0x...
    #[arg(long, value_name = "FILTER", num_args = 1.., required = true)]
    pub(crate) wrapping_filter: Vec<String>,
    /// Write the wrapped key to this new file, instead of printing it in base64
    #[arg(long, value_name = "FILE")]
    pub(crate) path: Option<PathBuf>,
    /// Approved key-management quorum request for the exported key
    #[arg(long, value_name = "FILE")]
    pub(crate) payload_approval: Option<PathBuf>,
    /// Approved key-management quorum request for the wrapping key
    #[arg(long, value_name = "FILE")]
    pub(crate) wrapping_approval: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct Unwrap {
    #[command(flatten)]
    pub(crate) new_key: NewKeyArgs,
    /// Key to decrypt with, as attr.NAME=VALUE or key-reference=0x...
    #[arg(long, value_name = "FILTER", num_args = 1.., required = true)]
    pub(crate) filter: Vec<String>,
    /// Type of the wrapped key
    #[arg(long, value_name = "KIND")]
    pub(crate) key_type_class: KeyTypeClass,
    /// Wrapped key, in base64
    #[arg(long, value_name = "BASE64", required_unless_present = "data_path")]
    pub(crate) data: Option<String>,
    /// File that contains the wrapped key
    #[arg(long, value_name = "FILE", conflicts_with = "data")]
    pub(crate) data_path: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) acl: KeyAclArgs,
    /// Approved key-management quorum request for the unwrapping key
    #[arg(long, value_name = "FILE")]
    pub(crate) approval: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct Gcm {
    /// Length of the tag in bits: 64 to 128, in steps of 8
    #[arg(long, value_name = "BITS", default_value_t = 128)]
    pub(crate) tag_length_bits: u8,
    /// Additional authenticated data, in hexadecimal
    #[arg(long, value_name = "HEX")]
    pub(crate) aad: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Oaep {
    /// Hash function
    #[arg(long, value_name = "HASH")]
    pub(crate) hash_function: HashName,
    /// Mask generation function [default: MGF1 with --hash-function]
    #[arg(long, value_name = "MGF")]
    pub(crate) mgf: Option<MgfName>,
}
