//! The configuration files that commands read and maintain: `client.toml`, `secrets.json` and [`twin`] files.
//! [`lookup`] decides which client configuration a command uses.

pub(crate) mod client_toml;
pub(crate) mod lookup;
pub(crate) mod secrets;
pub(crate) mod twin;
