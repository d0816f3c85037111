//! `strongroom user change-quorum`.

use std::path::Path;

use strongroom_model::Role;
use strongroom_wire::{Extras, OwnKey, Request};

use super::{name_and_role, named};
use crate::args::Access;
use crate::error::CliError;
use crate::key_file::KeyFile;
use crate::output::{Output, say};
use crate::session::SessionManager;
use crate::tokens::read_signed;

/// Registers the key with which the logged-in user approves.
pub(crate) fn run(
    sessions: &SessionManager,
    access: &Access,
    public_key: &Path,
    signed: &Path,
) -> Result<Output, CliError> {
    let key =
        OwnKey { public_key: KeyFile::read(public_key)?.public_key()?, proof: read_signed(signed, None)? };
    let session = sessions.login(access, Role::Admin)?;
    let logged_in = session.require_login()?;
    session.done(&Extras::default(), &Request::RegisterQuorumKey(key))?;
    let text =
        say(format!("Registered the quorum approval key of {}.", named(logged_in.role, &logged_in.user)));
    Ok(text.with(name_and_role(&logged_in.user, logged_in.role)))
}
