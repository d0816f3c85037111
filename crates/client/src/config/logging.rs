//! The `"logging"` section of AWS CloudHSM's configuration file.

use std::ffi::OsString;
use std::path::PathBuf;

use serde::Deserialize;
use strongroom_model::DateTime;

/// The library's log settings in AWS CloudHSM's configuration file. `STRONGROOM_LOG` overrides them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct Logging {
    /// The destination of the log: `term` for standard error, or `file`.
    pub log_type: Option<String>,
    /// The absolute path of the log file.
    pub log_file: Option<PathBuf>,
    /// The log level: `error`, `warn`, `info`, `debug` or `trace`.
    pub log_level: Option<String>,
    /// The rotation interval. With `daily` or `hourly`, the date or the hour in UTC is appended to the file's
    /// name. Any other value disables rotation.
    pub log_interval: Option<String>,
}

impl Logging {
    /// Returns the path of the log file at the time `unix_seconds`, which matters for rotation. Returns
    /// `None` if the log doesn't go to a file, or if the path is relative.
    pub fn file_at(&self, unix_seconds: u64) -> Option<PathBuf> {
        if self.log_type.as_deref() == Some("term") {
            return None;
        }
        let mut path = OsString::from(self.log_file.as_ref()?);

        let DateTime { year, month, day, hour, .. } = DateTime::from_unix(unix_seconds);
        match self.log_interval.as_deref() {
            Some("daily") => path.push(format!(".{year:04}-{month:02}-{day:02}")),
            Some("hourly") => path.push(format!(".{year:04}-{month:02}-{day:02}-{hour:02}")),
            _ => {}
        }

        let path = PathBuf::from(path);
        if path.is_absolute() { Some(path) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_period_has_a_file_of_its_own() {
        let log = |interval: Option<&str>, file: &str| Logging {
            log_file: Some(file.into()),
            log_interval: interval.map(str::to_owned),
            ..Logging::default()
        };
        // 2024-02-29 23:59:59.
        let at = 1_709_251_199;
        let name = |interval, at| log(interval, "/x/y.log").file_at(at).unwrap().display().to_string();
        assert_eq!(name(Some("daily"), at), "/x/y.log.2024-02-29");
        assert_eq!(name(Some("daily"), at + 1), "/x/y.log.2024-03-01");
        assert_eq!(name(Some("hourly"), at), "/x/y.log.2024-02-29-23");
        assert_eq!(name(Some("hourly"), at + 1), "/x/y.log.2024-03-01-00");
        for one in [Some("never"), Some("weekly"), None] {
            assert_eq!(name(one, at), "/x/y.log");
        }
        assert_eq!(log(None, "y.log").file_at(at), None);
        let term = Logging { log_type: Some("term".to_owned()), ..log(None, "/x/y.log") };
        assert_eq!(term.file_at(at), None);
    }
}
