//! S3's operations `GetObject` and `HeadObject`, for the files that other services write into buckets on AWS.

use std::ops::Range;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use strongroom_http::{HeaderMap, HttpRequest, HttpResponse};

use crate::protocol::xml::{code, element};
use crate::{Api, Exception, Timestamp};

/// The names of the API.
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

/// The name in the scope of signatures.
pub(crate) const SCOPE: &str = "s3";

/// An object in a bucket.
#[derive(Clone, Copy, Debug)]
pub struct Object<'a> {
    /// Its bytes.
    pub content: &'a [u8],
    /// Its media type.
    pub content_type: &'static str,
    /// A text that changes with its bytes.
    pub version: &'a str,
    /// When it was written.
    pub modified: Timestamp,
    /// Whether no other version was written in that second, so that the date is a strong validator (RFC 9110
    /// section 8.8.2.2).
    pub has_unique_date: bool,
}

impl Object<'_> {
    /// Returns the response with the object. For `GET` and `HEAD`, it evaluates the preconditions and the
    /// header `Range` (RFC 9110 section 13.2.2). The server omits the body for `HEAD`.
    pub fn respond(&self, request: &HttpRequest<'_>) -> HttpResponse {
        let (len, none) = (self.content.len(), HeaderMap::new());
        let conditions = if matches!(request.method, "GET" | "HEAD") { request.headers } else { &none };
        if self.fails_precondition(conditions) {
            let message = "The object isn't the version that If-Match or If-Unmodified-Since names. Retry without that header.";
            return refusal(&Exception::new(412, "PreconditionFailed", message));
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
        let asked = conditions.get("range").filter(|_| self.meets_if_range(conditions));
        let asked = asked.and_then(|header| range(header.to_str().ok()?, len));
        let Some(asked) = asked else {
            return HttpResponse { status: 200, headers, body: self.content.to_vec() };
        };
        if asked.is_empty() {
            let message = format!("The header Range asks for no part of the object, which has {len} bytes.");
            return refusal(&Exception::new(416, "InvalidRange", message));
        }
        headers.push(("content-range", format!("bytes {}-{}/{len}", asked.start, asked.end - 1)));
        HttpResponse { status: 206, headers, body: self.content[asked].to_vec() }
    }

    fn etag(&self) -> String {
        format!("\"{}\"", self.version)
    }

    fn fails_precondition(&self, headers: &HeaderMap) -> bool {
        match entity_tags(headers, "if-match") {
            Some(mut tags) => !tags.any(|tag| self.matches(tag)),
            None => {
                date(headers, "if-unmodified-since").is_some_and(|date| date < system_time(self.modified))
            }
        }
    }

    fn is_not_modified(&self, headers: &HeaderMap) -> bool {
        match entity_tags(headers, "if-none-match") {
            Some(mut tags) => tags.any(|tag| self.matches(tag.trim_start_matches("W/"))),
            // A date in the future comes from a wrong clock, and would hide all changes until then.
            None => date(headers, "if-modified-since").is_some_and(|date| {
                self.is_dated(date) || (system_time(self.modified) < date && date <= SystemTime::now())
            }),
        }
    }

    fn meets_if_range(&self, headers: &HeaderMap) -> bool {
        headers.get("if-range").is_none_or(|tag| tag.as_bytes() == self.etag().as_bytes())
            || date(headers, "if-range").is_some_and(|date| self.is_dated(date))
    }

    /// Compares an entity tag. It can lack its quotation marks, which a shell removes.
    fn matches(&self, tag: &str) -> bool {
        tag == "*" || tag.trim_matches('"') == self.version
    }

    fn is_dated(&self, date: SystemTime) -> bool {
        self.has_unique_date && date == system_time(self.modified)
    }
}

/// Returns a time in the format of HTTP's headers.
pub fn http_date(time: Timestamp) -> String {
    httpdate::fmt_http_date(system_time(time))
}

/// Returns the response for a call that failed.
pub fn refusal(exception: &Exception) -> HttpResponse {
    let code = match exception.name {
        "UnrecognizedClientException" => "InvalidAccessKeyId",
        other => code(other),
    };
    let parts = [element("Code", code), element("Message", &exception.message)].concat();
    HttpResponse {
        status: if exception.name == API.denied { 403 } else { exception.status },
        headers: vec![("content-type", "application/xml".to_owned())],
        body: format!("<Error>{parts}</Error>").into_bytes(),
    }
}

/// Returns a time without the fraction of its second, which HTTP's dates lack.
fn system_time(time: Timestamp) -> SystemTime {
    UNIX_EPOCH + Duration::from_secs(u64::try_from(time.whole_seconds()).unwrap_or(0))
}

/// Returns the date in a header; `None` if it's absent or invalid.
fn date(headers: &HeaderMap, name: &str) -> Option<SystemTime> {
    httpdate::parse_http_date(headers.get(name)?.to_str().ok()?).ok()
}

/// Returns the entity tags in all lines of a header; `None` if it's absent.
fn entity_tags<'a>(headers: &'a HeaderMap, name: &'static str) -> Option<impl Iterator<Item = &'a str>> {
    let lines = headers.get_all(name).into_iter().filter_map(|line| line.to_str().ok());
    headers.contains_key(name).then(|| lines.flat_map(|line| line.split(',')).map(str::trim))
}

/// Returns the bytes that a header `Range` asks for (RFC 9110 section 14.1.2); `None` if a server ignores it.
fn range(header: &str, len: usize) -> Option<Range<usize>> {
    let (first, last) = header.strip_prefix("bytes=")?.split_once('-')?;
    let number = |text: &str| text.parse::<usize>().ok();
    Some(match (first, last) {
        ("", suffix) => len.saturating_sub(number(suffix)?)..len,
        (first, "") => number(first)?..len,
        (first, last) => number(first)?..number(last)?.saturating_add(1).min(len),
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
            assert_eq!(range(header, 10), expected, "{header}");
        }
        for header in ["bytes=10-", "bytes=20-30", "bytes=5-2", "bytes=-0"] {
            assert!(range(header, 10).is_some_and(|range| range.is_empty()), "{header}");
        }
    }
}
