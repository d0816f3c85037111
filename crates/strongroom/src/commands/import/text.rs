//! What `import` prints for people.

use serde_json::Value;
use strongroom_explore::report::count;

use crate::output::{Text, plain_text, quoted_label};

/// Describes an import, from the JSON that it prints otherwise.
pub(super) fn describe(import: &Value) -> Text {
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let objects = |number: &Value| count(number.as_u64().unwrap_or(0) as usize, "object");
    let mut text = Text::new();
    for cluster in list(&import["clusters"]) {
        let (name, officer) = (plain_text(&cluster["cluster"]), &cluster["officer"]);
        let [username, file] = ["username", "password_file"].map(|member| plain_text(&officer[member]));
        let imported = objects(&cluster["imported"]);
        let done = match cluster["skipped"].as_bool() {
            Some(true) => {
                format!("Skipped cluster {name}: an interrupted import has finished it, with {imported}.")
            }
            _ => format!("Imported {imported} into cluster {name}."),
        };
        text = text.paragraph(done).fields([
            ("token label", plain_text(&cluster["token_label"])),
            ("slot", plain_text(&cluster["slot"])),
            ("PIN", format!("the token's user PIN, which is saved in {file}")),
            ("officer", format!("{username}, whose password is in {file}")),
        ]);
        for object in list(&cluster["refused"]) {
            let [name, label, reason] =
                ["object", "label", "reason"].map(|member| plain_text(&object[member]));
            text = text.warning(format!("Refused {} ({name}): {reason}", quoted_label(&label)));
        }
        for change in list(&cluster["changed"]) {
            text = text.paragraph(format!(
                "Changed {} of {}.",
                plain_text(&change["attribute"]),
                objects(&change["objects"])
            ));
        }
        text = text.blank_line();
    }
    let files = ["module", "config"].map(|member| (member, plain_text(&import[member])));
    text.paragraph(format!("{}.", plain_text(&import["message"]))).fields(files)
}
