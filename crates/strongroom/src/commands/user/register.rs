//! `strongroom user change-quorum` and `quorum register`.

use std::path::Path;

use strongroom_model::Role;
use strongroom_wire::{ChallengeKind, Extras, OwnKey, Request};

use super::{name_and_role, named};
use crate::args::Access;
use crate::commands::second_factor::challenges;
use crate::config::secrets::Secrets;
use crate::error::CliError;
use crate::output::{Output, paragraph};
use crate::session::{Session, SessionManager};
use crate::system::files::read_key_file;
use crate::tokens::{SigningKey, read_signed_challenges};

/// Registers the key with which the logged-in user approves.
pub(crate) fn run(
    sessions: &SessionManager,
    access: &Access,
    public_key: &Path,
    signed: &Path,
) -> Result<Output, CliError> {
    let key = OwnKey {
        public_key: read_key_file(public_key)?.public_key()?,
        proof: read_signed_challenges(signed, None)?,
    };
    register(&sessions.login(access, Role::Admin)?, key)
}

/// Does the same as [`run`] in one step, with the private key.
pub(crate) fn with_private_key(
    sessions: &SessionManager,
    access: &Access,
    file: &Path,
) -> Result<Output, CliError> {
    let key = SigningKey::read(file)?;
    let session = sessions.login(access, Role::Admin)?;
    let logged_in = session.require_login()?;

    let drawn = challenges(&session, ChallengeKind::Registration, logged_in.role, &logged_in.user)?;
    let proof = drawn.into_iter().map(|challenge| key.sign_challenge(challenge)).collect::<Result<_, _>>()?;
    register(&session, OwnKey { public_key: key.public_key()?, proof })
}

fn register(session: &Session, key: OwnKey) -> Result<Output, CliError> {
    let logged_in = session.require_login()?;
    session.execute(&Extras::default(), &Request::RegisterQuorumKey(key))?;

    // The key that `up` has saved no longer approves anything.
    Secrets::update(session.home(), |secrets| {
        secrets.set_approval_key(session.cluster(), &logged_in.user, None)
    })
    .map_err(|error| error.after_success("the key was registered"))?;

    let text = paragraph(format!(
        "Registered the quorum approval key of {}.",
        named(logged_in.role, &logged_in.user)
    ));
    Ok(text.with_json(name_and_role(&logged_in.user, logged_in.role)))
}
