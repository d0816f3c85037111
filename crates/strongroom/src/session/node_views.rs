//! Compares what the nodes of a cluster have, and shows differences as cloudhsm-cli does (AWS CloudHSM User Guide, "Client SDK 5
//! user contains inconsistent values": <https://docs.aws.amazon.com/cloudhsm/latest/userguide/troubleshoot-sdk5-inconsistent-value.html>).

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value as Json, json};
use strongroom_crypto::digest::check_value_of_public_key;
use strongroom_crypto::from_public_key_info;
use strongroom_model::{
    AttributeType, Error, Handle, KeyType, NodeId, ObjectClass, ObjectInfo, ObjectLocation, ReturnCode,
    UserName, Value,
};
use strongroom_wire::{AttributeResult, Ownership, Request, Response, UnexpectedResponse, UserInfo};

use crate::attributes;
use crate::attributes::key_length;
use crate::error::CliError;
use crate::session::Session;

/// The word of cloudhsm-cli for a value that differs between nodes.
pub(crate) const INCONSISTENT: &str = "inconsistent";

/// The answer of each node, or `None` if the node can't be reached.
pub(crate) type NodeViews<T> = BTreeMap<NodeId, Option<T>>;

/// Sends a request to all nodes of the cluster. At least one must answer.
pub(crate) fn query_all_nodes<T>(
    session: &Session,
    request: &Request,
    read: impl Fn(Response) -> Result<T, UnexpectedResponse>,
) -> Result<NodeViews<T>, CliError> {
    let (mut views, mut unreachable) = (NodeViews::new(), None);
    let nodes = session.nodes()?;
    for (node, answer) in nodes.iter().zip(session.call_nodes(&nodes, request)) {
        let view = match answer {
            Ok(response) => Some(read(response)?),
            Err(error) if is_unreachable(&error) => {
                unreachable = Some(error);
                None
            }
            Err(error) => return Err(error.into()),
        };
        views.insert(*node, view);
    }
    match unreachable {
        // An empty list would say that there is nothing.
        Some(error) if views.values().all(Option::is_none) => Err(error.into()),
        _ => Ok(views),
    }
}

/// Returns true if the error means that a node can't be reached.
pub(crate) fn is_unreachable(error: &Error) -> bool {
    matches!(error.code, ReturnCode::DEVICE_ERROR | ReturnCode::TOKEN_NOT_PRESENT)
}

/// Describes the users of a cluster as `user list` does, ordered by name.
pub(crate) fn describe_users(views: &NodeViews<Vec<UserInfo>>) -> Vec<Json> {
    let names: BTreeSet<&UserName> = views.values().flatten().flatten().map(|user| &user.name).collect();
    names.into_iter().map(|name| user(name, views)).collect()
}

fn user(name: &UserName, views: &NodeViews<Vec<UserInfo>>) -> Json {
    let seen: Vec<Option<&UserInfo>> =
        views.values().map(|view| view.as_ref()?.iter().find(|user| user.name == *name)).collect();
    let known: Vec<&UserInfo> = seen.iter().copied().flatten().collect();
    let by_signatures = |flag: fn(&UserInfo) -> bool| match agreed(known.iter().map(|user| flag(user))) {
        Some(false) => json!([]),
        Some(true) => json!([{"strategy": "token-sign", "status": "enabled"}]),
        None => json!([{"strategy": "token-sign", "status": INCONSISTENT}]),
    };
    let told = |value: Option<String>| value.unwrap_or_else(|| INCONSISTENT.into());
    json!({
        "username": name.as_str(),
        "role": told(agreed(known.iter().map(|user| user.role.to_string()))),
        "locked": told(agreed(known.iter().map(|user| user.locked.to_string()))),
        "mfa": by_signatures(|user| user.mfa),
        "quorum": by_signatures(|user| user.quorum),
        "cluster-coverage": coverage(seen.iter().all(Option::is_some)),
    })
}

/// Returns `full` or [`INCONSISTENT`].
pub(crate) const fn coverage(full: bool) -> &'static str {
    if full { "full" } else { INCONSISTENT }
}

/// Returns the value if all are equal.
fn agreed<T: PartialEq>(values: impl IntoIterator<Item = T>) -> Option<T> {
    let mut values = values.into_iter();
    let first = values.next()?;
    values.all(|value| value == first).then_some(first)
}

/// What one node knows about a key.
struct KeyView {
    ownership: Ownership,
    attributes: Vec<AttributeResult>,
}

/// Describes a key as the verbose `key list` does.
pub(crate) fn describe_key(session: &Session, key: &ObjectInfo) -> Result<Json, CliError> {
    let mut types = attributes::known_types();
    types.extend((key.class != ObjectClass::SecretKey).then_some(AttributeType::PUBLIC_HALF));
    let views = key_views(session, key.handle, &types)?;
    let known: Vec<&KeyView> = views.iter().flatten().collect();
    let everywhere = known.len() == views.len();
    let mut shown = Map::new();
    for (at, attribute) in types.iter().enumerate() {
        let answers = known.iter().map(|view| view.attributes.get(at));
        match agreed(answers) {
            Some(Some(AttributeResult::Value(value))) if *attribute == AttributeType::PUBLIC_HALF => {
                for (name, value) in public_half(key, value) {
                    shown.entry(name).or_insert(value);
                }
            }
            Some(Some(AttributeResult::Value(value))) => {
                if let Some((name, value)) = attributes::to_json_member(*attribute, value) {
                    shown.insert(name.into(), value);
                }
            }
            // Like cloudhsm-cli, shows a flag that the key's class doesn't have as false. An EC key
            // can have usages that PKCS#11 can't read.
            Some(Some(AttributeResult::Invalid)) if attributes::is_flag(*attribute) => {
                shown.insert(attributes::name(*attribute).into(), key.usage.allows(*attribute).into());
            }
            Some(_) => {}
            None => {
                shown.insert(attributes::name(*attribute).into(), INCONSISTENT.into());
            }
        }
    }
    if session.imitates_cloudhsm_cli()? {
        if key.class == ObjectClass::PublicKey {
            shown.insert("extractable".into(), true.into());
        }
        shown.extend(
            key_length::ml_dsa_parameters(key).map(|(name, ..)| ("mldsa-algorithm".to_owned(), name.into())),
        );
    }
    let curve = shown.get("curve").and_then(Json::as_str);
    if let Some(length) = key_length::in_bytes(key, curve, session.profile_settings()?) {
        shown.insert("key-length-bytes".into(), length.into());
    }
    let users = |of: fn(&Ownership) -> &[UserName]| -> Vec<Json> {
        let names: BTreeSet<&UserName> = known.iter().flat_map(|view| of(&view.ownership)).collect();
        let described = names.into_iter().map(|name| {
            let all = everywhere && known.iter().all(|view| of(&view.ownership).contains(name));
            json!({"username": name.as_str(), "key-coverage": coverage(all)})
        });
        described.collect()
    };
    let value = |of: fn(&Ownership) -> u8| match agreed(known.iter().map(|view| of(&view.ownership))) {
        Some(value) => json!(value),
        None => json!(INCONSISTENT),
    };
    let covered = match key.handle.location() {
        ObjectLocation::Cluster => coverage(everywhere),
        ObjectLocation::Node(_) => "session",
    };
    Ok(json!({
        "key-reference": key.handle.reference(),
        "key-info": {
            "key-owners": users(|ownership| ownership.owner.as_slice()),
            "shared-users": users(|ownership| &ownership.terms.share_with),
            "key-quorum-values": {
                "manage-key-quorum-value": value(|ownership| ownership.terms.manage_quorum),
                "use-key-quorum-value": value(|ownership| ownership.terms.use_quorum),
            },
            "cluster-coverage": covered,
        },
        "attributes": shown,
    }))
}

/// Returns what cloudhsm-cli shows of the public key in a private key. PKCS#11 has it in the public key only, but scripts find the
/// pair and the key's size by it.
fn public_half(key: &ObjectInfo, info: &Value) -> Vec<(String, Json)> {
    let Value::Bytes(info) = info else { return Vec::new() };
    let Ok((key_type, mut material)) = from_public_key_info(info) else { return Vec::new() };
    if let Some(bits) = attributes::bits(key).filter(|_| key_type == KeyType::Rsa) {
        material.set(AttributeType::MODULUS_BITS, u64::from(bits));
    }
    // Under `cloudhsm`, the nodes don't tell the check value of an ML-DSA key.
    if key_type == KeyType::MlDsa {
        material.set(AttributeType::CHECK_VALUE, &check_value_of_public_key(info)[..]);
    }
    let wanted = [AttributeType::EC_POINT, AttributeType::MODULUS_BITS, AttributeType::CHECK_VALUE];
    let described =
        wanted.into_iter().filter_map(|wanted| attributes::to_json_member(wanted, material.get(wanted)?));
    described.map(|(name, value)| (name.to_string(), value)).collect()
}

/// Returns true if every node of the cluster has the key with the same attributes.
pub(crate) fn is_on_all_nodes(session: &Session, handle: Handle) -> Result<bool, CliError> {
    let views = key_views(session, handle, &attributes::known_types())?;
    let known: Option<Vec<KeyView>> = views.into_iter().collect();
    Ok(known
        .is_some_and(|known| agreed(known.iter().map(|view| (&view.ownership, &view.attributes))).is_some()))
}

/// Gets a key from every node that can have it. Returns `None` for a node that lacks it or can't be reached.
fn key_views(
    session: &Session,
    handle: Handle,
    types: &[AttributeType],
) -> Result<Vec<Option<KeyView>>, CliError> {
    let nodes = match handle.location() {
        ObjectLocation::Cluster => session.nodes()?,
        ObjectLocation::Node(node) => vec![node],
    };
    let ownerships = session.call_nodes(&nodes, &Request::Ownership { handle });
    let attributes = session.call_nodes(&nodes, &Request::GetAttributes { handle, types: types.to_vec() });
    ownerships
        .into_iter()
        .zip(attributes)
        .map(|(ownership, attributes)| key_view(ownership, attributes))
        .collect()
}

fn key_view(
    ownership: Result<Response, Error>,
    attributes: Result<Response, Error>,
) -> Result<Option<KeyView>, CliError> {
    match (ownership, attributes) {
        (Ok(ownership), Ok(attributes)) => Ok(Some(KeyView {
            ownership: ownership.into_ownership()?,
            attributes: attributes.into_attributes()?,
        })),
        (Err(error), _) | (_, Err(error)) if lacks(&error) => Ok(None),
        (Err(error), _) | (_, Err(error)) => Err(error.into()),
    }
}

/// Returns true if a node lacks the key or can't be reached.
fn lacks(error: &Error) -> bool {
    is_unreachable(error) || error.is_missing_object()
}

#[cfg(test)]
mod tests {
    use strongroom_model::Role;

    use super::*;

    fn info(name: &str, role: Role) -> UserInfo {
        UserInfo { name: name.parse().unwrap(), role, locked: false, mfa: false, quorum: true }
    }

    fn views(of: Vec<Option<Vec<UserInfo>>>) -> NodeViews<Vec<UserInfo>> {
        (0..).map(NodeId).zip(of).collect()
    }

    #[test]
    fn nodes_that_agree_show_what_they_have() {
        let both = vec![info("admin", Role::Admin), info("bob", Role::CryptoUser)];
        let shown = describe_users(&views(vec![Some(both.clone()), Some(both)]));
        let expected = json!({
            "username": "bob", "role": "crypto-user", "locked": "false", "mfa": [],
            "quorum": [{"strategy": "token-sign", "status": "enabled"}], "cluster-coverage": "full",
        });
        assert_eq!((shown.len(), &shown[1]), (2, &expected));
    }

    #[test]
    fn each_difference_is_told_where_it_is() {
        let differing = UserInfo { locked: true, mfa: true, quorum: false, ..info("bob", Role::Admin) };
        let shown =
            describe_users(&views(vec![Some(vec![info("bob", Role::CryptoUser)]), Some(vec![differing])]));
        assert_eq!(shown.len(), 1);
        for told in [
            &shown[0]["role"],
            &shown[0]["locked"],
            &shown[0]["mfa"][0]["status"],
            &shown[0]["quorum"][0]["status"],
        ] {
            assert_eq!(told, INCONSISTENT);
        }
        assert_eq!(shown[0]["cluster-coverage"], "full");
    }

    #[test]
    fn a_node_that_lacks_a_user_or_is_away_makes_coverage_partial() {
        let bob = || Some(vec![info("bob", Role::CryptoUser)]);
        for other in [Some(Vec::new()), None] {
            let shown = describe_users(&views(vec![bob(), other]));
            assert_eq!(
                (&shown[0]["cluster-coverage"], &shown[0]["role"]),
                (&json!(INCONSISTENT), &json!("crypto-user"))
            );
        }
    }
}
