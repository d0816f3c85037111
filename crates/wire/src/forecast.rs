//! What a recording says about CloudHSM's answer to a call.

use serde::{Deserialize, Serialize};
use strongroom_model::{Error, ReturnCode};

/// Why a forecast doesn't say that CloudHSM would accept a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Objection {
    /// It would refuse the call with this code.
    Refused(ReturnCode),
    /// Its answer is unknown.
    Unknown(NoForecast),
}

impl From<Error> for Objection {
    fn from(error: Error) -> Self {
        Self::Refused(error.code)
    }
}

macro_rules! reasons {
    ($($variant:ident = $word:literal, $explanation:literal;)*) => {
        /// Why a call has no forecast.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum NoForecast {
            $(#[doc = concat!("A call ", $explanation, ".")] $variant,)*
        }

        impl NoForecast {
            /// Returns its name in recordings.
            pub(crate) const fn word(self) -> &'static str {
                match self { $(Self::$variant => $word,)* }
            }

            /// Explains a name from a recording. The text continues "calls".
            pub fn explain(word: &str) -> &'static str {
                match word {
                    $($word => $explanation,)*
                    _ => "with a reason that only a later version knows",
                }
            }
        }
    };
}

reasons! {
    Failed = "failed", "that failed here";
    UnknownTemplate = "unknown-template", "with a key whose template is unknown: CloudHSM has other defaults";
    UnsupportedKey = "unsupported-key", "with a key of a size or curve that CloudHSM lacks";
    Unanswered = "unanswered", "that no node rehearsed: it was unreachable, or older than the library";
}
