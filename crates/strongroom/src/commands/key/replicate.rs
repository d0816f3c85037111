//! `strongroom key replicate`.

use serde_json::json;
use strongroom_model::{Handle, Role, UserName};
use strongroom_wire::{Ownership, Request};

use super::find_one;
use crate::args::{OneKey, ReplicationClusters};
use crate::attributes::Filter;
use crate::error::{CliError, ErrorCode};
use crate::output::{self, Output, paragraph};
use crate::session::{Session, SessionManager, node_views};

/// Copies a key to a clone, and names the users who get it there. The source can be a restored backup, whose
/// shares may have been revoked since.
pub(super) fn run(
    sessions: &SessionManager,
    OneKey { access, filter }: &OneKey,
    clusters: &ReplicationClusters,
) -> Result<Output, CliError> {
    let filter = Filter::parse(filter)?;
    let (session, destination) = match sessions.replication_pair(access, clusters)? {
        Some(both) => sessions.login_to_both(&both, Role::CryptoUser).map(|[from, to]| (from, Some(to)))?,
        None => (sessions.login(access, Role::CryptoUser)?, None),
    };
    let key = find_one(&session, &filter, "so there is nothing to replicate")?;
    if !key.token {
        return Err(CliError::new(
            ErrorCode::Key,
            "a session key exists on one node only: make it a token key with `strongroom key set-attribute --name \
             token --value true`",
        ));
    }
    if !node_views::is_on_all_nodes(&session, key.handle)? {
        return Err(CliError::verbatim("The selected key is not synchronized throughout the cluster"));
    }

    let text = paragraph(format!("Replicated the key {}.", super::named(&session, key.handle)));
    let mut data = json!({"message": "Successfully replicated key"});
    let Some(to) = destination else { return Ok(text.with_json(data)) };

    let original = ownership(&session, key.handle)?;
    let (_, serial) = to.label_and_serial()?;
    let request = Request::ExtractMasked { handle: key.handle, to: serial };
    let masked = session.call_for_object(key.handle, &request)?.into_bytes()?;
    let inserted = to.call(&Request::InsertMasked { masked })?.into_object()?;
    let Ownership { owner, terms } = ownership(&to, inserted.handle)?;

    let mut left_out = original.terms.share_with;
    left_out.retain(|user| !terms.share_with.contains(user));
    warn_about_users(to.cluster(), &terms.share_with, &left_out);
    if !session.imitates_cloudhsm_cli()? {
        data["owner"] = json!(owner);
        data["shared-users"] = json!(terms.share_with);
        data["left-out-users"] = json!(left_out);
    }

    let fields = [("owner", names(owner.as_slice())), ("shared with", names(&terms.share_with))];
    Ok(text.fields(fields).with_json(data))
}

fn ownership(session: &Session, handle: Handle) -> Result<Ownership, CliError> {
    Ok(session.call_for_object(handle, &Request::Ownership { handle })?.into_ownership()?)
}

fn warn_about_users(cluster: &str, shared: &[UserName], left_out: &[UserName]) {
    if !shared.is_empty() {
        output::warn(format!(
            "in cluster {cluster}, the key is shared with {}. `strongroom key unshare --cluster {cluster}` ends a share",
            names(shared)
        ));
    }

    if !left_out.is_empty() {
        output::warn(format!(
            "the key isn't shared with {}, because cluster {cluster} has no such user, or another user of that name. \
             `strongroom key share --cluster {cluster}` adds a share",
            names(left_out)
        ));
    }
}

fn names(users: &[UserName]) -> String {
    users.iter().map(UserName::as_str).collect::<Vec<_>>().join(", ")
}
