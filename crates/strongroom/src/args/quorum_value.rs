//! Parses the quorum values of a new key, which are the numbers of approvals needed to use or manage the key.
//!
//! The help shows 0 as the default, but cloudhsm-cli rejects an explicit 0. To imitate that, commands must
//! distinguish an explicit 0 from the default.

use std::ffi::OsStr;

use clap::builder::TypedValueParser;
use clap::parser::ValueSource;
use clap::{Arg, Command, Error, value_parser};

/// The number of approvals that an option sets, or `None` if the user didn't pass the option.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QuorumValue(pub(crate) Option<u8>);

/// The parser for [`QuorumValue`], which maps clap's default value to `None`.
#[derive(Clone, Copy, Debug)]
pub(super) struct QuorumValueParser;

impl TypedValueParser for QuorumValueParser {
    type Value = QuorumValue;

    fn parse_ref(&self, command: &Command, arg: Option<&Arg>, text: &OsStr) -> Result<QuorumValue, Error> {
        value_parser!(u8).parse_ref(command, arg, text).map(|value| QuorumValue(Some(value)))
    }

    // Clap calls this method instead of `parse_ref`. It's overridden because it also receives the origin of
    // the value.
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
