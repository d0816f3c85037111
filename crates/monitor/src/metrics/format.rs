//! The two text formats of metrics, and which one a client gets.
//!
//! `prometheus-client` writes OpenMetrics 1.0. Many other clients read only the older format of Prometheus, where the lines about a
//! counter have its whole name, and there are neither units nor an end
//! (<https://prometheus.io/docs/instrumenting/exposition_formats/>).

use std::collections::HashSet;

use strongroom_http::HeaderMap;

/// A text format of metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    /// Prometheus' format, version 0.0.4.
    Prometheus,
    /// OpenMetrics 1.0.0.
    OpenMetrics,
}

impl Format {
    /// Returns the format for a request: OpenMetrics only if the client asks for it, and doesn't like the other one better.
    pub(crate) fn wanted(headers: &HeaderMap) -> Self {
        let accepted = headers.get_all("accept").iter().filter_map(|value| value.to_str().ok());
        let ranges: Vec<_> = accepted.flat_map(|value| value.split(',')).map(range).collect();
        let quality = |wanted: &str| {
            let of_kind = ranges.iter().filter(|(kind, _)| kind.eq_ignore_ascii_case(wanted));
            of_kind.map(|(_, quality)| *quality).fold(0.0, f64::max)
        };
        let open = quality("application/openmetrics-text");
        if open > 0.0 && open >= quality("text/plain") { Self::OpenMetrics } else { Self::Prometheus }
    }

    pub(crate) const fn content_type(self) -> &'static str {
        match self {
            Self::Prometheus => "text/plain; version=0.0.4; charset=utf-8",
            Self::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
        }
    }

    /// Writes metrics that are in OpenMetrics' format.
    pub(crate) fn write(self, text: String) -> String {
        match self {
            Self::Prometheus => older(&text),
            Self::OpenMetrics => text,
        }
    }
}

/// Returns the kind of a media range and its quality, from 0 to 1 (RFC 9110, section 12.5.1).
fn range(text: &str) -> (&str, f64) {
    let mut parts = text.split(';').map(str::trim);
    let kind = parts.next().unwrap_or_default();
    let quality = parts.find_map(|part| part.strip_prefix("q=").or_else(|| part.strip_prefix("Q=")));
    (kind, quality.map_or(1.0, |quality| quality.parse().unwrap_or(0.0)))
}

/// Translates OpenMetrics into the older format.
fn older(text: &str) -> String {
    let counter = |line: &str| Some(line.strip_prefix("# TYPE ")?.strip_suffix(" counter")?.to_owned());
    let counters: HashSet<_> = text.lines().filter_map(counter).collect();
    let mut older = String::with_capacity(text.len() + 64);
    for line in text.lines().filter(|line| *line != "# EOF" && !line.starts_with("# UNIT ")) {
        let described = line.strip_prefix("# HELP ").or_else(|| line.strip_prefix("# TYPE "));
        match described.and_then(|rest| rest.split_once(' ')) {
            Some((name, rest)) if counters.contains(name) => {
                let start = &line[.."# HELP ".len()];
                older.extend([start, name, "_total ", rest]);
            }
            _ => older.push_str(line),
        }
        older.push('\n');
    }
    older
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_gets_the_format_that_it_asks_for() {
        let wanted = |accept: &[&str]| {
            let mut headers = HeaderMap::new();
            for accept in accept {
                headers.append("accept", accept.parse().unwrap());
            }
            Format::wanted(&headers)
        };
        // The first is what Prometheus 2 sends.
        for open in [
            &["application/openmetrics-text;version=1.0.0,application/openmetrics-text;version=0.0.1;q=0.75,\
               text/plain;version=0.0.4;q=0.5,*/*;q=0.1"] as &[&str],
            &["application/openmetrics-text"],
            &["text/plain;q=0.5", "Application/OpenMetrics-Text; version=1.0.0; q=0.5"],
        ] {
            assert_eq!(wanted(open), Format::OpenMetrics, "{open:?}");
        }
        for older in [
            &[] as &[&str],
            &["*/*"],
            &["text/plain;version=0.0.4"],
            &["text/html,text/*;q=0.9"],
            &["application/openmetrics-text;q=0"],
            &["application/openmetrics-text;q=0.3, text/plain;version=0.0.4;q=0.4"],
        ] {
            assert_eq!(wanted(older), Format::Prometheus, "{older:?}");
        }
    }

    #[test]
    fn the_older_format_names_counters_as_their_samples() {
        let open = "# HELP a_commits Commits.\n# TYPE a_commits counter\na_commits_total{cluster=\"# TYPE x counter\"} 1\n\
                    # HELP a_time_seconds Time.\n# TYPE a_time_seconds gauge\n# UNIT a_time_seconds seconds\na_time_seconds 2\n\
                    # EOF\n";
        let expected = "# HELP a_commits_total Commits.\n# TYPE a_commits_total counter\n\
                        a_commits_total{cluster=\"# TYPE x counter\"} 1\n\
                        # HELP a_time_seconds Time.\n# TYPE a_time_seconds gauge\na_time_seconds 2\n";
        assert_eq!(Format::Prometheus.write(open.to_owned()), expected);
        assert_eq!(Format::OpenMetrics.write(open.to_owned()), open);
    }
}
