//! The catalog of questions.
//!
//! A question belongs here only if a twin can recognize it in a call. None misuses the device: there are no
//! vendor-defined values, no oversized input for raw RSA, and no attempts at limits of sessions or memory.

mod changes;
mod mechanisms;
mod operations;
mod templates;
mod token;

use std::fmt;

use strongroom_model::{KeyType, ObjectClass};
use strongroom_twin::{Kind, Origin};

use self::mechanisms::{FAMILIES, Family};
pub(crate) use self::token::{identity, mechanism_answer, module_facts, token_facts};
use crate::prober::Prober;

/// Questions that share their keys. No object outlasts its group.
#[derive(Clone, Copy)]
pub(crate) enum Group {
    Token,
    Operations(&'static Family),
    Templates(Origin, Kind),
    Changes(ObjectClass),
    /// The last group, so that no child logs in twice.
    LoggedOut,
}

impl Group {
    /// Returns the groups in their order. Later ones build on the answers of earlier ones.
    pub(crate) fn all(quick: bool) -> Vec<Self> {
        use KeyType::{Aes, Ec, GenericSecret, Rsa};
        let mut groups = vec![Self::Token];
        groups.extend(FAMILIES.iter().map(Self::Operations));
        groups.extend(
            Kind::all()
                .filter(|kind| kind.generator().is_some())
                .map(|kind| Self::Templates(Origin::Generate, kind)),
        );
        groups.extend(Kind::all().map(|kind| Self::Templates(Origin::Create, kind)));
        groups.extend(
            [Aes, GenericSecret, Ec, Rsa]
                .map(|key_type| Self::Templates(Origin::Unwrap, Kind::key(key_type))),
        );
        groups.extend(
            [Aes, GenericSecret].map(|key_type| Self::Templates(Origin::Derive, Kind::key(key_type))),
        );
        if !quick {
            groups.extend(
                [
                    ObjectClass::SecretKey,
                    ObjectClass::PublicKey,
                    ObjectClass::PrivateKey,
                    ObjectClass::Certificate,
                    ObjectClass::Data,
                ]
                .map(Self::Changes),
            );
        }
        groups.push(Self::LoggedOut);
        groups
    }

    pub(crate) fn ask(self, prober: &mut Prober<'_>) {
        match self {
            Self::Token => token::ask(prober),
            Self::Operations(family) => operations::ask(prober, family),
            Self::Templates(origin, kind) => templates::ask(prober, origin, kind),
            Self::Changes(class) => changes::ask(prober, class),
            Self::LoggedOut => token::ask_logged_out(prober),
        }
    }
}

impl fmt::Display for Group {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Token => f.write_str("token and functions"),
            Self::Operations(family) => f.write_str(family.name),
            Self::Templates(origin, kind) => write!(f, "{origin} {kind}"),
            Self::Changes(class) => f.write_str(match class {
                ObjectClass::SecretKey => "set and copy secret keys",
                ObjectClass::PublicKey => "set and copy public keys",
                ObjectClass::PrivateKey => "set and copy private keys",
                ObjectClass::Certificate => "set and copy certificates",
                _ => "set and copy data",
            }),
            Self::LoggedOut => f.write_str("calls without a login"),
        }
    }
}
