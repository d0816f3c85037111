//! Parses the TOML of a seed file.

use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;

use serde::Deserialize;
use strongroom_text::{NotText, ParseError, Spanned, decode, from_toml};
use zeroize::Zeroizing;

use crate::entry::{Declaration, Entry, ReadFile};
use crate::error::EntryError;
use crate::templates::flag;

/// The most tokens in a file.
const MAX_TOKENS: usize = 64;
/// The most entries in a file.
const MAX_ENTRIES: usize = 5000;
/// The longest name of an unknown field that a message repeats, in bytes.
const MAX_FIELD: usize = 24;

/// A mistake in a seed file. The message repeats no password and no key.
#[derive(Debug, thiserror::Error)]
pub enum SeedError {
    /// The file isn't text.
    #[error("the file {0}")]
    NotText(#[from] NotText),
    /// The file isn't TOML, or has the wrong structure.
    #[error(transparent)]
    Syntax(#[from] ParseError),
    /// The file has no token.
    #[error("the file has no token: begin it with the line [[token]]")]
    Empty,
    /// The token in a line is one too many.
    #[error("line {0}: the file has too many tokens: the limit is {MAX_TOKENS}")]
    TooManyTokens(usize),
    /// The entry in a line is one too many.
    #[error("line {0}: the file has too many entries: the limit is {MAX_ENTRIES}")]
    TooManyEntries(usize),
    /// The entry in a line is wrong.
    #[error("line {0}: {1}")]
    Entry(usize, EntryError),
}

/// A token of a seed file.
pub struct Token {
    /// The line of its `[[token]]`.
    pub line: usize,
    /// Its label.
    pub label: Option<String>,
    /// The password of its crypto user.
    pub pin: Option<Zeroizing<String>>,
    /// The password of its officer.
    pub so_pin: Option<Zeroizing<String>>,
    /// Its entries, each with its line.
    pub entries: Vec<(usize, Entry)>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(default)]
    token: Vec<Spanned<TokenTable>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table below [[token]]")]
struct TokenTable {
    label: Option<String>,
    pin: Option<Secret>,
    so_pin: Option<Secret>,
    #[serde(default)]
    keys: Vec<Spanned<EntryTable>>,
}

type EntryTable = BTreeMap<String, Spanned<Field>>;

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a string in quotes, a list of such strings, true or false")]
enum Field {
    Flag(bool),
    Text(Secret),
    List(Vec<PathBuf>),
}

#[derive(Deserialize)]
#[serde(from = "String")]
struct Secret(Zeroizing<String>);

/// The offsets at which the lines of a text end.
struct Lines(Vec<usize>);

/// Parses a seed file, and reads the files that it names.
pub fn parse(file: &[u8], read_file: &mut ReadFile<'_>) -> Result<Vec<Token>, SeedError> {
    let text = decode(file)?;
    let File { token: tables } = from_toml(&text)?;
    let lines = Lines(text.match_indices('\n').map(|(offset, _)| offset).collect());

    if tables.is_empty() {
        return Err(SeedError::Empty);
    }
    if let Some(surplus) = tables.get(MAX_TOKENS) {
        return Err(SeedError::TooManyTokens(lines.of(surplus)));
    }
    if let Some(surplus) = tables.iter().flat_map(|table| &table.get_ref().keys).nth(MAX_ENTRIES) {
        return Err(SeedError::TooManyEntries(lines.of(surplus)));
    }

    let mut tokens = Vec::new();
    for table in tables {
        let line = lines.of(&table);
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

fn read_entries(
    tables: &[Spanned<EntryTable>],
    lines: &Lines,
    read_file: &mut ReadFile<'_>,
) -> Result<Vec<(usize, Entry)>, SeedError> {
    let mut entries = Vec::new();
    let mut labels = HashMap::new();
    for table in tables {
        let declared = declaration(table, lines)?;
        let line = lines.of(table);

        // Files are named after the labels, and Windows and macOS ignore their case.
        let label =
            if strongroom_os::IS_LINUX { declared.label.clone() } else { declared.label.to_lowercase() };
        if let Some(other) = labels.insert(label, line) {
            return Err(SeedError::Entry(line, EntryError::RepeatedLabel(other)));
        }

        let entry = Entry::read(&declared, read_file).map_err(|error| SeedError::Entry(line, error))?;
        entries.push((line, entry));
    }
    Ok(entries)
}

fn declaration(table: &Spanned<EntryTable>, lines: &Lines) -> Result<Declaration, SeedError> {
    let mut declared = Declaration::default();
    for (name, field) in table.get_ref() {
        set_field(&mut declared, name, field.get_ref())
            .map_err(|error| SeedError::Entry(lines.of(field), error))?;
    }

    if !table.get_ref().contains_key("label") {
        return Err(SeedError::Entry(lines.of(table), EntryError::NoLabel));
    }
    Ok(declared)
}

fn set_field(declared: &mut Declaration, name: &str, field: &Field) -> Result<(), EntryError> {
    match (name, field) {
        ("label", _) => declared.label = field.text(name)?,
        ("id", _) => declared.id = Some(field.text(name)?),
        // A template with an unset variable must not give a random key.
        ("file", Field::List(files)) if files.is_empty() => return Err(EntryError::NoFiles),
        ("file", Field::List(files)) => declared.files.clone_from(files),
        ("file", _) => declared.files = vec![field.text(name)?.into()],
        ("password", _) => declared.password = Some(field.text(name)?.into()),
        ("type", _) => declared.key_type = Some(field.text(name)?),
        ("self_signed", _) => declared.self_signed = Some(field.text(name)?),
        ("public_key", _) => declared.omits_public_key = !field.boolean(name)?,
        _ => {
            let attribute = flag(name).ok_or_else(|| unknown_field(name))?;
            declared.flags.set(attribute, field.boolean(name)?);
        }
    }
    Ok(())
}

/// Returns the error for a field. It has the field's name only if that can't be a key.
fn unknown_field(name: &str) -> EntryError {
    let is_word = name.len() <= MAX_FIELD
        && name.bytes().all(|byte| byte.is_ascii_alphabetic() || b"_-".contains(&byte));
    EntryError::UnknownField(if is_word { format!(" `{name}`") } else { String::new() })
}

impl Field {
    fn text(&self, name: &str) -> Result<String, EntryError> {
        match self {
            Self::Text(Secret(text)) => Ok(text.to_string()),
            _ => Err(EntryError::FieldType { field: name.to_owned(), expected: "a string in quotes" }),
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

impl Lines {
    fn of<T>(&self, value: &Spanned<T>) -> usize {
        self.0.partition_point(|end| *end < value.span().start) + 1
    }
}
