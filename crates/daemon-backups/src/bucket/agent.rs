//! Configures the HTTP client for requests to S3 and to the AWS Security Token Service (STS).

use std::path::Path;
use std::time::Duration;

use strongroom_aws::https::{self, CaFileError};
use ureq::Agent;

/// The maximum time for establishing a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum time that a connection may be idle. The value is the default of botocore, AWS's SDK for
/// Python. A transfer that makes progress has no time limit.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Creates a client that trusts the CAs in `ca_file`, or the system's CAs if no file is given.
pub(super) fn new(ca_file: Option<&Path>) -> Result<Agent, CaFileError> {
    with_idle_timeout(ca_file, IDLE_TIMEOUT)
}

pub(super) fn with_idle_timeout(
    ca_file: Option<&Path>,
    idle_timeout: Duration,
) -> Result<Agent, CaFileError> {
    let config = Agent::config_builder()
        .tls_config(https::tls(ca_file, "backups.bucket.ca_file")?)
        .http_status_as_error(false)
        // Don't follow redirects, because a presigned URL's signature is invalid for any other address.
        .max_redirects(0)
        .max_redirects_will_error(false)
        .timeout_connect(Some(CONNECT_TIMEOUT))
        .timeout_resolve(Some(idle_timeout))
        .timeout_per_read(Some(idle_timeout))
        .timeout_per_write(Some(idle_timeout))
        .build();
    Ok(config.into())
}

#[cfg(test)]
mod tests {
    use strongroom_crypto::x509::{PemKind, to_pem};
    use strongroom_tls::TlsError;

    use super::*;

    #[test]
    fn ca_file_accepts_bom_and_crlf() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("ca.pem");
        let pem = to_pem(PemKind::Certificate, &[0x30, 0]);
        std::fs::write(&file, format!("\u{feff}our authority\r\n{}", pem.replace('\n', "\r\n"))).unwrap();
        assert!(new(Some(&file)).is_ok());
        std::fs::write(&file, "no certificate").unwrap();
        let CaFileError { member, error } = new(Some(&file)).unwrap_err();
        assert_eq!(member, "backups.bucket.ca_file");
        assert!(matches!(&error, TlsError::Invalid { file: named, .. } if *named == file), "{error}");
    }
}
