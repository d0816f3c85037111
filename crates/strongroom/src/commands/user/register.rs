//! `strongroom user change-quorum` and `quorum register`, which register the public key that verifies the
//! logged-in user's quorum approvals.
//!
//! To prove possession of the private key, the user signs a challenge from each node.

use std::path::Path;

use strongroom_model::Role;
use strongroom_wire::{ChallengeKind, Extras, OwnKey, Request};

use super::{display_name, user_json};
use crate::args::Access;
use crate::commands::second_factor::request_challenges;
use crate::config::secrets::Secrets;
use crate::error::CliError;
use crate::output::{Output, paragraph};
use crate::session::{Session, SessionManager};
use crate::system::files::read_key_file;
use crate::tokens::{SigningKey, read_signed_challenges};

/// Registers a public key as cloudhsm-cli does, with challenges that the user has signed beforehand.
pub(super) fn with_signed_token(
    sessions: &SessionManager,
    access: &Access,
    public_key_file: &Path,
    signed_token_file: &Path,
) -> Result<Output, CliError> {
    let key = OwnKey {
        public_key: read_key_file(public_key_file)?.public_key()?,
        proof: read_signed_challenges(signed_token_file, None)?,
    };
    register(&sessions.login(access, Role::Admin)?, key)
}

/// Registers the public half of a private key in one step: the command requests and signs the challenges.
pub(crate) fn with_private_key(
    sessions: &SessionManager,
    access: &Access,
    private_key_file: &Path,
) -> Result<Output, CliError> {
    let key = SigningKey::read(private_key_file)?;
    let session = sessions.login(access, Role::Admin)?;
    let logged_in = session.require_login()?;

    let challenges =
        request_challenges(&session, ChallengeKind::Registration, logged_in.role, &logged_in.user)?;
    let proof =
        challenges.into_iter().map(|challenge| key.sign_challenge(challenge)).collect::<Result<_, _>>()?;
    register(&session, OwnKey { public_key: key.public_key()?, proof })
}

fn register(session: &Session, key: OwnKey) -> Result<Output, CliError> {
    let logged_in = session.require_login()?;
    session.execute(&Extras::default(), &Request::RegisterQuorumKey(key))?;

    // The new key replaces any approval key that `up` has saved in `secrets.json`, so remove the saved key.
    Secrets::update(session.home(), |secrets| {
        secrets.set_approval_key(session.cluster(), &logged_in.user, None)
    })
    .map_err(|error| error.after_success("the key was registered"))?;

    let name = display_name(logged_in.role, &logged_in.user);
    let text = paragraph(format!("Registered the quorum approval key of {name}."));
    Ok(text.with_json(user_json(logged_in.role, &logged_in.user)))
}
