//! Describes the keys and the users of a cluster as JSON, for the console. The data comes from the cluster's
//! committed state, so no node has to be running.

use std::collections::HashMap;
use std::sync::Arc;

use serde_json::{Value as Json, json};
use strongroom_cluster::Cluster;
use strongroom_model::{
    AttributeType, Handle, KeyType, MechanismType, ObjectClass, Role, UserName, Value, hex,
};
use strongroom_monitor::{Search, SourceError};
use strongroom_node::{StoredObject, UserOverview};
use strongroom_text::abbreviate;

/// The maximum number of bytes of a label that a search reads, and that a key's page shows.
const MAX_LABEL_LEN: usize = 40_000;
/// The maximum number of mechanisms that are shown for one attribute.
const MAX_MECHANISMS: usize = 100;
/// How many objects a search reads at a time. The batches are small, because commits wait while the state is
/// being read.
const BATCH_SIZE: usize = 1000;

/// How many objects a user owns, and how many are shared with the user.
#[derive(Clone, Copy, Default)]
struct ObjectCounts {
    owned: u64,
    shared: u64,
}

/// Lists up to `limit` token objects that match a search, starting after the handle `after`. With `user`,
/// lists only the objects that this user owns or that are shared with this user.
pub(super) fn objects(
    cluster: &Cluster,
    search: &Search,
    user: Option<&str>,
    mut after: Option<Handle>,
    limit: usize,
) -> Json {
    // Look for one object beyond the limit, to learn whether there are more.
    let mut found = Vec::new();
    while found.len() <= limit {
        let batch = read_batch(cluster, after);
        let Some((last, _)) = batch.last() else { break };
        after = Some(*last);

        found.extend(batch.into_iter().filter(|(handle, object)| {
            user.is_none_or(|user| is_accessible_to(object, user))
                && search.finds(Some(*handle), &object.label(MAX_LABEL_LEN))
        }));
    }

    let listed = found.iter().take(limit).map(|(handle, object)| {
        json!({
            "handle": handle.reference(),
            "label": abbreviate(&object.label(MAX_LABEL_LEN)),
            "id": id_attribute(object),
            "kind": describe_kind(object),
            "owner": object.owner.as_ref().map(UserName::as_str),
            "is_shared": !object.acl.share_with.is_empty(),
        })
    });
    json!({ "objects": listed.collect::<Vec<_>>(), "more": found.len() > limit })
}

fn read_batch(cluster: &Cluster, after: Option<Handle>) -> Vec<(Handle, Arc<StoredObject>)> {
    cluster.read(|state| {
        let objects = state.objects_after(after).take(BATCH_SIZE);
        objects.map(|(handle, object)| (handle, Arc::clone(object))).collect()
    })
}

fn is_accessible_to(object: &StoredObject, user: &str) -> bool {
    object.owner.iter().chain(&object.acl.share_with).any(|name| name.as_str() == user)
}

fn id_attribute(object: &StoredObject) -> Option<Json> {
    let (attribute, value) =
        object.shown_attributes().find(|(attribute, _)| *attribute == AttributeType::ID)?;
    attribute_value(attribute, value)
}

/// Describes one token object, with all attributes that may be shown.
pub(super) fn object(cluster: &Cluster, handle: Handle) -> Result<Json, SourceError> {
    let object = cluster.read(|state| state.token_object(handle).cloned()).ok_or_else(|| {
        SourceError::Missing(format!(
            "cluster {} has no token object {}: the object was deleted, or it's a session object",
            cluster.name(),
            handle.reference()
        ))
    })?;

    let attributes = object.shown_attributes().filter_map(|(attribute, value)| {
        Some(json!([attribute.to_string(), attribute_value(attribute, value)?]))
    });
    Ok(json!({
        "handle": handle.reference(),
        "label": object.label(MAX_LABEL_LEN),
        "kind": describe_kind(&object),
        "owner": object.owner.as_ref().map(UserName::as_str),
        "shared_with": object.acl.share_with.iter().map(UserName::as_str).collect::<Vec<_>>(),
        "quorum": { "use": object.acl.use_quorum, "manage": object.acl.manage_quorum },
        "attributes": attributes.collect::<Vec<_>>(),
    }))
}

/// Lists the users of a cluster, with each user's login state and object counts.
pub(super) fn users(cluster: &Cluster) -> Json {
    let (users, counts) = cluster.read(|state| {
        let mut counts: HashMap<UserName, ObjectCounts> = HashMap::new();
        let users = state.user_overview();
        counts.extend(users.iter().map(|user| (user.name.clone(), ObjectCounts::default())));

        for (_, object) in state.objects_after(None) {
            if let Some(count) = object.owner.as_ref().and_then(|owner| counts.get_mut(owner)) {
                count.owned += 1;
            }
            for name in &object.acl.share_with {
                if let Some(count) = counts.get_mut(name) {
                    count.shared += 1;
                }
            }
        }
        (users, counts)
    });

    let users = users.iter().map(|user| {
        // The counts are keyed by name alone, and an officer may have the same name as a crypto user. Only
        // crypto users have objects, so report zero for all other roles.
        let counts = if user.role == Role::CryptoUser { counts[&user.name] } else { ObjectCounts::default() };
        describe_user(cluster, user, counts)
    });
    json!({ "users": users.collect::<Vec<_>>() })
}

fn describe_user(cluster: &Cluster, user: &UserOverview, counts: ObjectCounts) -> Json {
    let unlock_advice = if user.is_locked() {
        Some(cluster.read(|state| state.unlock_advice(cluster.name(), user.role, &user.name)))
    } else {
        None
    };
    let (_, is_logged_in) = cluster.user_state(user.role, &user.name);

    json!({
        "name": user.name.as_str(),
        "role": user.role.name(),
        "is_locked": user.is_locked(),
        "unlock_advice": unlock_advice,
        "failed_logins": user.failed_logins,
        "login_limit": user.login_limit,
        "has_second_factor": user.has_second_factor,
        "has_quorum_key": user.has_quorum_key,
        "is_logged_in": is_logged_in,
        "owned": counts.owned,
        "shared": counts.shared,
    })
}

/// Describes an object's type, size and class in a few words, such as "RSA 2048 private key".
fn describe_kind(object: &StoredObject) -> String {
    let (class, key_type, bits) = object.kind();
    let key_type = key_type.map(|key_type| match key_type {
        KeyType::GenericSecret => "generic".to_owned(),
        KeyType::EcEdwards => "Edwards".to_owned(),
        KeyType::EcMontgomery => "Montgomery".to_owned(),
        KeyType::MlKem => "ML-KEM".to_owned(),
        KeyType::MlDsa => "ML-DSA".to_owned(),
        KeyType::SlhDsa => "SLH-DSA".to_owned(),
        other => format!("{other:?}").to_uppercase(),
    });

    let class = match class {
        ObjectClass::PublicKey => "public key",
        ObjectClass::PrivateKey => "private key",
        ObjectClass::SecretKey => "secret key",
        ObjectClass::Certificate => "certificate",
        ObjectClass::Data => "data",
        _ => "object",
    };

    let words = [key_type, bits.map(|bits| bits.to_string()), Some(class.to_owned())];
    words.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

/// Converts an attribute's value for display. Returns `None` if the attribute isn't worth showing.
fn attribute_value(attribute: AttributeType, value: &Value) -> Option<Json> {
    Some(match (attribute, value) {
        // `describe_kind` already shows the class and the key type. Nested templates aren't shown.
        (AttributeType::CLASS | AttributeType::KEY_TYPE, _) | (_, Value::Template(_)) => return None,
        // `u64::MAX` is `CK_UNAVAILABLE_INFORMATION`.
        (_, Value::Ulong(u64::MAX)) => return None,
        (AttributeType::KEY_GEN_MECHANISM, Value::Ulong(number)) => MechanismType(*number).to_string().into(),
        (_, Value::Bool(value)) => (*value).into(),
        (_, Value::Ulong(number)) => (*number).into(),
        (_, Value::Bytes(bytes)) if bytes.is_empty() => return None,
        (AttributeType::UNIQUE_ID, Value::Bytes(text)) => abbreviate(&String::from_utf8_lossy(text)).into(),
        (_, Value::Bytes(bytes)) => abbreviate(&format!("0x{}", hex(bytes))).into(),
        (_, Value::Mechanisms(mechanisms)) if mechanisms.is_empty() => return None,
        (_, Value::Mechanisms(mechanisms)) => {
            let names =
                mechanisms.iter().take(MAX_MECHANISMS).map(|number| MechanismType(*number).to_string());
            names.collect::<Vec<_>>().join(", ").into()
        }
    })
}
