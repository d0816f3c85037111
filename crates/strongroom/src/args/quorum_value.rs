//! The quorum value of a new key. cloudhsm-cli refuses a zero that is given, although zero is the default.

use std::ffi::OsStr;

use clap::builder::TypedValueParser;
use clap::parser::ValueSource;
use clap::{Arg, Command, Error, value_parser};

/// A quorum value, or `None` if the option is missing.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QuorumValue(pub(crate) Option<u8>);

/// The parser of [`QuorumValue`].
#[derive(Clone, Copy, Debug)]
pub(super) struct QuorumValueParser;

impl TypedValueParser for QuorumValueParser {
    type Value = QuorumValue;

    fn parse_ref(&self, command: &Command, arg: Option<&Arg>, text: &OsStr) -> Result<QuorumValue, Error> {
        value_parser!(u8).parse_ref(command, arg, text).map(|value| QuorumValue(Some(value)))
    }

    fn parse_ref_(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        text: &OsStr,
        source: ValueSource,
    ) -> Result<QuorumValue, Error> {
        if source == ValueSource::DefaultValue {
            return Ok(QuorumValue(None));
        }
        self.parse_ref(command, arg, text)
    }
}
