//! Checks the lists of an image as wholes. Its keys only show who has made it, and that may be a stranger.

use std::collections::BTreeSet;

use strongroom_formats::v2::{ClusterLayout, Installation};
use strongroom_model::UserName;

use super::envelope::refused;
use super::{Image, ImageCluster};
use crate::ClusterError;

/// Returns the first thing in an image that a restore couldn't carry out.
pub(super) fn contradiction(Image { clusters, installation, apis, .. }: &Image) -> Option<&'static str> {
    if repeats(clusters.iter().map(|cluster| &cluster.layout.name)) {
        return Some("two clusters with one name");
    }
    if !apis.iter().map(|(name, _)| name).eq(installation.apis.iter().map(|api| &api.name)) {
        return Some("records of other APIs than it lists");
    }
    clusters.iter().find_map(of_cluster).or_else(|| of_installation(installation))
}

pub(super) fn contradictory(what: &str) -> ClusterError {
    refused(format!("it has {what}, which Strongroom never writes: use another backup"))
}

fn of_cluster(ImageCluster { layout, head, .. }: &ImageCluster) -> Option<&'static str> {
    // A restore in place gives it to clients, and it appears in messages.
    if head.serial.len() != 16 || !head.serial.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return Some("an invalid serial number");
    }
    if head.failures.iter().any(|counted| counted.user.parse::<UserName>().is_err()) {
        return Some("an invalid user name");
    }
    if repeats(
        head.failures.iter().map(|counted| (strongroom_model::Role::from(counted.role), &counted.user)),
    ) {
        return Some("the failed logins of one user twice");
    }
    of_layout(layout)
}

fn of_layout(ClusterLayout { nodes, next_node, .. }: &ClusterLayout) -> Option<&'static str> {
    if repeats(nodes.iter().map(|(node, _)| node)) {
        return Some("two nodes with one number");
    }
    nodes.iter().any(|(node, _)| node >= next_node).then_some("a node with a number that counts as unused")
}

fn of_installation(Installation { apis, authorities, files, .. }: &Installation) -> Option<&'static str> {
    let kinds = [
        (repeats(apis.iter().map(|api| &api.name)), "the records of one API twice"),
        (repeats(authorities.iter().map(|authority| &authority.name)), "two CAs with one name"),
        (repeats(files.iter().map(|file| &file.name)), "two files with one name"),
    ];
    kinds.into_iter().find_map(|(is_found, what)| is_found.then_some(what))
}

fn repeats<T: Ord>(mut items: impl Iterator<Item = T>) -> bool {
    let mut seen = BTreeSet::new();
    items.any(|item| !seen.insert(item))
}
