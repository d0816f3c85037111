//! Tells users which usages a new key lacks. The defaults of cloudhsm-cli leave most keys without any.

use serde_json::{Value, json};
use strongroom_model::ObjectInfo;
use strongroom_seed::default_usages;

use super::describe::USES;
use crate::attributes;
use crate::error::CliError;
use crate::output::{Output, Text};
use crate::session::Session;

/// Returns what to add for a key that lacks the usages of its type, unless the user has chosen its usages.
/// `given` has the values of `option`.
pub(super) fn missing(key: &ObjectInfo, option: &str, given: &[String]) -> Option<String> {
    if given.iter().filter_map(|given| given.split_once('=')).any(|(name, _)| USES.contains(&name)) {
        return None;
    }

    let mut usages = default_usages(key.class, key.key_type?).to_vec();
    usages.retain(|usage| attributes::is_flag(*usage) && !key.usage.allows(*usage));
    let names: Vec<&str> = usages.into_iter().map(attributes::name).collect();
    if names.is_empty() {
        return None;
    }

    let class = attributes::class_name(key.class).replace('-', " ");
    let values: Vec<String> = names.iter().map(|name| format!("{name}=true")).collect();
    Some(format!(
        "The {class} can't {}. To allow that, create it with `{option} {}`",
        names.join(" or "),
        values.join(" ")
    ))
}

/// Adds the warnings of [`missing`] to the output of a command. The JSON of cloudhsm-cli has no such member.
pub(super) fn add_warnings(
    session: &Session,
    mut text: Text,
    mut data: Value,
    warnings: impl IntoIterator<Item = Option<String>>,
) -> Result<Output, CliError> {
    let warnings: Vec<String> = warnings.into_iter().flatten().collect();
    for warning in &warnings {
        text = text.warning(format!("{warning}."));
    }

    if !warnings.is_empty() && !crate::cloudhsm_cli::is_invoked() && !session.imitates_cloudhsm_cli()? {
        data["warnings"] = json!(warnings);
    }
    Ok(text.with_json(data))
}
