//! Chooses between the two text formats for metrics, and converts OpenMetrics to Prometheus' older format.
//!
//! The crate `prometheus-client` writes only OpenMetrics 1.0, but many scrapers read only the older format.
//! In that format, the `HELP` and `TYPE` lines of a counter include the suffix `_total`, and there are no
//! `UNIT` and `EOF` lines (<https://prometheus.io/docs/instrumenting/exposition_formats/>).

use std::collections::HashSet;

use strongroom_http::HeaderMap;

/// A text format in which metrics are exposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    /// Prometheus' text format, version 0.0.4.
    Prometheus,
    /// OpenMetrics 1.0.0.
    OpenMetrics,
}

impl Format {
    /// Chooses the format from a request's `Accept` headers. A client gets OpenMetrics only if it names that
    /// format explicitly, and doesn't prefer `text/plain`.
    pub(super) fn negotiate(headers: &HeaderMap) -> Self {
        let open_metrics = accepted_quality(headers, "application/openmetrics-text");
        let plain_text = accepted_quality(headers, "text/plain");
        if open_metrics > 0.0 && open_metrics >= plain_text { Self::OpenMetrics } else { Self::Prometheus }
    }

    pub(super) const fn content_type(self) -> &'static str {
        match self {
            Self::Prometheus => "text/plain; version=0.0.4; charset=utf-8",
            Self::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
        }
    }

    /// Converts OpenMetrics text to this format.
    pub(super) fn convert(self, open_metrics: String) -> String {
        match self {
            Self::Prometheus => to_prometheus_format(&open_metrics),
            Self::OpenMetrics => open_metrics,
        }
    }
}

/// Returns the highest quality (`q`) that the `Accept` headers assign to a media type, or 0 if they don't
/// name the type. Wildcards such as `*/*` are ignored.
fn accepted_quality(headers: &HeaderMap, media_type: &str) -> f64 {
    let values = headers.get_all("accept").iter().filter_map(|value| value.to_str().ok());
    values
        .flat_map(|value| value.split(','))
        .map(parse_media_range)
        .filter(|(accepted, _)| accepted.eq_ignore_ascii_case(media_type))
        .map(|(_, quality)| quality)
        .fold(0.0, f64::max)
}

/// Splits a media range into its type and its quality, which is from 0 to 1 (RFC 9110, section 12.5.1). A
/// missing quality counts as 1, and a malformed one as 0.
fn parse_media_range(range: &str) -> (&str, f64) {
    let mut parts = range.split(';').map(str::trim);
    let media_type = parts.next().unwrap_or_default();
    let quality = parts.find_map(|part| part.strip_prefix("q=").or_else(|| part.strip_prefix("Q=")));
    (media_type, quality.map_or(1.0, |quality| quality.parse().unwrap_or(0.0)))
}

fn to_prometheus_format(open_metrics: &str) -> String {
    let counters: HashSet<&str> = open_metrics
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE ")?.strip_suffix(" counter"))
        .collect();

    let mut output = String::with_capacity(open_metrics.len() + 64);
    for line in open_metrics.lines() {
        if line == "# EOF" || line.starts_with("# UNIT ") {
            continue;
        }

        if let Some((prefix, name, rest)) = split_metadata_line(line)
            && counters.contains(name)
        {
            output.extend([prefix, name, "_total ", rest]);
        } else {
            output.push_str(line);
        }
        output.push('\n');
    }
    output
}

/// Splits a `HELP` or `TYPE` line into its prefix, the name of the metric, and the text after the name.
fn split_metadata_line(line: &str) -> Option<(&'static str, &str, &str)> {
    ["# HELP ", "# TYPE "].into_iter().find_map(|prefix| {
        let (name, rest) = line.strip_prefix(prefix)?.split_once(' ')?;
        Some((prefix, name, rest))
    })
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
            Format::negotiate(&headers)
        };
        // The first header is the one that Prometheus 2 sends.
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
        assert_eq!(Format::Prometheus.convert(open.to_owned()), expected);
        assert_eq!(Format::OpenMetrics.convert(open.to_owned()), open);
    }
}
