//! Strongroom's cryptographic algorithms. This crate only performs operations. Its main caller, the node (one
//! emulated HSM), decides whether an operation is allowed.
//!
//! The entry points, such as [`sign`] and [`generate_pair`], look up their PKCS#11 mechanism in the mechanism
//! table ([`strongroom_model::MECHANISMS`]). They then dispatch to the mechanism's algorithm family, such as
//! RSA or AES. Most algorithms come from AWS-LC, through the safe wrappers in the `ffi` module.
//!
//! Parsing a key takes as long as signing with it, so callers parse each key once, into a [`Key`].
//!
//! In SoftHSM mode, Strongroom stands in for SoftHSM, and relaxes some checks of keys and parameters for
//! compatibility. [`strongroom_model::leniency`] is the switch for that mode.

#![deny(unsafe_code)]

mod curves;
mod dh;
pub mod digest;
mod dsa;
mod encoding;
#[allow(unsafe_code, reason = "the only module of this crate that calls C")]
mod ffi;
pub mod kdf;
mod key;
pub mod mac;
mod operations;
pub mod password;
mod post_quantum;
pub mod random;
mod rsa;
pub mod seal;
pub mod sealed_box;
mod symmetric;
pub mod x509;

pub use curves::byte_curve::{ByteCurve, bare_point};
pub use curves::ec::{Curve, EcPrivate, EcPublic};
pub use curves::edwards::{EdwardsPrivate, EdwardsPublic};
pub use curves::montgomery::{MontgomeryPrivate, MontgomeryPublic};
pub use dh::{DhPrivate, DhPublic};
pub use dsa::{DsaPrivate, DsaPublic};
pub use encoding::encoded::Encoded;
pub use encoding::pkcs8::{from_pkcs8, parse_pkcs8, seed_to_pkcs8, to_pkcs8};
pub use encoding::spki::from_public_key_info;
pub use ffi::key_files::{DecryptError, decrypt_pkcs8, decrypt_pkcs12};
pub use ffi::prime::prime_search_cancellation;
pub use key::approver::ApproverKey;
pub use key::{Key, complete_import, curve_bits, named_curve, real_key_type};
pub use operations::family::{DerivationRequest, Derived, Encapsulated, Parameters};
pub use operations::generate::{KeyPair, generate_key, generate_pair, generate_parameters, generate_secret};
pub use operations::one_shot::{
    Input, decapsulate, decrypt, decrypt_owned, derive, derive_all, encapsulate, encrypt, encrypt_owned,
    sign, sign_recover, unwrap, unwrap_secret, verify, verify_recover, wrap,
};
pub use operations::stream::{Stream, StreamKind};
pub use post_quantum::hashbased::HashBasedPublic;
pub use post_quantum::mldsa::{MlDsaPrivate, MlDsaPublic};
pub use post_quantum::mlkem::{MlKemPrivate, MlKemPublic};
pub use post_quantum::slhdsa::{SlhDsaPrivate, SlhDsaPublic};
pub use rsa::prepared::{enable_prepared_keys, prepare_keys_like, stop_prime_searches};
pub use rsa::{RsaPrivate, RsaPublic};
pub use symmetric::aes;
pub use symmetric::secret::SecretKey;
