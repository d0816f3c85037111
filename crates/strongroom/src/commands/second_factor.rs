//! Challenges that users sign to prove that they have a private key.

use std::path::Path;

use strongroom_model::{Blob, Role, UserName};
use strongroom_wire::{ChallengeKind, Request, Response, SignedChallenge};

use crate::error::CliError;
use crate::input::prompt;
use crate::session::{Session, node_views};
use crate::tokens::{ChallengeFormat, read_signed_challenges, write_challenges};

const WHERE: &str = "Enter signed token file path (press enter if same as the unsigned token file)";

/// Gets a challenge for a user from each node that can be reached.
pub(crate) fn challenges(
    session: &Session,
    kind: ChallengeKind,
    role: Role,
    user: &UserName,
) -> Result<Vec<Blob>, CliError> {
    let request = Request::Challenge { kind, role, user: user.clone() };
    let drawn = node_views::query_all_nodes(session, &request, Response::into_bytes)?;
    let challenges: Vec<Blob> = drawn.into_values().flatten().collect();
    if challenges.is_empty() {
        return Err(session.unreachable_error());
    }
    Ok(challenges)
}

/// Writes challenges to the file `token`, asks for the file with the signatures, and reads it.
pub(crate) fn signed(
    session: &Session,
    kind: ChallengeKind,
    role: Role,
    user: &UserName,
    token: &Path,
) -> Result<Vec<SignedChallenge>, CliError> {
    let drawn = challenges(session, kind, role, user)?;
    write_challenges(token, &drawn, ChallengeFormat::SecondFactor)?;
    let answer = prompt::ask(WHERE)?;
    let path = if answer.is_empty() { token } else { Path::new(&answer) };
    read_signed_challenges(path, Some(&drawn))
}
