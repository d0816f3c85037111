//! Log messages of the client.

use std::fmt;

/// The level of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Level {
    /// Something failed.
    Error = 1,
    /// Something is wrong, but work goes on.
    Warn,
    /// Something changed: a node is gone or back.
    Info,
    /// For finding out why.
    Debug,
    /// Every step.
    Trace,
}

/// Receives the client's log messages. It must neither panic nor call the client. Messages never contain key
/// material or passwords.
pub type LogFn = fn(Level, &str);

/// The function to log to, if there is one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Log(Option<LogFn>);

impl Log {
    pub(crate) const NONE: Self = Self(None);

    pub(crate) const fn to(function: LogFn) -> Self {
        Self(Some(function))
    }

    /// Logs a message. Formats it only if there is a function to log to.
    pub(crate) fn say(self, level: Level, message: fmt::Arguments<'_>) {
        if let Some(function) = self.0 {
            function(level, &message.to_string());
        }
    }
}
