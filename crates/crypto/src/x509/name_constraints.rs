//! The NameConstraints extension, which limits the names for which a CA may issue certificates (RFC 5280
//! section 4.2.1.10).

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

/// The names for which a CA may issue certificates. An empty set imposes no restriction. If `domains` is
/// empty, for example, all DNS names are permitted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PermittedNames {
    /// The permitted DNS names, each including its subdomains.
    pub domains: BTreeSet<String>,
    /// The permitted IP networks, each as an address and a prefix length in bits.
    pub networks: BTreeSet<(IpAddr, u8)>,
}

impl PermittedNames {
    /// Returns whether a certificate's NameConstraints extension permits exactly these names.
    pub fn matches(&self, certificate: &Certificate) -> bool {
        let Some(extensions) = certificate.parsed().tbs_certificate().extensions() else { return false };
        self.extension().is_ok_and(|expected| extensions.contains(&expected))
    }

    /// Encodes the names as a critical NameConstraints extension.
    pub(super) fn extension(&self) -> der::Result<Extension> {
        let mut permitted = Vec::new();
        for domain in &self.domains {
            permitted.push(subtree(GeneralName::DnsName(Ia5StringRef::new(domain)?.into())));
        }
        for (address, prefix_len) in &self.networks {
            let network = OctetString::new(encode_network(*address, *prefix_len))?;
            permitted.push(subtree(GeneralName::IpAddress(network)));
        }

        let constraints = NameConstraints { permitted_subtrees: Some(permitted), excluded_subtrees: None };
        let extn_value = OctetString::new(constraints.to_der()?)?;
        Ok(Extension { extn_id: NameConstraints::OID, critical: true, extn_value })
    }
}

/// Returns the subtree of all names under `base`. RFC 5280 requires `minimum` to be 0 and `maximum` to be
/// absent.
const fn subtree(base: GeneralName) -> GeneralSubtree {
    GeneralSubtree { base, minimum: 0, maximum: None }
}

/// Encodes an IP network as its address, followed by a netmask of the same length.
fn encode_network(address: IpAddr, prefix_len: u8) -> Vec<u8> {
    let mut bytes = match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    };

    // The mask has its highest `prefix_len` bits set. For a prefix of 128 bits, the shift overflows, and the
    // fallback sets all bits. IPv4 uses only the first 4 bytes of the mask.
    let mask = !u128::MAX.checked_shr(prefix_len.into()).unwrap_or(0);
    bytes.extend_from_slice(&mask.to_be_bytes()[..bytes.len()]);
    bytes
}
