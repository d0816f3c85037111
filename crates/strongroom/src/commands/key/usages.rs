//! Warns when a new key can't be used for the operations that are typical for its type, such as signing.
//!
//! A *usage* is an attribute that permits one such operation, such as `sign`. The warning is needed because
//! the commands follow cloudhsm-cli's defaults, which leave most keys without any usage.

use serde_json::{Value, json};
use strongroom_model::ObjectInfo;
use strongroom_seed::default_usages;

use super::describe::USAGE_ATTRIBUTES;
use crate::error::CliError;
use crate::output::{Output, Text};
use crate::session::Session;
use crate::{attributes, cloudhsm_cli};

/// Returns a warning that names a new key's missing usages, and explains how to enable them.
///
/// `option` is the name of the command's option for attributes, and `option_values` has its values. If those
/// include any usage, the user has chosen the usages deliberately, and there is no warning.
pub(super) fn missing_usage_warning(
    key: &ObjectInfo,
    option: &str,
    option_values: &[String],
) -> Option<String> {
    let mut assignments = option_values.iter().filter_map(|value| value.split_once('='));
    if assignments.any(|(name, _)| USAGE_ATTRIBUTES.contains(&name)) {
        return None;
    }

    let missing: Vec<&str> = default_usages(key.class, key.key_type?)
        .iter()
        .filter(|usage| attributes::is_flag(**usage) && !key.usage.allows(**usage))
        .map(|usage| attributes::name(*usage))
        .collect();
    if missing.is_empty() {
        return None;
    }

    let class = attributes::class_name(key.class).replace('-', " ");
    let suggested_values: Vec<String> = missing.iter().map(|name| format!("{name}=true")).collect();
    Some(format!(
        "The {class} can't {}. To allow that, create it with `{option} {}`",
        missing.join(" or "),
        suggested_values.join(" ")
    ))
}

/// Completes a command's output with the results of [`missing_usage_warning`].
///
/// When cloudhsm-cli is imitated, the warnings are only in the text, because that tool's JSON has no
/// `warnings` member.
pub(super) fn finish_with_warnings(
    session: &Session,
    mut text: Text,
    mut data: Value,
    warnings: impl IntoIterator<Item = Option<String>>,
) -> Result<Output, CliError> {
    let warnings: Vec<String> = warnings.into_iter().flatten().collect();
    for warning in &warnings {
        text = text.warning(format!("{warning}."));
    }

    if !warnings.is_empty() && !cloudhsm_cli::is_invoked() && !session.imitates_cloudhsm_cli()? {
        data["warnings"] = json!(warnings);
    }
    Ok(text.with_json(data))
}
