//! Describes the keys and the users of a cluster for the console. They come from the committed state, so no
//! node has to run.

use std::collections::HashMap;
use std::sync::Arc;

use serde_json::{Value as Json, json};
use strongroom_cluster::Cluster;
use strongroom_model::{
    AttributeType, Handle, KeyType, MechanismType, ObjectClass, Role, UserName, Value, hex,
};
use strongroom_monitor::{Search, SourceError, short};
use strongroom_node::StoredObject;

/// The most bytes of a label that a search reads, and that a key's page shows.
const MAX_LABEL: usize = 40_000;

pub(super) fn objects(
    cluster: &Cluster,
    search: &Search,
    user: Option<&str>,
    after: Option<Handle>,
    limit: usize,
) -> Json {
    let is_of = |object: &StoredObject| {
        let mut users = object.owner.iter().chain(&object.terms.share_with);
        user.is_none_or(|user| users.any(|name| name.as_str() == user))
    };
    let mut found = Vec::new();
    let mut after = after;
    // In parts, since commits wait while the state is being read.
    while found.len() <= limit {
        let part: Vec<_> = cluster.read(|state| {
            state
                .objects_after(after)
                .take(1000)
                .map(|(handle, object)| (handle, Arc::clone(object)))
                .collect()
        });
        let Some((last, _)) = part.last() else { break };
        after = Some(*last);
        let is_wanted = |(handle, object): &(Handle, Arc<StoredObject>)| {
            is_of(object) && search.finds(Some(*handle), &object.label(MAX_LABEL))
        };
        found.extend(part.into_iter().filter(is_wanted));
    }
    let listed = found.iter().take(limit).map(|(handle, object)| {
        json!({
            "handle": handle.reference(),
            "label": short(&object.label(MAX_LABEL)),
            "id": id(object),
            "kind": kind(object),
            "owner": object.owner.as_ref().map(UserName::as_str),
            "is_shared": !object.terms.share_with.is_empty(),
        })
    });
    json!({ "objects": listed.collect::<Vec<_>>(), "more": found.len() > limit })
}

fn id(object: &StoredObject) -> Option<Json> {
    let (attribute, value) =
        object.shown_attributes().find(|(attribute, _)| *attribute == AttributeType::ID)?;
    attribute_value(attribute, value)
}

pub(super) fn object(cluster: &Cluster, handle: Handle) -> Result<Json, SourceError> {
    let object = cluster.read(|state| state.token_object(handle).cloned()).ok_or_else(|| {
        SourceError::Missing(format!(
            "cluster {} has no token object {}: somebody has deleted it, or it's a session object",
            cluster.name(),
            handle.reference()
        ))
    })?;
    let attributes = object.shown_attributes().filter_map(|(attribute, value)| {
        Some(json!([attribute.to_string(), attribute_value(attribute, value)?]))
    });
    Ok(json!({
        "handle": handle.reference(),
        "label": object.label(MAX_LABEL),
        "kind": kind(&object),
        "owner": object.owner.as_ref().map(UserName::as_str),
        "shared_with": object.terms.share_with.iter().map(UserName::as_str).collect::<Vec<_>>(),
        "quorum": { "use": object.terms.use_quorum, "manage": object.terms.manage_quorum },
        "attributes": attributes.collect::<Vec<_>>(),
    }))
}

pub(super) fn users(cluster: &Cluster) -> Json {
    let mut counts: HashMap<UserName, [u64; 2]> = HashMap::new();
    let users = cluster.read(|state| {
        let users = state.user_overview();
        counts.extend(users.iter().map(|user| (user.name.clone(), [0; 2])));
        for (_, object) in state.objects_after(None) {
            let owner = object.owner.iter().map(|owner| (owner, 0));
            for (name, place) in owner.chain(object.terms.share_with.iter().map(|name| (name, 1))) {
                counts.get_mut(name).into_iter().for_each(|count| count[place] += 1);
            }
        }
        users
    });
    let users = users.iter().map(|user| {
        // An officer may have the name of a crypto user.
        let [owned, shared] = if user.role == Role::CryptoUser { counts[&user.name] } else { [0; 2] };
        let advice = user
            .is_locked()
            .then(|| cluster.read(|state| state.unlock_advice(cluster.name(), user.role, &user.name)));
        json!({
            "name": user.name.as_str(),
            "role": user.role.name(),
            "is_locked": user.is_locked(),
            "unlock_advice": advice,
            "failed_logins": user.failed_logins,
            "login_limit": user.login_limit,
            "has_second_factor": user.has_second_factor,
            "has_quorum_key": user.has_quorum_key,
            "is_logged_in": cluster.user_state(user.role, &user.name).1,
            "owned": owned,
            "shared": shared,
        })
    });
    json!({ "users": users.collect::<Vec<_>>() })
}

fn kind(object: &StoredObject) -> String {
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

fn attribute_value(attribute: AttributeType, value: &Value) -> Option<Json> {
    let mechanism = |number: &u64| MechanismType(*number).to_string();
    Some(match (attribute, value) {
        // The kind says that.
        (AttributeType::CLASS | AttributeType::KEY_TYPE, _) | (_, Value::Template(_)) => return None,
        // `CK_UNAVAILABLE_INFORMATION`.
        (_, Value::Ulong(u64::MAX)) => return None,
        (AttributeType::KEY_GEN_MECHANISM, Value::Ulong(number)) => mechanism(number).into(),
        (_, Value::Bool(value)) => (*value).into(),
        (_, Value::Ulong(number)) => (*number).into(),
        (_, Value::Bytes(bytes)) if bytes.is_empty() => return None,
        (AttributeType::UNIQUE_ID, Value::Bytes(text)) => short(&String::from_utf8_lossy(text)).into(),
        (_, Value::Bytes(bytes)) => short(&format!("0x{}", hex(bytes))).into(),
        (_, Value::Mechanisms(all)) if all.is_empty() => return None,
        (_, Value::Mechanisms(all)) => {
            all.iter().take(100).map(mechanism).collect::<Vec<_>>().join(", ").into()
        }
    })
}
