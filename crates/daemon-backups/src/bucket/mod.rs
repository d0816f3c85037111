//! Uploads, downloads and deletes backup archives in a bucket of an S3-compatible service.

mod agent;
mod credentials;
mod error;
mod location;
mod retries;
#[cfg(test)]
mod tests;
mod token_service;

use std::io::{self, Read, Write};
use std::time::Duration;

use base64ct::{Base64, Encoding};
use serde::Deserialize;
use strongroom_aws::presign::Presign;
use strongroom_aws::{Secret, Timestamp};
use strongroom_cluster::MAX_ARCHIVE_SIZE;
use strongroom_crypto::digest::DigestStream;
use strongroom_model::Hash;
use ureq::http::{Response, StatusCode};
use ureq::{Agent, Body};

use credentials::CredentialSource;
use error::{Action, RequestError};
use location::Location;
use retries::with_retries;

use super::ArchiveFile;

pub use error::BucketError;

/// The size of the buffer for reading an archive, in bytes.
const BUFFER_SIZE: usize = 256 * 1024;
/// The time for which a presigned URL is valid.
const SIGNATURE_LIFETIME: Duration = Duration::from_secs(300);
/// The maximum number of bytes that are read from the body of an error response.
const MAX_ERROR_BODY_LEN: u64 = 64 * 1024;
/// The maximum number of characters that an error quotes from the service's error code or message.
const MAX_ERROR_TEXT_CHARS: usize = 300;
/// The maximum number of versions that one call of [`Bucket::remove`] deletes. An archive has several
/// versions if the daemon was killed just after an upload, and uploaded the archive again.
const MAX_VERSIONS: usize = 100;
/// The maximum length of the configured prefix, in bytes. S3 limits object keys to 1,024 bytes, and the
/// archive's file name must fit after the prefix.
const MAX_PREFIX_LEN: usize = 900;

/// The bucket that stores backup archives: the section `[backups.bucket]` of the daemon's configuration.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BucketConfig {
    /// The URL of the service, such as `https://s3.eu-central-1.amazonaws.com`. Archives are encrypted and
    /// authenticated, so even with plain `http://`, an eavesdropper learns no more than a reader of the
    /// bucket.
    pub endpoint: String,
    /// The name of the bucket, which must already exist.
    pub name: String,
    /// The region for which requests are signed.
    pub region: String,
    /// The prefix of the archives' object keys, such as `strongroom/`.
    #[serde(default)]
    pub prefix: String,
    /// The access key ID. By default, the credentials are looked up in the places that AWS's tools search.
    pub access_key_id: Option<String>,
    /// The secret with which requests are signed. The default is `$AWS_SECRET_ACCESS_KEY`.
    pub secret_access_key: Option<Secret>,
    /// Whether the bucket's name is part of the host name instead of the path.
    #[serde(default)]
    pub virtual_host: bool,
    /// A PEM file with the CAs that are trusted for the service. The default is the system's trust store.
    pub ca_file: Option<std::path::PathBuf>,
}

/// A client for one bucket.
pub(super) struct Bucket {
    location: Location,
    region: String,
    credentials: CredentialSource,
    prefix: String,
    agent: Agent,
    /// The endpoint and the bucket's name, for error messages.
    display_name: String,
}

/// The result of looking up an object's latest version.
enum LatestVersion {
    /// The object doesn't exist.
    Missing,
    /// The response had no version ID, because the bucket isn't versioned or access was denied.
    Unknown,
    /// The ID of the latest version.
    Id(String),
}

impl Bucket {
    /// Validates the configuration, without contacting the service.
    pub(super) fn new(config: &BucketConfig) -> Result<Self, BucketError> {
        if config.prefix.len() > MAX_PREFIX_LEN {
            return Err(BucketError::LongPrefix);
        }
        let location = Location::new(&config.endpoint, &config.name, config.virtual_host)
            .map_err(|error| BucketError::Endpoint { endpoint: config.endpoint.clone(), error })?;

        Ok(Self {
            location,
            region: config.region.clone(),
            credentials: CredentialSource::new(config)?,
            prefix: config.prefix.clone(),
            agent: agent::new(config.ca_file.as_deref())?,
            display_name: format!("{}/{}", config.endpoint.trim_end_matches('/'), config.name),
        })
    }

    /// Uploads the archive of the backup `id`.
    pub(super) fn put(&self, id: &str, archive: &ArchiveFile) -> Result<(), BucketError> {
        let key = self.object_key(id);
        let file_error = |error| self.request_error(Action::Upload, &key, RequestError::File(error));

        // A bucket with Object Lock rejects an upload without a checksum (Amazon S3 API, "PutObject"). MD5 is
        // the checksum that all S3-compatible services support.
        let digest = archive.rewound().and_then(md5).map_err(file_error)?;
        let checksum = Base64::encode_string(&digest);

        with_retries(|| {
            let url = self.presigned_url("PUT", &key, &[], &[("content-md5", &checksum)])?;
            let result = self
                .agent
                .put(url.as_str())
                .header("content-md5", &checksum)
                // Without this header, a service that rejects the upload early closes the connection while
                // the body is being sent, and its error response is lost.
                .header("expect", "100-continue")
                .send(archive.rewound().map_err(file_error)?);
            self.check_response(Action::Upload, &key, result, &[])?;
            Ok(())
        })
    }

    /// Downloads the archive of the backup `id`, replacing the content of `target`.
    pub(super) fn get(&self, id: &str, target: &mut ArchiveFile) -> Result<(), BucketError> {
        let key = self.object_key(id);

        with_retries(|| {
            let url = self.presigned_url("GET", &key, &[], &[])?;
            let result = self.agent.get(url.as_str()).call();
            let mut response = self.check_response(Action::Download, &key, result, &[])?;
            save_body(response.body_mut(), target)
                .map_err(|error| self.request_error(Action::Download, &key, error))
        })
    }

    /// Deletes the archive of the backup `id`, if the bucket has it.
    ///
    /// In a versioned bucket, this deletes each version, because a deletion without a version ID only hides
    /// the object (Amazon S3 User Guide, "Working with delete markers":
    /// <https://docs.aws.amazon.com/AmazonS3/latest/userguide/DeleteMarker.html>). If the service rejects the
    /// deletion of a version, the object is hidden instead, and a warning is logged.
    pub(crate) fn remove(&self, id: &str) -> Result<(), BucketError> {
        let key = self.object_key(id);

        for deleted_versions in 0..MAX_VERSIONS {
            let version = match self.latest_version(&key)? {
                LatestVersion::Missing => return Ok(()),
                // After a deletion, `Unknown` means that the last version is gone. For a missing object, S3
                // responds with 403 instead of 404 unless the caller may list the bucket.
                LatestVersion::Unknown if deleted_versions > 0 => return Ok(()),
                LatestVersion::Unknown => return self.delete(&key, None),
                LatestVersion::Id(version) => version,
            };

            match self.delete(&key, Some(&version)) {
                Ok(()) => {}
                Err(error) if error.is_permanent_rejection() => return self.hide(&key, &error),
                // Fail without hiding the object, so that a later attempt can still find and delete the
                // version.
                Err(error) => return Err(error),
            }
        }
        Err(self.request_error(Action::Delete, &key, RequestError::TooManyVersions))
    }

    /// Hides an object behind a delete marker, because the service rejected deleting its latest version.
    fn hide(&self, key: &str, rejection: &BucketError) -> Result<(), BucketError> {
        self.delete(key, None)?;
        tracing::warn!(
            "the bucket keeps a version of {key}: allow s3:DeleteObjectVersion, or have a lifecycle rule delete it \
             ({rejection})"
        );
        Ok(())
    }

    fn latest_version(&self, key: &str) -> Result<LatestVersion, BucketError> {
        let response = with_retries(|| {
            let url = self.presigned_url("HEAD", key, &[], &[])?;
            let result = self.agent.head(url.as_str()).call();
            self.check_response(Action::Delete, key, result, &[StatusCode::NOT_FOUND, StatusCode::FORBIDDEN])
        })?;
        if response.status() == StatusCode::NOT_FOUND {
            return Ok(LatestVersion::Missing);
        }

        match response.headers().get("x-amz-version-id").and_then(|version| version.to_str().ok()) {
            Some(version) => Ok(LatestVersion::Id(version.to_owned())),
            None => Ok(LatestVersion::Unknown),
        }
    }

    /// Sends a `DELETE` request for an object, or for one of its versions. A missing object isn't an error.
    fn delete(&self, key: &str, version: Option<&str>) -> Result<(), BucketError> {
        let query = version.map(|version| ("versionId", version));

        with_retries(|| {
            let url = self.presigned_url("DELETE", key, query.as_slice(), &[])?;
            let result = self.agent.delete(url.as_str()).call();
            self.check_response(Action::Delete, key, result, &[StatusCode::NOT_FOUND])?;
            Ok(())
        })
    }

    /// Returns the URL of a request for an object, with a signature that also covers `query` and `headers`.
    fn presigned_url(
        &self,
        method: &str,
        key: &str,
        query: &[(&str, &str)],
        headers: &[(&str, &str)],
    ) -> Result<String, BucketError> {
        let Location { scheme, host, .. } = &self.location;
        let path = &self.location.object_path(key);

        let request = Presign {
            method,
            host,
            path,
            query,
            headers,
            region: &self.region,
            lifetime: SIGNATURE_LIFETIME,
        };
        let signed_query = request.signed_query(&self.credentials.get()?, Timestamp::now());
        Ok(format!("{scheme}://{host}{path}?{signed_query}"))
    }

    fn object_key(&self, id: &str) -> String {
        format!("{}{id}.image", self.prefix)
    }

    /// Returns the response if its status is a success or is in `also_accepted`. Converts any other outcome
    /// to an error.
    fn check_response(
        &self,
        action: Action,
        key: &str,
        result: Result<Response<Body>, ureq::Error>,
        also_accepted: &[StatusCode],
    ) -> Result<Response<Body>, BucketError> {
        let mut response = result.map_err(|error| self.request_error(action, key, error.into()))?;
        let status = response.status();
        if status.is_success() || also_accepted.contains(&status) {
            return Ok(response);
        }

        // Discard the cached credentials, which may have been revoked. The next request looks them up again.
        if status.is_client_error() {
            self.credentials.invalidate();
        }

        // Ignore read errors, because the part of the body that has arrived may still contain the error code.
        let mut body = Vec::new();
        let _ = response.body_mut().as_reader().take(MAX_ERROR_BODY_LEN).read_to_end(&mut body);
        let reason = rejection_reason(&String::from_utf8_lossy(&body));
        Err(self.request_error(action, key, RequestError::Rejected { status, reason }))
    }

    fn request_error(&self, action: Action, key: &str, error: RequestError) -> BucketError {
        BucketError::Request {
            bucket: self.display_name.clone(),
            action,
            key: key.to_owned(),
            error: Box::new(error),
        }
    }
}

/// Replaces the content of `target` with a response's body. Doesn't use `io::copy`, because the caller must
/// distinguish connection errors, which are retried, from file errors, which aren't.
fn save_body(body: &mut Body, target: &mut ArchiveFile) -> Result<(), RequestError> {
    let mut reader = body.with_config().limit(MAX_ARCHIVE_SIZE as u64 + 1).reader();
    target.clear().map_err(RequestError::File)?;

    let mut buffer = vec![0; BUFFER_SIZE];
    loop {
        match reader.read(&mut buffer).map_err(ureq::Error::from)? {
            0 => return Ok(()),
            len => target.write_all(&buffer[..len]).map_err(RequestError::File)?,
        }
    }
}

fn md5(mut file: impl Read) -> io::Result<Vec<u8>> {
    let mut digest = DigestStream::open(Hash::Md5);
    let mut buffer = vec![0; BUFFER_SIZE];
    loop {
        match file.read(&mut buffer)? {
            0 => return Ok(digest.finish()),
            len => digest.update(&buffer[..len]),
        }
    }
}

/// Extracts the code and the message from an S3 error response, with a leading space:
/// `" NoSuchBucket: The specified bucket does not exist"`. Returns an empty string if there is no code.
fn rejection_reason(body: &str) -> String {
    let Some(code) = element_text(body, "Code") else { return String::new() };
    match element_text(body, "Message") {
        Some(message) => format!(" {code}: {message}"),
        None => format!(" {code}"),
    }
}

/// Returns the text of the first XML element with this name, shortened and without control characters, so
/// that it's safe to print. Returns `None` if the element is missing or empty.
fn element_text(xml: &str, name: &str) -> Option<String> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    let (content, _) = rest.split_once(&format!("</{name}>"))?;

    let text: String = content
        .trim()
        .chars()
        .filter(|character| !character.is_control())
        .take(MAX_ERROR_TEXT_CHARS)
        .collect();
    if text.is_empty() { None } else { Some(text) }
}
