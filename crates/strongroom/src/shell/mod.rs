//! Interactive mode: reads lines, splits them into words, and parses commands.

mod completer;
mod grammar;
mod history;
mod lines;
mod words;

pub(crate) use grammar::Grammar;
pub(crate) use lines::Lines;
pub(crate) use words::split;
