//! The certificates through which clients of the AWS APIs trust the home directory's CA, but only for the
//! APIs' names.

use strongroom_crypto::x509::{Certificate, CertificateOrder, Issuer, PermittedNames, Usage};
use strongroom_model::Result;

use super::Authority;
use super::authority::{DAY, EARLIER, ORGANIZATION, ROOT_DAYS, new_ec_key};

/// The start of a certificate in PEM.
const BEGIN: &str = "-----BEGIN";

/// A root, and its certificate for the key and the name of the home directory's CA. Both have name
/// constraints.
///
/// The root's key is dropped after it has signed, so nothing else chains to it. A single constrained
/// certificate wouldn't do, because RFC 5280 lets a verifier ignore the extensions of a trust anchor.
#[derive(Debug)]
pub struct ApiChain {
    /// What clients trust.
    pub root: Certificate,
    /// What the server sends with its own certificate.
    pub intermediate: Certificate,
}

impl ApiChain {
    /// Creates a chain for an authority. `now` is in seconds since 1970.
    ///
    /// # Errors
    ///
    /// The errors of AWS-LC, and `FUNCTION_FAILED` for a name that isn't ASCII.
    pub fn new(authority: &Authority, names: &PermittedNames, now: u64) -> Result<Self> {
        let key = new_ec_key()?;
        let order = CertificateOrder {
            subject: &format!("CN=Strongroom root for the AWS APIs,OU={},{ORGANIZATION}", super::new_id()),
            public_key_info: &key.public_key_info()?,
            usage: Usage::ServerAuthority(names.clone()),
            // A client's clock may be wrong, as the server's certificate allows for.
            not_before: authority.certificate().not_before().min(now.saturating_sub(EARLIER)),
            not_after: now + ROOT_DAYS * DAY,
        };
        let root = Issuer { key: &key, certificate: None }.issue(&order)?;
        let intermediate = Issuer { key: &key, certificate: Some(&root) }.issue(&CertificateOrder {
            subject: &authority.certificate().subject(),
            public_key_info: &authority.certificate().public_key_info()?,
            ..order
        })?;
        Ok(Self { root, intermediate })
    }

    /// Reads the result of [`Self::to_pem`]. Returns `None` unless it's intact.
    pub fn from_pem(content: &[u8]) -> Option<Self> {
        let text = str::from_utf8(content).ok()?;
        let (intermediate, root) = text.split_at(text.rfind(BEGIN)?);
        let intermediate = Certificate::from_pem(intermediate).ok()?;
        let root = Certificate::from_pem(root).ok()?;
        intermediate.check_signature(&root).and_then(|()| root.check_signature(&root)).ok()?;
        Some(Self { root, intermediate })
    }

    /// Returns whether the chain certifies this authority for these names. A chain for all IP addresses stays
    /// in use when the server needs fewer, because clients already trust its root.
    pub fn is_for(&self, authority: &Authority, names: &PermittedNames) -> bool {
        if self.intermediate.public_key_info().ok() != authority.certificate().public_key_info().ok() {
            return false;
        }

        let any_address = PermittedNames { networks: Default::default(), ..names.clone() };
        names.are_those_of(&self.intermediate) || any_address.are_those_of(&self.intermediate)
    }

    /// Returns both certificates.
    pub fn to_pem(&self) -> String {
        self.intermediate.to_pem() + &self.root.to_pem()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::AuthorityKind;

    #[test]
    fn chain_for_all_addresses_also_serves_the_loopback() {
        let now = 1_800_000_000;
        let authority = Authority::make(AuthorityKind::Customer, now).unwrap();
        let all = PermittedNames { domains: ["localhost".to_owned()].into(), networks: Default::default() };
        let loopback = PermittedNames { networks: [([127, 0, 0, 0].into(), 8)].into(), ..all.clone() };

        assert!(ApiChain::new(&authority, &all, now).unwrap().is_for(&authority, &loopback));
        assert!(!ApiChain::new(&authority, &loopback, now).unwrap().is_for(&authority, &all));
    }
}
