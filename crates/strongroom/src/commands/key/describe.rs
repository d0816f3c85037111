//! Describes keys as text. Most functions take the JSON from [`crate::session::node_views::describe_key`].

use serde_json::Value;
use strongroom_model::{AttributeType, Handle};

use crate::output::{Text, abbreviated, plain_text, quoted_label};
use crate::session::Session;
use crate::session::node_views::INCONSISTENT;

/// The names of the attributes that allow a key to be used for an operation.
pub(super) const USAGE_ATTRIBUTES: [&str; 7] =
    ["encrypt", "decrypt", "sign", "verify", "wrap", "unwrap", "derive"];
/// The names of the attributes that appear in a key's [`title`].
const TITLE_ATTRIBUTES: [&str; 3] = ["label", "class", "key-type"];
/// How an empty byte string appears in the JSON of a key.
pub(super) const EMPTY_BYTES: &str = "0x";

/// How a command has created a key, from the user's point of view.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Creation {
    Generated,
    Imported,
    Unwrapped,
}

/// Returns a key's label and reference for use in a message, such as `"web" (0x000000000000002a)`.
///
/// If the label is empty or can't be read, the result is only the reference. A command shouldn't fail just
/// because it can't name the key in a message.
pub(crate) fn display_name(session: &Session, handle: Handle) -> String {
    let attributes = session.attributes(handle, &[AttributeType::LABEL]).unwrap_or_default();

    match attributes.bytes(AttributeType::LABEL) {
        Some(label) if !label.is_empty() => {
            format!("{} ({})", quoted_label(&String::from_utf8_lossy(label)), handle.reference())
        }
        _ => handle.reference(),
    }
}

/// Appends a line that reports a new key, followed by the key's reference, ID and usages.
pub(super) fn append_new_key(text: Text, creation: Creation, key: &Value) -> Text {
    let verb = match creation {
        Creation::Generated => "Generated",
        Creation::Imported => "Imported",
        Creation::Unwrapped => "Unwrapped",
    };

    // An ID without bytes becomes the empty string, so that its field is omitted.
    let id = plain_text(&key["attributes"]["id"]);
    let id = if id == EMPTY_BYTES { String::new() } else { id };
    let fields = [("key-reference", plain_text(&key["key-reference"])), ("id", id), ("usages", usages(key))];

    let text = text.paragraph(format!("{verb} the {}.", title(key))).fields(fields);
    append_inconsistency_warning(text, key)
}

/// Appends all attributes of a key, together with its owner, the users it's shared with, and its quorum
/// values.
pub(super) fn append_details(text: Text, key: &Value) -> Text {
    let info = &key["key-info"];
    let fields = [
        ("key-reference", plain_text(&key["key-reference"])),
        ("label", abbreviated(&plain_text(&key["attributes"]["label"]))),
        ("owner", user_names(&info["key-owners"])),
        ("shared with", user_names(&info["shared-users"])),
        ("manage quorum", quorum_value(&info["key-quorum-values"]["manage-key-quorum-value"])),
        ("use quorum", quorum_value(&info["key-quorum-values"]["use-key-quorum-value"])),
        ("coverage", plain_text(&info["cluster-coverage"])),
        ("usages", usages(key)),
        ("true", flags_with_value(key, true)),
        ("false", flags_with_value(key, false)),
    ];
    let remaining_attributes = attributes(key)
        .filter(|(name, value)| {
            !value.is_boolean() && *value != EMPTY_BYTES && !TITLE_ATTRIBUTES.contains(name)
        })
        .map(|(name, value)| (name, plain_text(value)));

    let text = text.paragraph(format!("The {}", title(key)));
    let text = text.wrapped_fields(fields.into_iter().chain(remaining_attributes));
    append_inconsistency_warning(text, key)
}

/// Returns a key's class, label and type, such as `private key "web" (rsa)`.
fn title(key: &Value) -> String {
    let [label, class, key_type] = TITLE_ATTRIBUTES.map(|name| plain_text(&key["attributes"][name]));
    format!("{} {} ({key_type})", class.replace('-', " "), quoted_label(&label))
}

fn attributes(key: &Value) -> impl Iterator<Item = (&str, &Value)> {
    key["attributes"].as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), value))
}

/// Lists the operations that a key allows, or returns "none".
fn usages(key: &Value) -> String {
    let usages: Vec<&str> =
        USAGE_ATTRIBUTES.into_iter().filter(|name| key["attributes"][name] == true).collect();
    if usages.is_empty() { "none".to_owned() } else { usages.join(", ") }
}

/// Lists the names of the Boolean attributes that equal `expected`, except for the usage attributes.
fn flags_with_value(key: &Value, expected: bool) -> String {
    let flags =
        attributes(key).filter(|(name, value)| **value == expected && !USAGE_ATTRIBUTES.contains(name));
    flags.map(|(name, _)| name).collect::<Vec<_>>().join(", ")
}

fn user_names(users: &Value) -> String {
    let users = users.as_array().into_iter().flatten();
    users.map(|user| plain_text(&user["username"])).collect::<Vec<_>>().join(", ")
}

/// Formats a quorum value. Zero, which means no quorum, becomes the empty string so that the field is
/// omitted.
fn quorum_value(value: &Value) -> String {
    if *value == 0 { String::new() } else { plain_text(value) }
}

/// Appends a warning if the key's description says that some node lacks the key or didn't respond.
fn append_inconsistency_warning(text: Text, key: &Value) -> Text {
    if key["key-info"]["cluster-coverage"] == INCONSISTENT {
        return text.warning("A node is missing this key or doesn't respond: run `strongroom status`.");
    }
    text
}
