//! The settings of the module's log in AWS CloudHSM's configuration file.

use std::ffi::OsString;
use std::path::PathBuf;

use serde::Deserialize;
use strongroom_model::DateTime;

/// The settings of the module's log in AWS CloudHSM's configuration file. `STRONGROOM_LOG` overrides them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct Logging {
    /// `term` or `file`.
    pub log_type: Option<String>,
    /// The file.
    pub log_file: Option<PathBuf>,
    /// `error`, `warn`, `info`, `debug` or `trace`.
    pub log_level: Option<String>,
    /// `daily` or `hourly`: a file for each day or hour in UTC, which is the end of its name. Anything else:
    /// one file.
    pub log_interval: Option<String>,
}

impl Logging {
    /// Returns the log file for a time in seconds since 1970. Returns `None` if the log doesn't go to a file,
    /// or if the path is relative.
    pub fn file_at(&self, seconds: u64) -> Option<PathBuf> {
        let file = self.log_file.as_ref().filter(|_| self.log_type.as_deref() != Some("term"))?;
        let DateTime { year, month, day, hour, .. } = DateTime::from_unix(seconds);
        let period = match self.log_interval.as_deref() {
            Some("daily") => format!(".{year:04}-{month:02}-{day:02}"),
            Some("hourly") => format!(".{year:04}-{month:02}-{day:02}-{hour:02}"),
            _ => String::new(),
        };
        let mut name = OsString::from(file);
        name.push(period);
        Some(PathBuf::from(name)).filter(|file| file.is_absolute())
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
