//! Compares the users and keys on all nodes of a cluster, and describes them in cloudhsm-cli's JSON.
//!
//! A value on which the nodes disagree is shown as `inconsistent`. See the AWS CloudHSM User Guide, "Client
//! SDK 5 user contains inconsistent values":
//! <https://docs.aws.amazon.com/cloudhsm/latest/userguide/troubleshoot-sdk5-inconsistent-value.html>

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value as Json, json};
use strongroom_crypto::digest::check_value_of_public_key;
use strongroom_crypto::from_public_key_info;
use strongroom_model::{
    AttributeType, Error, Handle, KeyType, NodeId, ObjectClass, ObjectInfo, ObjectLocation, ReturnCode,
    UserName, Value,
};
use strongroom_wire::{AttributeResult, Ownership, Request, Response, UnexpectedResponse, UserInfo};

use super::Session;
use crate::attributes::{self, key_length};
use crate::error::CliError;

/// What cloudhsm-cli prints in place of a value that differs between nodes.
pub(crate) const INCONSISTENT: &str = "inconsistent";

/// The response of each node to one request, or `None` for a node that is unreachable.
pub(crate) type NodeViews<T> = BTreeMap<NodeId, Option<T>>;

/// Sends a request to all nodes of the cluster, and decodes each response. Fails if no node responds.
pub(crate) fn query_all_nodes<T>(
    session: &Session,
    request: &Request,
    decode: impl Fn(Response) -> Result<T, UnexpectedResponse>,
) -> Result<NodeViews<T>, CliError> {
    let nodes = session.nodes()?;

    let mut views = NodeViews::new();
    let mut connection_error = None;
    for (node, result) in nodes.iter().zip(session.call_nodes(&nodes, request)) {
        let view = match result {
            Ok(response) => Some(decode(response)?),
            Err(error) if is_unreachable(&error) => {
                connection_error = Some(error);
                None
            }
            Err(error) => return Err(error.into()),
        };
        views.insert(*node, view);
    }

    // If no node has responded, fail instead of letting the command print an empty list, as if the cluster
    // had no entries.
    if let Some(error) = connection_error
        && views.values().all(Option::is_none)
    {
        return Err(error.into());
    }
    Ok(views)
}

/// Returns whether an error from [`Session::call_nodes`] means that the node is unreachable.
pub(crate) fn is_unreachable(error: &Error) -> bool {
    matches!(error.code, ReturnCode::DEVICE_ERROR | ReturnCode::TOKEN_NOT_PRESENT)
}

/// Returns the value of a `*-coverage` member, which states whether all nodes have an entry.
pub(crate) const fn coverage(is_on_all_nodes: bool) -> &'static str {
    if is_on_all_nodes { "full" } else { INCONSISTENT }
}

/// Describes the users of a cluster for `user list`, ordered by name.
pub(crate) fn describe_users(views: &NodeViews<Vec<UserInfo>>) -> Vec<Json> {
    let names: BTreeSet<&UserName> = views.values().flatten().flatten().map(|user| &user.name).collect();
    names.into_iter().map(|name| describe_user(name, views)).collect()
}

fn describe_user(name: &UserName, views: &NodeViews<Vec<UserInfo>>) -> Json {
    let copies: Vec<&UserInfo> =
        views.values().flatten().filter_map(|users| users.iter().find(|user| user.name == *name)).collect();

    json!({
        "username": name.as_str(),
        "role": common_json(copies.iter().map(|user| user.role.to_string())),
        "locked": common_json(copies.iter().map(|user| user.locked.to_string())),
        "mfa": describe_token_sign(copies.iter().map(|user| user.mfa)),
        "quorum": describe_token_sign(copies.iter().map(|user| user.quorum)),
        "cluster-coverage": coverage(copies.len() == views.len()),
    })
}

/// Describes whether a user has registered a key for a second factor or for quorum approvals. `flags` has
/// that answer from each node. `token-sign` is cloudhsm-cli's name for signing with such a key.
fn describe_token_sign(flags: impl Iterator<Item = bool>) -> Json {
    match common_value(flags) {
        Some(false) => json!([]),
        Some(true) => json!([{"strategy": "token-sign", "status": "enabled"}]),
        None => json!([{"strategy": "token-sign", "status": INCONSISTENT}]),
    }
}

/// Describes a key for `key list --verbose`.
pub(crate) fn describe_key(session: &Session, key: &ObjectInfo) -> Result<Json, CliError> {
    let mut types = attributes::known_types();
    // The pseudo-attribute `PUBLIC_HALF` has the SubjectPublicKeyInfo of either key of a pair.
    if key.class != ObjectClass::SecretKey {
        types.push(AttributeType::PUBLIC_HALF);
    }
    let copies = KeyCopies::query(session, key.handle, &types)?;

    let mut members = copies.describe_attributes(key, &types);
    add_computed_attributes(session, key, &mut members)?;

    let cluster_coverage = match key.handle.location() {
        ObjectLocation::Cluster => coverage(copies.is_on_all_nodes),
        ObjectLocation::Node(_) => "session",
    };
    Ok(json!({
        "key-reference": key.handle.reference(),
        "key-info": {
            "key-owners": copies.describe_users(|ownership| ownership.owner.as_slice()),
            "shared-users": copies.describe_users(|ownership| &ownership.acl.share_with),
            "key-quorum-values": {
                "manage-key-quorum-value": common_json(copies.ownerships().map(|copy| copy.acl.manage_quorum)),
                "use-key-quorum-value": common_json(copies.ownerships().map(|copy| copy.acl.use_quorum)),
            },
            "cluster-coverage": cluster_coverage,
        },
        "attributes": members,
    }))
}

/// Returns whether every node of the cluster has the key, with the same ownership and attributes.
pub(crate) fn is_on_all_nodes(session: &Session, handle: Handle) -> Result<bool, CliError> {
    let copies = KeyCopies::query(session, handle, &attributes::known_types())?;
    Ok(copies.is_on_all_nodes && common_value(&copies.found).is_some())
}

/// The copies of one key on the nodes that should have the key.
struct KeyCopies {
    found: Vec<KeyCopy>,
    /// False if a node doesn't have the key, or is unreachable.
    is_on_all_nodes: bool,
}

/// One node's copy of a key.
#[derive(PartialEq)]
struct KeyCopy {
    ownership: Ownership,
    attributes: Vec<AttributeResult>,
}

impl KeyCopies {
    /// Reads a token key from all nodes, or a session key from its own node.
    fn query(session: &Session, handle: Handle, types: &[AttributeType]) -> Result<Self, CliError> {
        let nodes = match handle.location() {
            ObjectLocation::Cluster => session.nodes()?,
            ObjectLocation::Node(node) => vec![node],
        };
        let ownerships = session.call_nodes(&nodes, &Request::Ownership { handle });
        let attributes =
            session.call_nodes(&nodes, &Request::GetAttributes { handle, types: types.to_vec() });

        let mut found = Vec::new();
        for responses in ownerships.into_iter().zip(attributes) {
            match responses {
                (Ok(ownership), Ok(attributes)) => found.push(KeyCopy {
                    ownership: ownership.into_ownership()?,
                    attributes: attributes.into_attributes()?,
                }),
                // A node that is unreachable or doesn't have the key contributes no copy.
                (Err(error), _) | (_, Err(error)) if is_unreachable(&error) || error.is_missing_object() => {}
                (Err(error), _) | (_, Err(error)) => return Err(error.into()),
            }
        }
        Ok(Self { is_on_all_nodes: found.len() == nodes.len(), found })
    }

    fn ownerships(&self) -> impl Iterator<Item = &Ownership> {
        self.found.iter().map(|copy| &copy.ownership)
    }

    /// Describes the key's attributes. `types` must be the list that was passed to [`Self::query`].
    fn describe_attributes(&self, key: &ObjectInfo, types: &[AttributeType]) -> Map<String, Json> {
        let mut members = Map::new();
        for (index, &attribute) in types.iter().enumerate() {
            let Some(result) = common_value(self.found.iter().map(|copy| copy.attributes.get(index))) else {
                members.insert(attributes::name(attribute).into(), INCONSISTENT.into());
                continue;
            };

            match result {
                Some(AttributeResult::Value(value)) if attribute == AttributeType::PUBLIC_HALF => {
                    for (name, value) in describe_public_half(key, value) {
                        members.entry(name).or_insert(value);
                    }
                }
                Some(AttributeResult::Value(value)) => {
                    if let Some((name, value)) = attributes::to_json_member(attribute, value) {
                        members.insert(name.into(), value);
                    }
                }
                // cloudhsm-cli also shows the flags that PKCS#11 doesn't define for the key's class. They are
                // taken from the key's usages instead of being false, because an EC key can have usages that
                // can't be read through PKCS#11.
                Some(AttributeResult::Invalid) if attributes::is_flag(attribute) => {
                    members.insert(attributes::name(attribute).into(), key.usage.allows(attribute).into());
                }
                _ => {}
            }
        }
        members
    }

    /// Describes the users that `select` returns for any copy of the key. Each user's `key-coverage` states
    /// whether all nodes list that user.
    fn describe_users(&self, select: fn(&Ownership) -> &[UserName]) -> Vec<Json> {
        let names: BTreeSet<&UserName> = self.ownerships().flat_map(select).collect();
        let users = names.into_iter().map(|name| {
            let is_listed_everywhere =
                self.is_on_all_nodes && self.ownerships().all(|ownership| select(ownership).contains(name));
            json!({"username": name.as_str(), "key-coverage": coverage(is_listed_everywhere)})
        });
        users.collect()
    }
}

/// Adds the attributes that the command derives itself instead of reading them from the nodes.
fn add_computed_attributes(
    session: &Session,
    key: &ObjectInfo,
    members: &mut Map<String, Json>,
) -> Result<(), CliError> {
    if session.imitates_cloudhsm_cli()? {
        // PKCS#11 doesn't define `CKA_EXTRACTABLE` for public keys, but cloudhsm-cli shows it as true.
        if key.class == ObjectClass::PublicKey {
            members.insert("extractable".into(), true.into());
        }
        if let Some(parameters) = key_length::ml_dsa_parameters(key) {
            members.insert("mldsa-algorithm".into(), parameters.name.into());
        }
    }

    let curve = members.get("curve").and_then(Json::as_str);
    if let Some(length) = key_length::in_bytes(key, curve, session.profile_settings()?) {
        members.insert("key-length-bytes".into(), length.into());
    }
    Ok(())
}

/// Returns the attributes of the public key that cloudhsm-cli also shows for a private key. PKCS#11 defines
/// them only for the public key, but scripts use them to match a pair and to find the key's size.
fn describe_public_half(key: &ObjectInfo, public_key_info: &Value) -> Vec<(&'static str, Json)> {
    let Value::Bytes(public_key_info) = public_key_info else { return Vec::new() };
    let Ok((key_type, mut material)) = from_public_key_info(public_key_info) else { return Vec::new() };

    if key_type == KeyType::Rsa
        && let Some(bits) = attributes::bits(key)
    {
        material.set(AttributeType::MODULUS_BITS, u64::from(bits));
    }
    // An ML-DSA key's check value is computed here, because nodes with the `cloudhsm` profile don't return
    // it.
    if key_type == KeyType::MlDsa {
        material.set(AttributeType::CHECK_VALUE, &check_value_of_public_key(public_key_info)[..]);
    }

    [AttributeType::EC_POINT, AttributeType::MODULUS_BITS, AttributeType::CHECK_VALUE]
        .into_iter()
        .filter_map(|attribute| attributes::to_json_member(attribute, material.get(attribute)?))
        .collect()
}

/// Returns the value that all nodes agree on, or `None` if the values differ or there are none.
fn common_value<T: PartialEq>(values: impl IntoIterator<Item = T>) -> Option<T> {
    let mut values = values.into_iter();
    let first = values.next()?;
    values.all(|value| value == first).then_some(first)
}

/// Returns the value that all nodes agree on as JSON, or [`INCONSISTENT`].
fn common_json<T: PartialEq + Into<Json>>(values: impl IntoIterator<Item = T>) -> Json {
    common_value(values).map_or_else(|| INCONSISTENT.into(), Into::into)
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
