//! Name constraints (RFC 5280 section 4.2.1.10).
//!
//! Each name becomes a key: bytes that begin with its most general part. A subtree is then a prefix of keys,
//! and a binary search finds it. So many names and many subtrees don't multiply their costs.

use std::net::IpAddr;

use der::{Any, Sequence, Tagged};
use strongroom_aws::shown;

use crate::asn1::Extension;
use crate::names::{self, AlternativeName, Name};

// These mark the parts of a key. Names in ASCII or UTF-8 don't have them.
const LABEL: u8 = 0xfd;
const LABEL_END: u8 = 0xfe;
const END: u8 = 0xff;

/// The name constraints of a certificate, by form of name.
#[derive(Debug, Default)]
pub(crate) struct Constraints {
    permitted: [Prefixes; 5],
    excluded: [Prefixes; 5],
}

/// The forms of names that AWS enforces.
#[derive(Debug, Clone, Copy)]
enum Form {
    Email,
    Dns,
    Directory,
    Uri,
    Ip,
}

/// Sorted prefixes, of which none begins with another.
#[derive(Debug, Default)]
struct Prefixes(Vec<Vec<u8>>);

#[derive(Sequence)]
struct NameConstraints {
    #[asn1(context_specific = "0", tag_mode = "IMPLICIT", optional = "true")]
    permitted: Option<Vec<GeneralSubtree>>,
    #[asn1(context_specific = "1", tag_mode = "IMPLICIT", optional = "true")]
    excluded: Option<Vec<GeneralSubtree>>,
}

#[derive(Sequence)]
struct GeneralSubtree {
    base: Any,
    #[asn1(context_specific = "0", tag_mode = "IMPLICIT", optional = "true")]
    minimum: Option<u32>,
    #[asn1(context_specific = "1", tag_mode = "IMPLICIT", optional = "true")]
    maximum: Option<u32>,
}

/// Checks that the value of an extension has the structure of name constraints.
pub(crate) fn check_structure(extension: &Extension) -> der::Result<()> {
    match extension.read()? {
        NameConstraints { permitted: None, excluded: None } => Err(der::Tag::Sequence.length_error().into()),
        _ => Ok(()),
    }
}

impl Constraints {
    /// Reads the extension. The error continues a sentence that begins with the name of the certificate.
    pub(crate) fn read(extension: &Extension) -> Result<Self, String> {
        let given: NameConstraints = extension
            .read()
            .map_err(|error| format!("has name constraints that can't be read ({error}): issue it again"))?;
        Ok(Self { permitted: by_form(given.permitted)?, excluded: by_form(given.excluded)? })
    }

    /// Checks a subject, and the e-mail addresses in it. The error describes the name that breaks the
    /// constraints.
    pub(crate) fn check_subject(&self, subject: &Name) -> Result<(), String> {
        if !subject.is_empty() && !self.allows(Form::Directory, || Some(subject.comparable())) {
            return Err(format!("the subject {}", shown(&subject.to_string())));
        }
        subject
            .email_addresses()
            .try_for_each(|address| self.check(&AlternativeName::Email(address.into_owned())))
    }

    /// Checks an alternative name. The error describes it.
    pub(crate) fn check(&self, name: &AlternativeName) -> Result<(), String> {
        use AlternativeName::{Directory, Dns, Email, Ip, Uri};
        let (form, text) = match name {
            Email(address) if !self.allows(Form::Email, || mailbox(address)) => {
                ("e-mail address", address.clone())
            }
            Dns(name) if !self.allows(Form::Dns, || Some(host(name))) => ("DNS name", name.clone()),
            Uri(uri) if !self.allows(Form::Uri, || host_in(uri).map(host)) => ("URI", uri.clone()),
            Directory(name) if !self.allows(Form::Directory, || Some(name.comparable())) => {
                ("directory name", name.to_string())
            }
            Ip(address) if !self.allows(Form::Ip, || Some(bits(address))) => ("IP address", ip_text(address)),
            _ => return Ok(()),
        };
        Err(format!("the {form} {}", shown(&text)))
    }

    /// A name without a key, such as a URI without a host, is allowed only if its form has no constraints.
    fn allows(&self, form: Form, key: impl FnOnce() -> Option<Vec<u8>>) -> bool {
        let (permitted, excluded) = (&self.permitted[form as usize], &self.excluded[form as usize]);
        if permitted.0.is_empty() && excluded.0.is_empty() {
            return true;
        }
        key().is_some_and(|key| (permitted.0.is_empty() || permitted.covers(&key)) && !excluded.covers(&key))
    }
}

impl Prefixes {
    fn covers(&self, key: &[u8]) -> bool {
        let after = self.0.partition_point(|prefix| prefix.as_slice() <= key);
        self.0[..after].last().is_some_and(|prefix| key.starts_with(prefix))
    }
}

fn by_form(subtrees: Option<Vec<GeneralSubtree>>) -> Result<[Prefixes; 5], String> {
    let mut all: [Prefixes; 5] = Default::default();
    for subtree in subtrees.into_iter().flatten() {
        let is_whole = subtree.minimum.unwrap_or(0) == 0 && subtree.maximum.is_none();
        let Some((form, prefix)) = prefix(&subtree.base).filter(|_| is_whole) else {
            return Err("has name constraints that a CA can't enforce: issue it with constraints on DNS names, IP \
                        networks, directory names, e-mail addresses and URIs only, without a minimum or a maximum"
                .to_owned());
        };
        all[form as usize].0.push(prefix);
    }
    for Prefixes(prefixes) in &mut all {
        prefixes.sort_unstable();
        prefixes.dedup_by(|later, earlier| later.starts_with(earlier));
    }
    Ok(all)
}

/// Returns the start of the keys in a subtree.
fn prefix(base: &Any) -> Option<(Form, Vec<u8>)> {
    if base.tag() == names::IP {
        return Some((Form::Ip, network(base.value())?));
    }
    // A leading dot means the hosts below a domain, without the domain itself.
    let below = |domain: &str| domain.strip_prefix('.').map(|domain| [labels(domain), vec![LABEL]].concat());
    let hosts =
        |name: &str| below(name).unwrap_or_else(|| if name.is_empty() { Vec::new() } else { host(name) });
    match AlternativeName::read(base).ok()? {
        AlternativeName::Dns(domain) => Some((Form::Dns, below(&domain).unwrap_or_else(|| labels(&domain)))),
        AlternativeName::Email(name) => {
            Some((Form::Email, mailbox(&name).unwrap_or_else(|| hosts(name.trim_start_matches('@')))))
        }
        AlternativeName::Uri(name) => Some((Form::Uri, hosts(&name))),
        AlternativeName::Directory(name) => Some((Form::Directory, name.comparable())),
        AlternativeName::Ip(_) | AlternativeName::Other => None,
    }
}

/// Returns the start of the keys of a domain and of all hosts in it.
fn labels(domain: &str) -> Vec<u8> {
    let mut key = Vec::new();
    for label in domain.rsplit_terminator('.') {
        key.push(LABEL);
        key.extend(label.bytes().map(|byte| byte.to_ascii_lowercase()));
        key.push(LABEL_END);
    }
    key
}

fn host(name: &str) -> Vec<u8> {
    [labels(name), vec![END]].concat()
}

/// Upper and lower case differ before the `@` (RFC 5280 section 7.5).
fn mailbox(address: &str) -> Option<Vec<u8>> {
    let (local, domain) = address.rsplit_once('@').filter(|(local, _)| !local.is_empty())?;
    Some([&host(domain), local.as_bytes(), &[END]].concat())
}

/// Returns the host of a URI, if that is a DNS name.
fn host_in(uri: &str) -> Option<&str> {
    let authority = uri.split_once(':')?.1.strip_prefix("//")?.split(['/', '?', '#']).next()?;
    let host = authority.rsplit('@').next()?.split(':').next()?;
    let is_name = !host.is_empty() && !host.contains(['[', '%']) && host.parse::<IpAddr>().is_err();
    is_name.then_some(host)
}

/// Returns the length of an address, and then a byte for each of its bits.
fn bits(address: &[u8]) -> Vec<u8> {
    let bits = address.iter().flat_map(|byte| (0..8).rev().map(move |place| byte >> place & 1));
    [address.len() as u8].into_iter().chain(bits).collect()
}

/// Reads an address and its mask, which must have no gaps.
fn network(both: &[u8]) -> Option<Vec<u8>> {
    if !matches!(both.len(), 8 | 32) {
        return None;
    }
    let (address, mask) = both.split_at(both.len() / 2);
    let (mut key, mask) = (bits(address), bits(mask).split_off(1));
    let length = mask.iter().take_while(|bit| **bit == 1).count();
    key.truncate(1 + length);
    (!mask[length..].contains(&1)).then_some(key)
}

fn ip_text(address: &[u8]) -> String {
    let address = <[u8; 4]>::try_from(address)
        .map(IpAddr::from)
        .or_else(|_| <[u8; 16]>::try_from(address).map(IpAddr::from));
    address.map(|address| address.to_string()).unwrap_or_default()
}
