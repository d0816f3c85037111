//! Addresses to listen at, as people write them.

use std::net::SocketAddr;

use serde::de::Error;
use serde::{Deserialize, Deserializer};

/// Parses an IP address, or `localhost`, with a port. It resolves no other name, so that what a server is
/// exposed to never depends on DNS.
///
/// # Errors
///
/// A message that doesn't repeat the text.
pub fn socket_address(text: &str) -> Result<SocketAddr, &'static str> {
    let text = text.trim().to_ascii_lowercase();
    let text =
        text.strip_prefix("localhost:").map_or_else(|| text.clone(), |port| format!("127.0.0.1:{port}"));
    text.parse().map_err(
        |_| "invalid socket address: write an IP address or localhost with a port, such as 127.0.0.1:9000",
    )
}

/// Reads a [`socket_address`] from a configuration file.
///
/// # Errors
///
/// As that function.
pub fn deserialize_socket_address<'de, D: Deserializer<'de>>(from: D) -> Result<SocketAddr, D::Error> {
    socket_address(&String::deserialize(from)?).map_err(D::Error::custom)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn localhost_is_the_only_name() {
        assert_eq!(socket_address("LocalHost:9471").unwrap().to_string(), "127.0.0.1:9471");
        assert_eq!(socket_address("[::1]:80").unwrap().to_string(), "[::1]:80");
        for text in ["localhost", "9471", "example.com:80", "localhost.example.com:80"] {
            assert!(socket_address(text).unwrap_err().contains("127.0.0.1:9000"), "{text}");
        }
    }
}
