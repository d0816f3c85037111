//! The cryptographic algorithms, with a module for each family. This crate carries out each operation; the node decides whether
//! it's allowed.
//!
//! Most algorithms are AWS-LC's, behind the safe interface of the module `ffi`. Keys are parsed once, into [`Key`], because
//! parsing takes as long as signing. The mechanism table ([`strongroom_model::MECHANISMS`]) determines what a mechanism does.

#![deny(unsafe_code)]

pub mod aes;
mod approver;
mod chacha;
mod des;
mod dh;
pub mod digest;
mod dsa;
mod ec;
mod edwards;
mod encoded;
mod family;
#[allow(unsafe_code, reason = "the only module of this crate that calls C")]
mod ffi;
mod framing;
mod generate;
mod hashbased;
mod hybrid;
pub mod kdf;
mod key;
mod large_stack;
pub mod mac;
mod mldsa;
mod mlkem;
mod montgomery;
mod octets;
mod operation;
pub mod password;
mod pkcs8;
pub mod random;
mod rsa;
pub mod seal;
pub mod sealed_box;
mod secret;
mod seeded;
mod sets;
mod slhdsa;
mod spki;
mod stream;
pub mod x509;

pub use approver::ApproverKey;
pub use dh::{DhPrivate, DhPublic};
pub use dsa::{DsaPrivate, DsaPublic};
pub use ec::{Curve, EcPrivate, EcPublic};
pub use edwards::{EdwardsPrivate, EdwardsPublic};
pub use encoded::Encoded;
pub use family::{Derived, Encapsulated, Parameters, Wanted};
pub use ffi::key_files::{DecryptError, decrypt_pkcs8, decrypt_pkcs12};
pub use ffi::prime::prime_search_cancellation;
pub use generate::{KeyPair, generate_key, generate_pair, generate_parameters, generate_secret};
pub use hashbased::HashBasedPublic;
pub use key::{Key, complete_import, curve_bits, named_curve, real_key_type};
pub use mldsa::{MlDsaPrivate, MlDsaPublic};
pub use mlkem::{MlKemPrivate, MlKemPublic};
pub use montgomery::{MontgomeryPrivate, MontgomeryPublic};
pub use octets::{ByteCurve, bare_point};
pub use operation::{
    Input, decapsulate, decrypt, decrypt_owned, derive, derive_all, encapsulate, encrypt, encrypt_owned,
    sign, sign_recover, unwrap, unwrap_secret, verify, verify_recover, wrap,
};
pub use pkcs8::{from_pkcs8, parse_pkcs8, seed_to_pkcs8, to_pkcs8};
pub use rsa::prepared::{enable_prepared_keys, prepare_keys_like, stop_prime_searches};
pub use rsa::{RsaPrivate, RsaPublic};
pub use secret::SecretKey;
pub use slhdsa::{SlhDsaPrivate, SlhDsaPublic};
pub use spki::from_public_key_info;
pub use stream::{Stream, StreamKind};
