//! Parses the TOML of a seed file, and adds line numbers to its errors.
//!
//! A seed file declares the keys that a test needs. It has a `[[token]]` table for each token, with the
//! token's label, its PINs, and a list `keys`. Each *entry* in that list is a key, a certificate, or both.

use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;

use serde::Deserialize;
use strongroom_text::{NotText, ParseError, Spanned, decode, from_toml};
use zeroize::Zeroizing;

use crate::entry::{Declaration, Entry, ReadFile};
use crate::error::EntryError;
use crate::flags::flag_attribute;

/// The maximum number of tokens in a seed file.
const MAX_TOKENS: usize = 64;
/// The maximum number of entries in a seed file, across all its tokens.
const MAX_ENTRIES: usize = 5000;
/// The maximum length of an unknown field's name that an error message includes, in bytes.
const MAX_PRINTED_FIELD_LEN: usize = 24;

/// An error in a seed file. No message contains a password or a key.
#[derive(Debug, thiserror::Error)]
pub enum SeedError {
    /// The file isn't text in a supported encoding.
    #[error("the file {0}")]
    NotText(#[from] NotText),
    /// The file isn't valid TOML, or has the wrong structure.
    #[error(transparent)]
    Syntax(#[from] ParseError),
    /// The file declares no token.
    #[error("the file has no token: begin it with the line [[token]]")]
    Empty,
    /// The file has too many tokens. The field is the line number of the first token over the limit.
    #[error("line {0}: the file has too many tokens: the limit is {MAX_TOKENS}")]
    TooManyTokens(usize),
    /// The file has too many entries. The field is the line number of the first entry over the limit.
    #[error("line {0}: the file has too many entries: the limit is {MAX_ENTRIES}")]
    TooManyEntries(usize),
    /// An entry is invalid. The first field is the line number of the error.
    #[error("line {0}: {1}")]
    Entry(usize, EntryError),
}

/// A token that a seed file declares.
pub struct Token {
    /// The line number of the token's `[[token]]` header.
    pub line: usize,
    /// The token's label.
    pub label: Option<String>,
    /// The password of the token's crypto user.
    pub pin: Option<Zeroizing<String>>,
    /// The password of the token's officer.
    pub so_pin: Option<Zeroizing<String>>,
    /// The token's keys and certificates, each with the line number of its declaration.
    pub entries: Vec<(usize, Entry)>,
}

/// The top level of a seed file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SeedFile {
    #[serde(default)]
    token: Vec<Spanned<TokenTable>>,
}

/// A `[[token]]` table, before its entries are validated.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table below [[token]]")]
struct TokenTable {
    label: Option<String>,
    pin: Option<Secret>,
    so_pin: Option<Secret>,
    #[serde(default)]
    keys: Vec<Spanned<EntryTable>>,
}

/// The fields of one entry in a token's `keys`, by name.
type EntryTable = BTreeMap<String, Spanned<Field>>;

/// The value of an entry's field. Every string is treated as a secret, because it may be a password.
#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a string in quotes, a list of such strings, true or false")]
enum Field {
    Flag(bool),
    Text(Secret),
    List(Vec<PathBuf>),
}

/// A string that is wiped when it's dropped.
#[derive(Deserialize)]
#[serde(from = "String")]
struct Secret(Zeroizing<String>);

/// Converts positions in a file to line numbers.
struct LineIndex {
    /// The byte offset of each newline, in ascending order.
    newline_offsets: Vec<usize>,
}

/// Parses and validates a seed file. Calls `read_file` for each key or certificate file that an entry names.
pub fn parse(content: &[u8], read_file: &mut ReadFile<'_>) -> Result<Vec<Token>, SeedError> {
    let text = decode(content)?;
    let SeedFile { token: tables } = from_toml(&text)?;
    let lines = LineIndex::new(&text);

    if tables.is_empty() {
        return Err(SeedError::Empty);
    }
    if let Some(surplus) = tables.get(MAX_TOKENS) {
        return Err(SeedError::TooManyTokens(lines.line_of(surplus)));
    }
    if let Some(surplus) = tables.iter().flat_map(|table| &table.get_ref().keys).nth(MAX_ENTRIES) {
        return Err(SeedError::TooManyEntries(lines.line_of(surplus)));
    }

    let mut tokens = Vec::new();
    for table in tables {
        let line = lines.line_of(&table);
        let TokenTable { label, pin, so_pin, keys } = table.into_inner();
        let entries = read_entries(&keys, &lines, read_file)?;
        tokens.push(Token {
            line,
            label,
            pin: pin.map(|pin| pin.0),
            so_pin: so_pin.map(|pin| pin.0),
            entries,
        });
    }
    Ok(tokens)
}

/// Validates the entries of one token, and returns each entry with its line number.
fn read_entries(
    tables: &[Spanned<EntryTable>],
    lines: &LineIndex,
    read_file: &mut ReadFile<'_>,
) -> Result<Vec<(usize, Entry)>, SeedError> {
    let mut entries = Vec::new();
    let mut lines_by_label = HashMap::new();

    for table in tables {
        let declared = parse_declaration(table, lines)?;
        let line = lines.line_of(table);

        // Public keys and certificates are exported to files that are named after their labels. File names
        // are case-insensitive on Windows and macOS, so labels that differ only in case count as duplicates
        // there.
        let label =
            if strongroom_os::IS_LINUX { declared.label.clone() } else { declared.label.to_lowercase() };
        if let Some(previous_line) = lines_by_label.insert(label, line) {
            return Err(SeedError::Entry(line, EntryError::DuplicateLabel(previous_line)));
        }

        let entry = Entry::read(&declared, read_file).map_err(|error| SeedError::Entry(line, error))?;
        entries.push((line, entry));
    }
    Ok(entries)
}

fn parse_declaration(table: &Spanned<EntryTable>, lines: &LineIndex) -> Result<Declaration, SeedError> {
    let mut declared = Declaration::default();
    for (name, field) in table.get_ref() {
        set_field(&mut declared, name, field.get_ref())
            .map_err(|error| SeedError::Entry(lines.line_of(field), error))?;
    }

    // `Declaration` can't tell a missing label from an empty one, and only the empty one is allowed.
    if !table.get_ref().contains_key("label") {
        return Err(SeedError::Entry(lines.line_of(table), EntryError::NoLabel));
    }
    Ok(declared)
}

fn set_field(declared: &mut Declaration, name: &str, field: &Field) -> Result<(), EntryError> {
    match name {
        "label" => declared.label = field.text(name)?,
        "id" => declared.id = Some(field.text(name)?),
        "file" => declared.files = field.paths(name)?,
        "password" => declared.password = Some(field.text(name)?.into()),
        "type" => declared.key_type = Some(field.text(name)?),
        "self_signed" => declared.self_signed = Some(field.text(name)?),
        "public_key" => declared.omits_public_key = !field.boolean(name)?,
        _ => {
            let attribute = flag_attribute(name).ok_or_else(|| unknown_field_error(name))?;
            declared.flags.set(attribute, field.boolean(name)?);
        }
    }
    Ok(())
}

/// Returns the error for an unknown field. The error includes the field's name only if the name is a short
/// word, because anything else might be a key that the user has pasted into the file.
fn unknown_field_error(name: &str) -> EntryError {
    let is_word = name.len() <= MAX_PRINTED_FIELD_LEN
        && name.bytes().all(|byte| byte.is_ascii_alphabetic() || b"_-".contains(&byte));
    EntryError::UnknownField(if is_word { format!(" `{name}`") } else { String::new() })
}

// The `name` that these methods take is the field's name, for error messages.
impl Field {
    fn text(&self, name: &str) -> Result<String, EntryError> {
        match self {
            Self::Text(Secret(text)) => Ok(text.to_string()),
            _ => Err(EntryError::FieldType { field: name.to_owned(), expected: "a string in quotes" }),
        }
    }

    /// Returns the paths in a field that has either one path or a non-empty list of paths.
    fn paths(&self, name: &str) -> Result<Vec<PathBuf>, EntryError> {
        match self {
            // Reject an empty list, which can come from an unset variable in a templated seed file. An entry
            // without files generates its key, so the import would silently turn into a random key.
            Self::List(paths) if paths.is_empty() => Err(EntryError::NoFiles),
            Self::List(paths) => Ok(paths.clone()),
            _ => Ok(vec![self.text(name)?.into()]),
        }
    }

    fn boolean(&self, name: &str) -> Result<bool, EntryError> {
        match self {
            Self::Flag(value) => Ok(*value),
            _ => Err(EntryError::FieldType {
                field: name.to_owned(),
                expected: "true or false, without quotes",
            }),
        }
    }
}

impl From<String> for Secret {
    fn from(text: String) -> Self {
        Self(text.into())
    }
}

impl LineIndex {
    fn new(text: &str) -> Self {
        Self { newline_offsets: text.match_indices('\n').map(|(offset, _)| offset).collect() }
    }

    /// Returns the number of the line on which a value starts. The first line has the number 1.
    fn line_of<T>(&self, value: &Spanned<T>) -> usize {
        // Count the newlines before the value. `new` collects their offsets in ascending order.
        self.newline_offsets.partition_point(|offset| *offset < value.span().start) + 1
    }
}
