//! The HTTP client for a bucket.

use std::path::Path;
use std::time::Duration;

use strongroom_aws::https::{self, CaFileError};
use ureq::Agent;

/// How long connecting may take.
const CONNECT: Duration = Duration::from_secs(10);
/// How long a connection may be idle, as in botocore. A transfer that makes progress has no limit.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Creates a client that trusts the authorities in a file, or else those that the system trusts.
pub(super) fn new(ca_file: Option<&Path>) -> Result<Agent, CaFileError> {
    with_idle_timeout(ca_file, IDLE_TIMEOUT)
}

pub(super) fn with_idle_timeout(ca_file: Option<&Path>, idle: Duration) -> Result<Agent, CaFileError> {
    let config = Agent::config_builder()
        .tls_config(https::tls(ca_file, "backups.bucket.ca_file")?)
        .http_status_as_error(false)
        // A signature is for one address only.
        .max_redirects(0)
        .max_redirects_will_error(false)
        .timeout_connect(Some(CONNECT))
        .timeout_resolve(Some(idle))
        .timeout_per_read(Some(idle))
        .timeout_per_write(Some(idle))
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
