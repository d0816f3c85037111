//! `strongroom key generate-file`, which writes a public key or a reference to a private key as a PEM file.
//!
//! A *reference* contains no secret. It looks like a key file to a program, and tells an OpenSSL engine or
//! provider which key in the cluster to use.

use std::fmt::Write;
use std::path::Path;

use pem_rfc7468::LineEnding;
use serde_json::json;
use strongroom_crypto::Key;
use strongroom_daemon_home::files::PUBLIC;
use strongroom_model::{AttributeType as A, Attributes, ObjectClass, ObjectInfo, Role, Value};
use strongroom_reference_pem::der::element;
use strongroom_reference_pem::{Encoded, encode, with_public_key};

use super::{find, find_half, read_byte_attributes};
use crate::args::{Encoding, OneKey};
use crate::attributes::{Filter, class_name, percent_encoded};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, paragraph};
use crate::session::{Session, SessionManager};
use crate::tokens::write_new;

/// The PEM label of a SubjectPublicKeyInfo.
const PUBLIC_KEY_LABEL: &str = "PUBLIC KEY";
/// The PEM label and the version string in the key files of pkcs11-provider, an OpenSSL provider for PKCS#11.
const URI_LABEL: &str = "PKCS#11 PROVIDER URI";
const URI_VERSION: &str = "PKCS#11 Provider URI v1.0";

const DER_UTF8_STRING: u8 = 0x0c;
const DER_VISIBLE_STRING: u8 = 0x1a;
const DER_SEQUENCE: u8 = 0x30;

const EXPORTED_MESSAGE: &str = "Successfully exported key in PEM format";
const GENERATED_MESSAGE: &str = "Successfully generated PEM reference";
const URI_FALLBACK_MESSAGE: &str = "Successfully generated PEM reference, as pkcs11-uri-pem, because \
                                    CloudHSM has no format for this type of key";
const UNSUPPORTED_TYPE_MESSAGE: &str = "no file was written, because the cloudhsm provider supports only \
                                        RSA, EC, Ed25519 and ML-DSA keys: use --encoding pkcs11-uri-pem \
                                        with pkcs11-provider";

/// Writes the key that matches the filter to a new file at `path`.
pub(super) fn run(
    sessions: &SessionManager,
    OneKey { access, filter }: &OneKey,
    encoding: Encoding,
    path: &Path,
) -> Result<Output, CliError> {
    let filter = Filter::parse(filter)?;
    let session = sessions.login(access, Role::CryptoUser)?;
    let class = if encoding == Encoding::Pem { ObjectClass::PublicKey } else { ObjectClass::PrivateKey };
    let key = find_half(&session, &filter, class, "so no file was written")?;

    let (Encoded { label, der }, message) = encode_key(&session, &key, encoding)?;
    let pem = pem_rfc7468::encode_string(label, LineEnding::LF, &der).map_err(|error| {
        CliError::new(ErrorCode::Internal, format!("the key can't be written as PEM: {error}"))
    })?;
    write_new(path, PUBLIC, pem.as_bytes())?;

    let content = match label {
        PUBLIC_KEY_LABEL => "the public key",
        URI_LABEL => "the PKCS#11 URI of the private key",
        _ => "a reference to the private key",
    };
    let text = paragraph(format!("Wrote {content} to {}.", path.display()));
    Ok(text.with_json(json!({"message": format!("{message}: {}", path.display())})))
}

/// Returns the PEM label and the DER content of the file, and the success message for the JSON output.
fn encode_key(
    session: &Session,
    key: &ObjectInfo,
    encoding: Encoding,
) -> Result<(Encoded, &'static str), CliError> {
    match encoding {
        Encoding::Pem => {
            let der = public_key_info(session, key)?;
            Ok((Encoded { label: PUBLIC_KEY_LABEL, der }, EXPORTED_MESSAGE))
        }
        Encoding::ReferencePem => {
            check_private(key, "reference-pem")?;
            let [public_half] = read_byte_attributes(session, key, [A::PUBLIC_HALF])?;
            match encode(&public_half, key.handle.0) {
                Some(reference) => Ok((reference, GENERATED_MESSAGE)),
                None => Ok((encode_uri(&pkcs11_uri(session, key)?), URI_FALLBACK_MESSAGE)),
            }
        }
        Encoding::ProviderReferencePem => {
            check_private(key, "provider-reference-pem")?;
            let [public_half] = read_byte_attributes(session, key, [A::PUBLIC_HALF])?;
            match with_public_key::encode(&public_half, key.handle.0) {
                Some(reference) => Ok((reference, GENERATED_MESSAGE)),
                None => Err(CliError::new(ErrorCode::Key, UNSUPPORTED_TYPE_MESSAGE)),
            }
        }
        Encoding::Pkcs11UriPem => {
            check_private(key, "pkcs11-uri-pem")?;
            Ok((encode_uri(&pkcs11_uri(session, key)?), GENERATED_MESSAGE))
        }
    }
}

/// Returns a public key as a SubjectPublicKeyInfo in DER. Fails if `key` is of another class.
fn public_key_info(session: &Session, key: &ObjectInfo) -> Result<Vec<u8>, CliError> {
    if key.class != ObjectClass::PublicKey {
        let message = format!(
            "the key is a {}, but --encoding pem needs a public key: add attr.class=public-key to the filter",
            class_name(key.class)
        );
        return Err(CliError::new(ErrorCode::Key, message));
    }

    // With the `cloudhsm` profile, keys have no `CKA_PUBLIC_KEY_INFO`. If it's missing, the value is built
    // from other attributes.
    let [info] = read_byte_attributes(session, key, [A::PUBLIC_KEY_INFO])?;
    if info.is_empty() {
        return build_public_key_info(session, key);
    }
    Ok(info.to_vec())
}

/// Builds a SubjectPublicKeyInfo from the individual attributes of an RSA or elliptic-curve public key.
fn build_public_key_info(session: &Session, key: &ObjectInfo) -> Result<Vec<u8>, CliError> {
    let types = [A::MODULUS, A::PUBLIC_EXPONENT, A::EC_PARAMS, A::EC_POINT];
    let mut attributes = Attributes::new();
    for (attribute, value) in types.into_iter().zip(read_byte_attributes(session, key, types)?) {
        if !value.is_empty() {
            attributes.set(attribute, Value::Bytes(value));
        }
    }

    let key_type = key.key_type.ok_or_else(|| CliError::new(ErrorCode::Key, "the key has no type"))?;
    let public_key = Key::from_attributes(ObjectClass::PublicKey, key_type, &attributes);
    public_key.and_then(|key| key.public_key_info()).map_err(|error| {
        let message = format!("the public key can't be read from the key's attributes: {error}");
        CliError::new(ErrorCode::Key, message)
    })
}

/// Fails unless `key` is a private key. `encoding` is the value of `--encoding`, for the error message.
fn check_private(key: &ObjectInfo, encoding: &str) -> Result<(), CliError> {
    if key.class == ObjectClass::PrivateKey {
        return Ok(());
    }

    let message = format!(
        "the key is a {}, but --encoding {encoding} needs a private key: add attr.class=private-key to the \
         filter",
        class_name(key.class)
    );
    Err(CliError::new(ErrorCode::Key, message))
}

/// Returns the PKCS#11 URI (RFC 7512) of a private key. Fails unless the key's ID and label identify it
/// uniquely.
fn pkcs11_uri(session: &Session, key: &ObjectInfo) -> Result<String, CliError> {
    let [id, label] = read_byte_attributes(session, key, [A::ID, A::LABEL])?;
    let template = Attributes::new()
        .with(A::CLASS, ObjectClass::PrivateKey.to_ck())
        .with(A::ID, Value::Bytes(id.clone()))
        .with(A::LABEL, Value::Bytes(label.clone()));

    let match_count = find(session, &Filter { reference: None, template })?.len();
    if match_count > 1 || (id.is_empty() && label.is_empty()) {
        let message = format!(
            "the key has no unique label and ID ({match_count} private keys have the same): set one with \
             `strongroom key set-attribute`"
        );
        return Err(CliError::new(ErrorCode::Key, message));
    }

    let (token_label, token_serial) = session.token_label_and_serial()?;
    let mut uri = format!(
        "pkcs11:token={};serial={}",
        percent_encoded(token_label.as_bytes()),
        percent_encoded(token_serial.as_bytes())
    );
    for (name, value) in [("id", &id), ("object", &label)] {
        if !value.is_empty() {
            let _ = write!(uri, ";{name}={}", percent_encoded(value));
        }
    }
    Ok(uri + ";type=private")
}

/// Encodes a URI in the format of pkcs11-provider: `SEQUENCE { version VisibleString, uri UTF8String }`.
fn encode_uri(uri: &str) -> Encoded {
    let version = element(DER_VISIBLE_STRING, URI_VERSION.as_bytes());
    let uri = element(DER_UTF8_STRING, uri.as_bytes());
    Encoded { label: URI_LABEL, der: element(DER_SEQUENCE, &[version, uri].concat()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_uri_characters_are_percent_encoded() {
        assert_eq!(percent_encoded("a-b_c;d=é".as_bytes()), "a-b_c%3Bd%3D%C3%A9");
    }
}
