//! `strongroom quorum token-sign sign`, which works without a cluster.

use serde_json::json;

use crate::args::SignToken;
use crate::error::CliError;
use crate::output::{Output, plain, say, time};
use crate::tokens::{SigningKey, TokenFile};

/// Signs a token file, and describes what it requests.
pub(super) fn run(arguments: &SignToken) -> Result<Output, CliError> {
    let SignToken { token, private_key, approver, dry_run } = arguments;
    let shown = token.display();
    let (file, done) = match private_key {
        Some(key) if !dry_run => {
            (TokenFile::sign(token, &SigningKey::read(key)?, approver.as_ref())?, format!("Signed {shown}."))
        }
        _ => (TokenFile::read(token)?, format!("{shown} wasn't changed.")),
    };
    let subject = file.subject();
    let approvers = file.approvers();
    let data = json!({
        "path": token,
        "signed": !dry_run,
        "service": subject.map_or_else(|| "mfa".to_owned(), |subject| subject.purpose.to_string()),
        "requester": subject.map(|subject| subject.requester.as_str()),
        "key-reference": subject.and_then(|subject| subject.key).map(|key| key.reference()),
        "generated": subject.map(|subject| subject.generated),
        "approvers": approvers,
    });
    let Some(subject) = subject else {
        let text = say(done).say(
            "It has the form of challenges for a second factor, which don't show what they allow. Don't give \
             the signed file to anybody else.",
        );
        return Ok(text.with(data));
    };
    let text = say(format!("{done} It's a request of {} to {}.", subject.requester, subject.operation()))
        .fields([
            ("service", plain(&data["service"])),
            ("key-reference", plain(&data["key-reference"])),
            ("generated", format!("{} UTC", time(subject.generated))),
            ("signatures", approvers.join(", ")),
        ]);
    Ok(text.with(data))
}
