//! A name-constrained certificate chain for the emulated AWS APIs. The chain lets API clients trust the
//! daemon's own CA, but only for the APIs' host names and addresses.

use strongroom_crypto::x509::{Certificate, CertificateTemplate, Issuer, PermittedNames, Usage};
use strongroom_model::Result;

use super::Authority;
use super::authority::{BACKDATE_SECONDS, ORGANIZATION, ROOT_VALIDITY_SECONDS, new_ec_key};

/// The start of a block in PEM.
const PEM_BEGIN: &str = "-----BEGIN";

/// A root certificate and an intermediate certificate, both with name constraints. The intermediate has the
/// same key and subject as the daemon's own CA, so the certificates from that CA chain to the root.
///
/// The root's key is discarded after it has signed the intermediate, so nothing else can chain to the root. A
/// single constrained certificate wouldn't be enough, because RFC 5280 lets a verifier ignore a trust
/// anchor's extensions.
#[derive(Debug)]
pub struct ApiChain {
    /// The trust anchor for clients.
    pub root: Certificate,
    /// The certificate that the server sends together with its own.
    pub intermediate: Certificate,
}

impl ApiChain {
    /// Creates a chain that certifies `authority` for the permitted `names`. `now` is in seconds since 1970.
    ///
    /// # Errors
    ///
    /// `CKR_FUNCTION_FAILED` for a name that isn't ASCII, or any error of AWS-LC.
    pub fn new(authority: &Authority, names: &PermittedNames, now: u64) -> Result<Self> {
        let key = new_ec_key()?;
        let template = CertificateTemplate {
            subject: &format!("CN=Strongroom root for the AWS APIs,OU={},{ORGANIZATION}", super::random_id()),
            public_key_info: &key.public_key_info()?,
            usage: Usage::ServerAuthority(names.clone()),
            // Start no later than the CA's own certificate, and backdate like the server's certificate.
            // Otherwise a client whose clock is behind would reject the chain.
            not_before: authority.certificate().not_before().min(now.saturating_sub(BACKDATE_SECONDS)),
            not_after: now + ROOT_VALIDITY_SECONDS,
        };
        let root = Issuer { key: &key, certificate: None }.issue(&template)?;

        let intermediate = Issuer { key: &key, certificate: Some(&root) }.issue(&CertificateTemplate {
            subject: &authority.certificate().subject(),
            public_key_info: &authority.certificate().public_key_info()?,
            ..template
        })?;
        Ok(Self { root, intermediate })
    }

    /// Parses the result of [`Self::to_pem`]. Returns `None` if the text is malformed, or a signature is
    /// invalid.
    pub fn from_pem(content: &[u8]) -> Option<Self> {
        let text = str::from_utf8(content).ok()?;
        let (intermediate, root) = text.split_at(text.rfind(PEM_BEGIN)?);
        let intermediate = Certificate::from_pem(intermediate).ok()?;
        let root = Certificate::from_pem(root).ok()?;

        intermediate.check_signature(&root).ok()?;
        root.check_signature(&root).ok()?;
        Some(Self { root, intermediate })
    }

    /// Returns whether the chain certifies `authority` for `names`. A chain that permits all IP addresses
    /// also qualifies if `names` permits only some, because replacing the chain would force clients to trust
    /// a new root.
    pub fn is_for(&self, authority: &Authority, names: &PermittedNames) -> bool {
        if self.intermediate.public_key_info().ok() != authority.certificate().public_key_info().ok() {
            return false;
        }

        // An empty set of networks places no constraint on IP addresses.
        let any_address = PermittedNames { networks: Default::default(), ..names.clone() };
        names.matches(&self.intermediate) || any_address.matches(&self.intermediate)
    }

    /// Returns the intermediate and the root certificate as PEM, in that order.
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
        let authority = Authority::generate(AuthorityKind::Customer, now).unwrap();
        let all = PermittedNames { domains: ["localhost".to_owned()].into(), networks: Default::default() };
        let loopback = PermittedNames { networks: [([127, 0, 0, 0].into(), 8)].into(), ..all.clone() };

        assert!(ApiChain::new(&authority, &all, now).unwrap().is_for(&authority, &loopback));
        assert!(!ApiChain::new(&authority, &loopback, now).unwrap().is_for(&authority, &all));
    }
}
