//! Reads the text of a configuration file, in any encoding that editors commonly use.

use std::ops::Deref;
use std::path::Path;

use super::{ConfigError, MAX_CONFIG_MIB};

/// Reads and decodes a file of at most [`MAX_CONFIG_MIB`] MiB.
pub(super) fn read(path: &Path) -> Result<impl Deref<Target = String>, ConfigError> {
    let bytes = strongroom_os::files::read_at_most(path, MAX_CONFIG_MIB)
        .map_err(|source| ConfigError::Read { path: path.to_owned(), source })?;
    strongroom_text::decode(&bytes)
        .map_err(|error| ConfigError::invalid(Some(path), format_args!("it {error}")))
}
