//! A YAML document whose values know their lines.
//!
//! All scalars are text, so that an ID or a key of digits isn't read as a number. No message repeats a value
//! from the file, because key material can be in the wrong place.

use std::collections::HashMap;
use std::rc::Rc;

use saphyr_parser::{Event, Parser, ScalarStyle, StrInput};
use zeroize::Zeroizing;

use super::SeedError;

/// The greatest depth of a document. A seed file has six levels.
const MAX_DEPTH: usize = 16;
/// The greatest size of a value in which all aliases are written out, in bytes.
const MAX_EXPANDED: usize = 4 * 1024 * 1024;
/// The shortest text that is taken for key material: 16 bytes in hexadecimal.
const MIN_MATERIAL: usize = 32;
/// The name whose value adds the members of other maps to a map.
const MERGE: &str = "<<";

/// A value. An alias shares the content of its anchor, so it takes no more memory than its name.
#[derive(Clone)]
pub(super) struct Node {
    pub(super) line: usize,
    content: Rc<Content>,
    /// The size with all aliases written out. Aliases of lists and maps can multiply it.
    size: usize,
    /// The number of levels below this value, also through aliases.
    height: usize,
}

enum Content {
    Null,
    Text(Zeroizing<String>),
    List(Vec<Node>),
    /// Names and values in turn.
    Map(Vec<Node>),
}

/// The members of a map.
pub(super) struct Members<'a> {
    of: &'a Node,
    values: HashMap<&'static str, &'a Node>,
    /// Whether the map has a member that is ignored.
    pub(super) has_unknown: bool,
}

/// What a file has that is ignored or corrected, each with its first line.
#[derive(Default)]
pub(super) struct Warnings(HashMap<String, usize>);

struct Loader<'a> {
    parser: Parser<'a, StrInput<'a>>,
    anchors: HashMap<usize, Node>,
}

/// Parses a file with one document.
pub(super) fn parse(text: &str) -> Result<Node, SeedError> {
    let mut documents = Loader { parser: Parser::new_from_str(text), anchors: HashMap::new() }.nodes(0)?;
    documents.retain(|document| !document.is_null());
    if let Some(second) = documents.get(1) {
        return Err(second.error("a second document begins here: remove the line with ---, and join the two"));
    }
    Ok(documents.pop().unwrap_or_else(|| Node::new(1, Content::Null)))
}

impl Loader<'_> {
    /// Reads the nodes up to the end of a list, a map or the file.
    fn nodes(&mut self, depth: usize) -> Result<Vec<Node>, SeedError> {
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
                Event::Scalar(text, ScalarStyle::Plain, anchor, _) if ["", "~", "null"].contains(&&*text) => {
                    (Content::Null, anchor)
                }
                Event::Scalar(text, _, anchor, _) => (Content::Text(text.into_owned().into()), anchor),
                Event::SequenceStart(anchor, _) => (Content::List(self.nodes(depth + 1)?), anchor),
                Event::MappingStart(anchor, _) => (Content::Map(self.nodes(depth + 1)?), anchor),
                Event::Alias(anchor) => {
                    let anchored = self.anchors.get(&anchor).ok_or_else(|| {
                        SeedError::at(line, "a value can't contain itself: write this one out")
                    })?;
                    nodes.push(Node { line, ..anchored.clone() });
                    continue;
                }
                Event::SequenceEnd | Event::MappingEnd => break,
                _ => continue,
            };

            let node = Node::new(line, content);
            if node.size > MAX_EXPANDED || node.height > MAX_DEPTH {
                return Err(node.error("the aliases in this value make it too large or too deep: use fewer"));
            }
            if anchor != 0 {
                self.anchors.insert(anchor, node.clone());
            }
            nodes.push(node);
        }
        Ok(nodes)
    }
}

impl Node {
    fn new(line: usize, content: Content) -> Self {
        let (size, height) = match &content {
            Content::Null => (1, 0),
            Content::Text(text) => (1 + text.len(), 0),
            Content::List(nodes) | Content::Map(nodes) => {
                nodes.iter().fold((1_usize, 0), |(size, height), node| {
                    (size.saturating_add(node.size), height.max(node.height + 1))
                })
            }
        };
        Self { line, content: Rc::new(content), size, height }
    }

    pub(super) fn error(&self, problem: impl Into<String>) -> SeedError {
        SeedError::at(self.line, problem)
    }

    pub(super) fn is_list(&self) -> bool {
        matches!(*self.content, Content::List(_))
    }

    fn is_null(&self) -> bool {
        matches!(*self.content, Content::Null)
    }

    /// Parses a single value. The error of `parse` follows `name` in the message.
    pub(super) fn value<T>(
        &self,
        name: &str,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Result<T, SeedError> {
        let parsed = match &*self.content {
            Content::Text(text) => parse(text.trim()),
            Content::Null => parse(""),
            Content::List(_) | Content::Map(_) => Err("must be a single value".to_owned()),
        };
        parsed.map_err(|problem| self.error(format!("{name} {problem}")))
    }

    /// Returns the `known` members of a map. Their names can be in upper or lower case. Like local-kms, this
    /// ignores other members, but not if key material would be lost.
    pub(super) fn members(
        &self,
        known: &[&'static str],
        warnings: &mut Warnings,
    ) -> Result<Members<'_>, SeedError> {
        let expected = format!("expected one of {}, and a colon", known.join(", "));
        let pairs = match &*self.content {
            Content::Map(pairs) => pairs.as_chunks().0,
            Content::Null => &[],
            Content::Text(_) | Content::List(_) => {
                return Err(self.error(format!("{expected}: check the spelling and the indentation")));
            }
        };

        let mut members = Members { of: self, values: HashMap::new(), has_unknown: false };
        let mut merged = Vec::new();
        for [key, value] in pairs {
            let text = key.value("a name", |text| Ok(Zeroizing::new(text.to_owned())))?;
            let Some(name) = known.iter().find(|name| name.eq_ignore_ascii_case(&text)) else {
                if *text == MERGE {
                    merged.push(value);
                } else if key.has_unused_material() || value.has_unused_material() {
                    return Err(key.error(format!(
                        "{expected}. This member may have key material, which would be lost"
                    )));
                } else {
                    members.has_unknown = true;
                    warnings.add(key, format!("{} is ignored", shown_name(&text)));
                }
                continue;
            };

            match members.values.insert(name, value) {
                None => {}
                Some(earlier)
                    if matches!(*earlier.content, Content::Text(_)) && !earlier.has_unused_material() =>
                {
                    warnings.add(earlier, format!("{name} is ignored, because it's given again"));
                }
                Some(_) => {
                    return Err(
                        key.error(format!("{name} is given twice: remove one, or begin a new entry with -"))
                    );
                }
            }
        }

        for map in merged.into_iter().flat_map(Self::as_list) {
            for (name, value) in map.members(known, warnings)?.values {
                members.values.entry(name).or_insert(value);
            }
        }
        Ok(members)
    }

    /// Returns the entries of a list, or else this value alone.
    fn as_list(&self) -> &[Self] {
        match &*self.content {
            Content::List(entries) => entries,
            _ => std::slice::from_ref(self),
        }
    }

    /// Returns whether a value has a text that looks like a key, and that no alias uses elsewhere.
    fn has_unused_material(&self) -> bool {
        match &*self.content {
            _ if Rc::strong_count(&self.content) > 1 => false,
            Content::Null => false,
            Content::Text(text) => {
                text.contains("PRIVATE KEY") || text.split_whitespace().any(is_encoded_key)
            }
            Content::List(nodes) | Content::Map(nodes) => nodes.iter().any(Self::has_unused_material),
        }
    }
}

impl Warnings {
    /// Adds a warning about a value, unless an earlier one has the same text.
    pub(super) fn add(&mut self, about: &Node, problem: String) {
        self.0.entry(problem).or_insert(about.line);
    }

    /// Returns the warnings in the order of their lines.
    pub(super) fn lines(&self) -> Vec<String> {
        let mut all: Vec<_> = self.0.iter().map(|(problem, line)| (line, problem)).collect();
        all.sort();
        all.iter().map(|(line, problem)| format!("line {line}: {problem}")).collect()
    }
}

/// Returns whether a word can be a key in hexadecimal or Base64.
fn is_encoded_key(word: &str) -> bool {
    word.len() >= MIN_MATERIAL
        && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte))
}

/// Returns the name of an unknown member, if it's a plain word.
fn shown_name(name: &str) -> &str {
    let is_plain = name.len() < MIN_MATERIAL
        && name.bytes().all(|byte| byte.is_ascii_alphabetic() || b"-_".contains(&byte));
    if is_plain && !name.is_empty() { name } else { "an unknown member" }
}

impl<'a> Members<'a> {
    pub(super) fn get(&self, name: &str) -> Option<&'a Node> {
        self.values.get(name).copied()
    }

    pub(super) fn required(&self, name: &str) -> Result<&'a Node, SeedError> {
        self.get(name).ok_or_else(|| self.of.error(format!("{name} is missing")))
    }

    /// Parses a member that may be absent, as [`Node::value`] does.
    pub(super) fn optional<T>(
        &self,
        name: &str,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Result<Option<T>, SeedError> {
        self.get(name).map(|node| node.value(name, parse)).transpose()
    }

    /// Does the same as [`Self::optional`] for a member that local-kms doesn't check. A wrong value is
    /// ignored.
    pub(super) fn lenient<T>(
        &self,
        name: &str,
        warnings: &mut Warnings,
        parse: impl FnOnce(&str) -> Result<T, String>,
    ) -> Result<Option<T>, SeedError> {
        let Some(node) = self.get(name) else { return Ok(None) };

        match node.value(name, parse) {
            Err(SeedError::Invalid { problem, .. }) if !node.has_unused_material() => {
                warnings.add(node, format!("{problem}, so it's ignored"));
                Ok(None)
            }
            parsed => parsed.map(Some),
        }
    }

    /// Returns the entries of a list that may be absent.
    pub(super) fn list(&self, name: &str) -> Result<&'a [Node], SeedError> {
        let Some(node) = self.get(name) else { return Ok(&[]) };
        match &*node.content {
            Content::List(entries) => Ok(entries),
            Content::Null => Ok(&[]),
            Content::Text(_) | Content::Map(_) => {
                Err(node
                    .error(format!("{name} must be a list: begin each entry with - on a line of its own")))
            }
        }
    }
}
