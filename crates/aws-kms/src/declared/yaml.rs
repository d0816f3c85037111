//! A YAML tree for [seed files](super::seed_file), in which every value has its line number for error
//! messages.
//!
//! All scalars are strings, so that an ID or a key that has only digits isn't read as a number. No message
//! quotes a value from the file, because a user may have put key material in the wrong place.

use std::collections::HashMap;
use std::rc::Rc;

use saphyr_parser::{Event, Parser, ScalarStyle, StrInput};
use zeroize::Zeroizing;

use super::error::{SeedError, ValueError};

/// The maximum nesting depth of a document. A valid seed file has six levels.
const MAX_DEPTH: usize = 16;
/// The maximum size of a value with all its YAML aliases expanded, in bytes.
const MAX_EXPANDED_SIZE: usize = 4 * 1024 * 1024;
/// The minimum length of a string that is treated as possible key material: 16 bytes in hexadecimal.
const MIN_MATERIAL_LEN: usize = 32;
/// YAML's merge key, which adds the members of other maps to the map that contains it.
const MERGE_KEY: &str = "<<";

/// A value in the document. A YAML alias shares the content of its anchor instead of copying it.
#[derive(Clone)]
pub(super) struct Node {
    pub(super) line: usize,
    content: Rc<Content>,
    /// The size with all aliases expanded. Nested aliases can make this exponentially larger than the file.
    expanded_size: usize,
    /// The number of levels below this value, with all aliases expanded.
    height: usize,
}

enum Content {
    Null,
    Text(Zeroizing<String>),
    List(Vec<Node>),
    /// The members of a map, as alternating names and values.
    Map(Vec<Node>),
}

/// The members of a map whose names the caller of [`Node::members`] expects.
pub(super) struct Members<'a> {
    map: &'a Node,
    values: HashMap<&'static str, &'a Node>,
    /// Whether the map also has a member with an unexpected name, which is ignored.
    pub(super) has_unknown: bool,
}

/// The warnings about parts of a file that are ignored or corrected. Maps each message to the first line to
/// which it applies.
#[derive(Default)]
pub(super) struct Warnings(HashMap<String, usize>);

/// Builds the tree from the parser's events.
struct Loader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    /// The values that have a YAML anchor, by the parser's anchor ID.
    anchors: HashMap<usize, Node>,
}

/// Parses a file that has at most one YAML document.
pub(super) fn parse(text: &str) -> Result<Node, SeedError> {
    let mut loader = Loader { parser: Parser::new_from_str(text), anchors: HashMap::new() };
    let mut documents = loader.read_nodes(0)?;
    documents.retain(|document| !document.is_null());

    if let Some(second) = documents.get(1) {
        return Err(second.error("a second document begins here: remove the line with ---, and join the two"));
    }
    Ok(documents.pop().unwrap_or_else(|| Node::new(1, Content::Null)))
}

impl Loader<'_> {
    /// Reads nodes until the end of the enclosing list, map or file.
    fn read_nodes(&mut self, depth: usize) -> Result<Vec<Node>, SeedError> {
        let mut nodes = Vec::new();
        while let Some(event) = self.parser.next() {
            let (event, span) = event.map_err(|error| {
                SeedError::at(error.marker().line(), format!("this isn't YAML: {}", error.info()))
            })?;
            let line = span.start.line();
            if depth > MAX_DEPTH {
                return Err(SeedError::at(line, format!("this is nested more than {MAX_DEPTH} levels deep")));
            }

            let (content, anchor) = match event {
                Event::Scalar(text, ScalarStyle::Plain, anchor, _) if matches!(&*text, "" | "~" | "null") => {
                    (Content::Null, anchor)
                }
                Event::Scalar(text, _, anchor, _) => (Content::Text(text.into_owned().into()), anchor),
                Event::SequenceStart(anchor, _) => (Content::List(self.read_nodes(depth + 1)?), anchor),
                Event::MappingStart(anchor, _) => (Content::Map(self.read_nodes(depth + 1)?), anchor),
                Event::Alias(anchor) => {
                    nodes.push(self.resolve_alias(anchor, line)?);
                    continue;
                }
                Event::SequenceEnd | Event::MappingEnd => break,
                _ => continue,
            };

            let node = Node::new(line, content);
            if node.expanded_size > MAX_EXPANDED_SIZE || node.height > MAX_DEPTH {
                return Err(node.error("the aliases in this value make it too large or too deep: use fewer"));
            }
            // The parser reports the anchor ID 0 for a value without an anchor.
            if anchor != 0 {
                self.anchors.insert(anchor, node.clone());
            }
            nodes.push(node);
        }
        Ok(nodes)
    }

    fn resolve_alias(&self, anchor: usize, line: usize) -> Result<Node, SeedError> {
        // An anchor is registered only when its value is complete. If it's still missing, the alias is inside
        // the value that it refers to.
        let Some(anchored) = self.anchors.get(&anchor) else {
            return Err(SeedError::at(line, "a value can't contain itself: write this one out"));
        };
        Ok(Node { line, ..anchored.clone() })
    }
}

impl Node {
    fn new(line: usize, content: Content) -> Self {
        let mut expanded_size = 1_usize;
        let mut height = 0;
        match &content {
            Content::Null => {}
            Content::Text(text) => expanded_size += text.len(),
            Content::List(children) | Content::Map(children) => {
                for child in children {
                    expanded_size = expanded_size.saturating_add(child.expanded_size);
                    height = height.max(child.height + 1);
                }
            }
        }

        Self { line, content: Rc::new(content), expanded_size, height }
    }

    /// Returns an error that points to the line of this value.
    pub(super) fn error(&self, problem: impl Into<String>) -> SeedError {
        SeedError::at(self.line, problem)
    }

    pub(super) fn is_list(&self) -> bool {
        matches!(*self.content, Content::List(_))
    }

    fn is_null(&self) -> bool {
        matches!(*self.content, Content::Null)
    }

    fn is_text(&self) -> bool {
        matches!(*self.content, Content::Text(_))
    }

    /// Converts a scalar with `parse`, which receives an empty string for null. An error message starts with
    /// `name`.
    pub(super) fn scalar<T>(
        &self,
        name: &str,
        parse: impl FnOnce(&str) -> Result<T, ValueError>,
    ) -> Result<T, SeedError> {
        let parsed = match &*self.content {
            Content::Text(text) => parse(text.trim()),
            Content::Null => parse(""),
            Content::List(_) | Content::Map(_) => Err(ValueError::NotScalar),
        };
        parsed.map_err(|error| self.error(format!("{name} {error}")))
    }

    /// Returns the members of a map whose names are in `known`, ignoring case.
    ///
    /// For compatibility with local-kms, an unknown member causes only a warning. However, it's an error if
    /// the member may contain key material, which would be lost.
    pub(super) fn members(
        &self,
        known: &[&'static str],
        warnings: &mut Warnings,
    ) -> Result<Members<'_>, SeedError> {
        let expected = format!("expected one of {}, and a colon", known.join(", "));
        let pairs = match &*self.content {
            Content::Map(nodes) => nodes.as_chunks().0,
            Content::Null => &[],
            Content::Text(_) | Content::List(_) => {
                return Err(self.error(format!("{expected}: check the spelling and the indentation")));
            }
        };

        let mut members = Members { map: self, values: HashMap::new(), has_unknown: false };
        let mut merged = Vec::new();
        for [key, value] in pairs {
            let written = key.scalar("a name", |text| Ok(Zeroizing::new(text.to_owned())))?;
            if let Some(name) = known.iter().find(|name| name.eq_ignore_ascii_case(&written)) {
                members.insert(name, key, value, warnings)?;
            } else if *written == MERGE_KEY {
                merged.push(value);
            } else if key.has_unused_material() || value.has_unused_material() {
                return Err(
                    key.error(format!("{expected}. This member may have key material, which would be lost"))
                );
            } else {
                members.has_unknown = true;
                warnings.add(key, format!("{} is ignored", printable_name(&written)));
            }
        }

        // The map's own members take precedence over merged members.
        for map in merged.into_iter().flat_map(Self::as_list) {
            for (name, value) in map.members(known, warnings)?.values {
                members.values.entry(name).or_insert(value);
            }
        }
        Ok(members)
    }

    /// Returns the entries of a list. Any other value counts as a list of one entry.
    fn as_list(&self) -> &[Self] {
        match &*self.content {
            Content::List(entries) => entries,
            _ => std::slice::from_ref(self),
        }
    }

    /// Returns whether ignoring this value could lose key material. That is the case if it contains a string
    /// that looks like a key, and no YAML alias uses that string elsewhere in the file.
    fn has_unused_material(&self) -> bool {
        // An alias shares the content of its anchor, so each alias adds a reference.
        let is_aliased = Rc::strong_count(&self.content) > 1;
        if is_aliased {
            return false;
        }

        match &*self.content {
            Content::Null => false,
            Content::Text(text) => {
                text.contains("PRIVATE KEY") || text.split_whitespace().any(looks_like_encoded_key)
            }
            Content::List(nodes) | Content::Map(nodes) => nodes.iter().any(Self::has_unused_material),
        }
    }
}

impl<'a> Members<'a> {
    /// Adds a member. If the name is repeated, the new value replaces the earlier one, with a warning. Fails
    /// instead if the earlier value isn't a string, or may be key material.
    fn insert(
        &mut self,
        name: &'static str,
        key: &Node,
        value: &'a Node,
        warnings: &mut Warnings,
    ) -> Result<(), SeedError> {
        let Some(earlier) = self.values.insert(name, value) else { return Ok(()) };
        if !earlier.is_text() || earlier.has_unused_material() {
            return Err(key.error(format!("{name} is given twice: remove one, or begin a new entry with -")));
        }

        warnings.add(earlier, format!("{name} is ignored, because it's given again"));
        Ok(())
    }

    pub(super) fn get(&self, name: &str) -> Option<&'a Node> {
        self.values.get(name).copied()
    }

    pub(super) fn required(&self, name: &str) -> Result<&'a Node, SeedError> {
        self.get(name).ok_or_else(|| self.map.error(format!("{name} is missing")))
    }

    /// Converts a scalar member with `parse`, or returns `None` if the member is absent.
    pub(super) fn optional<T>(
        &self,
        name: &str,
        parse: impl FnOnce(&str) -> Result<T, ValueError>,
    ) -> Result<Option<T>, SeedError> {
        self.get(name).map(|node| node.scalar(name, parse)).transpose()
    }

    /// Like [`Self::optional`], but an invalid value is ignored with a warning, unless it may be key
    /// material. Use this for members that can have arbitrary values in files written for local-kms.
    pub(super) fn optional_lenient<T>(
        &self,
        name: &str,
        warnings: &mut Warnings,
        parse: impl FnOnce(&str) -> Result<T, ValueError>,
    ) -> Result<Option<T>, SeedError> {
        let Some(node) = self.get(name) else { return Ok(None) };

        match node.scalar(name, parse) {
            Err(SeedError::Invalid { problem, .. }) if !node.has_unused_material() => {
                warnings.add(node, format!("{problem}, so it's ignored"));
                Ok(None)
            }
            parsed => parsed.map(Some),
        }
    }

    /// Returns the entries of a list member. An absent or null member is an empty list.
    pub(super) fn list(&self, name: &str) -> Result<&'a [Node], SeedError> {
        let Some(node) = self.get(name) else { return Ok(&[]) };

        match &*node.content {
            Content::List(entries) => Ok(entries),
            Content::Null => Ok(&[]),
            Content::Text(_) | Content::Map(_) => {
                let problem = format!("{name} must be a list: begin each entry with - on a line of its own");
                Err(node.error(problem))
            }
        }
    }
}

impl Warnings {
    /// Adds a warning about `node`, unless the same message has already been added.
    pub(super) fn add(&mut self, node: &Node, message: String) {
        self.0.entry(message).or_insert(node.line);
    }

    /// Returns the messages with their line numbers, in the order of the file.
    pub(super) fn messages(&self) -> Vec<String> {
        let mut warnings: Vec<_> = self.0.iter().map(|(message, line)| (line, message)).collect();
        warnings.sort();
        warnings.iter().map(|(line, message)| format!("line {line}: {message}")).collect()
    }
}

/// Returns whether `token` could be a key in hexadecimal or Base64.
fn looks_like_encoded_key(token: &str) -> bool {
    token.len() >= MIN_MATERIAL_LEN
        && token.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte))
}

/// Returns the name of an unknown member for a warning, or a placeholder if the name could be key material.
fn printable_name(name: &str) -> &str {
    let is_plain = name.len() < MIN_MATERIAL_LEN
        && name.bytes().all(|byte| byte.is_ascii_alphabetic() || b"-_".contains(&byte));
    if is_plain && !name.is_empty() { name } else { "an unknown member" }
}
