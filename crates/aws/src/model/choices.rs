//! A macro for the string enumerations of an API's model.

/// A string that matches none of an enum's variants. The enum is one that [`choices!`](crate::choices)
/// defines.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} must be one of {}", .choices.join(", "))]
pub struct ChoiceError {
    /// The string that was parsed.
    pub text: String,
    /// The strings of the enum's variants.
    pub choices: &'static [&'static str],
}

/// Defines enums whose variants are encoded as the given strings, in requests, responses and stored records.
#[macro_export]
macro_rules! choices {
    ($($(#[$meta:meta])* $name:ident { $($(#[$doc:meta])* $variant:ident = $text:literal,)+ })+) => {$(
        $(#[$meta])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
        pub enum $name { $($(#[$doc])* #[serde(rename = $text)] $variant,)+ }

        impl $name {
            /// All variants, in the order of their declaration.
            pub const ALL: &'static [$name] = &[$($name::$variant,)+];
            /// The strings of all variants, for `Shape::Choice`.
            pub const TEXTS: &'static [&'static str] = &[$($text,)+];

            /// Returns the string that represents the variant on the wire.
            pub const fn as_str(self) -> &'static str {
                match self { $($name::$variant => $text,)+ }
            }
        }

        impl std::str::FromStr for $name {
            type Err = $crate::ChoiceError;

            fn from_str(text: &str) -> Result<Self, Self::Err> {
                match text {
                    $($text => Ok($name::$variant),)+
                    _ => Err($crate::ChoiceError { text: text.to_owned(), choices: Self::TEXTS }),
                }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                out.write_str(self.as_str())
            }
        }
    )+};
}
