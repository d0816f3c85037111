//! Reads, writes and signs challenge files. A user signs one challenge from each node to register an approval
//! key, or to log in with a second factor.
//!
//! The format is cloudhsm-cli's, which calls the entry for each challenge a "token".

use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use strongroom_crypto::digest::digest;
use strongroom_daemon_home::files::PRIVATE;
use strongroom_model::{Blob, Hash};
use strongroom_wire::SignedChallenge;

use super::encoding::{decode_signature, from_base64, to_base64, to_json, write_new};
use super::signing::SigningKey;
use super::subject::Subject;
use super::{FILE_VERSION, check_version, no_signatures_error, token_file_error};
use crate::error::CliError;
use crate::system::files::read_text;

/// The length of a SHA-256 digest in bytes.
const DIGEST_LEN: usize = 32;

/// The two formats of a challenge file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChallengeFormat {
    /// The format for registering an approval key, which has the challenges and their digests.
    Registration,
    /// The format for a second factor, which has only the digests of the challenges.
    SecondFactor,
}

/// The JSON file with the challenges. Unknown members are ignored, but preserved when the file is signed.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct File {
    version: String,
    tokens: Vec<Token>,
    #[serde(flatten)]
    unknown: Map<String, Value>,
}

/// The entry for one node's challenge. All values are in base64.
#[derive(Debug, Serialize, Deserialize)]
struct Token {
    /// The challenge, which only [`ChallengeFormat::Registration`] includes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    approval_data: Option<String>,
    /// The SHA-256 digest of the challenge.
    unsigned: String,
    /// The signature of the digest, or the empty string until the file is signed.
    signed: String,
    #[serde(flatten)]
    unknown: Map<String, Value>,
}

impl File {
    /// Returns whether the file has digests without their challenges, as in
    /// [`ChallengeFormat::SecondFactor`].
    pub(super) fn has_only_digests(&self) -> bool {
        !self.tokens.is_empty() && self.tokens.iter().all(Token::has_only_digest)
    }

    /// Returns what the challenges would authorize, or `None` if a challenge is missing or has been edited.
    pub(super) fn subject(&self) -> Option<Subject> {
        let challenges: Vec<Blob> =
            self.tokens.iter().map(Token::embedded_challenge).collect::<Option<_>>()?;
        Subject::from_parts(challenges.iter().map(|challenge| &challenge[..]))
    }

    /// Signs the digest of every challenge.
    pub(super) fn sign(&mut self, key: &SigningKey) -> Result<(), CliError> {
        for token in &mut self.tokens {
            token.signed = key.sign_to_base64(&from_base64(&token.unsigned).unwrap_or_default())?;
        }
        Ok(())
    }
}

impl Token {
    fn new(challenge: &[u8], format: ChallengeFormat) -> Self {
        let approval_data = match format {
            ChallengeFormat::Registration => Some(to_base64(challenge)),
            ChallengeFormat::SecondFactor => None,
        };
        let unsigned = to_base64(&challenge_digest(challenge));
        Self { approval_data, unsigned, signed: String::new(), unknown: Map::new() }
    }

    fn has_only_digest(&self) -> bool {
        self.approval_data.is_none()
            && from_base64(&self.unsigned).is_some_and(|digest| digest.len() == DIGEST_LEN)
    }

    /// Returns the challenge in `approval_data`, provided that `unsigned` is its digest.
    fn embedded_challenge(&self) -> Option<Blob> {
        let challenge = from_base64(self.approval_data.as_deref()?)?;
        let stated_digest = from_base64(&self.unsigned)?;
        if challenge_digest(&challenge) != *stated_digest {
            return None;
        }
        Some(challenge)
    }

    /// Returns the challenge whose digest is `unsigned`, from those that the nodes have issued.
    fn find_challenge(&self, issued: &[Blob]) -> Option<Blob> {
        issued.iter().find(|challenge| to_base64(&challenge_digest(challenge)) == self.unsigned).cloned()
    }
}

/// Writes a new, unsigned challenge file.
pub(crate) fn write_challenges(
    path: &Path,
    challenges: &[Blob],
    format: ChallengeFormat,
) -> Result<(), CliError> {
    let tokens = challenges.iter().map(|challenge| Token::new(challenge, format)).collect();
    let mut file = File { version: FILE_VERSION.into(), tokens, unknown: Map::new() };

    // cloudhsm-cli's registration files have an empty `signatures` member, so this file gets one too.
    if format == ChallengeFormat::Registration {
        file.unknown.insert("signatures".to_owned(), Value::Array(Vec::new()));
    }
    write_new(path, PRIVATE, &to_json(&file)?)
}

/// Reads a signed challenge file. Every entry must be signed, but the entries can be in any order.
///
/// For a file that contains only digests, `issued` must have the challenges that the file was written from.
/// With `None`, the challenges are taken from the file.
pub(crate) fn read_signed_challenges(
    path: &Path,
    issued: Option<&[Blob]>,
) -> Result<Vec<SignedChallenge>, CliError> {
    let file_name = path.display();
    let file = parse(path, &read_text(path)?)?;
    if file.tokens.iter().all(|token| token.signed.is_empty()) {
        return Err(no_signatures_error());
    }

    let count = file.tokens.len();
    let mut signed: Vec<SignedChallenge> = Vec::with_capacity(count);
    for (number, token) in (1..).zip(&file.tokens) {
        let data = match issued {
            Some(issued) => token.find_challenge(issued).ok_or_else(|| foreign_token_error(path, number))?,
            None => token.embedded_challenge().ok_or_else(|| edited_token_error(path, number))?,
        };

        if token.signed.is_empty() {
            return Err(token_file_error(format!(
                "token {number} of {count} in {file_name} isn't signed: sign all of them, one for each node"
            )));
        }
        let Some(signature) = decode_signature(&token.signed) else {
            return Err(token_file_error(format!(
                "InvalidQuorumSignature: `signed` of token {number} in {file_name} isn't an RSA-2048 signature in \
                 base64"
            )));
        };

        if signed.iter().any(|earlier| earlier.data == data) {
            return Err(token_file_error(format!("{file_name} contains token {number} twice")));
        }
        signed.push(SignedChallenge { data, signature });
    }

    if let Some(issued) = issued
        && issued.len() != count
    {
        return Err(token_file_error(format!(
            "{file_name} has {count} tokens, but {} were written: it may be truncated",
            issued.len()
        )));
    }
    Ok(signed)
}

/// Parses a challenge file, whether or not it's signed.
pub(super) fn parse(path: &Path, text: &str) -> Result<File, CliError> {
    let file: File = strongroom_text::from_json(text).map_err(|error| {
        token_file_error(format!(
            "{} isn't a token file: {error}. It may be truncated or edited: generate a new one",
            path.display()
        ))
    })?;

    check_version(path, &file.version)?;
    Ok(file)
}

fn foreign_token_error(path: &Path, number: usize) -> CliError {
    let file_name = path.display();
    token_file_error(format!(
        "token {number} of {file_name} isn't from this command: sign the file that it wrote"
    ))
}

fn edited_token_error(path: &Path, number: usize) -> CliError {
    let file_name = path.display();
    token_file_error(format!(
        "token {number} of {file_name} was edited: `unsigned` isn't the SHA-256 of `approval_data`. \
         Generate a new file"
    ))
}

/// Returns the digest that the user signs for a challenge.
fn challenge_digest(challenge: &[u8]) -> Vec<u8> {
    digest(Hash::Sha256, &[challenge])
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::tokens::SIGNATURE_LEN;

    fn drawn() -> Vec<Blob> {
        (1..=3).map(|node: u8| Blob::from(vec![node; 80])).collect()
    }

    /// Writes a file, changes it with `edit`, and reads it.
    fn after(form: ChallengeFormat, edit: impl FnOnce(&mut Value)) -> Result<Vec<SignedChallenge>, String> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("token.json");
        write_challenges(&path, &drawn(), form).unwrap();
        let mut file: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
        for token in file["tokens"].as_array_mut().unwrap() {
            token["signed"] = to_base64(&[7; SIGNATURE_LEN]).into();
        }
        edit(&mut file);
        std::fs::write(&path, file.to_string()).unwrap();
        let known = drawn();
        read_signed_challenges(&path, (form == ChallengeFormat::SecondFactor).then_some(known.as_slice()))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn signed_files_are_read_in_any_order_and_with_fields_of_others() {
        for form in [ChallengeFormat::Registration, ChallengeFormat::SecondFactor] {
            let signed = after(form, |file| {
                file["tokens"].as_array_mut().unwrap().reverse();
                file["signatures"] = json!([]);
                file["tokens"][0]["comment"] = "mine".into();
            });
            let datas: Vec<Blob> = signed.unwrap().into_iter().rev().map(|signed| signed.data).collect();
            assert_eq!(datas, drawn());
        }
    }

    #[test]
    fn the_second_form_shows_only_what_is_to_be_signed() {
        after(ChallengeFormat::SecondFactor, |file| {
            assert!(file["tokens"][0].get("approval_data").is_none())
        })
        .unwrap();
        after(ChallengeFormat::Registration, |file| {
            assert!(file["tokens"][0].get("approval_data").is_some())
        })
        .unwrap();
    }

    #[test]
    fn malformed_challenge_file_is_refused_with_reason() {
        let said = |edit: fn(&mut Value)| after(ChallengeFormat::Registration, edit).unwrap_err();
        assert!(said(|file| file["version"] = "1.0".into()).contains("version"));
        assert_eq!(said(|file| file["tokens"] = json!([])), "No token signatures provided");
        assert!(said(|file| file["tokens"][1]["signed"] = "".into()).contains("token 2 of 3"));
        assert!(
            said(|file| file["tokens"][1]["signed"] = "AQID".into()).starts_with("InvalidQuorumSignature")
        );
        assert!(said(|file| file["tokens"][1]["signed"] = "*".into()).starts_with("InvalidQuorumSignature"));
        assert!(said(|file| file["tokens"][2]["unsigned"] = "AQID".into()).contains("was edited"));
        assert!(said(|file| file["tokens"][2] = file["tokens"][1].clone()).contains("twice"));
        assert!(said(|file| *file = json!("text")).contains("isn't a token file"));
        let cut = after(ChallengeFormat::SecondFactor, |file| {
            file["tokens"].as_array_mut().unwrap().pop();
        });
        assert!(cut.unwrap_err().contains("truncated"));
    }
}
