//! The S3 operations `GetObject` and `HeadObject`, which serve the files that real AWS services would write
//! to a bucket, such as CRLs and audit reports.

use std::ops::Range;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use strongroom_http::{HeaderMap, HttpRequest, HttpResponse};

use crate::protocol::xml::{element, error_code};
use crate::{Api, Exception, Timestamp};

/// The names that identify S3 and its exceptions on the wire.
pub static API: Api = Api {
    name: "s3",
    target: "AmazonS3",
    scope: SCOPE,
    cbor_namespace: None,
    invalid: "InvalidRequest",
    denied: "AccessDenied",
    internal: "InternalError",
    message_member: "Message",
};

/// The service name of S3 in the scope of a signature.
pub(crate) const SCOPE: &str = "s3";

/// An S3 object, with the metadata that conditional requests need.
#[derive(Clone, Copy, Debug)]
pub struct Object<'a> {
    /// The bytes of the whole object.
    pub content: &'a [u8],
    /// The value of the `Content-Type` header.
    pub content_type: &'static str,
    /// A string that changes whenever the content changes. It serves as the object's ETag.
    pub version: &'a str,
    /// When this version was written.
    pub modified: Timestamp,
    /// Whether no other version was written in the same second. Only then is the modification date a strong
    /// validator (RFC 9110 section 8.8.2.2).
    pub has_unique_date: bool,
}

impl Object<'_> {
    /// Returns the response that delivers the object. For `GET` and `HEAD`, the preconditions and the `Range`
    /// header are evaluated (RFC 9110 section 13.2.2). The HTTP server omits the body for `HEAD`.
    pub fn respond(&self, request: &HttpRequest<'_>) -> HttpResponse {
        // Conditional headers such as `If-Match` apply only to GET and HEAD. Other methods get an empty map.
        let no_headers = HeaderMap::new();
        let conditions = if matches!(request.method, "GET" | "HEAD") { request.headers } else { &no_headers };
        if self.fails_precondition(conditions) {
            let message = "The object isn't the version that If-Match or If-Unmodified-Since names. Retry without that header.";
            return error_response(&Exception::new(412, "PreconditionFailed", message));
        }

        let mut headers = vec![("etag", self.etag()), ("last-modified", http_date(self.modified))];
        if self.is_not_modified(conditions) {
            return HttpResponse { status: 304, headers, body: Vec::new() };
        }

        headers.extend([
            ("accept-ranges", "bytes".to_owned()),
            ("content-type", self.content_type.to_owned()),
            ("x-content-type-options", "nosniff".to_owned()),
        ]);
        let Some(range) = self.requested_range(conditions) else {
            return HttpResponse { status: 200, headers, body: self.content.to_vec() };
        };

        let len = self.content.len();
        if range.is_empty() {
            let message = format!("The header Range asks for no part of the object, which has {len} bytes.");
            return error_response(&Exception::new(416, "InvalidRange", message));
        }
        headers.push(("content-range", format!("bytes {}-{}/{len}", range.start, range.end - 1)));
        HttpResponse { status: 206, headers, body: self.content[range].to_vec() }
    }

    /// Returns the byte range to send, or `None` if the response must contain the whole object.
    fn requested_range(&self, headers: &HeaderMap) -> Option<Range<usize>> {
        let header = headers.get("range")?;
        if !self.meets_if_range(headers) {
            return None;
        }
        parse_range(header.to_str().ok()?, self.content.len())
    }

    fn etag(&self) -> String {
        format!("\"{}\"", self.version)
    }

    fn fails_precondition(&self, headers: &HeaderMap) -> bool {
        if let Some(mut tags) = entity_tags(headers, "if-match") {
            return !tags.any(|tag| self.matches_etag(tag));
        }

        header_date(headers, "if-unmodified-since").is_some_and(|date| date < system_time(self.modified))
    }

    fn is_not_modified(&self, headers: &HeaderMap) -> bool {
        if let Some(mut tags) = entity_tags(headers, "if-none-match") {
            return tags.any(|tag| self.matches_etag(tag.trim_start_matches("W/")));
        }

        // Ignore a date in the future, which comes from a client with a wrong clock. Honoring that date would
        // hide all changes from the client until the date is reached.
        header_date(headers, "if-modified-since").is_some_and(|date| {
            self.matches_date(date) || (system_time(self.modified) < date && date <= SystemTime::now())
        })
    }

    /// Returns whether `If-Range` is absent, or identifies this version by its ETag or its date.
    fn meets_if_range(&self, headers: &HeaderMap) -> bool {
        headers.get("if-range").is_none_or(|tag| tag.as_bytes() == self.etag().as_bytes())
            || header_date(headers, "if-range").is_some_and(|date| self.matches_date(date))
    }

    /// Returns whether an entity tag identifies this version. The tag's quotation marks are optional, because
    /// a shell removes them from a command line.
    fn matches_etag(&self, tag: &str) -> bool {
        tag == "*" || tag.trim_matches('"') == self.version
    }

    /// Returns whether a modification date identifies this version and no other.
    fn matches_date(&self, date: SystemTime) -> bool {
        self.has_unique_date && date == system_time(self.modified)
    }
}

/// Formats a time for an HTTP header such as `Last-Modified`.
pub fn http_date(time: Timestamp) -> String {
    httpdate::fmt_http_date(system_time(time))
}

/// Returns S3's XML error response for an exception.
pub fn error_response(exception: &Exception) -> HttpResponse {
    let code = match exception.name {
        "UnrecognizedClientException" => "InvalidAccessKeyId",
        name => error_code(name),
    };
    let parts = [element("Code", code), element("Message", &exception.message)].concat();

    HttpResponse {
        // `Api::denied` uses status 400, but S3 denies access with 403.
        status: if exception.name == API.denied { 403 } else { exception.status },
        headers: vec![("content-type", "application/xml".to_owned())],
        body: format!("<Error>{parts}</Error>").into_bytes(),
    }
}

/// Converts a timestamp to a `SystemTime` in whole seconds, which is the precision of HTTP dates.
fn system_time(time: Timestamp) -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(u64::try_from(time.whole_seconds()).unwrap_or(0))
}

/// Returns the date in a header, or `None` if the header is absent or invalid.
fn header_date(headers: &HeaderMap, name: &str) -> Option<SystemTime> {
    httpdate::parse_http_date(headers.get(name)?.to_str().ok()?).ok()
}

/// Returns the entity tags in all lines of a header, or `None` if the header is absent.
fn entity_tags<'a>(headers: &'a HeaderMap, name: &'static str) -> Option<impl Iterator<Item = &'a str>> {
    if !headers.contains_key(name) {
        return None;
    }

    let lines = headers.get_all(name).into_iter().filter_map(|line| line.to_str().ok());
    Some(lines.flat_map(|line| line.split(',')).map(str::trim))
}

/// Parses a `Range` header for an object of `len` bytes (RFC 9110 section 14.1.2). Returns `None` for a
/// header that the server ignores, and an empty range for a header that can't be satisfied.
fn parse_range(header: &str, len: usize) -> Option<Range<usize>> {
    Some(match header.strip_prefix("bytes=")?.split_once('-')? {
        ("", suffix_len) => len.saturating_sub(suffix_len.parse().ok()?)..len,
        (first, "") => first.parse().ok()?..len,
        (first, last) => first.parse().ok()?..last.parse::<usize>().ok()?.saturating_add(1).min(len),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_end_with_the_object() {
        for (header, expected) in [
            ("bytes=0-3", Some(0..4)),
            ("bytes=8-", Some(8..10)),
            ("bytes=8-18446744073709551615", Some(8..10)),
            ("bytes=-3", Some(7..10)),
            ("bytes=-30", Some(0..10)),
            ("bytes=0-1,4-5", None),
            ("lines=0-1", None),
        ] {
            assert_eq!(parse_range(header, 10), expected, "{header}");
        }
        for header in ["bytes=10-", "bytes=20-30", "bytes=5-2", "bytes=-0"] {
            assert!(parse_range(header, 10).is_some_and(|range| range.is_empty()), "{header}");
        }
    }
}
