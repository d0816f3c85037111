//! The values of `--key-type-class`: those of cloudhsm-cli, and others for the key types that it lacks.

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
    /// Returns a parser whose help offers no secret keys. It accepts them, so that the command can name the
    /// right one.
    pub(super) fn parser_of_halves() -> impl TypedValueParser<Value = Self> {
        let values = Self::value_variants()
            .iter()
            .filter_map(|kind| Some(kind.to_possible_value()?.hide(kind.class() == ObjectClass::SecretKey)));
        PossibleValuesParser::new(values).try_map(|name| Self::from_str(&name, false))
    }

    pub(crate) const fn class(self) -> ObjectClass {
        self.parts().1
    }

    pub(crate) const fn key_type(self) -> KeyType {
        self.parts().0
    }

    const fn parts(self) -> (KeyType, ObjectClass) {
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
