//! The input side of `strongroom interactive`: reads lines, splits them into words, and parses them as
//! commands. On a terminal, it also provides line editing, history and tab completion.

mod completer;
mod grammar;
mod history;
mod lines;
mod words;

pub(crate) use grammar::Grammar;
pub(crate) use lines::Lines;
pub(crate) use words::split;
