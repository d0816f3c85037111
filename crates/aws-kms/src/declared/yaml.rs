//! A YAML document whose values know their lines.
//!
//! All scalars are text, so that an ID or a key of digits isn't read as a number. No error repeats anything
//! from the file, because key material can be in the wrong place.

use std::collections::HashMap;
use std::rc::Rc;

use saphyr_parser::{Event, Parser, ScalarStyle, StrInput};
use zeroize::Zeroizing;

use super::SeedError;

/// The greatest depth of a document. A seed file has six levels.
const MAX_DEPTH: usize = 16;

/// A value. An alias shares the content of its anchor, so it takes no more memory than its name.
#[derive(Clone)]
pub(super) struct Node {
    pub(super) line: usize,
    content: Rc<Content>,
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
}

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
    Ok(documents.pop().unwrap_or(Node { line: 1, content: Rc::new(Content::Null) }))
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
                        SeedError::at(line, "only a single value can be repeated with *: write this one out")
                    })?;
                    nodes.push(Node { line, ..anchored.clone() });
                    continue;
                }
                Event::SequenceEnd | Event::MappingEnd => break,
                _ => continue,
            };

            // Aliases of lists and maps could multiply the size and the depth.
            let node = Node { line, content: Rc::new(content) };
            if matches!(*node.content, Content::Text(_)) {
                self.anchors.insert(anchor, node.clone());
            }
            nodes.push(node);
        }
        Ok(nodes)
    }
}

impl Node {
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

    /// Returns the members of a map, whose names must be `known`, in upper or lower case.
    pub(super) fn members(&self, known: &[&'static str]) -> Result<Members<'_>, SeedError> {
        let unknown = |node: &Self| {
            node.error(format!(
                "expected one of {}, and a colon: check the spelling and the indentation",
                known.join(", ")
            ))
        };
        let pairs = match &*self.content {
            Content::Map(pairs) => pairs.as_slice(),
            Content::Null => &[],
            Content::Text(_) | Content::List(_) => return Err(unknown(self)),
        };

        let mut values = HashMap::new();
        for [key, value] in pairs.as_chunks().0 {
            let name =
                key.value("a name", |text| Ok(known.iter().find(|name| name.eq_ignore_ascii_case(text))))?;
            let name = *name.ok_or_else(|| unknown(key))?;
            if values.insert(name, value).is_some() {
                return Err(
                    key.error(format!("{name} is given twice: remove one, or begin a new entry with -"))
                );
            }
        }
        Ok(Members { of: self, values })
    }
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
