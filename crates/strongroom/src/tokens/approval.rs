//! Reads, writes and signs quorum token files.
//!
//! A quorum token is what approvers sign to allow one user to perform one operation. Its `approval_data`
//! identifies that operation, and has a part of [`PART_LEN`] bytes from each node. [`File`] defines the JSON.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use strongroom_crypto::digest::digest;
use strongroom_daemon_home::files::PRIVATE;
use strongroom_model::{Blob, Handle, Hash, Role, Service, UserName};
use strongroom_wire::{Approval, Signature};

use super::encoding::{decode_signature, from_base64, to_base64, to_json, write_new};
use super::signing::SigningKey;
use super::subject::{self, PART_LEN, Subject};
use super::{FILE_VERSION, check_version, token_file_error};
use crate::args::Purpose;
use crate::error::CliError;
use crate::system::files::read_text;

/// A quorum token that a command passes to the cluster, with the signatures that its file has so far.
#[derive(Debug)]
pub(crate) struct QuorumToken {
    pub(crate) path: PathBuf,
    pub(crate) approval: Approval,
}

/// The JSON file of a quorum token. Unknown members are ignored, but preserved when the file is signed.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct File {
    version: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    service: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    key_reference: Option<String>,
    /// The bytes that the nodes generated, in base64.
    approval_data: String,
    /// The SHA-256 digest of `approval_data` in base64, which is what approvers sign.
    token: String,
    signatures: Vec<Signed>,
    #[serde(flatten)]
    unknown: Map<String, Value>,
}

/// One approver's entry in the `signatures` of a [`File`].
#[derive(Debug, Serialize, Deserialize)]
struct Signed {
    username: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    role: Option<String>,
    signature: String,
    #[serde(flatten)]
    unknown: Map<String, Value>,
}

impl QuorumToken {
    /// Returns the service and the key that the token is for, or `None` if its data is malformed or isn't
    /// that of a quorum token. A service is a group of operations that share a quorum, such as `user`.
    pub(crate) fn subject(&self) -> Option<(Service, Option<Handle>)> {
        let subject = Subject::from_parts(self.approval.data.chunks(PART_LEN))?;
        match subject.purpose {
            Purpose::Service(service) => Some((service, subject.key)),
            Purpose::Registration => None,
        }
    }

    /// Returns the users who have signed the token.
    pub(crate) fn signers(&self) -> BTreeSet<&UserName> {
        self.approval.signatures.iter().map(|signature| &signature.user).collect()
    }
}

impl File {
    /// Adds a user's signature of `data`, replacing any earlier signature by the same user.
    pub(super) fn sign(
        &mut self,
        data: &[u8],
        key: &SigningKey,
        user: &UserName,
        role: Role,
    ) -> Result<(), CliError> {
        let signature = key.sign_to_base64(&digest(Hash::Sha256, &[data]))?;
        self.signatures.retain(|entry| !entry.username.eq_ignore_ascii_case(user.as_str()));

        // A key may sign under only one name, because two users can't register the same key. Signatures are
        // deterministic, so an identical signature reveals that this key has already signed.
        if let Some(duplicate) = self.signatures.iter().find(|entry| entry.signature == signature) {
            return Err(token_file_error(format!(
                "this key has already signed the token as {:?}: use the key of {user}. If that name is \
                 wrong, remove its entry from `signatures` in the file",
                duplicate.username
            )));
        }

        self.signatures.push(Signed {
            username: user.to_string(),
            role: Some(role.to_string()),
            signature,
            unknown: Map::new(),
        });
        Ok(())
    }

    /// Returns the user names in the `signatures` member.
    pub(super) fn approvers(&self) -> Vec<&str> {
        self.signatures.iter().map(|entry| entry.username.as_str()).collect()
    }
}

/// Writes a new, unsigned quorum token. If the token is for an operation on a key, `protected_key` has the
/// service and the key, and the file shows both in readable form.
pub(crate) fn write_token(
    path: &Path,
    data: &[u8],
    protected_key: Option<(Service, Handle)>,
) -> Result<(), CliError> {
    let file = File {
        version: FILE_VERSION.into(),
        service: protected_key.map(|(service, _)| service.to_string()),
        key_reference: protected_key.map(|(_, key)| key.reference()),
        approval_data: to_base64(data),
        token: to_base64(&digest(Hash::Sha256, &[data])),
        signatures: Vec::new(),
        unknown: Map::new(),
    };
    write_new(path, PRIVATE, &to_json(&file)?)
}

/// Reads the quorum tokens that options such as `--approval` name. Options that weren't given are skipped.
pub(crate) fn read_tokens<'a>(
    paths: impl IntoIterator<Item = &'a Option<PathBuf>>,
) -> Result<Vec<QuorumToken>, CliError> {
    let mut tokens = Vec::new();
    for path in paths.into_iter().flatten() {
        tokens.push(QuorumToken { path: path.clone(), approval: read_approval(path)? });
    }
    Ok(tokens)
}

/// Reads a quorum token, and validates it as far as possible without the cluster. The nodes verify the
/// signatures.
fn read_approval(path: &Path) -> Result<Approval, CliError> {
    let (file, data) = parse(path, &read_text(path)?)?;
    let signatures =
        file.signatures.iter().map(|entry| parse_signature(path, entry)).collect::<Result<_, _>>()?;
    Ok(Approval { data, signatures })
}

/// Parses a quorum token, and checks that its members are consistent. Also returns the decoded
/// `approval_data`.
pub(super) fn parse(path: &Path, text: &str) -> Result<(File, Blob), CliError> {
    let file_name = path.display();
    let file: File = strongroom_text::from_json(text).map_err(|error| {
        token_file_error(format!(
            "{file_name} isn't a quorum token: {error}. It may be truncated or edited: generate a new token"
        ))
    })?;
    check_version(path, &file.version)?;

    let data = from_base64(&file.approval_data);
    let Some(data) = data.filter(|data| !data.is_empty() && data.len().is_multiple_of(PART_LEN)) else {
        return Err(token_file_error(format!(
            "`approval_data` in {file_name} isn't {PART_LEN} bytes for each node, in base64: generate a new token"
        )));
    };

    if from_base64(&file.token).is_none_or(|token| *token != digest(Hash::Sha256, &[&data])[..]) {
        return Err(token_file_error(format!(
            "`token` in {file_name} isn't the SHA-256 of `approval_data`: the file was edited, or combines \
             two tokens. Generate a new token"
        )));
    }

    check_subject(path, &file, &data)?;
    Ok((file, data))
}

fn parse_signature(path: &Path, entry: &Signed) -> Result<Signature, CliError> {
    let Some(signature) = decode_signature(&entry.signature) else {
        return Err(token_file_error(format!(
            "InvalidQuorumSignature: the signature of {:?} in {} isn't an RSA-2048 signature in base64",
            entry.username,
            path.display()
        )));
    };

    let role: Option<Role> = entry.role.as_deref().map(str::parse).transpose()?;
    Ok(Signature { user: entry.username.parse()?, role, signature })
}

/// Rejects a file whose `service` or `key_reference` contradicts `approval_data`. Approvers read those two
/// members, but their signatures cover only `approval_data`.
fn check_subject(path: &Path, file: &File, data: &[u8]) -> Result<(), CliError> {
    if let Some(service) = &file.service
        && subject::purpose(data).is_none_or(|purpose| purpose.to_string() != *service)
    {
        return Err(edited_member_error(path, "service"));
    }

    if let Some(key_reference) = &file.key_reference
        && *key_reference != subject::key(data).reference()
    {
        return Err(edited_member_error(path, "key_reference"));
    }
    Ok(())
}

fn edited_member_error(path: &Path, member: &str) -> CliError {
    token_file_error(format!(
        "`{member}` in {} doesn't match `approval_data`: generate a new token",
        path.display()
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::tokens::SIGNATURE_LEN;

    fn drawn() -> Vec<u8> {
        let mut part = [0; PART_LEN];
        part[1] = 1;
        part[3] = 7;
        part[15] = 42;
        part.repeat(2)
    }

    /// Writes and signs a file, changes it with `edit`, and reads it.
    fn after(edit: impl FnOnce(&mut Value)) -> Result<Approval, String> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("token.json");
        write_token(&path, &drawn(), Some((Service::KeyUsage, Handle(42)))).unwrap();
        let mut file: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
        file["signatures"] = json!([
            {"username": "Alice", "role": "crypto-user", "signature": to_base64(&[1; SIGNATURE_LEN])},
            {"username": "bob", "signature": to_base64(&[2; SIGNATURE_LEN])},
        ]);
        edit(&mut file);
        std::fs::write(&path, file.to_string()).unwrap();
        read_approval(&path).map_err(|error| error.to_string())
    }

    #[test]
    fn a_signed_token_is_read_as_it_was_written() {
        let approval = after(|file| file["note"] = "of somebody".into()).unwrap();
        assert_eq!(approval.data.as_slice(), drawn());
        let signers: Vec<_> =
            approval.signatures.iter().map(|signature| (signature.user.as_str(), signature.role)).collect();
        assert_eq!(signers, [("alice", Some(Role::CryptoUser)), ("bob", None)]);
        after(|file| {
            file["service"].take();
            file["key_reference"].take();
        })
        .unwrap();
    }

    #[test]
    fn no_part_of_a_file_is_taken_for_the_whole() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("token.json");
        write_token(&path, &drawn(), None).unwrap();
        let whole = std::fs::read(&path).unwrap();
        for len in 0..whole.len() - 2 {
            std::fs::write(&path, &whole[..len]).unwrap();
            assert!(read_approval(&path).unwrap_err().to_string().contains("truncated"), "{len}");
        }
    }

    #[test]
    fn malformed_token_is_refused_with_reason() {
        let said = |edit: fn(&mut Value)| after(edit).unwrap_err();
        assert!(
            said(|file| file["signatures"][0]["signature"] = "AQID".into())
                .starts_with("InvalidQuorumSignature")
        );
        assert!(said(|file| file["signatures"][0] = json!("AQID")).contains("isn't a quorum token"));
        assert!(said(|file| file["signatures"][0]["role"] = "king".into()).contains("king"));
        assert!(said(|file| file["version"] = "3".into()).contains("version"));
        assert!(said(|file| file["token"] = to_base64(&[0; 32]).into()).contains("SHA-256"));
        assert!(said(|file| file["approval_data"] = to_base64(&[0; 81]).into()).contains("80 bytes"));
        assert!(said(|file| file["service"] = "user".into()).contains("`service`"));
        assert!(said(|file| file["key_reference"] = "0x000000000000002b".into()).contains("`key_reference`"));
        assert!(
            said(|file| {
                let text = file.to_string();
                *file = json!(text[..text.len() / 2]);
            })
            .contains("truncated")
        );
    }
}
