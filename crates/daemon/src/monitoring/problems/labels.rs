//! Reports tokens and objects that applications can't tell apart by their labels or IDs.

use std::collections::BTreeMap;

use strongroom_daemon_control::{About, Problem, Severity, ambiguous_label};
use strongroom_model::{AttributeType, ObjectClass, UserName, hex};
use strongroom_node::NameCollision;
use strongroom_node::state::Replica;
use strongroom_text::abbreviate;

use super::neutralize_commands;
use crate::cluster::ClusterService;
use crate::manager::ClusterManager;

/// Reports each token label that is used by several of the clusters in the data directory's `client.toml`.
pub(super) fn problems(manager: &ClusterManager) -> Vec<Problem> {
    let configured: Vec<_> = manager.configured_clusters().map(|cluster| cluster.name).collect();
    let mut by_label = BTreeMap::<_, Vec<&str>>::new();
    for name in &configured {
        if let Some(service) = manager.served(name) {
            by_label.entry(service.cluster().info().label).or_default().push(name);
        }
    }

    let ambiguous = by_label.iter().filter_map(|(label, clusters)| ambiguous_label(label, clusters));
    ambiguous.map(|(problem, hint)| Problem::of_daemon(Severity::Warning, problem, hint)).collect()
}

/// Reports labels and IDs that several users have given to different objects. The problem describes the first
/// such collision, and states how many there are.
pub(super) fn object_collisions(service: &ClusterService) -> Option<Problem> {
    let collisions = service.cluster().read(Replica::name_collisions);
    let NameCollision { attribute, name, class, owners } = collisions.first()?;

    let owners: Vec<_> = owners.iter().map(UserName::as_str).collect();
    let class_name = match class {
        ObjectClass::PublicKey => "public keys",
        ObjectClass::PrivateKey => "private keys",
        ObjectClass::SecretKey => "secret keys",
        ObjectClass::Certificate => "certificates",
        _ => "objects",
    };
    let name = if *attribute == AttributeType::LABEL {
        format!("label {:?}", neutralize_commands(&abbreviate(&String::from_utf8_lossy(name))))
    } else {
        format!("ID 0x{}", abbreviate(&hex(name)))
    };
    let text = format!("{} have different {class_name} with the {name}", owners.join(" and "));

    let mut cause =
        "A client that searches for this value may find the wrong object, or none. One of the owners should \
         change the value with `strongroom key set-attribute`"
            .to_owned();
    if collisions.len() > 1 {
        cause += &format!(". The cluster has {} such collisions", collisions.len());
    }
    Some(Problem::new(Severity::Warning, text, About::Cluster).because(cause))
}
