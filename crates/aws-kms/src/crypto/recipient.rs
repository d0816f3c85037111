//! Encrypts the secret in a response for a Nitro enclave, if the request names the enclave as its recipient.
//!
//! The enclave's public key is in its attestation document (AWS Nitro Enclaves User Guide, "Cryptographic
//! attestation": <https://docs.aws.amazon.com/enclaves/latest/user/verify-root.html>). The encrypted secret
//! is a CMS EnvelopedData (RFC 5652 section 6.1) with RSAES-OAEP and AES-256-CBC. Strongroom doesn't verify
//! the document's signature, because enclaves in tests have no hardware that could sign it.
//!
//! The document also has the platform configuration registers (PCRs) that identify the enclave's software.
//! Key policies can test them with the condition keys `kms:RecipientAttestation:…`, through [`attested_pcr`].

use ciborium::Value as Cbor;
use der::Tag;
use rsa::pkcs8::DecodePublicKey;
use rsa::{Oaep, PublicKey};
use serde::Deserialize;
use serde_json::Value;
use sha2::Sha256;
use strongroom_aws::Exception;
use strongroom_crypto::{aes, random};
use strongroom_model::{Blob, MechanismType, Params, hex};

use super::asn1::{ID_DATA, element, explicit, implicit_octets, octet_string, sequence};
use crate::errors;
use crate::values::{Bytes, base64};

const AES_KEY_LEN: usize = 32;
const AES_BLOCK_LEN: usize = 16;
/// The maximum nesting depth of the CBOR in an attestation document.
const MAX_CBOR_DEPTH: usize = 16;

// The object identifiers in the EnvelopedData, in DER.
/// id-envelopedData, 1.2.840.113549.1.7.3.
const ID_ENVELOPED_DATA: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x03";
/// id-RSAES-OAEP, 1.2.840.113549.1.1.7.
const ID_RSAES_OAEP: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x07";
/// id-mgf1, 1.2.840.113549.1.1.8.
const ID_MGF1: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x08";
/// id-sha256, 2.16.840.1.101.3.4.2.1.
const ID_SHA256: &[u8] = b"\x06\x09\x60\x86\x48\x01\x65\x03\x04\x02\x01";
/// id-aes256-CBC, 2.16.840.1.101.3.4.1.42.
const ID_AES256_CBC: &[u8] = b"\x06\x09\x60\x86\x48\x01\x65\x03\x04\x01\x2a";

/// The version of the EnvelopedData and of its recipient: `INTEGER 2`, in DER.
const VERSION_2: &[u8] = &[2, 1, 2];

/// The `Recipient` member of a request. Its `KeyEncryptionAlgorithm` isn't read, because that member is
/// optional and has only one valid value.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Recipient {
    attestation_document: Option<Bytes>,
}

/// Adds a secret to a response: in plaintext as `member`, or as `CiphertextForRecipient` if there is a
/// recipient. As on AWS, a response for a recipient has no `KeyMaterialId`.
pub(super) fn add_secret(
    response: &mut Value,
    member: &str,
    secret: &Blob,
    recipient: Option<&Recipient>,
) -> Result<(), Exception> {
    let Some(recipient) = recipient else {
        response[member] = base64(secret);
        return Ok(());
    };

    response["CiphertextForRecipient"] = base64(&recipient.encrypt(secret)?);
    if let Some(members) = response.as_object_mut() {
        members.remove("KeyMaterialId");
    }
    Ok(())
}

impl Recipient {
    /// Encrypts a secret for the enclave, and returns the CMS structure in DER.
    fn encrypt(&self, secret: &Blob) -> Result<Vec<u8>, Exception> {
        let public_key = self.public_key()?;
        let content_key = random::blob(AES_KEY_LEN);
        let iv: [u8; AES_BLOCK_LEN] = random::bytes();

        let encrypted_key =
            public_key.encrypt(&mut rand::rng(), Oaep::<Sha256>::new(), &content_key).map_err(|error| {
                errors::validation(format!("The enclave's public key can't encrypt: {error}."))
            })?;

        let mechanism = MechanismType::AES_CBC_PAD.spec().ok_or_else(encryption_failed)?;
        let params = Params::Iv(Blob::from(iv));
        let encrypted_content =
            aes::encrypt(&content_key, mechanism, &params, secret).map_err(|_| encryption_failed())?;

        Ok(enveloped_data(&encrypted_key, &iv, &encrypted_content))
    }

    fn public_key(&self) -> Result<PublicKey, Exception> {
        let Some(Bytes(document)) = &self.attestation_document else {
            return Err(errors::validation("Recipient must have an AttestationDocument."));
        };

        attested_public_key(document).ok_or_else(|| {
            errors::validation(
                "AttestationDocument must be a COSE_Sign1 of an enclave, with an RSA key as public_key.",
            )
        })
    }
}

fn encryption_failed() -> Exception {
    errors::internal("The secret can't be encrypted for the recipient.")
}

fn attested_public_key(document: &[u8]) -> Option<PublicKey> {
    let payload = attestation_payload(document)?;
    let der = map_entry(&payload, "public_key")?.as_bytes()?;
    PublicKey::from_public_key_der(der).ok()
}

/// Returns the value of a PCR in an attestation document, in hexadecimal. `name` is the part of a condition
/// key after `kms:RecipientAttestation:`, in lower case, such as `pcr8`.
pub(crate) fn attested_pcr(document: &[u8], name: &str) -> Option<String> {
    let (bank, index) = if name == "imagesha384" {
        // PCR 0 holds the digest of the enclave image.
        ("pcrs", "0")
    } else if let Some(index) = name.strip_prefix("pcr") {
        ("pcrs", index)
    } else {
        ("nitrotpm_pcrs", name.strip_prefix("nitrotpmpcr")?)
    };
    let index = Cbor::from(index.parse::<u8>().ok()?);

    let payload = attestation_payload(document)?;
    let registers = map_entry(&payload, bank)?.as_map()?;
    let (_, value) = registers.iter().find(|(register, _)| *register == index)?;
    Some(hex(value.as_bytes()?))
}

/// Returns the payload of an attestation document, which is a COSE_Sign1 structure with or without its tag.
fn attestation_payload(document: &[u8]) -> Option<Cbor> {
    let cose_sign1 = match parse_cbor(document)? {
        Cbor::Tag(_, untagged) => *untagged,
        untagged => untagged,
    };

    // COSE_Sign1 is the array `[protected headers, unprotected headers, payload, signature]`.
    parse_cbor(cose_sign1.as_array()?.get(2)?.as_bytes()?)
}

fn parse_cbor(bytes: &[u8]) -> Option<Cbor> {
    ciborium::de::from_reader_with_recursion_limit(bytes, MAX_CBOR_DEPTH).ok()
}

fn map_entry<'a>(map: &'a Cbor, name: &str) -> Option<&'a Cbor> {
    map.as_map()?.iter().find(|(key, _)| key.as_text() == Some(name)).map(|(_, value)| value)
}

/// Encodes a CMS ContentInfo that holds an EnvelopedData with one recipient.
fn enveloped_data(encrypted_key: &[u8], iv: &[u8], encrypted_content: &[u8]) -> Vec<u8> {
    let sha256 = sequence(&[ID_SHA256]);
    let mgf1 = sequence(&[ID_MGF1, &sha256]);
    let oaep_params = sequence(&[&explicit(0, &sha256), &explicit(1, &mgf1)]);
    let key_algorithm = sequence(&[ID_RSAES_OAEP, &oaep_params]);

    // The enclave has only one key, so the subject key identifier is empty.
    let key_identifier = implicit_octets(0, &[]);
    let recipient_info =
        sequence(&[VERSION_2, &key_identifier, &key_algorithm, &octet_string(encrypted_key)]);

    let content_algorithm = sequence(&[ID_AES256_CBC, &octet_string(iv)]);
    let encrypted_content_info =
        sequence(&[ID_DATA, &content_algorithm, &implicit_octets(0, &[encrypted_content])]);

    let enveloped = sequence(&[VERSION_2, &element(Tag::Set, &[&recipient_info]), &encrypted_content_info]);
    sequence(&[ID_ENVELOPED_DATA, &explicit(0, &enveloped)])
}
