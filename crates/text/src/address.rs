//! Parses the socket addresses at which the daemon's servers listen.

use std::net::SocketAddr;

use serde::de::Error;
use serde::{Deserialize, Deserializer};

/// The error for text that isn't a socket address. The message doesn't quote the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid socket address: write an IP address or localhost with a port, such as 127.0.0.1:9000")]
pub struct AddressError;

/// Parses an IP address with a port, or `localhost` with a port.
///
/// No other host name is accepted, so that DNS never decides which network a server is exposed to.
///
/// # Errors
///
/// Returns [`AddressError`] if the port is missing or the host is neither an IP address nor `localhost`.
pub fn socket_address(text: &str) -> Result<SocketAddr, AddressError> {
    let text = text.trim().to_ascii_lowercase();
    let address = match text.strip_prefix("localhost:") {
        Some(port) => format!("127.0.0.1:{port}").parse(),
        None => text.parse(),
    };
    address.map_err(|_| AddressError)
}

/// Deserializes a string with [`socket_address`], for serde's attribute `deserialize_with`.
///
/// # Errors
///
/// Returns the deserializer's error if the value isn't a string, or isn't a valid address.
pub fn deserialize_socket_address<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<SocketAddr, D::Error> {
    socket_address(&String::deserialize(deserializer)?).map_err(D::Error::custom)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn localhost_is_the_only_name() {
        assert_eq!(socket_address("LocalHost:9471").unwrap().to_string(), "127.0.0.1:9471");
        assert_eq!(socket_address("[::1]:80").unwrap().to_string(), "[::1]:80");
        for text in ["localhost", "9471", "example.com:80", "localhost.example.com:80"] {
            assert!(socket_address(text).unwrap_err().to_string().contains("127.0.0.1:9000"), "{text}");
        }
    }
}
