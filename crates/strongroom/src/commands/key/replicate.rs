//! `strongroom key replicate`, which copies a token key to a clone of its cluster.
//!
//! A *clone* is a cluster that was restored from another's backup, or from the same backup. Clones have the
//! same *masking key*, which encrypts their key material. So the source cluster exports the key encrypted
//! under its masking key, and the destination can decrypt it.

use serde_json::json;
use strongroom_model::{Handle, ObjectInfo, Role, UserName};
use strongroom_wire::{Ownership, Request};

use super::{display_name, find_one};
use crate::args::{OneKey, ReplicationClusters};
use crate::attributes::Filter;
use crate::error::{CliError, ErrorCode};
use crate::output::{self, Output, paragraph};
use crate::session::{Session, SessionManager, node_views};

/// Copies a key to the destination cluster.
///
/// The output names the users who have access to the copy. The source can be a restored backup, so the copy
/// may be shared with users whose access has been revoked since that backup.
pub(super) fn run(
    sessions: &SessionManager,
    OneKey { access, filter }: &OneKey,
    clusters: &ReplicationClusters,
) -> Result<Output, CliError> {
    let filter = Filter::parse(filter)?;
    let (source, destination) = match sessions.replication_pair(access, clusters)? {
        Some(pair) => {
            let [source, destination] = sessions.login_to_both(&pair, Role::CryptoUser)?;
            (source, Some(destination))
        }
        None => (sessions.login(access, Role::CryptoUser)?, None),
    };
    let key = find_one(&source, &filter, "so there is nothing to replicate")?;
    check_replicable(&source, &key)?;

    let text = paragraph(format!("Replicated the key {}.", display_name(&source, key.handle)));
    let mut data = json!({"message": "Successfully replicated key"});

    // There is no separate destination if both are the same cluster. The key is then already in place.
    let Some(destination) = destination else { return Ok(text.with_json(data)) };

    let original_shares = source.ownership(key.handle)?.acl.share_with;
    let copy = copy_key(&source, &destination, key.handle)?;
    let Ownership { owner, acl } = destination.ownership(copy.handle)?;

    let shares = acl.share_with;
    let dropped_shares: Vec<_> = original_shares.into_iter().filter(|user| !shares.contains(user)).collect();
    warn_about_shares(destination.cluster(), &shares, &dropped_shares);
    if !source.imitates_cloudhsm_cli()? {
        data["owner"] = json!(owner);
        data["shared-users"] = json!(shares);
        data["left-out-users"] = json!(dropped_shares);
    }

    let fields = [("owner", join_names(owner.as_slice())), ("shared with", join_names(&shares))];
    Ok(text.fields(fields).with_json(data))
}

/// Fails unless `key` is a token key that all nodes of the source cluster have.
fn check_replicable(source: &Session, key: &ObjectInfo) -> Result<(), CliError> {
    if !key.token {
        let message = "a session key exists on one node only: make it a token key with `key set-attribute \
                       --filter FILTER --name token --value true`";
        return Err(CliError::new(ErrorCode::Key, message));
    }

    if !node_views::is_on_all_nodes(source, key.handle)? {
        return Err(CliError::verbatim("The selected key is not synchronized throughout the cluster"));
    }
    Ok(())
}

/// Extracts a key from `source` in masked form, inserts it into `destination`, and returns the copy.
fn copy_key(source: &Session, destination: &Session, handle: Handle) -> Result<ObjectInfo, CliError> {
    let serial = destination.reported_serial()?;
    let masked =
        source.call_for_object(handle, &Request::ExtractMasked { handle, to: serial })?.into_bytes()?;
    Ok(destination.call(&Request::InsertMasked { masked })?.into_object()?)
}

/// Prints warnings that name the users with whom the copy is still shared, and those who have lost access.
fn warn_about_shares(cluster: &str, kept: &[UserName], dropped: &[UserName]) {
    if !kept.is_empty() {
        output::warn(format!(
            "in cluster {cluster}, the key is shared with {}. To stop sharing it, use `strongroom key \
             unshare --cluster {cluster}`",
            join_names(kept)
        ));
    }

    if !dropped.is_empty() {
        output::warn(format!(
            "the key isn't shared with {}, because cluster {cluster} has no such user, or a different user \
             with that name. To share it, use `strongroom key share --cluster {cluster}`",
            join_names(dropped)
        ));
    }
}

fn join_names(users: &[UserName]) -> String {
    users.iter().map(UserName::as_str).collect::<Vec<_>>().join(", ")
}
