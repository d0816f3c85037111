//! Keys for people, from the JSON of [`crate::session::node_views::key`].

use serde_json::Value;
use strongroom_model::{AttributeType, Handle};

use crate::output::{Text, abbreviated, plain_text, quoted_label};
use crate::session::Session;
use crate::session::node_views::INCONSISTENT;

/// The flags that say what a key can do.
pub(super) const USES: [&str; 7] = ["encrypt", "decrypt", "sign", "verify", "wrap", "unwrap", "derive"];
/// The attributes that the first line of a key has.
const NAMED: [&str; 3] = ["label", "class", "key-type"];

/// Returns words such as `"web" (0x000000000000002a)`. A key whose label is empty or can't be read has only
/// its reference, because no command should fail for the sake of a message.
pub(crate) fn named(session: &Session, handle: Handle) -> String {
    let attributes = session.attributes(handle, &[AttributeType::LABEL]).unwrap_or_default();

    match attributes.bytes(AttributeType::LABEL) {
        Some(label) if !label.is_empty() => {
            format!("{} ({})", quoted_label(&String::from_utf8_lossy(label)), handle.reference())
        }
        _ => handle.reference(),
    }
}

/// Adds a sentence about a new key, its reference, ID and uses. `verb` says how it came to be.
pub(super) fn new_key(text: Text, verb: &str, key: &Value) -> Text {
    let id = plain_text(&key["attributes"]["id"]);
    let id = if id == "0x" { String::new() } else { id };
    let fields = [("key-reference", plain_text(&key["key-reference"])), ("id", id), ("uses", uses(key))];
    warned(text.paragraph(format!("{verb} the {}.", title(key))).fields(fields), key)
}

/// Adds all that is known about a key.
pub(super) fn whole_key(text: Text, key: &Value) -> Text {
    let info = &key["key-info"];
    let users = |member: &str| {
        let users = info[member].as_array().into_iter().flatten();
        users.map(|user| plain_text(&user["username"])).collect::<Vec<_>>().join(", ")
    };
    let quorum = |member: &str| {
        Some(&info["key-quorum-values"][member])
            .filter(|value| **value != 0)
            .map(plain_text)
            .unwrap_or_default()
    };
    let attributes = || key["attributes"].as_object().into_iter().flatten();
    let flags = |is_set: bool| {
        let flags = attributes().filter(|(name, value)| **value == is_set && !USES.contains(&name.as_str()));
        flags.map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(", ")
    };
    let fields = [
        ("key-reference", plain_text(&key["key-reference"])),
        ("label", abbreviated(&plain_text(&key["attributes"]["label"]))),
        ("owner", users("key-owners")),
        ("shared with", users("shared-users")),
        ("manage quorum", quorum("manage-key-quorum-value")),
        ("use quorum", quorum("use-key-quorum-value")),
        ("coverage", plain_text(&info["cluster-coverage"])),
        ("uses", uses(key)),
        ("true", flags(true)),
        ("false", flags(false)),
    ];
    let others = attributes()
        .filter(|(name, value)| !value.is_boolean() && *value != "0x" && !NAMED.contains(&name.as_str()))
        .map(|(name, value)| (name.as_str(), plain_text(value)));
    warned(
        text.paragraph(format!("The {}", title(key))).wrapped_fields(fields.into_iter().chain(others)),
        key,
    )
}

/// Returns words such as `private key "web" (rsa)`.
fn title(key: &Value) -> String {
    let [label, class, key_type] = NAMED.map(|name| plain_text(&key["attributes"][name]));
    format!("{} {} ({key_type})", class.replace('-', " "), quoted_label(&label))
}

fn uses(key: &Value) -> String {
    let uses: Vec<&str> = USES.into_iter().filter(|name| key["attributes"][name] == true).collect();
    if uses.is_empty() { "none".to_owned() } else { uses.join(", ") }
}

fn warned(text: Text, key: &Value) -> Text {
    match key["key-info"]["cluster-coverage"] == INCONSISTENT {
        true => text.warning("A node lacks this key or doesn't answer: run `strongroom status`."),
        false => text,
    }
}
