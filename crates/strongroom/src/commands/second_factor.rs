//! The challenge-response exchange in which a user proves possession of a private key. The exchange is used
//! to log in with a second factor, and to register a key as a second factor or for quorum approvals.
//!
//! Each node issues its own challenge, and the user signs all of them.

use std::path::Path;

use strongroom_model::{Blob, Role, UserName};
use strongroom_wire::{ChallengeKind, Request, Response, SignedChallenge};

use crate::error::CliError;
use crate::input::prompt;
use crate::session::{Session, node_views};
use crate::tokens::{ChallengeFormat, read_signed_challenges, write_challenges};

const SIGNED_FILE_PROMPT: &str =
    "Enter signed token file path (press enter if same as the unsigned token file)";

/// Requests a challenge for `user` from each reachable node. Fails if no node is reachable.
pub(crate) fn request_challenges(
    session: &Session,
    kind: ChallengeKind,
    role: Role,
    user: &UserName,
) -> Result<Vec<Blob>, CliError> {
    let request = Request::Challenge { kind, role, user: user.clone() };
    let views = node_views::query_all_nodes(session, &request, Response::into_bytes)?;

    let challenges: Vec<Blob> = views.into_values().flatten().collect();
    if challenges.is_empty() {
        return Err(session.unreachable_error());
    }
    Ok(challenges)
}

/// Writes new challenges to `token_file`, and waits at a prompt while the user signs them with another
/// program. Returns the signatures from the file that the user enters, or from `token_file` by default.
pub(crate) fn prompt_for_signatures(
    session: &Session,
    kind: ChallengeKind,
    role: Role,
    user: &UserName,
    token_file: &Path,
) -> Result<Vec<SignedChallenge>, CliError> {
    let challenges = request_challenges(session, kind, role, user)?;
    write_challenges(token_file, &challenges, ChallengeFormat::SecondFactor)?;

    let reply = prompt::ask(SIGNED_FILE_PROMPT)?;
    let signed_file = if reply.is_empty() { token_file } else { Path::new(&reply) };
    read_signed_challenges(signed_file, Some(&challenges))
}
