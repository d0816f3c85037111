//! Checks the lists of an image as wholes. Its keys only show who has made it, and that may be a stranger.

use std::collections::BTreeSet;

use strongroom_formats::v2::{ClusterLayout, Installation};

use super::Image;
use crate::keys;

/// Returns the first thing in an image that a restore couldn't carry out.
pub(super) fn contradiction(Image { clusters, installation, .. }: &Image) -> Option<&'static str> {
    if repeats(clusters.iter().map(|cluster| &cluster.layout.name)) {
        return Some("two clusters with one name");
    }
    let of_cluster = clusters.iter().find_map(|cluster| {
        let records = cluster.content.records.iter().map(|(key, _)| keys::encode(key));
        of_layout(&cluster.layout).or_else(|| repeats(records).then_some("one record of a cluster twice"))
    });
    of_cluster.or_else(|| of_installation(installation))
}

fn of_layout(ClusterLayout { nodes, next_node, .. }: &ClusterLayout) -> Option<&'static str> {
    if repeats(nodes.iter().map(|(node, _)| node)) {
        return Some("two nodes with one number");
    }
    nodes.iter().any(|(node, _)| node >= next_node).then_some("a node with a number that counts as unused")
}

fn of_installation(Installation { apis, authorities, files, .. }: &Installation) -> Option<&'static str> {
    let has_repeated_record = apis.iter().any(|api| repeats(api.records.iter().map(|record| &record.key)));
    let kinds = [
        (repeats(apis.iter().map(|api| &api.name)), "the records of one API twice"),
        (has_repeated_record, "one record of an API twice"),
        (repeats(authorities.iter().map(|authority| &authority.name)), "two CAs with one name"),
        (repeats(files.iter().map(|file| &file.name)), "two files with one name"),
    ];
    kinds.into_iter().find_map(|(is_found, what)| is_found.then_some(what))
}

fn repeats<T: Ord>(mut items: impl Iterator<Item = T>) -> bool {
    let mut seen = BTreeSet::new();
    items.any(|item| !seen.insert(item))
}
