//! `strongroom key list`, which lists the keys that match a filter, optionally one page at a time.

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

/// The default number of keys on a page, as in cloudhsm-cli.
const DEFAULT_PAGE_SIZE: usize = 10;

/// The options that select one page of the list.
pub(super) struct PagingOptions<'a> {
    pub(super) max_items: Option<usize>,
    pub(super) starting_token: Option<&'a str>,
}

/// The value of `--starting-token`, parsed both as a key reference and as an offset. A cluster that imitates
/// cloudhsm-cli uses offsets, but that is known only after connecting.
struct StartingToken {
    /// The reference of the last key on the previous page. Unlike an offset, a reference doesn't cause keys
    /// to be skipped if other keys are deleted between two pages.
    last_reference: u64,
    /// The number of keys on the previous pages, as in cloudhsm-cli. `None` if the token isn't decimal.
    offset: Option<usize>,
}

/// The matching keys that one command prints.
struct Page<'a> {
    keys: &'a [ObjectInfo],
    /// The number of matching keys on all pages.
    total: usize,
    /// The starting token of the next page, or `None` on the last page.
    next_token: Option<String>,
}

/// Lists keys. The text and the JSON need different attributes from the cluster, so the function builds only
/// the format that `is_text` selects.
pub(super) fn run(
    sessions: &SessionManager,
    access: &Access,
    filter: &[String],
    verbose: bool,
    paging: &PagingOptions<'_>,
    is_text: bool,
) -> Result<Output, CliError> {
    let empty_message = if filter.is_empty() && paging.starting_token.is_none() {
        "This user sees no keys. `strongroom key --help` shows how to create one."
    } else {
        "No key matches."
    };
    let filter = Filter::parse(filter)?;
    let start = paging.starting_token.map(StartingToken::parse).transpose()?;

    let session = sessions.login(access, Role::CryptoUser)?;

    // If the cluster imitates cloudhsm-cli with the setting `Quirk::BriefAdminList`, `--verbose` has no
    // effect for an officer.
    let is_admin = session.require_login()?.role == Role::Admin;
    let is_brief_only = verbose && is_admin && session.has_cli_quirk(Quirk::BriefAdminList)?;
    let verbose = verbose && !is_brief_only;

    let keys = find(&session, &filter)?;
    let uses_offsets = session.imitates_cloudhsm_cli()?;
    let page = Page::select(&keys, start, paging.page_size(), uses_offsets);
    if is_text {
        return Ok(page.to_text(&session, verbose, empty_message)?.without_json());
    }
    Ok(Text::new().with_json(page.to_json(&session, verbose)?))
}

impl PagingOptions<'_> {
    /// Returns the maximum number of keys to print. Without any paging option, the list is complete, unless
    /// the program runs under the name `cloudhsm-cli`.
    fn page_size(&self) -> usize {
        let is_paged = self.starting_token.is_some() || cloudhsm_cli::is_invoked();
        self.max_items.unwrap_or(if is_paged { DEFAULT_PAGE_SIZE } else { usize::MAX })
    }
}

impl StartingToken {
    fn parse(text: &str) -> Result<Self, CliError> {
        let last_reference = u64::from_str_radix(text.trim_start_matches("0x"), 16).map_err(|_| {
            let message = format!("{text:?} isn't a starting token: pass the previous page's next_token");
            CliError::new(ErrorCode::Usage, message)
        })?;
        Ok(Self { last_reference, offset: text.parse().ok() })
    }
}

impl<'a> Page<'a> {
    /// Selects a page from all matching keys, which must be sorted by reference. `uses_offsets` says whether
    /// starting tokens are offsets instead of key references.
    fn select(all: &'a [ObjectInfo], start: Option<StartingToken>, size: usize, uses_offsets: bool) -> Self {
        let skipped = match start {
            None => 0,
            Some(StartingToken { offset: Some(offset), .. }) if uses_offsets => offset.min(all.len()),
            Some(start) => all.iter().take_while(|key| key.handle.0 <= start.last_reference).count(),
        };
        let end = skipped.saturating_add(size).min(all.len());
        let keys = &all[skipped..end];

        let next_token = match keys.last() {
            Some(last) if end < all.len() => {
                Some(if uses_offsets { end.to_string() } else { last.handle.reference() })
            }
            _ => None,
        };
        Self { keys, total: all.len(), next_token }
    }

    fn to_text(&self, session: &Session, verbose: bool, empty_message: &str) -> Result<Text, CliError> {
        let mut text = Text::new();
        if verbose && !self.keys.is_empty() {
            for key in self.keys {
                text = describe::append_details(text.blank_line(), &node_views::describe_key(session, key)?);
            }
        } else {
            let rows: Vec<Row> = self.keys.iter().map(|key| row(session, key)).collect::<Result<_, _>>()?;
            let columns = [
                Fixed("key-reference"),
                Label("label"),
                Fixed("class"),
                Fixed("type"),
                Optional("bits"),
                Optional("id"),
            ];
            text = text.table_or(&columns, rows, empty_message);
        }

        if let Some(token) = &self.next_token {
            let count = self.keys.len();
            text = text.paragraph(format!(
                "{count} of {} keys; for the next page, add --starting-token {token}",
                self.total
            ));
        }
        Ok(text)
    }

    fn to_json(&self, session: &Session, verbose: bool) -> Result<Json, CliError> {
        let describe = if verbose { node_views::describe_key } else { brief_json };
        let keys: Vec<Json> = self.keys.iter().map(|key| describe(session, key)).collect::<Result<_, _>>()?;

        let mut data = json!({
            "matched_keys": keys,
            "total_key_count": self.total,
            "returned_key_count": self.keys.len(),
        });
        if let Some(token) = &self.next_token {
            data["next_token"] = token.as_str().into();
        }
        Ok(data)
    }
}

/// Returns the JSON of a key without `--verbose`, which has only the key's reference and label.
fn brief_json(session: &Session, key: &ObjectInfo) -> Result<Json, CliError> {
    let values = attribute_members(session, key.handle, &[AttributeType::LABEL])?;
    Ok(json!({"key-reference": key.handle.reference(), "attributes": values}))
}

fn row(session: &Session, key: &ObjectInfo) -> Result<Row, CliError> {
    let values = attribute_members(session, key.handle, &[AttributeType::LABEL, AttributeType::ID])?;
    let [label, id] = ["label", "id"].map(|name| values.get(name).map(plain_text).unwrap_or_default());

    let id = if id == describe::EMPTY_BYTES { "" } else { &id };
    let key_type = key.key_type.map_or("other", attributes::key_type_name);
    let bits = attributes::bits(key).map(|bits| bits.to_string()).unwrap_or_default();
    Ok(Row::new(&[
        &key.handle.reference(),
        &label,
        &attributes::class_name(key.class),
        &key_type,
        &bits,
        &id,
    ]))
}

/// Reads attributes of a key, and returns them as JSON members with cloudhsm-cli's names.
fn attribute_members(
    session: &Session,
    handle: Handle,
    types: &[AttributeType],
) -> Result<Map<String, Json>, CliError> {
    let values = session.attributes(handle, types)?;
    let members =
        types.iter().filter_map(|attribute| attributes::to_json_member(*attribute, values.get(*attribute)?));
    Ok(members.map(|(name, value)| (name.to_string(), value)).collect())
}
