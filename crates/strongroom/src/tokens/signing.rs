//! Signs quorum tokens and challenge files with a user's private key.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use pem_rfc7468::LineEnding;
use serde_json::Value;
use strongroom_crypto::digest::digest;
use strongroom_crypto::{ApproverKey, Input, Key, generate_pair, parse_pkcs8, to_pkcs8};
use strongroom_daemon_home::{ApprovalKey, Home};
use strongroom_model::{AttributeType, Attributes, Blob, Hash, Mechanism, MechanismType, Role, UserName, ck};
use strongroom_seed::KeyFile;
use strongroom_wire::SignedChallenge;

use super::encoding::{to_base64, to_json};
use super::subject::{PART_LEN, Subject};
use super::{approval, challenges, token_file_error};
use crate::args::Purpose;
use crate::error::{CliError, ErrorCode};
use crate::system::files::{read_key_file, read_text};

/// The RSA private key with which a user approves requests, or proves a second factor.
pub(crate) struct SigningKey(Key);

impl SigningKey {
    /// Reads a key from a file. Rejects a key whose type or size a cluster wouldn't register.
    pub(crate) fn read(path: &Path) -> Result<Self, CliError> {
        Self::from_key_file(&read_key_file(path)?)
    }

    /// Parses an approval key that is saved in `secrets.json`.
    pub(crate) fn from_saved(home: &Home, key: &ApprovalKey) -> Result<Self, CliError> {
        Self::from_key_file(&KeyFile::parse(&home.secrets(), key.0.as_bytes())?)
    }

    /// Generates an approval key, in the PEM encoding that `secrets.json` stores.
    pub(crate) fn generate() -> Result<ApprovalKey, CliError> {
        let size = Attributes::new().with(AttributeType::MODULUS_BITS, u64::from(ApproverKey::BITS));
        let pair = generate_pair(&Mechanism::plain(MechanismType::RSA_PKCS_KEY_PAIR_GEN), &size)?;
        let pem = pem_rfc7468::encode_string("PRIVATE KEY", LineEnding::LF, &to_pkcs8(&pair.key)?);
        Ok(ApprovalKey(pem.expect("the label is valid, and the key is short")))
    }

    /// Returns the public key as a DER-encoded SubjectPublicKeyInfo.
    pub(crate) fn public_key(&self) -> Result<Blob, CliError> {
        Ok(Blob::from(self.0.public_key_info()?))
    }

    /// Signs a challenge from a node.
    pub(crate) fn sign_challenge(&self, challenge: Blob) -> Result<SignedChallenge, CliError> {
        let signature = self.sign_digest(&digest(Hash::Sha256, &[&challenge]))?;
        Ok(SignedChallenge { data: challenge, signature })
    }

    /// Signs a SHA-256 digest, and returns the signature in base64.
    pub(super) fn sign_to_base64(&self, digest: &[u8]) -> Result<String, CliError> {
        Ok(to_base64(&self.sign_digest(digest)?))
    }

    fn sign_digest(&self, digest: &[u8]) -> Result<Blob, CliError> {
        let mechanism = Mechanism::plain(MechanismType(ck::CKM_SHA256_RSA_PKCS));
        Ok(strongroom_crypto::sign(&self.0, &mechanism, Input::Digest(digest))?)
    }

    fn from_key_file(file: &KeyFile) -> Result<Self, CliError> {
        let key = parse_pkcs8(&file.private_key()?).and_then(|(_, _, key)| {
            // This conversion only checks that a cluster would register a key of this type and size.
            ApproverKey::from_spki(&key.public_key_info()?)?;
            Ok(Self(key))
        });
        Ok(key.map_err(|error| file.unusable(&error))?)
    }
}

/// A quorum token or a challenge file, as the signer sees it.
pub(crate) struct TokenFile {
    content: Content,
    /// What a signature would authorize, or `None` for a second factor's file.
    subject: Option<Subject>,
}

enum Content {
    /// `approval_data` is decoded from `file`, and `approver_role` is the role that may approve the token.
    QuorumToken {
        file: approval::File,
        approval_data: Blob,
        approver_role: Role,
    },
    Challenges(challenges::File),
}

impl TokenFile {
    /// Reads a token file of either kind.
    ///
    /// A quorum token that contains registration challenges is rejected, and so is the reverse. Signing such
    /// a file would authorize something that the signer doesn't expect.
    pub(crate) fn read(path: &Path) -> Result<Self, CliError> {
        let text = read_text(path)?;

        let is_challenge_file =
            serde_json::from_str::<Value>(&text).is_ok_and(|file| file.get("tokens").is_some());
        if is_challenge_file {
            let file = challenges::parse(path, &text)?;
            let subject = file.subject().filter(|subject| subject.purpose == Purpose::Registration);
            if subject.is_none() && !file.has_only_digests() {
                return Err(edited_file_error(path));
            }
            return Ok(Self { content: Content::Challenges(file), subject });
        }

        let (file, approval_data) = approval::parse(path, &text)?;
        let subject =
            Subject::from_parts(approval_data.chunks(PART_LEN)).ok_or_else(|| edited_file_error(path))?;
        let Purpose::Service(service) = subject.purpose else { return Err(edited_file_error(path)) };
        let content = Content::QuorumToken { file, approval_data, approver_role: service.approvers() };
        Ok(Self { content, subject: Some(subject) })
    }

    /// Adds signatures to a token file, and returns the signed file.
    ///
    /// `approver` is the signing user. It's required for a quorum token, and must be `None` for a challenge
    /// file.
    ///
    /// The file is locked, so that no signature is lost when approvers sign a shared file at the same time.
    /// It's rewritten in place, so that it keeps its owner and mode.
    pub(crate) fn sign(path: &Path, key: &SigningKey, approver: Option<&UserName>) -> Result<Self, CliError> {
        if path.metadata().is_ok_and(|metadata| !metadata.is_file()) {
            let message = format!(
                "{} isn't a regular file: pass a token file that the signatures can be added to",
                path.display()
            );
            return Err(CliError::new(ErrorCode::File, message));
        }

        let io_error = |error: io::Error| {
            CliError::new(ErrorCode::File, format!("{} can't be signed: {error}", path.display()))
        };
        let mut locked = File::options().write(true).open(path).map_err(io_error)?;
        strongroom_os::files::lock(&locked).map_err(io_error)?;

        // The file is read under the lock, so that it includes the signatures of concurrent approvers.
        let mut token = Self::read(path)?;
        let signed = token.content.sign(path, key, approver)?;

        locked.write_all(&signed).map_err(io_error)?;
        locked.set_len(signed.len() as u64).and_then(|()| locked.sync_all()).map_err(io_error)?;
        Ok(token)
    }

    /// Returns who requests which operation, or `None` for a second factor's file, which has only digests.
    pub(crate) const fn subject(&self) -> Option<&Subject> {
        self.subject.as_ref()
    }

    /// Returns the users who have signed a quorum token, according to the file. Only a cluster can verify
    /// their signatures.
    pub(crate) fn approvers(&self) -> Vec<&str> {
        match &self.content {
            Content::QuorumToken { file, .. } => file.approvers(),
            Content::Challenges(_) => Vec::new(),
        }
    }
}

impl Content {
    /// Adds the signatures, and returns the new content of the file at `path`. A quorum token requires
    /// `approver`, and a challenge file forbids it.
    fn sign(
        &mut self,
        path: &Path,
        key: &SigningKey,
        approver: Option<&UserName>,
    ) -> Result<Vec<u8>, CliError> {
        let file_name = path.display();
        match self {
            Self::QuorumToken { file, approval_data, approver_role } => {
                let Some(approver) = approver else {
                    let message = format!(
                        "{file_name} is a quorum token: to approve it, add --approver with your user name"
                    );
                    return Err(CliError::new(ErrorCode::Usage, message));
                };

                file.sign(approval_data, key, approver, *approver_role)?;
                to_json(file)
            }
            Self::Challenges(file) => {
                if approver.is_some() {
                    let message = format!(
                        "{file_name} isn't a quorum token: it registers a key or logs a user in. If your \
                         own command wrote it, omit --approver"
                    );
                    return Err(CliError::new(ErrorCode::Usage, message));
                }

                file.sign(key)?;
                to_json(file)
            }
        }
    }
}

fn edited_file_error(path: &Path) -> CliError {
    token_file_error(format!("{} was edited, or isn't from a cluster: generate a new token", path.display()))
}
