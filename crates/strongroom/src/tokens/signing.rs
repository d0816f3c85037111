//! Signs token files of all kinds with a private key.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use pem_rfc7468::LineEnding;
use serde_json::Value;
use strongroom_crypto::digest::digest;
use strongroom_crypto::{ApproverKey, Input, Key, generate_pair, parse_pkcs8, to_pkcs8};
use strongroom_daemon_home::Home;
use strongroom_model::{AttributeType, Attributes, Blob, Hash, Mechanism, MechanismType, Role, UserName, ck};
use strongroom_seed::KeyFile;
use strongroom_wire::SignedChallenge;

use super::encoding::{to_base64, to_json};
use super::subject::{PART, Subject};
use super::{approval, challenges};
use crate::args::Purpose;
use crate::config::secrets::ApprovalKey;
use crate::error::{CliError, ErrorCode};
use crate::system::files::{read_key_file, read_text};

/// The private key of an approver or of a second factor.
pub(crate) struct SigningKey(Key);

impl SigningKey {
    /// Reads a key, and refuses one that can't be registered.
    pub(crate) fn read(path: &Path) -> Result<Self, CliError> {
        Self::of(&read_key_file(path)?)
    }

    /// Parses a key from `secrets.json`.
    pub(crate) fn from_saved(home: &Home, key: &ApprovalKey) -> Result<Self, CliError> {
        Self::of(&KeyFile::parse(&home.secrets(), key.0.as_bytes())?)
    }

    /// Generates a key, in the form for `secrets.json`.
    pub(crate) fn generate() -> Result<ApprovalKey, CliError> {
        let size = Attributes::new().with(AttributeType::MODULUS_BITS, u64::from(ApproverKey::BITS));
        let pair = generate_pair(&Mechanism::plain(MechanismType::RSA_PKCS_KEY_PAIR_GEN), &size)?;
        let pem = pem_rfc7468::encode_string("PRIVATE KEY", LineEnding::LF, &to_pkcs8(&pair.key)?);
        Ok(ApprovalKey(pem.expect("the label is valid, and the key is short")))
    }

    /// Returns the public key, as SubjectPublicKeyInfo in DER.
    pub(crate) fn public_key(&self) -> Result<Blob, CliError> {
        Ok(Blob::from(self.0.public_key_info()?))
    }

    /// Signs a node's challenge.
    pub(crate) fn sign_challenge(&self, data: Blob) -> Result<SignedChallenge, CliError> {
        Ok(SignedChallenge { signature: self.signature(&digest(Hash::Sha256, &[&data]))?, data })
    }

    /// Returns the signature for a SHA-256 digest, in base64.
    pub(super) fn sign(&self, digest: &[u8]) -> Result<String, CliError> {
        Ok(to_base64(&self.signature(digest)?))
    }

    fn signature(&self, digest: &[u8]) -> Result<Blob, CliError> {
        let mechanism = Mechanism::plain(MechanismType(ck::CKM_SHA256_RSA_PKCS));
        Ok(strongroom_crypto::sign(&self.0, &mechanism, Input::Digest(digest))?)
    }

    fn of(file: &KeyFile) -> Result<Self, CliError> {
        let key = parse_pkcs8(&file.private_key()?).and_then(|(_, _, key)| {
            ApproverKey::from_spki(&key.public_key_info()?)?;
            Ok(Self(key))
        });
        Ok(key.map_err(|error| file.unusable(&error))?)
    }
}

/// A token file of any kind.
pub(crate) struct TokenFile {
    content: Content,
    subject: Option<Subject>,
}

enum Content {
    /// A quorum token, with its `approval_data` and the role of its approvers.
    Approval(approval::File, Blob, Role),
    Challenges(challenges::File),
}

impl TokenFile {
    /// Reads a file. Refuses one whose data belong in another kind of file, because its signatures would
    /// allow something else than the signer expects.
    pub(crate) fn read(path: &Path) -> Result<Self, CliError> {
        let text = read_text(path)?;
        let edited = || {
            let message =
                format!("{} was edited, or isn't from a cluster: generate a new token", path.display());
            CliError::new(ErrorCode::TokenFile, message)
        };
        if serde_json::from_str::<Value>(&text).is_ok_and(|file| file.get("tokens").is_some()) {
            let file = challenges::parse(path, &text)?;
            let subject = file.subject().filter(|subject| subject.purpose == Purpose::Registration);
            if subject.is_none() && !file.has_only_digests() {
                return Err(edited());
            }
            return Ok(Self { content: Content::Challenges(file), subject });
        }
        let (file, data) = approval::parse(path, &text)?;
        let subject = Subject::of(data.chunks(PART)).ok_or_else(edited)?;
        let Purpose::Service(service) = subject.purpose else { return Err(edited()) };
        Ok(Self { content: Content::Approval(file, data, service.approvers()), subject: Some(subject) })
    }

    /// Signs a file. It's locked and changed in place, so that approvers who share it lose no signature, and
    /// it keeps its owner and mode.
    pub(crate) fn sign(path: &Path, key: &SigningKey, approver: Option<&UserName>) -> Result<Self, CliError> {
        let shown = path.display();
        if path.metadata().is_ok_and(|metadata| !metadata.is_file()) {
            let message =
                format!("{shown} isn't a regular file: give a token file that can take the signatures");
            return Err(CliError::new(ErrorCode::File, message));
        }
        let failed =
            |error: io::Error| CliError::new(ErrorCode::File, format!("{shown} can't be signed: {error}"));
        let mut locked = File::options().write(true).open(path).map_err(failed)?;
        strongroom_os::files::lock(&locked).map_err(failed)?;
        let mut token = Self::read(path)?;
        let signed = match (&mut token.content, approver) {
            (Content::Approval(file, data, role), Some(approver)) => {
                file.sign(data, key, approver, *role)?;
                to_json(file)?
            }
            (Content::Challenges(file), None) => {
                file.sign(key)?;
                to_json(file)?
            }
            (Content::Approval(..), None) => {
                let message =
                    format!("{shown} is a quorum token: to approve it, add --approver with your user name");
                return Err(CliError::new(ErrorCode::Usage, message));
            }
            (Content::Challenges(_), Some(_)) => {
                let message = format!(
                    "{shown} isn't a quorum token: it registers a key or logs a user in. If your own command \
                     wrote it, leave --approver out"
                );
                return Err(CliError::new(ErrorCode::Usage, message));
            }
        };
        locked.write_all(&signed).map_err(failed)?;
        locked.set_len(signed.len() as u64).and_then(|()| locked.sync_all()).map_err(failed)?;
        Ok(token)
    }

    /// Returns who requests what. The file for a second factor doesn't say that.
    pub(crate) const fn subject(&self) -> Option<&Subject> {
        self.subject.as_ref()
    }

    /// Returns the names beside the signatures of a quorum token. Only a cluster can verify them.
    pub(crate) fn approvers(&self) -> Vec<&str> {
        match &self.content {
            Content::Approval(file, ..) => file.approvers(),
            Content::Challenges(_) => Vec::new(),
        }
    }
}
