//! The names for which a CA may issue certificates (RFC 5280 section 4.2.1.10).

use std::collections::BTreeSet;
use std::net::IpAddr;

use x509_cert::der::asn1::{Ia5StringRef, OctetString};
use x509_cert::der::oid::AssociatedOid;
use x509_cert::der::{self, Encode};
use x509_cert::ext::Extension;
use x509_cert::ext::pkix::NameConstraints;
use x509_cert::ext::pkix::constraints::name::GeneralSubtree;
use x509_cert::ext::pkix::name::GeneralName;

use super::Certificate;

/// The permitted subtrees of a CA. Without a name or without a network, all of that kind are permitted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PermittedNames {
    /// DNS names. Each includes its subdomains.
    pub domains: BTreeSet<String>,
    /// Networks, each with the length of its prefix in bits.
    pub networks: BTreeSet<(IpAddr, u8)>,
}

impl PermittedNames {
    /// Returns whether a certificate has exactly these constraints.
    pub fn are_those_of(&self, certificate: &Certificate) -> bool {
        let extensions = certificate.parsed().tbs_certificate().extensions();
        self.extension().is_ok_and(|own| extensions.is_some_and(|all| all.contains(&own)))
    }

    pub(super) fn extension(&self) -> der::Result<Extension> {
        let domains =
            self.domains.iter().map(|name| Ok(GeneralName::DnsName(Ia5StringRef::new(name)?.into())));
        let networks = self
            .networks
            .iter()
            .map(|(address, bits)| OctetString::new(with_mask(*address, *bits)).map(GeneralName::IpAddress));
        let subtree = |base: der::Result<_>| Ok(GeneralSubtree { base: base?, minimum: 0, maximum: None });
        let permitted = domains.chain(networks).map(subtree).collect::<der::Result<_>>()?;
        let constraints = NameConstraints { permitted_subtrees: Some(permitted), excluded_subtrees: None };
        let extn_value = OctetString::new(constraints.to_der()?)?;
        Ok(Extension { extn_id: NameConstraints::OID, critical: true, extn_value })
    }
}

fn with_mask(address: IpAddr, bits: u8) -> Vec<u8> {
    let mut bytes = match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    };
    let mask = !u128::MAX.checked_shr(bits.into()).unwrap_or(0);
    bytes.extend_from_slice(&mask.to_be_bytes()[..bytes.len()]);
    bytes
}
