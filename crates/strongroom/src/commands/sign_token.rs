//! `strongroom quorum approve` and `quorum token-sign sign`, which work without a cluster.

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

/// Signs a token file, and describes what it requests.
pub(super) fn run(arguments: &SignToken) -> Result<Output, CliError> {
    let SignToken { token, private_key, approver, dry_run } = arguments;
    let key = private_key.as_deref().filter(|_| !dry_run).map(SigningKey::read).transpose()?;
    sign(token, key.as_ref(), approver.as_ref())
}

/// Signs a quorum token with the approver's key: the given one, or the one that `up` has saved.
pub(super) fn approve(arguments: &Approve) -> Result<Output, CliError> {
    let key = match &arguments.private_key {
        Some(file) => SigningKey::read(file)?,
        None => saved_key(&arguments.selector, &arguments.approver)?,
    };

    // The token is the caller's file.
    privileges::leave();
    sign(&arguments.token, Some(&key), Some(&arguments.approver))
}

fn saved_key(selector: &ClusterSelector, approver: &UserName) -> Result<SigningKey, CliError> {
    let (home, config) = selector::find_cluster(selector)?;
    let cluster = config.name;

    let secrets = Secrets::load_if_readable(&home)?;
    let Some(key) = secrets.approval_key(&cluster, approver) else {
        let message = format!(
            "no approval key of {approver} is saved for cluster {cluster}: add --private-key FILE. If the key is \
             lost, register a new one with `strongroom quorum register --private-key FILE --login-username {approver}`"
        );
        return Err(CliError::new(ErrorCode::Usage, message));
    };

    if is_approval_key_replaced(&home, &cluster, approver, key) {
        let message = format!(
            "the saved approval key of {approver} is no longer the one that is registered in cluster {cluster}: add \
             --private-key FILE with the registered key"
        );
        return Err(CliError::new(ErrorCode::Usage, message));
    }
    SigningKey::from_saved(&home, key)
}

/// Without a key, this only describes the file.
fn sign(token: &Path, key: Option<&SigningKey>, approver: Option<&UserName>) -> Result<Output, CliError> {
    let shown = token.display();
    let (file, done) = match key {
        Some(key) => (TokenFile::sign(token, key, approver)?, format!("Signed {shown}.")),
        None => (TokenFile::read(token)?, format!("{shown} wasn't changed.")),
    };

    let subject = file.subject();
    let approvers = file.approvers();
    let data = json!({
        "path": token,
        "signed": key.is_some(),
        "service": subject.map_or_else(|| "mfa".to_owned(), |subject| subject.purpose.to_string()),
        "requester": subject.map(|subject| subject.requester.as_str()),
        "key-reference": subject.and_then(|subject| subject.key).map(|key| key.reference()),
        "generated": subject.map(|subject| subject.generated),
        "approvers": approvers,
    });
    let Some(subject) = subject else {
        let text = paragraph(done).paragraph(
            "It has the form of challenges for a second factor, which don't show what they allow. Don't give \
             the signed file to anybody else.",
        );
        return Ok(text.with_json(data));
    };
    let text = paragraph(format!(
        "{done} It's a request of {} to {}.",
        subject.requester,
        subject.describe_operation()
    ))
    .fields([
        ("service", plain_text(&data["service"])),
        ("key-reference", plain_text(&data["key-reference"])),
        ("generated", format!("{} UTC", format_time(subject.generated))),
        ("signatures", approvers.join(", ")),
    ]);
    Ok(text.with_json(data))
}
