//! Formats the result of `strongroom import` as text.

use serde_json::Value;
use strongroom_text::format::pluralize;

use crate::output::{Text, elements, plain_text, quoted_label};

/// Converts the JSON result of an import into text.
pub(super) fn describe(import: &Value) -> Text {
    let mut text = Text::new();
    for report in elements(&import["clusters"]) {
        text = add_cluster(text, report);
        text = add_differences(text, report).blank_line();
    }

    let paths = ["module", "config"].map(|member| (member, plain_text(&import[member])));
    text.paragraph(format!("{}.", plain_text(&import["message"]))).fields(paths)
}

/// Appends the number of imported objects, and what applications need to use the new cluster.
fn add_cluster(text: Text, report: &Value) -> Text {
    let name = plain_text(&report["cluster"]);
    let imported = object_count(&report["imported"]);
    let heading = if report["skipped"] == true {
        format!("Skipped cluster {name}: an interrupted import had already finished it, with {imported}.")
    } else {
        format!("Imported {imported} into cluster {name}.")
    };

    let officer = plain_text(&report["officer"]["username"]);
    let password_file = plain_text(&report["officer"]["password_file"]);
    text.paragraph(heading).fields([
        ("token label", plain_text(&report["token_label"])),
        ("slot", plain_text(&report["slot"])),
        ("PIN", format!("the token's user PIN, which is saved in {password_file}")),
        ("officer", format!("{officer}, whose password is in {password_file}")),
    ])
}

/// Appends a line for each rejected object, and for each attribute whose value has changed.
fn add_differences(mut text: Text, report: &Value) -> Text {
    for object in elements(&report["refused"]) {
        let [name, label, reason] = ["object", "label", "reason"].map(|member| plain_text(&object[member]));
        text = text.warning(format!("Rejected {} ({name}): {reason}", quoted_label(&label)));
    }

    for change in elements(&report["changed"]) {
        let attribute = plain_text(&change["attribute"]);
        text = text.paragraph(format!("Changed {attribute} of {}.", object_count(&change["objects"])));
    }
    text
}

fn object_count(number: &Value) -> String {
    pluralize(number.as_u64().unwrap_or(0) as usize, "object")
}
