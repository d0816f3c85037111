//! Edits `client.toml`. Users write most of that file, so an edit keeps their comments, layout, encoding and
//! line endings.

use std::path::{Path, PathBuf};

use serde::de::IgnoredAny;
use serde_json::{Map, Value as Json, json};
use strongroom_client::{Config, ConfigError};
use strongroom_text::{Encoding, NotText, ParseError};
use toml_edit::{ArrayOfTables, DocumentMut, InlineTable, Item, RawString, Table};

/// The value of a setting.
pub type Setting = toml_edit::Value;

const CLUSTER: &str = "cluster";

/// The content of a `client.toml`. Each `[[cluster]]` table is a slot, and methods that take a slot panic if
/// the file has no such table.
#[derive(Clone, Debug)]
pub struct ClientFile {
    document: DocumentMut,
    encoding: Encoding,
    has_byte_order_mark: bool,
    has_crlf: bool,
    /// The document's text before any edit.
    original: String,
}

/// Why content isn't a `client.toml`.
#[derive(Debug, thiserror::Error)]
pub enum ClientFileError {
    /// It isn't text.
    #[error("it {0}")]
    Encoding(#[from] NotText),
    /// It isn't TOML.
    #[error(transparent)]
    Syntax(#[from] ParseError),
    /// It's TOML, but has another structure.
    #[error("`cluster` isn't a list of tables")]
    Structure,
}

impl ClientFile {
    /// How the name of a table starts that only fills a slot. No cluster's name has a period.
    pub const UNUSED: &str = "unused.";

    /// Parses a file. The settings aren't checked, because an edit may complete them.
    ///
    /// # Errors
    ///
    /// [`ClientFileError`].
    pub fn parse(content: &[u8]) -> Result<Self, ClientFileError> {
        let text = strongroom_text::decode(content)?;
        // The editor's own errors quote the input.
        strongroom_text::from_toml::<IgnoredAny>(&text)?;
        let mut document: DocumentMut = text.parse().map_err(|_| ClientFileError::Structure)?;

        let tables = match document.remove(CLUSTER) {
            None => ArrayOfTables::new(),
            Some(item) if item.as_array().is_some_and(|array| array.is_empty()) => ArrayOfTables::new(),
            Some(item) => item.into_array_of_tables().map_err(|_| ClientFileError::Structure)?,
        };
        document.insert(CLUSTER, tables.into());

        let (encoding, mark_len) = Encoding::of(content);
        Ok(Self {
            original: document.to_string(),
            document,
            encoding,
            has_byte_order_mark: mark_len > 0,
            has_crlf: text.contains("\r\n"),
        })
    }

    /// Checks the settings as the module does, except for the certificates that they name. `path` is the
    /// place of the file.
    ///
    /// # Errors
    ///
    /// [`ConfigError::Invalid`].
    pub fn check(&self, path: &Path) -> Result<(), ConfigError> {
        // The lines in an error must be those of the file that the user can open.
        Config::check_settings(path, &self.text()).map_err(|error| {
            Config::check_settings(path, &self.original).err().filter(has_line).unwrap_or(error)
        })
    }

    /// Reports whether an edit has changed anything.
    pub fn is_changed(&self) -> bool {
        self.text() != self.original
    }

    /// Returns the text.
    pub fn text(&self) -> String {
        self.document.to_string()
    }

    /// Returns the content, in the form in which the file was saved.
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
        self.tables().iter().map(|table| name_of(table).to_owned()).collect()
    }

    /// Returns the slot of a cluster.
    pub fn slot_of(&self, name: &str) -> Option<usize> {
        self.tables().iter().position(|table| name_of(table) == name)
    }

    /// Returns the settings in a slot without their layout, including unknown ones.
    pub fn settings(&self, slot: usize) -> Map<String, Json> {
        self.table(slot).iter().map(|(key, item)| (key.to_owned(), plain(item))).collect()
    }

    /// Reports whether two files have the same clusters and settings, in any layout.
    pub fn has_same_settings(&self, other: &Self) -> bool {
        plain(&self.document[CLUSTER]) == plain(&other.document[CLUSTER])
    }

    /// Sets a value. An equal value stays as the user has written it.
    pub fn set(&mut self, slot: usize, key: &str, value: impl Into<Setting>) {
        let mut value = value.into();
        let table = self.table_mut(slot);
        match table.get_mut(key) {
            Some(old) if plain(old) == plain(&Item::Value(value.clone())) => {}
            Some(Item::Value(old)) => {
                *value.decor_mut() = old.decor().clone();
                *old = value;
            }
            _ => {
                // The key of a table with a header has other spacing.
                table.remove(key);
                table.insert(key, value.into());
            }
        }
    }

    /// Sets the sockets of a cluster. Relative paths start at `folder`, and entries that already lead to one
    /// of the sockets keep their spelling.
    pub fn set_nodes(&mut self, slot: usize, folder: &Path, sockets: &[&Path]) {
        let settings = self.settings(slot);
        let present: Vec<_> = entries(&settings).collect();

        let entry = |socket: &&Path| {
            let path = present.iter().find(|path| folder.join(path) == *socket).unwrap_or(socket);
            format!("unix:{}", path.display())
        };
        self.set(slot, "nodes", Setting::from_iter(sockets.iter().map(entry)));
    }

    /// Returns the directories of a cluster's sockets, as the file has them.
    pub fn socket_folders(&self, slot: usize) -> Vec<PathBuf> {
        entries(&self.settings(slot)).filter_map(Path::parent).map(Path::to_owned).collect()
    }

    /// Sets the hosts and ports at which clients reach a cluster over TLS.
    pub fn set_servers(&mut self, slot: usize, servers: &[(String, u16)]) {
        let server = |(host, port): &(String, u16)| {
            InlineTable::from_iter([("host", Setting::from(host)), ("port", i64::from(*port).into())])
        };
        self.set(slot, "servers", Setting::from_iter(servers.iter().map(server)));
    }

    /// Reports whether a cluster's `ca_file` is one that commands maintain in the home directory.
    pub fn has_own_anchor(&self, slot: usize) -> bool {
        let file =
            self.table(slot).get("ca_file").and_then(Item::as_str).unwrap_or_default().replace('\\', "/");
        file == "authorities/customerCA.crt" || file.starts_with("authorities/cluster-")
    }

    /// Removes a setting.
    pub fn unset(&mut self, slot: usize, key: &str) {
        self.table_mut(slot).remove(key);
    }

    /// Removes everything outside the clusters' tables, and returns its keys.
    pub fn remove_other_keys(&mut self) -> Vec<String> {
        let others =
            self.document.iter().map(|(key, _)| key.to_owned()).filter(|key| key != CLUSTER).collect();
        self.document.retain(|key, _| key == CLUSTER);
        others
    }

    /// Appends a table for a cluster, and returns its slot.
    pub fn push(&mut self, name: &str) -> usize {
        let slot = self.tables().len();
        let mut table = Table::from_iter([("name", name)]);

        // Comments at the end of the file belong to the table before them, and must stay there.
        let comments = text_of(Some(self.document.trailing()));
        if !comments.trim().is_empty() {
            table.decor_mut().set_prefix(format!("{}\n\n", comments.trim_end()));
            self.document.set_trailing("");
        }

        self.tables_mut().push(table);
        slot
    }

    /// Gives a slot all settings that another file has in one of its slots.
    pub fn copy_settings(&mut self, slot: usize, other: &Self, other_slot: usize) {
        for (key, _) in other.table(other_slot) {
            self.copy_setting(slot, key, other, other_slot);
        }
    }

    /// Gives a slot one setting that another file has in one of its slots.
    pub fn copy_setting(&mut self, slot: usize, key: &str, other: &Self, other_slot: usize) {
        if let Some(Ok(mut value)) = other.table(other_slot).get(key).cloned().map(Item::into_value) {
            value.decor_mut().clear();
            self.set(slot, key, value);
        }
    }

    /// Removes a table, so that all later clusters move up. The comments before the table stay.
    pub fn remove(&mut self, slot: usize) {
        let comments = text_of(self.table(slot).decor().prefix());
        self.tables_mut().remove(slot);
        if comments.trim().is_empty() {
            return;
        }

        if let Some(next) = self.tables_mut().get_mut(slot) {
            let prefix = comments + &text_of(next.decor().prefix());
            next.decor_mut().set_prefix(prefix);
        } else {
            let trailing = comments + &text_of(Some(self.document.trailing()));
            self.document.set_trailing(trailing);
        }
    }

    fn tables(&self) -> &ArrayOfTables {
        self.document[CLUSTER].as_array_of_tables().expect("`parse` has put the tables there")
    }

    fn tables_mut(&mut self) -> &mut ArrayOfTables {
        self.document[CLUSTER].as_array_of_tables_mut().expect("`parse` has put the tables there")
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

fn has_line(error: &ConfigError) -> bool {
    error.line().is_some()
}

fn name_of(table: &Table) -> &str {
    table.get("name").and_then(Item::as_str).unwrap_or_default()
}

/// Returns the paths in the setting `nodes`.
fn entries(settings: &Map<String, Json>) -> impl Iterator<Item = &Path> {
    let nodes = settings.get("nodes").and_then(Json::as_array).into_iter().flatten();
    nodes.filter_map(|node| node.as_str()?.strip_prefix("unix:")).map(Path::new)
}

fn text_of(raw: Option<&RawString>) -> String {
    raw.and_then(RawString::as_str).unwrap_or_default().to_owned()
}

/// Returns a value without its layout. No setting has a float or a date, so those become null.
fn plain(item: &Item) -> Json {
    fn of_value(value: &Setting) -> Json {
        match value {
            Setting::String(text) => json!(text.value()),
            Setting::Integer(number) => json!(number.value()),
            Setting::Boolean(flag) => json!(flag.value()),
            Setting::Array(values) => values.iter().map(of_value).collect(),
            Setting::InlineTable(table) => table.iter().map(|(key, value)| (key, of_value(value))).collect(),
            Setting::Float(_) | Setting::Datetime(_) => Json::Null,
        }
    }
    item.clone().into_value().as_ref().map_or(Json::Null, of_value)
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
