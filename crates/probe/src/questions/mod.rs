//! The catalog of questions that the probe asks a device.
//!
//! The answers let a twin, which is a cluster that imitates the device, respond in the same way. A question
//! therefore belongs here only if a twin can recognize it in an application's call.
//!
//! No question may misuse the device, so there are no vendor-defined values, no oversized input for raw RSA,
//! and no attempts to exhaust sessions or memory.

mod changes;
mod mechanisms;
mod operations;
mod templates;
mod token;
mod trial;

use std::fmt;

use strongroom_model::{KeyType, ObjectClass};
use strongroom_twin::{Kind, Origin};

use self::mechanisms::{FAMILIES, Family};
pub(crate) use self::token::{identity, mechanism_answer, module_properties, token_properties};
use crate::prober::Prober;

/// A set of questions that share their keys. All objects are deleted at the end of each group.
#[derive(Clone, Copy)]
pub(crate) enum Group {
    /// The token's properties, its list of mechanisms, and its functions.
    Token,
    /// Cryptographic operations with one family of mechanisms.
    Operations(&'static Family),
    /// The templates and defaults of one kind of new object.
    Templates(Origin, Kind),
    /// Changing and copying the objects of one class.
    Changes(ObjectClass),
    /// Calls after a logout. This group comes last, so that no child has to log in twice.
    LoggedOut,
}

impl Group {
    /// Returns the groups in the order in which they are asked. Later groups build on the answers of earlier
    /// groups. A `quick` probe omits the questions about changing and copying objects.
    pub(crate) fn all(quick: bool) -> Vec<Self> {
        use KeyType::{Aes, Ec, GenericSecret, Rsa};
        use ObjectClass::{Certificate, Data, PrivateKey, PublicKey, SecretKey};

        let mut groups = vec![Self::Token];
        groups.extend(FAMILIES.iter().map(Self::Operations));

        let generated = Kind::all().filter(|kind| kind.generator().is_some());
        let unwrapped = [Aes, GenericSecret, Ec, Rsa].map(Kind::key);
        let derived = [Aes, GenericSecret].map(Kind::key);
        groups.extend(generated.map(|kind| Self::Templates(Origin::Generate, kind)));
        groups.extend(Kind::all().map(|kind| Self::Templates(Origin::Create, kind)));
        groups.extend(unwrapped.map(|kind| Self::Templates(Origin::Unwrap, kind)));
        groups.extend(derived.map(|kind| Self::Templates(Origin::Derive, kind)));

        if !quick {
            groups.extend([SecretKey, PublicKey, PrivateKey, Certificate, Data].map(Self::Changes));
        }

        groups.push(Self::LoggedOut);
        groups
    }

    /// Asks all questions of the group that have no answer yet.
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
