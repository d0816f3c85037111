//! Selects what `key delete` and `key set-attribute` act on: one key, or with `--pair` a private key together
//! with its public key and its certificates.

use strongroom_crypto::x509::Certificate;
use strongroom_model::{AttributeType as A, Attributes, Blob, ObjectClass, ObjectInfo};

use super::duplicates::{describe_keys, foreign_owner};
use super::search::{find, find_one, find_visible, is_same_pair};
use super::{display_name, read_byte_attributes};
use crate::attributes::{Filter, class_name};
use crate::error::{CliError, ErrorCode};
use crate::session::Session;

/// The objects that a command changes or deletes.
pub(super) struct Selection {
    /// For a pair, the private key comes first. Its change is the most likely to be denied, and the pair
    /// then stays as it was.
    objects: Vec<ObjectInfo>,
    /// The objects' names for messages. They are read in advance, because a change can remove the labels.
    names: Vec<String>,
}

impl Selection {
    /// Selects the only key that matches a filter, or with `is_pair` the only key pair.
    ///
    /// `consequence` is a clause for the error message, such as "so none was deleted".
    pub(super) fn find(
        session: &Session,
        filter: &Filter,
        is_pair: bool,
        consequence: &str,
    ) -> Result<Self, CliError> {
        if !is_pair {
            let key = find_one(session, filter, consequence)?;
            let name = format!("the key {}", display_name(session, key.handle));
            return Ok(Self { objects: vec![key], names: vec![name] });
        }

        let objects = find_pair(session, filter, consequence)?;
        let names = objects.iter().map(|object| describe(session, object)).collect();
        Ok(Self { objects, names })
    }

    /// Returns the names that the objects had when they were selected.
    pub(super) fn names(&self) -> String {
        self.names.join(", ")
    }

    /// Calls `change` for each object, and returns its results. If `change` fails after the first object,
    /// the error lists the objects that have already been changed.
    pub(super) fn change_each<T>(
        &self,
        change: impl Fn(&ObjectInfo) -> Result<T, CliError>,
    ) -> Result<Vec<T>, CliError> {
        let mut results = Vec::new();
        for (index, object) in self.objects.iter().enumerate() {
            match change(object) {
                Ok(result) => results.push(result),
                Err(error) if index == 0 => return Err(error),
                Err(error) => {
                    let done = format!("the command succeeded for {}", self.names[..index].join(", "));
                    let failed = format!("it failed for {}", self.names[index]);
                    return Err(error.at_location(&failed).after_success(&done));
                }
            }
        }
        Ok(results)
    }
}

/// Returns the only private key that matches a filter, followed by its public key and its certificates.
///
/// Fails if the filter also matches a key outside that pair, because the user may have meant that key.
fn find_pair(session: &Session, filter: &Filter, consequence: &str) -> Result<Vec<ObjectInfo>, CliError> {
    let matches = find(session, filter)?;
    let Some(private_key) = matches.iter().find(|key| key.class == ObjectClass::PrivateKey) else {
        let message = format!("no private key matches the filter, {consequence}: run `strongroom key list`");
        return Err(CliError::new(ErrorCode::KeyFilter, message));
    };

    if let Some(owner) = foreign_owner(session, private_key)? {
        let message = format!("the key pair belongs to {owner}, {consequence}: log in as its owner");
        return Err(CliError::new(ErrorCode::Key, message));
    }

    let public_objects = find_public_objects(session, private_key)?;
    let copies = find_copies(session, private_key)?;
    if !public_objects.is_empty() && !copies.is_empty() {
        let message = format!(
            "the public key or certificate may belong to a copy of the private key with the same ID ({}), \
             {consequence}: omit --pair, and select each key with key-reference=...",
            describe_keys(session, &copies)
        );
        return Err(CliError::new(ErrorCode::KeyFilter, message));
    }

    let public_keys: Vec<_> = public_objects.iter().filter(|object| object.class.is_key()).cloned().collect();
    if public_keys.len() > 1 {
        let message = format!(
            "the private key has several public keys with its ID, {consequence}: omit --pair, and select each \
             key with key-reference=...: {}",
            describe_keys(session, &public_keys)
        );
        return Err(CliError::new(ErrorCode::KeyFilter, message));
    }

    let pair = [vec![private_key.clone()], public_objects].concat();
    if matches.iter().any(|key| pair.iter().all(|member| member.handle != key.handle)) {
        let message = format!(
            "the filter matches keys that don't belong to one pair, {consequence}: select the private key with \
             key-reference=...: {}",
            describe_keys(session, &matches)
        );
        return Err(CliError::new(ErrorCode::KeyFilter, message));
    }
    Ok(pair)
}

/// Finds the other private keys that have a private key's ID and public key.
fn find_copies(session: &Session, private_key: &ObjectInfo) -> Result<Vec<ObjectInfo>, CliError> {
    let [id] = read_byte_attributes(session, private_key, [A::ID])?;
    let template = Attributes::new().with(A::ID, &id[..]).with(A::CLASS, ObjectClass::PrivateKey.to_ck());

    let mut copies = Vec::new();
    for key in find_visible(session, &Filter { reference: None, template })? {
        if key.handle != private_key.handle && is_same_pair(session, private_key, &key)? {
            copies.push(key);
        }
    }
    Ok(copies)
}

/// Finds the public keys and certificates that have a private key's ID and public key, and don't belong to
/// another user.
///
/// The ID alone isn't enough, because unrelated keys can have the same ID or none. The public key alone
/// isn't enough either, because one key can be imported twice, for different applications.
fn find_public_objects(session: &Session, private_key: &ObjectInfo) -> Result<Vec<ObjectInfo>, CliError> {
    let [id, public_half] = read_byte_attributes(session, private_key, [A::ID, A::PUBLIC_HALF])?;
    let template = Attributes::new().with(A::ID, &id[..]);

    let public_keys = template.clone().with(A::CLASS, ObjectClass::PublicKey.to_ck());
    let mut candidates = find_visible(session, &Filter { reference: None, template: public_keys })?;
    candidates.extend(session.find_objects(&template.with(A::CLASS, ObjectClass::Certificate.to_ck()))?);

    let mut objects = Vec::new();
    for candidate in candidates {
        if !public_half.is_empty()
            && public_key_info(session, &candidate)? == public_half
            && foreign_owner(session, &candidate)?.is_none()
        {
            objects.push(candidate);
        }
    }
    Ok(objects)
}

/// Returns the SubjectPublicKeyInfo of a public key or a certificate. It's empty for a malformed certificate.
fn public_key_info(session: &Session, object: &ObjectInfo) -> Result<Blob, CliError> {
    if object.class != ObjectClass::Certificate {
        let [public_half] = read_byte_attributes(session, object, [A::PUBLIC_HALF])?;
        return Ok(public_half);
    }

    let [der] = read_byte_attributes(session, object, [A::VALUE])?;
    let info = Certificate::from_der(&der).ok().and_then(|certificate| certificate.public_key_info().ok());
    Ok(info.unwrap_or_default().into())
}

/// Names an object for a message, as in `the public key "web" (0x0000000000000001)`.
fn describe(session: &Session, object: &ObjectInfo) -> String {
    format!("the {} {}", class_name(object.class).replace('-', " "), display_name(session, object.handle))
}
