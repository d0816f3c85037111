//! Signs requests to the AWS CloudHSM API with AWS Signature Version 4. Every request is a POST to `/`.

use strongroom_aws::signature::{ALGORITHM, Signed, TERMINATOR};
use strongroom_model::DateTime;

/// The name of the service in a signature's credential scope.
const SERVICE: &str = "cloudhsm";

/// The credentials of an AWS account. The type doesn't implement `Debug`, so the secret can't be printed.
pub(super) struct Credentials {
    /// The access key ID.
    pub(super) id: String,
    /// The secret access key.
    pub(super) secret: String,
    /// The session token of temporary credentials.
    pub(super) token: Option<String>,
}

/// Signs a request, and returns the headers that must be sent in addition to `headers`.
///
/// `now` is in seconds since the Unix epoch. The names in `headers` must be in lowercase.
pub(super) fn signature_headers(
    credentials: &Credentials,
    region: &str,
    now: u64,
    host: &str,
    headers: &[(String, String)],
    body: &str,
) -> Vec<(String, String)> {
    let time = timestamp(now);
    let date = &time[.."YYYYMMDD".len()];
    let mut added = vec![("x-amz-date".to_owned(), time.clone())];
    if let Some(token) = &credentials.token {
        added.push(("x-amz-security-token".to_owned(), token.clone()));
    }

    // SigV4 signs the headers in canonical form: sorted by name, and with trimmed values.
    let mut signed = vec![("host", host.to_owned())];
    signed.extend(headers.iter().chain(&added).map(|(name, value)| (name.as_str(), value.trim().to_owned())));
    signed.sort_unstable();
    let request = Signed { method: "POST", path: "/", query: "", headers: &signed, body: body.as_bytes() };

    let authorization = format!(
        "{ALGORITHM} Credential={}/{date}/{region}/{SERVICE}/{TERMINATOR}, SignedHeaders={}, Signature={}",
        credentials.id,
        request.names(),
        request.signature(&credentials.secret, [date, region, SERVICE], &time)
    );
    added.push(("authorization".to_owned(), authorization));
    added
}

/// Formats seconds since the Unix epoch as `YYYYMMDDThhmmssZ`.
fn timestamp(seconds: u64) -> String {
    let DateTime { year, month, day, hour, minute, second } = DateTime::from_unix(seconds);
    format!("{year:04}{month:02}{day:02}T{hour:02}{minute:02}{second:02}Z")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_written() {
        assert_eq!(timestamp(0), "19700101T000000Z");
        assert_eq!(timestamp(1_440_938_160), "20150830T123600Z");
        assert_eq!(timestamp(1_709_251_199), "20240229T235959Z");
    }

    /// Signed by botocore 1.43.11.
    #[test]
    fn as_boto3_signs() {
        let credentials = Credentials {
            id: "AKIDEXAMPLE".to_owned(),
            secret: "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY".to_owned(),
            token: None,
        };
        let extra = [
            ("x-amz-target".to_owned(), "BaldrApiService.DescribeClusters".to_owned()),
            ("content-type".to_owned(), "application/x-amz-json-1.1".to_owned()),
        ];
        let added = signature_headers(
            &credentials,
            "eu-west-1",
            1_795_318_859,
            "127.0.0.1:5556",
            &extra,
            "{\"MaxResults\": 5}",
        );
        let (name, value) = added.last().unwrap();
        assert_eq!(name, "authorization");
        assert_eq!(
            value,
            "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20261122/eu-west-1/cloudhsm/aws4_request, \
             SignedHeaders=content-type;host;x-amz-date;x-amz-target, \
             Signature=0f55680ecef968a68ddd21a8538f4fed3ec8037b8a0e71e9c8c95ecac96e5c77"
        );
    }

    #[test]
    fn a_signature_depends_on_all_of_it() {
        let credentials =
            |secret: &str| Credentials { id: "id".to_owned(), secret: secret.to_owned(), token: None };
        let signature = |secret: &str, region: &str, now, host: &str, value: &str, body: &str| {
            let extra = [("x-amz-target".to_owned(), value.to_owned())];
            signature_headers(&credentials(secret), region, now, host, &extra, body).pop().unwrap().1
        };
        let one = signature("secret", "us-east-1", 5, "h", "t", "{}");
        assert!(one.contains("SignedHeaders=host;x-amz-date;x-amz-target, Signature="), "{one}");
        assert_eq!(one, signature("secret", "us-east-1", 5, "h", "t", "{}"));
        for other in [
            signature("secrets", "us-east-1", 5, "h", "t", "{}"),
            signature("secret", "us-east-2", 5, "h", "t", "{}"),
            signature("secret", "us-east-1", 6, "h", "t", "{}"),
            signature("secret", "us-east-1", 5, "g", "t", "{}"),
            signature("secret", "us-east-1", 5, "h", "u", "{}"),
            signature("secret", "us-east-1", 5, "h", "t", "{ }"),
        ] {
            assert_ne!(one, other);
        }
    }
}
