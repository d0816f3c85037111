//! Issues the certificate of an HTTPS server, which names hosts and IP addresses.

use std::error::Error;
use std::net::IpAddr;
use std::ops::RangeInclusive;

use strongroom_cluster::Authority;
use strongroom_crypto::x509::{CertificateOrder, Issuer, Usage, ecdsa_der};
use strongroom_crypto::{Input, Key, from_pkcs8, generate_pair, sign, to_pkcs8};
use strongroom_model::{AttributeType, Attributes, Blob, Mechanism, MechanismType, ObjectClass};
use x509_cert::der::asn1::{BitString, Ia5String};
use x509_cert::der::{self, Any, Decode, Encode, Tagged};
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::{Extension, ToExtension};
use x509_cert::name::Name;

const SUBJECT: &str = "CN=Strongroom AWS APIs,O=Strongroom EMULATOR";
/// The OID of secp256r1, as in `CKA_EC_PARAMS`.
const P256: [u8; 10] = [0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07];

/// Returns a certificate in DER, and its new key as PKCS#8. `validity` is in seconds since 1970.
pub(super) fn certify_server(
    authority: &Authority,
    names: Vec<String>,
    validity: RangeInclusive<u64>,
) -> Result<(Vec<u8>, Blob), Box<dyn Error>> {
    // The stored form has the certificate's length, the certificate, and the key.
    let stored = authority.to_bytes()?;
    let (key_type, attributes) =
        from_pkcs8(&stored[size_of::<u32>() + authority.certificate().der().len()..])?;
    let signer = Key::from_attributes(ObjectClass::PrivateKey, key_type, &attributes)?;
    let template = Attributes::new().with(AttributeType::EC_PARAMS, &P256[..]);
    let key = generate_pair(&Mechanism::plain(MechanismType::EC_KEY_PAIR_GEN), &template)?.key;
    let nameless =
        Issuer { key: &signer, certificate: Some(authority.certificate()) }.issue(&CertificateOrder {
            subject: SUBJECT,
            public_key_info: &key.public_key_info()?,
            usage: Usage::Server(Vec::new()),
            not_before: *validity.start(),
            not_after: *validity.end(),
        })?;
    Ok((with_names(nameless.der(), &names, &signer)?, to_pkcs8(&key)?))
}

/// Adds alternative names to a certificate, and signs it again. [`Usage::Server`] takes no IP addresses.
fn with_names(certificate: &[u8], names: &[String], signer: &Key) -> Result<Vec<u8>, Box<dyn Error>> {
    let names = names.iter().map(|name| match name.parse::<IpAddr>() {
        Ok(address) => Ok(GeneralName::from(address)),
        Err(_) => Ia5String::new(name).map(GeneralName::DnsName),
    });
    let names = SubjectAltName(names.collect::<der::Result<_>>()?);
    // RFC 5280 section 4.1: the content, which ends with the extensions; the algorithm; the signature.
    let mut parts = Vec::<Any>::from_der(certificate)?;
    let mut content = Vec::<Any>::from_der(&parts[0].to_der()?)?;
    let last = content.last_mut().expect("a certificate has content");
    let mut extensions = Vec::<Extension>::from_der(last.value())?;
    extensions.push(names.to_extension(&SUBJECT.parse::<Name>()?, &[])?);
    *last = Any::new(last.tag(), extensions.to_der()?)?;
    let content = content.to_der()?;
    let signature = sign(signer, &Mechanism::plain(MechanismType::ECDSA_SHA256), Input::Message(&content))?;
    let signature = ecdsa_der(&signature).expect("a new signature has valid numbers");
    parts[0] = Any::from_der(&content)?;
    parts[2] = Any::encode_from(&BitString::from_bytes(&signature)?)?;
    Ok(parts.to_der()?)
}
