//! Encryption for a recipient in a Nitro enclave: answers then have the secret for the enclave's public key
//! only.
//!
//! The attestation document says which key that is (AWS Nitro Enclaves User Guide, "Cryptographic
//! attestation": <https://docs.aws.amazon.com/enclaves/latest/user/verify-root.html>). The answer is a CMS
//! EnvelopedData (RFC 5652 section 6.1) with RSAES-OAEP and AES-256-CBC. Strongroom doesn't check who signed
//! the document, because enclaves in tests have no hardware that signs.

use ciborium::Value as Cbor;
use rsa::pkcs8::DecodePublicKey;
use rsa::{Oaep, PublicKey};
use serde::Deserialize;
use serde_json::Value;
use sha2::Sha256;
use strongroom_aws::Exception;
use strongroom_model::{Blob, MechanismType, Params, hex, without_leading_zeros};

use crate::errors;
use crate::values::{Bytes, base64};

/// `Recipient` in a request.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Recipient {
    // `KeyEncryptionAlgorithm` has one possible value, and needn't be there.
    attestation_document: Option<Bytes>,
}

/// Adds a secret to an answer as `member`, or encrypted if the request names a recipient. Like AWS's, answers
/// for recipients don't name the key material.
pub(crate) fn add_secret(
    answer: &mut Value,
    member: &str,
    secret: &Blob,
    recipient: Option<&Recipient>,
) -> Result<(), Exception> {
    let Some(recipient) = recipient else {
        answer[member] = base64(secret);
        return Ok(());
    };
    answer["CiphertextForRecipient"] = recipient.encrypt(secret)?;
    if let Some(members) = answer.as_object_mut() {
        members.remove("KeyMaterialId");
    }
    Ok(())
}

/// The length of an AES key and of a block, in bytes.
const KEY: usize = 32;
const BLOCK: usize = 16;

impl Recipient {
    /// Encrypts a secret for the enclave.
    fn encrypt(&self, secret: &Blob) -> Result<Value, Exception> {
        let document = self
            .attestation_document
            .as_ref()
            .ok_or_else(|| errors::validation("Recipient must have an AttestationDocument."))?;
        let public = public_key(&document.0).ok_or_else(|| {
            errors::validation(
                "AttestationDocument must be a COSE_Sign1 of an enclave, with an RSA key as public_key.",
            )
        })?;
        let key = strongroom_crypto::random::blob(KEY);
        let iv: [u8; BLOCK] = strongroom_crypto::random::bytes();
        let encrypted_key =
            public.encrypt(&mut rand::rng(), Oaep::<Sha256>::new(), &key).map_err(|error| {
                errors::validation(format!("The enclave's public key can't encrypt: {error}."))
            })?;
        let mechanism = MechanismType::AES_CBC_PAD.spec().ok_or_else(failed)?;
        let params = Params::Iv(Blob::from(iv));
        let content =
            strongroom_crypto::aes::encrypt(&key, mechanism, &params, secret).map_err(|_| failed())?;
        Ok(base64(&enveloped(&encrypted_key, &iv, &content)))
    }
}

fn failed() -> Exception {
    errors::internal("The secret can't be encrypted for the recipient.")
}

/// Returns the public key in an attestation document.
fn public_key(document: &[u8]) -> Option<PublicKey> {
    PublicKey::from_public_key_der(member(&content(document)?, "public_key")?.as_bytes()?).ok()
}

/// Returns a register of an attestation document, in hexadecimal digits. `name` is what follows
/// `kms:RecipientAttestation:` in the condition key, in lower case.
pub(crate) fn measurement(document: &[u8], name: &str) -> Option<String> {
    let (registers, number) = match (name.strip_prefix("pcr"), name.strip_prefix("nitrotpmpcr")) {
        (Some(number), _) => ("pcrs", number),
        (_, Some(number)) => ("nitrotpm_pcrs", number),
        _ => ("pcrs", (name == "imagesha384").then_some("0")?),
    };
    let number = Cbor::from(number.parse::<u8>().ok()?);
    let content = content(document)?;
    let registers = member(&content, registers)?.as_map()?;
    let (_, value) = registers.iter().find(|(register, _)| *register == number)?;
    Some(hex(value.as_bytes()?))
}

/// Returns the signed content of an attestation document.
fn content(document: &[u8]) -> Option<Cbor> {
    let read = |bytes: &[u8]| ciborium::de::from_reader_with_recursion_limit::<Cbor, _>(bytes, 16).ok();
    let signed = match read(document)? {
        Cbor::Tag(_, signed) => *signed,
        signed => signed,
    };
    // Protected and unprotected headers, payload, signature.
    read(signed.as_array()?.get(2)?.as_bytes()?)
}

fn member<'a>(content: &'a Cbor, name: &str) -> Option<&'a Cbor> {
    content.as_map()?.iter().find(|(key, _)| key.as_text() == Some(name)).map(|(_, value)| value)
}

const SEQUENCE: u8 = 0x30;
const SET: u8 = 0x31;
const OCTETS: u8 = 0x04;
const INTEGER: u8 = 0x02;
/// id-envelopedData, id-data, id-RSAES-OAEP, id-sha256, id-mgf1 and aes256-CBC, in DER.
const ENVELOPED_DATA: &[u8] = &[6, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 7, 3];
const DATA: &[u8] = &[6, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 7, 1];
const RSAES_OAEP: &[u8] = &[6, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 7];
const MGF1: &[u8] = &[6, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 8];
const SHA256: &[u8] = &[6, 9, 0x60, 0x86, 0x48, 1, 0x65, 3, 4, 2, 1];
const AES256_CBC: &[u8] = &[6, 9, 0x60, 0x86, 0x48, 1, 0x65, 3, 4, 1, 0x2a];

/// Returns a ContentInfo with EnvelopedData.
fn enveloped(encrypted_key: &[u8], iv: &[u8], content: &[u8]) -> Vec<u8> {
    let sha256 = item(SEQUENCE, &[SHA256]);
    let mgf = item(SEQUENCE, &[MGF1, &sha256]);
    let oaep = item(SEQUENCE, &[&item(0xa0, &[&sha256]), &item(0xa1, &[&mgf])]);
    let recipient = item(
        SEQUENCE,
        &[
            &item(INTEGER, &[&[2]]),
            // The enclave has one key, so its identifier is empty.
            &item(0x80, &[]),
            &item(SEQUENCE, &[RSAES_OAEP, &oaep]),
            &item(OCTETS, &[encrypted_key]),
        ],
    );
    let algorithm = item(SEQUENCE, &[AES256_CBC, &item(OCTETS, &[iv])]);
    let content = item(SEQUENCE, &[DATA, &algorithm, &item(0x80, &[content])]);
    let data = item(SEQUENCE, &[&item(INTEGER, &[&[2]]), &item(SET, &[&recipient]), &content]);
    item(SEQUENCE, &[ENVELOPED_DATA, &item(0xa0, &[&data])])
}

fn item(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let len = content.len().to_be_bytes();
    let digits = without_leading_zeros(&len);
    let mut item = vec![tag];
    match content.len() {
        short @ 0..0x80 => item.push(u8::try_from(short).unwrap_or_default()),
        _ => {
            item.push(0x80 | u8::try_from(digits.len()).unwrap_or_default());
            item.extend_from_slice(digits);
        }
    }
    item.extend(content);
    item
}
