//! Quorum tokens and their approvals.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use strongroom_crypto::digest::digest;
use strongroom_daemon_home::files::PRIVATE;
use strongroom_model::{Blob, Handle, Hash, Role, Service, UserName};
use strongroom_wire::{Approval, Signature};

use super::challenges::SIGNATURE;
use super::encoding::{from_base64, to_base64, to_json, write_new};
use super::signing::SigningKey;
use super::subject::{self, PART, Subject};
use crate::args::Purpose;
use crate::error::{CliError, ErrorCode};
use crate::system::files::read_text;

const VERSION: &str = "2.0";

/// A token that a command passes to the cluster, with the signatures that its file has so far.
#[derive(Debug)]
pub(crate) struct QuorumToken {
    pub(crate) path: PathBuf,
    pub(crate) approval: Approval,
}

/// The file. Unknown members have no effect, and stay when it's signed.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct File {
    version: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    service: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    key_reference: Option<String>,
    approval_data: String,
    token: String,
    signatures: Vec<Signed>,
    #[serde(flatten)]
    unknown: Map<String, Value>,
}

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
    /// Returns the service and the key that the token is for, or `None` if its data is malformed.
    pub(crate) fn subject(&self) -> Option<(Service, Option<Handle>)> {
        let subject = Subject::of(self.approval.data.chunks(PART))?;
        match subject.purpose {
            Purpose::Service(service) => Some((service, subject.key)),
            Purpose::Registration => None,
        }
    }

    /// Returns the users who have signed.
    pub(crate) fn signers(&self) -> BTreeSet<&UserName> {
        self.approval.signatures.iter().map(|signature| &signature.user).collect()
    }
}

impl File {
    /// Adds a user's signature of `data`, in place of an earlier one.
    pub(super) fn sign(
        &mut self,
        data: &[u8],
        key: &SigningKey,
        user: &UserName,
        role: Role,
    ) -> Result<(), CliError> {
        let signature = key.sign(&digest(Hash::Sha256, &[data]))?;
        self.signatures.retain(|signed| !signed.username.eq_ignore_ascii_case(user.as_str()));
        // A key always gives the same signature, and no two users can register it.
        if let Some(other) = self.signatures.iter().find(|signed| signed.signature == signature) {
            let message = format!(
                "this key has already signed the token as {:?}: give the key of {user}. If that name is wrong, \
                 remove its entry from `signatures` in the file",
                other.username
            );
            return Err(CliError::new(ErrorCode::TokenFile, message));
        }
        let (username, role) = (user.to_string(), Some(role.to_string()));
        self.signatures.push(Signed { username, role, signature, unknown: Map::new() });
        Ok(())
    }

    /// Returns the names beside the signatures.
    pub(super) fn approvers(&self) -> Vec<&str> {
        self.signatures.iter().map(|signed| signed.username.as_str()).collect()
    }
}

/// Writes a token for its approvers. For the services of keys, the file names the service and the key.
pub(crate) fn write_token(
    path: &Path,
    data: &[u8],
    about: Option<(Service, Handle)>,
) -> Result<(), CliError> {
    let file = File {
        version: VERSION.into(),
        service: about.map(|(service, _)| service.to_string()),
        key_reference: about.map(|(_, key)| key.reference()),
        approval_data: to_base64(data),
        token: to_base64(&digest(Hash::Sha256, &[data])),
        signatures: Vec::new(),
        unknown: Map::new(),
    };
    write_new(path, PRIVATE, &to_json(&file)?)
}

/// Reads the files that the options for approvals name.
pub(crate) fn read_tokens<'a>(
    paths: impl IntoIterator<Item = &'a Option<PathBuf>>,
) -> Result<Vec<QuorumToken>, CliError> {
    let read = |path: &PathBuf| Ok(QuorumToken { path: path.clone(), approval: read_approval(path)? });
    paths.into_iter().flatten().map(read).collect()
}

/// Checks a file as far as possible without the cluster. The nodes check the signatures.
fn read_approval(path: &Path) -> Result<Approval, CliError> {
    let (file, data) = parse(path, &read_text(path)?)?;
    let signatures =
        file.signatures.iter().map(|signed| signature(path, signed)).collect::<Result<_, _>>()?;
    Ok(Approval { data, signatures })
}

/// Returns a file with its `approval_data`, if its members agree with each other.
pub(super) fn parse(path: &Path, text: &str) -> Result<(File, Blob), CliError> {
    let shown = path.display();
    let file: File = strongroom_text::from_json(text).map_err(|error| {
        CliError::new(
            ErrorCode::TokenFile,
            format!(
                "{shown} isn't a quorum token: {error}. It may be truncated or edited: generate a new \
                 token"
            ),
        )
    })?;
    if file.version != VERSION {
        return Err(CliError::new(
            ErrorCode::TokenFile,
            format!("{shown} has version {:?}, but this command reads version {VERSION:?}", file.version),
        ));
    }
    let data =
        from_base64(&file.approval_data).filter(|data| !data.is_empty() && data.len().is_multiple_of(PART));
    let data = data.ok_or_else(|| {
        CliError::new(
            ErrorCode::TokenFile,
            format!(
                "`approval_data` in {shown} isn't {PART} bytes for each node, in base64: generate a new \
                 token"
            ),
        )
    })?;
    if from_base64(&file.token).is_none_or(|token| *token != digest(Hash::Sha256, &[&data])[..]) {
        return Err(CliError::new(
            ErrorCode::TokenFile,
            format!(
                "`token` in {shown} isn't the SHA-256 of `approval_data`: the file was edited or mixed \
                 from two. Generate a new token"
            ),
        ));
    }
    check_subject(path, &file, &data)?;
    Ok((file, data))
}

fn signature(path: &Path, signed: &Signed) -> Result<Signature, CliError> {
    let shown = path.display();
    let bytes = from_base64(&signed.signature).filter(|bytes| bytes.len() == SIGNATURE).ok_or_else(|| {
        CliError::new(ErrorCode::TokenFile, format!(
            "InvalidQuorumSignature: the signature of {:?} in {shown} isn't an RSA-2048 signature in base64",
            signed.username
        ))
    })?;
    let role: Option<Role> = signed.role.as_deref().map(str::parse).transpose()?;
    Ok(Signature { user: signed.username.parse()?, role, signature: bytes })
}

/// Refuses a file whose readable members differ from `approval_data`, which the approvers sign.
fn check_subject(path: &Path, file: &File, data: &[u8]) -> Result<(), CliError> {
    let edited = |what: &str| {
        CliError::new(
            ErrorCode::TokenFile,
            format!("`{what}` in {} isn't what `approval_data` says: generate a new token", path.display()),
        )
    };
    if let Some(stated) = &file.service
        && subject::purpose(data).is_none_or(|purpose| purpose.to_string() != *stated)
    {
        return Err(edited("service"));
    }
    match &file.key_reference {
        Some(stated) if *stated != subject::key(data).reference() => Err(edited("key_reference")),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn drawn() -> Vec<u8> {
        let mut part = [0; PART];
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
            {"username": "Alice", "role": "crypto-user", "signature": to_base64(&[1; SIGNATURE])},
            {"username": "bob", "signature": to_base64(&[2; SIGNATURE])},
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
