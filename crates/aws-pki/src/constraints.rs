//! Enforces name constraints (RFC 5280 section 4.2.1.10).
//!
//! Each name is converted to a sort key: a byte string that starts with the name's most general part, such as
//! the top-level domain. All names in a subtree then share a prefix, which a binary search can find. Checking
//! many names against many subtrees therefore doesn't compare every pair.
//!
//! For example, the key of `www.example.com` is `<com><example><www>$`, where `<`, `>` and `$` stand for
//! [`LABEL_START`], [`LABEL_END`] and [`NAME_END`]. The subtree `example.com` has the prefix
//! `<com><example>`.

use std::net::IpAddr;

use der::{Any, Sequence, Tagged};
use strongroom_aws::quoted;
use thiserror::Error;

use crate::asn1::Extension;
use crate::names::{self, AlternativeName, Name};

// The delimiters within a sort key. These bytes occur neither in ASCII nor in UTF-8.
const LABEL_START: u8 = 0xfd;
const LABEL_END: u8 = 0xfe;
const NAME_END: u8 = 0xff;

/// The name constraints of a certificate.
#[derive(Debug, Default)]
pub(crate) struct Constraints {
    permitted: PrefixesByForm,
    excluded: PrefixesByForm,
}

/// Why a certificate's name constraints are rejected. The message has no subject, because the caller prefixes
/// it with the certificate's name.
#[derive(Debug, Error)]
pub(crate) enum ConstraintsError {
    #[error("has name constraints that can't be read ({0}): issue it again")]
    Undecodable(der::Error),
    #[error(
        "has name constraints that a CA can't enforce: issue it with constraints on DNS names, IP networks, \
         directory names, e-mail addresses and URIs only, without a minimum or a maximum"
    )]
    Unenforceable,
}

/// A name that violates name constraints. It's displayed as a noun phrase, such as
/// `the DNS name "a.example"`.
#[derive(Debug, Error)]
#[error("the {kind} {}", quoted(.name))]
pub(crate) struct ForbiddenName {
    kind: &'static str,
    name: String,
}

/// The forms of names for which AWS enforces constraints.
#[derive(Debug, Clone, Copy)]
enum Form {
    Email,
    Dns,
    Directory,
    Uri,
    Ip,
}

/// The subtrees of one form, as sorted prefixes of sort keys. No prefix starts with another prefix.
#[derive(Debug, Default)]
struct Prefixes(Vec<Vec<u8>>);

/// The subtrees of all forms, indexed by [`Form`].
type PrefixesByForm = [Prefixes; 5];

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

/// Checks that an extension's value is a NameConstraints structure with at least one list of subtrees.
pub(crate) fn check_structure(extension: &Extension) -> der::Result<()> {
    match extension.read()? {
        NameConstraints { permitted: None, excluded: None } => Err(der::Tag::Sequence.length_error().into()),
        _ => Ok(()),
    }
}

impl Constraints {
    /// Decodes a NameConstraints extension.
    pub(crate) fn read(extension: &Extension) -> Result<Self, ConstraintsError> {
        let NameConstraints { permitted, excluded } =
            extension.read().map_err(ConstraintsError::Undecodable)?;
        Ok(Self { permitted: index_subtrees(permitted)?, excluded: index_subtrees(excluded)? })
    }

    /// Checks a subject name, and the email addresses among its attributes.
    pub(crate) fn check_subject(&self, subject: &Name) -> Result<(), ForbiddenName> {
        if !subject.is_empty() && !self.allows(Form::Directory, || Some(subject.comparable())) {
            return Err(ForbiddenName { kind: "subject", name: subject.to_string() });
        }

        for address in subject.email_addresses() {
            self.check(&AlternativeName::Email(address.into_owned()))?;
        }
        Ok(())
    }

    /// Checks a subject alternative name.
    pub(crate) fn check(&self, name: &AlternativeName) -> Result<(), ForbiddenName> {
        use AlternativeName::{Directory, Dns, Email, Ip, Uri};

        let (kind, name) = match name {
            Email(address) if !self.allows(Form::Email, || mailbox_key(address)) => {
                ("e-mail address", address.clone())
            }
            Dns(name) if !self.allows(Form::Dns, || Some(host_key(name))) => ("DNS name", name.clone()),
            Uri(uri) if !self.allows(Form::Uri, || uri_host(uri).map(host_key)) => ("URI", uri.clone()),
            Directory(name) if !self.allows(Form::Directory, || Some(name.comparable())) => {
                ("directory name", name.to_string())
            }
            Ip(address) if !self.allows(Form::Ip, || Some(ip_key(address))) => {
                ("IP address", format_ip(address))
            }
            _ => return Ok(()),
        };
        Err(ForbiddenName { kind, name })
    }

    /// Returns whether the constraints allow a name. `sort_key` computes the name's key, and is called only
    /// if the form has constraints. A name without a key, such as a URI without a host, violates any of them.
    fn allows(&self, form: Form, sort_key: impl FnOnce() -> Option<Vec<u8>>) -> bool {
        let permitted = &self.permitted[form as usize];
        let excluded = &self.excluded[form as usize];
        if permitted.is_empty() && excluded.is_empty() {
            return true;
        }

        sort_key()
            .is_some_and(|key| (permitted.is_empty() || permitted.covers(&key)) && !excluded.covers(&key))
    }
}

impl Prefixes {
    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether `key` starts with one of the prefixes.
    ///
    /// `index_subtrees` sorts the prefixes, and drops any that starts with another. The only candidate is
    /// therefore the last prefix that doesn't sort after the key.
    fn covers(&self, key: &[u8]) -> bool {
        let end = self.0.partition_point(|prefix| prefix.as_slice() <= key);
        self.0[..end].last().is_some_and(|prefix| key.starts_with(prefix))
    }
}

fn index_subtrees(subtrees: Option<Vec<GeneralSubtree>>) -> Result<PrefixesByForm, ConstraintsError> {
    let mut by_form = PrefixesByForm::default();
    for subtree in subtrees.into_iter().flatten() {
        if subtree.minimum.unwrap_or(0) != 0 || subtree.maximum.is_some() {
            return Err(ConstraintsError::Unenforceable);
        }
        let (form, prefix) = subtree_prefix(&subtree.base).ok_or(ConstraintsError::Unenforceable)?;
        by_form[form as usize].0.push(prefix);
    }

    // Drop each subtree that lies within another, as `Prefixes::covers` requires.
    for Prefixes(prefixes) in &mut by_form {
        prefixes.sort_unstable();
        prefixes.dedup_by(|later, earlier| later.starts_with(earlier));
    }
    Ok(by_form)
}

/// Returns the form of a subtree's base name, and the prefix that the sort keys of all names in the subtree
/// share. Returns `None` if the name is invalid or has an unsupported form.
fn subtree_prefix(base: &Any) -> Option<(Form, Vec<u8>)> {
    // An IP constraint includes a mask, so `AlternativeName::read` would reject its length.
    if base.tag() == names::IP {
        return Some((Form::Ip, network_prefix(base.value())?));
    }

    match AlternativeName::read(base).ok()? {
        AlternativeName::Dns(domain) => {
            Some((Form::Dns, subdomains_prefix(&domain).unwrap_or_else(|| domain_prefix(&domain))))
        }
        // An email constraint is either a complete address, or the host or domain of addresses.
        AlternativeName::Email(name) => Some((
            Form::Email,
            mailbox_key(&name).unwrap_or_else(|| hosts_prefix(name.trim_start_matches('@'))),
        )),
        AlternativeName::Uri(name) => Some((Form::Uri, hosts_prefix(&name))),
        AlternativeName::Directory(name) => Some((Form::Directory, name.comparable())),
        AlternativeName::Ip(_) | AlternativeName::Other => None,
    }
}

/// Returns the prefix that covers a domain and all its subdomains.
fn domain_prefix(domain: &str) -> Vec<u8> {
    let mut key = Vec::new();
    for label in domain.rsplit_terminator('.') {
        key.push(LABEL_START);
        key.extend(label.bytes().map(|byte| byte.to_ascii_lowercase()));
        key.push(LABEL_END);
    }
    key
}

/// Returns the prefix for a constraint such as `.example.com`, which covers the subdomains but not the domain
/// itself. Returns `None` if the constraint has no leading dot.
fn subdomains_prefix(constraint: &str) -> Option<Vec<u8>> {
    let domain = constraint.strip_prefix('.')?;
    Some([domain_prefix(domain), vec![LABEL_START]].concat())
}

/// Returns the prefix for a constraint on the host of a URI or an email address. Without a leading dot, such
/// a constraint covers exactly one host. An empty constraint covers all hosts.
fn hosts_prefix(constraint: &str) -> Vec<u8> {
    if constraint.is_empty() {
        return Vec::new();
    }
    subdomains_prefix(constraint).unwrap_or_else(|| host_key(constraint))
}

fn host_key(name: &str) -> Vec<u8> {
    [domain_prefix(name), vec![NAME_END]].concat()
}

/// Returns the sort key of an email address, whose local part is case-sensitive (RFC 5280 section 7.5).
fn mailbox_key(address: &str) -> Option<Vec<u8>> {
    let (local, domain) = address.rsplit_once('@').filter(|(local, _)| !local.is_empty())?;
    Some([&host_key(domain), local.as_bytes(), &[NAME_END]].concat())
}

/// Returns the host of a URI, if the host is a DNS name.
fn uri_host(uri: &str) -> Option<&str> {
    let (_scheme, rest) = uri.split_once(':')?;
    let authority = rest.strip_prefix("//")?.split(['/', '?', '#']).next()?;
    let host = authority.rsplit('@').next()?.split(':').next()?;

    if host.is_empty() || host.contains(['[', '%']) || host.parse::<IpAddr>().is_ok() {
        return None;
    }
    Some(host)
}

/// Returns the sort key of an IP address: its length, which separates IPv4 from IPv6, and then one byte for
/// each of its bits.
fn ip_key(address: &[u8]) -> Vec<u8> {
    [address.len() as u8].into_iter().chain(bits(address)).collect()
}

/// Returns the prefix for an IP constraint, which is an address followed by a mask. Returns `None` if the
/// length is invalid, or if the mask's ones aren't contiguous.
fn network_prefix(constraint: &[u8]) -> Option<Vec<u8>> {
    // The length is twice that of an IPv4 or an IPv6 address.
    if !matches!(constraint.len(), 8 | 32) {
        return None;
    }

    let (address, mask) = constraint.split_at(constraint.len() / 2);
    let prefix_len = bits(mask).take_while(|bit| *bit == 1).count();
    if bits(mask).skip(prefix_len).any(|bit| bit == 1) {
        return None;
    }

    let mut key = ip_key(address);
    key.truncate(1 + prefix_len); // The first byte is the address length.
    Some(key)
}

/// Returns each bit as 0 or 1, starting with the most significant bit.
fn bits(bytes: &[u8]) -> impl Iterator<Item = u8> {
    bytes.iter().flat_map(|byte| (0..8).rev().map(move |shift| byte >> shift & 1))
}

fn format_ip(address: &[u8]) -> String {
    let address = <[u8; 4]>::try_from(address)
        .map(IpAddr::from)
        .or_else(|_| <[u8; 16]>::try_from(address).map(IpAddr::from));
    address.map(|address| address.to_string()).unwrap_or_default()
}
