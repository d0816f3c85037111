//! The log levels, and the callback through which a [`Client`](crate::Client) emits log messages.

use std::fmt;

/// The severity of a log message. Levels are ordered from the most to the least severe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Level {
    /// An operation failed.
    Error = 1,
    /// There is a problem, but the operation continues.
    Warn,
    /// A notable event, such as a node becoming unreachable or coming back.
    Info,
    /// Details that help to diagnose a problem.
    Debug,
    /// A message for every call.
    Trace,
}

/// A callback that receives the client's log messages. The callback must not panic or call back into the
/// client. Messages never contain key material or passwords.
pub type LogFn = fn(Level, &str);

/// A client's optional log callback.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Log(Option<LogFn>);

impl Log {
    pub(crate) const NONE: Self = Self(None);

    pub(crate) const fn new(function: LogFn) -> Self {
        Self(Some(function))
    }

    /// Logs a message. Without a callback, the message isn't even formatted.
    pub(crate) fn write(self, level: Level, message: fmt::Arguments<'_>) {
        if let Some(function) = self.0 {
            function(level, &message.to_string());
        }
    }
}
