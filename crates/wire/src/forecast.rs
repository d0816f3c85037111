//! Forecasts, which predict how AWS CloudHSM would respond to a recorded call. A node makes a forecast by
//! checking the call's request against CloudHSM's rules, without executing it.

use serde::{Deserialize, Serialize};
use strongroom_model::{Error, ReturnCode};

/// The result of a forecast, unless the forecast is that CloudHSM would accept the call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Objection {
    /// CloudHSM would reject the call with this code.
    Refused(ReturnCode),
    /// CloudHSM's result can't be predicted, for this reason.
    Unknown(NoForecast),
}

impl From<Error> for Objection {
    fn from(error: Error) -> Self {
        Self::Refused(error.code)
    }
}

/// Defines [`NoForecast`] from rows of the form `Variant = "name in recordings", "explanation";`.
macro_rules! no_forecast_reasons {
    ($($variant:ident = $name:literal, $explanation:literal;)*) => {
        /// The reason why a call has no forecast.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
        pub enum NoForecast {
            $(#[doc = concat!("A call ", $explanation, ".")] $variant,)*
        }

        impl NoForecast {
            /// Returns the name of this reason in recordings.
            pub(crate) const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// Returns the explanation for a reason, given the reason's name in a recording. The explanation
            /// is worded to follow "calls", as in "calls that failed here".
            pub fn explain(name: &str) -> &'static str {
                match name {
                    $($name => $explanation,)*
                    _ => "for a reason that only a later version knows",
                }
            }
        }
    };
}

no_forecast_reasons! {
    Failed = "failed", "that failed here";
    UnknownTemplate = "unknown-template", "with a key whose template is unknown: CloudHSM has other defaults";
    UnsupportedKey = "unsupported-key", "with a key of a size or curve that CloudHSM doesn't support";
    Unanswered = "unanswered", "that no node checked: the node was unreachable, or older than the library";
}
