//! `strongroom key list`.

use serde_json::{Map, Value as Json, json};
use strongroom_model::{AttributeType, Handle, ObjectInfo, Quirk, Role};

use super::{describe, find};
use crate::args::Access;
use crate::attributes::{self, Filter};
use crate::cloudhsm_cli;
use crate::error::{CliError, ErrorCode};
use crate::output::Column::{Fixed, Label, Optional};
use crate::output::{Output, Row, Text, plain_text};
use crate::session::{Session, SessionManager, node_views};

/// The number of keys on a page, as in cloudhsm-cli.
const PAGE: usize = 10;

/// A part of a long list.
pub(super) struct Page<'a> {
    pub(super) max_items: Option<usize>,
    pub(super) starting_token: Option<&'a str>,
}

/// The two meanings of a starting token.
struct Start {
    /// The last key of the previous page, so that a deletion in between makes no key be skipped.
    reference: u64,
    /// The number of keys on the previous pages, as cloudhsm-cli has it.
    count: Option<usize>,
}

pub(super) fn run(
    sessions: &SessionManager,
    access: &Access,
    filter: &[String],
    verbose: bool,
    page: &Page<'_>,
    is_text: bool,
) -> Result<Output, CliError> {
    let if_empty = match filter.is_empty() && page.starting_token.is_none() {
        true => "This user sees no keys. `strongroom key --help` shows how to create one.",
        false => "No key matches.",
    };
    let filter = Filter::parse(filter)?;
    let start = page.starting_token.map(Start::parse).transpose()?;
    let session = sessions.login(access, Role::CryptoUser)?;
    let is_admin = session.require_login()?.role == Role::Admin;
    let verbose = verbose && !(is_admin && session.has_cli_quirk(Quirk::BriefAdminList)?);

    let found = find(&session, &filter)?;
    let counts = session.imitates_cloudhsm_cli()?;
    let skipped = match start {
        None => 0,
        Some(Start { count: Some(count), .. }) if counts => count.min(found.len()),
        Some(Start { reference, .. }) => found.iter().take_while(|key| key.handle.0 <= reference).count(),
    };
    let rest = &found[skipped..];
    let mut text = Text::new();
    let has_pages = page.starting_token.is_some() || cloudhsm_cli::is_invoked();
    let most = page.max_items.unwrap_or(if has_pages { PAGE } else { usize::MAX });
    let shown = &rest[..rest.len().min(most)];
    let next = shown
        .last()
        .filter(|_| shown.len() < rest.len())
        .map(|last| if counts { (skipped + shown.len()).to_string() } else { last.handle.reference() });
    if is_text {
        if verbose && !shown.is_empty() {
            for key in shown {
                text = describe::whole_key(text.blank_line(), &node_views::describe_key(&session, key)?);
            }
        } else {
            let rows = shown.iter().map(|key| row(&session, key)).collect::<Result<Vec<_>, _>>()?;
            let columns = [
                Fixed("key-reference"),
                Label("label"),
                Fixed("class"),
                Fixed("type"),
                Optional("bits"),
                Optional("id"),
            ];
            text = text.table_or(&columns, rows, if_empty);
        }
        if let Some(next) = next {
            text = text.paragraph(format!(
                "{} of {} keys; the next: --starting-token {next}",
                shown.len(),
                found.len()
            ));
        }
        return Ok(text.without_json());
    }
    let described = shown
        .iter()
        .map(|key| if verbose { node_views::describe_key(&session, key) } else { briefly(&session, key) })
        .collect::<Result<Vec<_>, _>>()?;
    let mut data = json!({
        "matched_keys": described,
        "total_key_count": found.len(),
        "returned_key_count": shown.len(),
    });
    if let Some(next) = next {
        data["next_token"] = next.into();
    }
    Ok(text.with_json(data))
}

fn briefly(session: &Session, key: &ObjectInfo) -> Result<Json, CliError> {
    let shown = values(session, key.handle, &[AttributeType::LABEL])?;
    Ok(json!({"key-reference": key.handle.reference(), "attributes": shown}))
}

fn row(session: &Session, key: &ObjectInfo) -> Result<Row, CliError> {
    let shown = values(session, key.handle, &[AttributeType::LABEL, AttributeType::ID])?;
    let [label, id] = ["label", "id"].map(|name| shown.get(name).map(plain_text).unwrap_or_default());
    Ok(Row::new(&[
        &key.handle.reference(),
        &label,
        &attributes::class_name(key.class),
        &key.key_type.map_or("other", attributes::key_type_name),
        &attributes::bits(key).map(|bits| bits.to_string()).unwrap_or_default(),
        &if id == "0x" { "" } else { &id },
    ]))
}

fn values(session: &Session, handle: Handle, types: &[AttributeType]) -> Result<Map<String, Json>, CliError> {
    let values = session.attributes(handle, types)?;
    let shown =
        types.iter().filter_map(|attribute| attributes::to_json_member(*attribute, values.get(*attribute)?));
    Ok(shown.map(|(name, value)| (name.to_string(), value)).collect())
}

impl Start {
    fn parse(text: &str) -> Result<Self, CliError> {
        let reference = u64::from_str_radix(text.trim_start_matches("0x"), 16).map_err(|_| {
            CliError::new(
                ErrorCode::Usage,
                format!("{text:?} isn't a starting token: give next_token of the previous page"),
            )
        })?;
        Ok(Self { reference, count: text.parse().ok() })
    }
}
