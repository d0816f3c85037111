//! Parses the `etcd://` address with which users name an etcd cluster.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr, SocketAddr, UdpSocket};
use std::str::FromStr;

/// The scheme of an address. Parsing ignores its case.
const SCHEME: &str = "etcd://";
/// etcd's default port for clients.
const DEFAULT_PORT: u16 = 2379;
/// The prefix of all keys if the address doesn't specify one.
const DEFAULT_PREFIX: &str = "strongroom";

/// The members of an etcd cluster, and the prefix of all keys in it: `etcd://HOST[:PORT],...[/PREFIX]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdAddress {
    /// The members, each as `HOST:PORT`.
    pub members: Vec<String>,
    /// The prefix of all keys that Strongroom writes.
    pub prefix: String,
}

/// The error for a string that isn't a valid [`EtcdAddress`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{address:?} isn't the address of etcd: {kind}; write it as etcd://HOST:{DEFAULT_PORT}, with commas between several members"
)]
pub struct AddressError {
    address: String,
    kind: AddressErrorKind,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum AddressErrorKind {
    #[error("it doesn't begin with etcd://")]
    MissingScheme,
    /// Holds the text of the member that isn't a valid `HOST` or `HOST:PORT`.
    #[error("{0:?} isn't a host")]
    InvalidMember(String),
    #[error("the key prefix has a space")]
    InvalidPrefix,
}

impl FromStr for EtcdAddress {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        parse(text.trim()).map_err(|kind| AddressError { address: text.to_owned(), kind })
    }
}

impl fmt::Display for EtcdAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{SCHEME}{}", self.members.join(","))?;
        if self.prefix != DEFAULT_PREFIX {
            write!(f, "/{}", self.prefix)?;
        }
        Ok(())
    }
}

impl EtcdAddress {
    /// Returns the members, starting with those that have an IP address of this machine. A local member is
    /// preferred, so that calls don't have to time out first when another machine has failed.
    pub(crate) fn nearest_first(&self) -> Vec<&String> {
        let mut members: Vec<_> = self.members.iter().collect();
        members.sort_by_cached_key(|member| !is_on_this_machine(member));
        members
    }

    /// Returns the first member that isn't on the loopback interface, if there is one.
    pub(crate) fn remote_member(&self) -> Option<&str> {
        self.members.iter().map(String::as_str).find(|member| !is_loopback(member))
    }
}

fn parse(text: &str) -> Result<EtcdAddress, AddressErrorKind> {
    let rest = match text.split_at_checked(SCHEME.len()) {
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case(SCHEME) => rest,
        _ => return Err(AddressErrorKind::MissingScheme),
    };
    let (members, prefix) = rest.split_once('/').unwrap_or((rest, ""));

    let members = members
        .split(',')
        .map(|member| {
            parse_member(member.trim()).ok_or_else(|| AddressErrorKind::InvalidMember(member.to_owned()))
        })
        .collect::<Result<_, _>>()?;

    let prefix = prefix.trim_matches('/');
    if prefix.contains(|character: char| character.is_control() || character.is_whitespace()) {
        return Err(AddressErrorKind::InvalidPrefix);
    }
    let prefix = if prefix.is_empty() { DEFAULT_PREFIX } else { prefix };
    Ok(EtcdAddress { members, prefix: prefix.to_owned() })
}

/// Normalizes `HOST[:PORT]` to `HOST:PORT`. Returns `None` if the host or the port is invalid.
fn parse_member(text: &str) -> Option<String> {
    let (host, port) = match text.rsplit_once(':') {
        // The last colon is inside a bracketed IPv6 address, so no port was given.
        Some(_) if text.ends_with(']') => (text, DEFAULT_PORT),
        Some((host, port)) => (host, port.parse().ok().filter(|port| *port > 0)?),
        None => (text, DEFAULT_PORT),
    };

    if !is_valid_host(host) {
        return None;
    }
    Some(format!("{host}:{port}"))
}

/// Returns whether `host` is a host name, an IPv4 address, or an IPv6 address in brackets.
fn is_valid_host(host: &str) -> bool {
    if let Some(address) = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        return address.parse::<Ipv6Addr>().is_ok();
    }
    !host.is_empty()
        && host.chars().all(|character| character.is_ascii_alphanumeric() || "-._".contains(character))
}

/// Returns whether `member` is given as one of this machine's IP addresses.
fn is_on_this_machine(member: &str) -> bool {
    // Binding a UDP socket sends nothing, and succeeds only for a local address.
    member.parse::<SocketAddr>().is_ok_and(|address| UdpSocket::bind((address.ip(), 0)).is_ok())
}

/// Returns whether the host of `member` is `localhost` or a loopback address.
fn is_loopback(member: &str) -> bool {
    let host = member.rsplit_once(':').map_or(member, |(host, _)| host);
    let host = host.trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost")
        || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_on_this_machine_gets_the_calls_first() {
        let address: EtcdAddress = "etcd://one.test,two.test,127.0.0.1".parse().unwrap();
        assert_eq!(address.nearest_first(), ["127.0.0.1:2379", "one.test:2379", "two.test:2379"]);
    }

    #[test]
    fn addresses_are_read_as_people_write_them() {
        for (text, members, prefix) in [
            ("etcd://10.0.0.1", vec!["10.0.0.1:2379"], "strongroom"),
            (
                " ETCD://a:2380, b ,[::1],[fd00::2]:9/ \n",
                vec!["a:2380", "b:2379", "[::1]:2379", "[fd00::2]:9"],
                "strongroom",
            ),
            ("etcd://localhost/tests/1/", vec!["localhost:2379"], "tests/1"),
        ] {
            let address: EtcdAddress = text.parse().unwrap();
            assert_eq!(
                (address.members.clone(), address.prefix.as_str()),
                (members.iter().map(|member| (*member).to_owned()).collect(), prefix)
            );
            assert_eq!(address.to_string().parse(), Ok(address));
        }
        for text in [
            "",
            "http://a",
            "etcd://",
            "etcd://a,,b",
            "etcd://a:0",
            "etcd://a:x",
            "etcd://a b",
            "etcd://a/b c",
            "etcd://::1",
        ] {
            let refused = text.parse::<EtcdAddress>().unwrap_err().to_string();
            assert!(refused.contains("etcd://HOST:2379"), "{refused}");
        }
    }

    #[test]
    fn only_the_loopback_is_local() {
        let remote = |text: &str| text.parse::<EtcdAddress>().unwrap().remote_member().map(str::to_owned);
        assert_eq!(remote("etcd://localhost,127.3.2.1:5,[::1]"), None);
        assert_eq!(remote("etcd://localhost,10.0.0.1"), Some("10.0.0.1:2379".to_owned()));
        assert_eq!(remote("etcd://127.0.0.1.example"), Some("127.0.0.1.example:2379".to_owned()));
    }
}
