//! Conversions between the model's enums and their stored counterparts.

use strongroom_model as model;

use super::{HsmType, Mode, Profile, Role, Service};

/// Implements `From` in both directions for enums with the same variants. The matches are exhaustive, so a
/// variant that is added on only one side is a compile error.
macro_rules! convert_enums {
    ($($name:ident { $($variant:ident)* })*) => {$(
        impl From<model::$name> for $name {
            fn from(value: model::$name) -> Self {
                match value { $(model::$name::$variant => Self::$variant,)* }
            }
        }

        impl From<$name> for model::$name {
            fn from(value: $name) -> Self {
                match value { $($name::$variant => Self::$variant,)* }
            }
        }
    )*};
}

convert_enums! {
    Profile { Standard CloudHsm Strict }
    HsmType { Hsm1 Hsm2m }
    Mode { Fips NonFips }
    Role { Admin CryptoUser UnactivatedAdmin Appliance }
    Service { User Quorum Cluster KeyManagement KeyUsage }
}
