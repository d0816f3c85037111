//! `strongroom quorum approve` and `quorum token-sign sign`, which add a signature to a token file. Such a
//! file holds either a request for quorum approval, or challenges that prove possession of a key.
//!
//! Signing is local, so an approver can run these commands on a machine that can't reach the cluster.

use std::path::Path;

use serde_json::json;
use strongroom_model::UserName;

use crate::args::{Approve, ClusterSelector, SignToken};
use crate::config::secrets::{Secrets, is_approval_key_replaced};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, format_time, paragraph, plain_text};
use crate::session::selector;
use crate::system::privileges;
use crate::tokens::{SigningKey, TokenFile};

/// What a command has done to a token file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Signed,
    Unchanged,
}

/// Runs `quorum token-sign sign`. With `--dry-run`, the command only describes what the token requests.
pub(super) fn run(arguments: &SignToken) -> Result<Output, CliError> {
    let SignToken { token, private_key, approver, dry_run } = arguments;
    let key = match private_key {
        Some(file) if !dry_run => Some(SigningKey::read(file)?),
        _ => None,
    };
    match key {
        Some(key) => sign(token, &key, approver.as_ref()),
        None => Ok(describe(token, &TokenFile::read(token)?, Outcome::Unchanged)),
    }
}

/// Runs `quorum approve`, which signs with the key from `--private-key`, or else with the approval key that
/// `up` has saved.
pub(super) fn approve(arguments: &Approve) -> Result<Output, CliError> {
    let key = match &arguments.private_key {
        Some(file) => SigningKey::read(file)?,
        None => saved_key(&arguments.selector, &arguments.approver)?,
    };

    // If root has read a saved key, the process has switched to the data directory's owner. Switch back,
    // because the token file belongs to the caller, and must be written with the caller's privileges.
    privileges::leave();
    sign(&arguments.token, &key, Some(&arguments.approver))
}

/// Returns the approver's key from `secrets.json`. Fails if no key is saved, or if the approver has
/// registered a different key since.
fn saved_key(selector: &ClusterSelector, approver: &UserName) -> Result<SigningKey, CliError> {
    let (home, config) = selector::find_cluster(selector)?;
    let cluster = config.name;

    let secrets = Secrets::load_if_readable(&home)?;
    let Some(key) = secrets.approval_key(&cluster, approver) else {
        let message = format!(
            "no approval key of {approver} is saved for cluster {cluster}: add --private-key FILE. If the \
             key is lost, register a new one with \
             `strongroom quorum register --private-key FILE --login-username {approver}`"
        );
        return Err(CliError::new(ErrorCode::Usage, message));
    };

    if is_approval_key_replaced(&home, &cluster, approver, key) {
        let message = format!(
            "the saved approval key of {approver} is no longer the one that is registered in cluster \
             {cluster}: add --private-key FILE with the registered key"
        );
        return Err(CliError::new(ErrorCode::Usage, message));
    }
    SigningKey::from_saved(&home, key)
}

/// Signs the token file at `path`, and describes its request.
fn sign(path: &Path, key: &SigningKey, approver: Option<&UserName>) -> Result<Output, CliError> {
    let file = TokenFile::sign(path, key, approver)?;
    Ok(describe(path, &file, Outcome::Signed))
}

/// Describes who requests which operation in a token file, and who has signed it.
fn describe(path: &Path, file: &TokenFile, outcome: Outcome) -> Output {
    let headline = match outcome {
        Outcome::Signed => format!("Signed {}.", path.display()),
        Outcome::Unchanged => format!("{} wasn't changed.", path.display()),
    };

    // The subject names the requester and the operation. A file for a second factor (MFA) has no subject.
    let subject = file.subject();
    let approvers = file.approvers();
    let data = json!({
        "path": path.to_string_lossy(),
        "signed": outcome == Outcome::Signed,
        "service": subject.map_or_else(|| "mfa".to_owned(), |subject| subject.purpose.to_string()),
        "requester": subject.map(|subject| subject.requester.as_str()),
        "key-reference": subject.and_then(|subject| subject.key).map(|key| key.reference()),
        "generated": subject.map(|subject| subject.generated),
        "approvers": approvers,
    });

    let Some(subject) = subject else {
        let text = paragraph(headline).paragraph(
            "The file looks like challenges for a second factor, which don't show what they allow. Don't \
             give the signed file to anybody else.",
        );
        return text.with_json(data);
    };

    let summary =
        format!("{headline} It's a request from {} to {}.", subject.requester, subject.describe_operation());
    let text = paragraph(summary).fields([
        ("service", plain_text(&data["service"])),
        ("key-reference", plain_text(&data["key-reference"])),
        ("generated", format!("{} UTC", format_time(subject.generated))),
        ("signatures", approvers.join(", ")),
    ]);
    text.with_json(data)
}
