//! Edits `client.toml`, the configuration of the PKCS#11 module. Users write most of that file, so an edit
//! preserves their comments, layout, encoding and line endings.

use std::path::{Path, PathBuf};

use serde::de::IgnoredAny;
use serde_json::{Map, Value as Json, json};
use strongroom_client::{Config, ConfigError};
use strongroom_text::{Encoding, NotText, ParseError};
use toml_edit::{ArrayOfTables, DocumentMut, InlineTable, Item, RawString, Table};

/// The TOML value of a setting in `client.toml`.
pub type Setting = toml_edit::Value;

const CLUSTER_KEY: &str = "cluster";

/// An editable `client.toml`. Each `[[cluster]]` table defines a PKCS#11 slot, and the slots are numbered
/// from 0 in the order of the tables. Methods that take a slot panic if the file has no such table.
#[derive(Clone, Debug)]
pub struct ClientFile {
    document: DocumentMut,
    encoding: Encoding,
    has_byte_order_mark: bool,
    has_crlf: bool,
    /// The document's text before any edit.
    original: String,
}

/// The reasons why a `client.toml` can't be parsed.
#[derive(Debug, thiserror::Error)]
pub enum ClientFileError {
    /// The content isn't text in a supported encoding.
    #[error("it {0}")]
    Encoding(#[from] NotText),
    /// The text isn't valid TOML.
    #[error(transparent)]
    Syntax(#[from] ParseError),
    /// The text is valid TOML, but the key `cluster` has the wrong type.
    #[error("`cluster` isn't a list of tables")]
    Structure,
}

impl ClientFile {
    /// The name prefix of a placeholder table, which occupies a slot so that later clusters keep their
    /// numbers. It can't collide with a cluster's name, because those names contain no periods.
    pub const UNUSED: &str = "unused.";

    /// Parses a file without validating its settings, because a later edit may complete them.
    ///
    /// # Errors
    ///
    /// [`ClientFileError`] if the content isn't TOML with a list of `cluster` tables.
    pub fn parse(content: &[u8]) -> Result<Self, ClientFileError> {
        let text = strongroom_text::decode(content)?;
        // Check the syntax with `from_toml` first, because unlike those of `toml_edit`, its errors don't
        // quote the file's content.
        strongroom_text::from_toml::<IgnoredAny>(&text)?;
        let mut document: DocumentMut = text.parse().map_err(|_| ClientFileError::Structure)?;

        // Normalize `cluster` to an array of tables, on which all other methods rely.
        let tables = match document.remove(CLUSTER_KEY) {
            None => ArrayOfTables::new(),
            Some(item) if item.as_array().is_some_and(|array| array.is_empty()) => ArrayOfTables::new(),
            Some(item) => item.into_array_of_tables().map_err(|_| ClientFileError::Structure)?,
        };
        document.insert(CLUSTER_KEY, tables.into());

        let (encoding, byte_order_mark_len) = Encoding::detect(content);
        Ok(Self {
            original: document.to_string(),
            document,
            encoding,
            has_byte_order_mark: byte_order_mark_len > 0,
            has_crlf: text.contains("\r\n"),
        })
    }

    /// Validates the settings as the PKCS#11 module does, but doesn't read the certificate files that they
    /// refer to. `path` is the file's location.
    ///
    /// # Errors
    ///
    /// [`ConfigError::Invalid`] if a setting is invalid.
    pub fn check(&self, path: &Path) -> Result<(), ConfigError> {
        let Err(error) = Config::check_settings(path, &self.text()) else { return Ok(()) };

        // If the unedited text is invalid, too, report its error. That line number matches the file on disk.
        match Config::check_settings(path, &self.original) {
            Err(original_error) if original_error.line().is_some() => Err(original_error),
            _ => Err(error),
        }
    }

    /// Returns whether edits have changed the text since it was parsed.
    pub fn is_changed(&self) -> bool {
        self.text() != self.original
    }

    /// Returns the TOML text, including all edits.
    pub fn text(&self) -> String {
        self.document.to_string()
    }

    /// Returns the edited file, with the encoding, byte order mark and line endings of the original.
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut text = self.text();
        if self.has_crlf {
            text = text.replace("\r\n", "\n").replace('\n', "\r\n");
        }
        if self.has_byte_order_mark {
            text.insert(0, '\u{feff}');
        }

        match self.encoding {
            Encoding::Utf8 => text.into_bytes(),
            Encoding::Utf16Le => text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            Encoding::Utf16Be => text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        }
    }

    /// Returns the name of the cluster in each slot.
    pub fn slots(&self) -> Vec<String> {
        self.tables().iter().map(|table| cluster_name(table).to_owned()).collect()
    }

    /// Returns the slot of the cluster with this name.
    pub fn slot_of(&self, name: &str) -> Option<usize> {
        self.tables().iter().position(|table| cluster_name(table) == name)
    }

    /// Returns all settings of a slot as JSON values, including settings that this version doesn't know.
    pub fn settings(&self, slot: usize) -> Map<String, Json> {
        self.table(slot).iter().map(|(key, item)| (key.to_owned(), item_to_json(item))).collect()
    }

    /// Returns whether two files have the same clusters and settings, ignoring their formatting.
    pub fn has_same_settings(&self, other: &Self) -> bool {
        item_to_json(&self.document[CLUSTER_KEY]) == item_to_json(&other.document[CLUSTER_KEY])
    }

    /// Adds or replaces a setting. If the value doesn't change, the user's formatting of it is preserved.
    pub fn set(&mut self, slot: usize, key: &str, value: impl Into<Setting>) {
        let mut value = value.into();
        let table = self.table_mut(slot);

        match table.get_mut(key) {
            Some(old) if item_to_json(old) == value_to_json(&value) => {}
            Some(Item::Value(old)) => {
                // Carry over the decor: the comments and whitespace around the value.
                *value.decor_mut() = old.decor().clone();
                *old = value;
            }
            _ => {
                // Remove the key before inserting it. If the old value was a table with a `[header]`, the key
                // would otherwise keep the header's spacing.
                table.remove(key);
                table.insert(key, value.into());
            }
        }
    }

    /// Sets `nodes` to a cluster's sockets. If an existing entry refers to one of the sockets, its path stays
    /// as the user wrote it. Relative paths in existing entries are resolved against `base_dir`.
    pub fn set_nodes(&mut self, slot: usize, base_dir: &Path, sockets: &[&Path]) {
        let settings = self.settings(slot);
        let existing: Vec<_> = socket_paths(&settings).collect();

        let nodes = sockets.iter().map(|socket| {
            let path = existing.iter().find(|path| base_dir.join(path) == *socket).unwrap_or(socket);
            format!("unix:{}", path.display())
        });
        self.set(slot, "nodes", Setting::from_iter(nodes));
    }

    /// Returns the directory of each of a cluster's sockets, without resolving relative paths.
    pub fn socket_directories(&self, slot: usize) -> Vec<PathBuf> {
        socket_paths(&self.settings(slot)).filter_map(Path::parent).map(Path::to_owned).collect()
    }

    /// Sets the hosts and ports at which clients reach a cluster over TLS.
    pub fn set_servers(&mut self, slot: usize, servers: &[(String, u16)]) {
        let tables = servers.iter().map(|(host, port)| {
            InlineTable::from_iter([("host", Setting::from(host)), ("port", i64::from(*port).into())])
        });
        self.set(slot, "servers", Setting::from_iter(tables));
    }

    /// Returns whether a cluster's trust anchor, `ca_file`, is one of the certificates that Strongroom's
    /// commands maintain in the data directory.
    pub fn has_own_anchor(&self, slot: usize) -> bool {
        let ca_file = self.table(slot).get("ca_file").and_then(Item::as_str).unwrap_or_default();
        let ca_file = ca_file.replace('\\', "/");
        ca_file == "authorities/customerCA.crt" || ca_file.starts_with("authorities/cluster-")
    }

    /// Removes a setting from a slot, if the slot has that setting.
    pub fn unset(&mut self, slot: usize, key: &str) {
        self.table_mut(slot).remove(key);
    }

    /// Removes all top-level keys except `cluster`, and returns the removed keys.
    pub fn remove_other_keys(&mut self) -> Vec<String> {
        let removed =
            self.document.iter().map(|(key, _)| key.to_owned()).filter(|key| key != CLUSTER_KEY).collect();
        self.document.retain(|key, _| key == CLUSTER_KEY);
        removed
    }

    /// Appends a table for a cluster, and returns its slot.
    pub fn push(&mut self, name: &str) -> usize {
        let slot = self.tables().len();
        let mut table = Table::from_iter([("name", name)]);

        // Comments at the end of the file belong to the previous table, so move them above the new table.
        let comments = decor_text(Some(self.document.trailing()));
        if !comments.trim().is_empty() {
            table.decor_mut().set_prefix(format!("{}\n\n", comments.trim_end()));
            self.document.set_trailing("");
        }

        self.tables_mut().push(table);
        slot
    }

    /// Copies all settings from `other_slot` of another file to `slot`.
    pub fn copy_settings(&mut self, slot: usize, other: &Self, other_slot: usize) {
        for (key, _) in other.table(other_slot) {
            self.copy_setting(slot, key, other, other_slot);
        }
    }

    /// Copies one setting from `other_slot` of another file to `slot`, without the setting's comments.
    pub fn copy_setting(&mut self, slot: usize, key: &str, other: &Self, other_slot: usize) {
        if let Some(Ok(mut value)) = other.table(other_slot).get(key).cloned().map(Item::into_value) {
            value.decor_mut().clear();
            self.set(slot, key, value);
        }
    }

    /// Removes a slot's table, so that all later clusters move down by one slot. The comments before the
    /// table are kept.
    pub fn remove(&mut self, slot: usize) {
        let comments = decor_text(self.table(slot).decor().prefix());
        self.tables_mut().remove(slot);
        if comments.trim().is_empty() {
            return;
        }

        if let Some(next) = self.tables_mut().get_mut(slot) {
            let prefix = comments + &decor_text(next.decor().prefix());
            next.decor_mut().set_prefix(prefix);
        } else {
            let trailing = comments + &decor_text(Some(self.document.trailing()));
            self.document.set_trailing(trailing);
        }
    }

    fn tables(&self) -> &ArrayOfTables {
        self.document[CLUSTER_KEY].as_array_of_tables().expect("`parse` has put the tables there")
    }

    fn tables_mut(&mut self) -> &mut ArrayOfTables {
        self.document[CLUSTER_KEY].as_array_of_tables_mut().expect("`parse` has put the tables there")
    }

    fn table(&self, slot: usize) -> &Table {
        self.tables().get(slot).expect("the slot is one of this file")
    }

    fn table_mut(&mut self, slot: usize) -> &mut Table {
        self.tables_mut().get_mut(slot).expect("the slot is one of this file")
    }
}

impl Default for ClientFile {
    fn default() -> Self {
        Self::parse(b"").expect("an empty text is TOML")
    }
}

fn cluster_name(table: &Table) -> &str {
    table.get("name").and_then(Item::as_str).unwrap_or_default()
}

/// Returns the paths of the Unix sockets in the setting `nodes`.
fn socket_paths(settings: &Map<String, Json>) -> impl Iterator<Item = &Path> {
    let nodes = settings.get("nodes").and_then(Json::as_array).into_iter().flatten();
    nodes.filter_map(|node| node.as_str()?.strip_prefix("unix:")).map(Path::new)
}

/// Returns the comments and whitespace in `raw`, or an empty string if there are none.
fn decor_text(raw: Option<&RawString>) -> String {
    raw.and_then(RawString::as_str).unwrap_or_default().to_owned()
}

fn item_to_json(item: &Item) -> Json {
    item.clone().into_value().as_ref().map_or(Json::Null, value_to_json)
}

/// Converts a value to JSON, which discards its formatting. No setting is a float or a date, so those values
/// become null.
fn value_to_json(value: &Setting) -> Json {
    match value {
        Setting::String(text) => json!(text.value()),
        Setting::Integer(number) => json!(number.value()),
        Setting::Boolean(flag) => json!(flag.value()),
        Setting::Array(values) => values.iter().map(value_to_json).collect(),
        Setting::InlineTable(table) => table.iter().map(|(key, value)| (key, value_to_json(value))).collect(),
        Setting::Float(_) | Setting::Datetime(_) => Json::Null,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EDITED_BY_HAND: &str = "\
# Shared with the containers.
[[cluster]]
name = 'a'
nodes = [ 'unix:s/a-0.sock' ] # relative
retry = 'off'  # like production
# call_timeout_ms = 500
";

    fn parse(text: &str) -> ClientFile {
        ClientFile::parse(text.as_bytes()).unwrap()
    }

    #[test]
    fn edits_keep_comments_with_their_table() {
        let mut file = parse(EDITED_BY_HAND);
        file.set(0, "retry", "standard");
        let slot = file.push("b");
        file.set_servers(slot, &[("hsm".to_owned(), 1)]);

        let added = "\n[[cluster]]\nname = \"b\"\nservers = [{ host = \"hsm\", port = 1 }]\n";
        assert_eq!(file.text(), EDITED_BY_HAND.replace("'off'", "\"standard\"") + added);

        file.remove(0);
        assert!(file.text().starts_with("# Shared with the containers.\n"), "{}", file.text());
        assert_eq!(file.slots(), ["b"]);
    }

    #[test]
    fn equal_values_change_nothing() {
        let mut file = parse(&format!("{EDITED_BY_HAND}[[cluster.servers]]\nport = 1\nhost = 'hsm'\n"));
        file.set(0, "retry", "off");
        file.set_nodes(0, Path::new("/h"), &[Path::new("/h/s/a-0.sock")]);
        file.set_servers(0, &[("hsm".to_owned(), 1)]);
        assert!(!file.is_changed(), "{}", file.text());

        file.set_servers(0, &[("hsm".to_owned(), 2)]);
        assert_eq!(parse(&file.text()).settings(0)["servers"], json!([{ "host": "hsm", "port": 2 }]));
    }

    #[test]
    fn edits_keep_encoding_and_line_endings() {
        let utf16 = |text: &str, order: fn(u16) -> [u8; 2]| -> Vec<u8> {
            format!("\u{feff}{text}").encode_utf16().flat_map(order).collect()
        };
        let forms = |text: &str| {
            let windows = text.replace('\n', "\r\n");
            [
                format!("\u{feff}{text}").into_bytes(),
                utf16(&windows, u16::to_le_bytes),
                utf16(text, u16::to_be_bytes),
                windows.into_bytes(),
            ]
        };

        let expected = forms(&format!("{EDITED_BY_HAND}\n[[cluster]]\nname = \"b\"\n"));
        for (content, expected) in forms(EDITED_BY_HAND).iter().zip(expected) {
            let mut file = ClientFile::parse(content).unwrap();
            file.push("b");
            assert_eq!(file.to_bytes(), expected);
        }
    }

    #[test]
    fn inline_tables_and_a_missing_last_newline_are_edited() {
        for text in
            ["cluster = [{ name = 'a' }]", "[[cluster]]\nname = 'a'", "[[cluster]]\nname = 'a'\n# end"]
        {
            let mut file = parse(text);
            file.push("b");
            assert_eq!(parse(&file.text()).slots(), ["a", "b"]);
        }
        assert!(parse("cluster = []").slots().is_empty());
        assert!(ClientFile::parse(b"cluster = 1").is_err());
    }

    #[test]
    fn error_has_the_line_of_the_unedited_file() {
        let mut file = parse("[[cluster]]\nname = 'a'\n[[cluster]]\nname = 'b'\nretry = false\n");
        file.set(0, "spin_us", 0);
        assert_eq!(file.check(Path::new("client.toml")).unwrap_err().line(), Some(5));
    }
}
