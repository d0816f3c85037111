//! The address of etcd, as users write it.

use std::fmt;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::str::FromStr;

/// The port of etcd for clients.
const PORT: u16 = 2379;
/// The beginning of all keys, unless the address has another.
const PREFIX: &str = "strongroom";

/// The members of an etcd cluster, and the beginning of all keys there: `etcd://HOST[:PORT],...[/PREFIX]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdAddress {
    /// The members, each as `HOST:PORT`.
    pub members: Vec<String>,
    /// The beginning of all keys.
    pub prefix: String,
}

/// An address that can't be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{address:?} isn't the address of etcd: {problem}; write it as etcd://HOST:{PORT}, with commas between several members"
)]
pub struct AddressError {
    address: String,
    problem: String,
}

impl FromStr for EtcdAddress {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        let wrong = |problem: &str| AddressError { address: text.to_owned(), problem: problem.to_owned() };
        let trimmed = text.trim();
        let rest = match trimmed.get(..7) {
            Some(scheme) if scheme.eq_ignore_ascii_case("etcd://") => &trimmed[7..],
            _ => return Err(wrong("it doesn't begin with etcd://")),
        };
        let (members, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let prefix = prefix.trim_matches('/');
        let members = members
            .split(',')
            .map(|member| {
                self::member(member.trim()).ok_or_else(|| wrong(&format!("{member:?} isn't a host")))
            })
            .collect::<Result<_, _>>()?;
        if prefix.contains(|character: char| character.is_control() || character.is_whitespace()) {
            return Err(wrong("the key prefix has a space"));
        }
        let prefix = if prefix.is_empty() { PREFIX } else { prefix };
        Ok(Self { members, prefix: prefix.to_owned() })
    }
}

impl fmt::Display for EtcdAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "etcd://{}", self.members.join(","))?;
        if self.prefix == PREFIX { Ok(()) } else { write!(f, "/{}", self.prefix) }
    }
}

impl EtcdAddress {
    /// Returns the members, those with an IP address of this machine first. Calls then don't wait for another machine that has died.
    pub(crate) fn nearest_first(&self) -> Vec<&String> {
        // Binding sends nothing, and works only with an own address.
        let is_own =
            |member: &str| member.parse::<SocketAddr>().is_ok_and(|at| UdpSocket::bind((at.ip(), 0)).is_ok());
        let mut members: Vec<_> = self.members.iter().collect();
        members.sort_by_cached_key(|member| !is_own(member));
        members
    }

    /// Returns a member that isn't on this machine's loopback interface, if there is one.
    pub(crate) fn remote_member(&self) -> Option<&str> {
        let is_local = |member: &&String| {
            let host = member.rsplit_once(':').map_or(member.as_str(), |(host, _)| host);
            let host = host.trim_matches(['[', ']']);
            host.eq_ignore_ascii_case("localhost")
                || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
        };
        self.members.iter().find(|member| !is_local(member)).map(String::as_str)
    }
}

/// Completes the address of a member; returns `None` if it isn't one.
fn member(text: &str) -> Option<String> {
    let (host, port) = match text.rsplit_once(':') {
        // An IPv6 address without a port.
        Some(_) if text.ends_with(']') => (text, PORT),
        Some((host, port)) => (host, port.parse().ok().filter(|port| *port > 0)?),
        None => (text, PORT),
    };
    let is_name = |host: &str| {
        !host.is_empty()
            && host.chars().all(|character| character.is_ascii_alphanumeric() || "-._".contains(character))
    };
    let address = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let is_host = match address {
        Some(address) => address.parse::<IpAddr>().is_ok_and(|address| address.is_ipv6()),
        None => is_name(host),
    };
    is_host.then(|| format!("{host}:{port}"))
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
