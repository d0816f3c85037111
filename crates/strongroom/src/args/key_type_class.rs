//! The values of `--key-type-class`, each of which combines a key type with an object class.
//!
//! They include all values of cloudhsm-cli, and further ones for the key types that only Strongroom has.

use clap::ValueEnum;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use strongroom_model::{KeyType, ObjectClass};

/// What an imported or unwrapped key is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum KeyTypeClass {
    Aes,
    GenericSecret,
    EcPrivate,
    EcEdwardsPrivate,
    EcMontgomeryPrivate,
    RsaPrivate,
    EcPublic,
    RsaPublic,
    MlDsaPrivate,
    MlDsaPublic,
    MlKemPrivate,
    MlKemPublic,
    SlhDsaPrivate,
    SlhDsaPublic,
}

impl KeyTypeClass {
    /// Returns a parser for `key import pem`, which takes only public and private keys. The help doesn't list
    /// the secret key types. They still parse, so that the command can refer the user to `key import file`.
    pub(super) fn asymmetric_parser() -> impl TypedValueParser<Value = Self> {
        let values = Self::value_variants()
            .iter()
            .filter_map(|kind| Some(kind.to_possible_value()?.hide(kind.class() == ObjectClass::SecretKey)));
        let ignore_case = false;
        PossibleValuesParser::new(values).try_map(move |name| Self::from_str(&name, ignore_case))
    }

    pub(crate) const fn class(self) -> ObjectClass {
        let (_, class) = self.type_and_class();
        class
    }

    pub(crate) const fn key_type(self) -> KeyType {
        let (key_type, _) = self.type_and_class();
        key_type
    }

    const fn type_and_class(self) -> (KeyType, ObjectClass) {
        match self {
            Self::Aes => (KeyType::Aes, ObjectClass::SecretKey),
            Self::GenericSecret => (KeyType::GenericSecret, ObjectClass::SecretKey),
            Self::EcPrivate => (KeyType::Ec, ObjectClass::PrivateKey),
            Self::EcEdwardsPrivate => (KeyType::EcEdwards, ObjectClass::PrivateKey),
            Self::EcMontgomeryPrivate => (KeyType::EcMontgomery, ObjectClass::PrivateKey),
            Self::RsaPrivate => (KeyType::Rsa, ObjectClass::PrivateKey),
            Self::EcPublic => (KeyType::Ec, ObjectClass::PublicKey),
            Self::RsaPublic => (KeyType::Rsa, ObjectClass::PublicKey),
            Self::MlDsaPrivate => (KeyType::MlDsa, ObjectClass::PrivateKey),
            Self::MlDsaPublic => (KeyType::MlDsa, ObjectClass::PublicKey),
            Self::MlKemPrivate => (KeyType::MlKem, ObjectClass::PrivateKey),
            Self::MlKemPublic => (KeyType::MlKem, ObjectClass::PublicKey),
            Self::SlhDsaPrivate => (KeyType::SlhDsa, ObjectClass::PrivateKey),
            Self::SlhDsaPublic => (KeyType::SlhDsa, ObjectClass::PublicKey),
        }
    }
}
