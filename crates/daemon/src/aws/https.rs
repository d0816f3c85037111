//! The server certificates with which the AWS APIs serve HTTPS. A certificate is issued when a client needs
//! it, and is kept only in memory.
//!
//! The issuer is the data directory's CA ([`Authority`]). Above that CA is an [`ApiChain`], which is stored
//! in files: the root certificate that clients trust, and an intermediate certificate with name constraints.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_aws::ApiConfig;
use strongroom_cluster::{ApiChain, Authority, SystemClock};
use strongroom_crypto::x509::PermittedNames;
use strongroom_daemon_home::{HomeError, ListedFile, files};
use strongroom_http::{CertificateSource, ServerConfig, Tls};
use strongroom_model::SECONDS_PER_DAY;
use strongroom_node::Clock;
use strongroom_tls::{ClientTrust, Pair, ServerTls, TlsError};

use crate::manager::ClusterManager;
use crate::manager::certificates::authorities::AuthorityError;

/// The names that every server certificate contains.
const LOOPBACK_NAMES: [&str; 3] = ["localhost", "127.0.0.1", "::1"];
/// How long a certificate is valid before and after it's issued, to allow for clock skew.
const VALIDITY_MARGIN_SECONDS: u64 = 30 * SECONDS_PER_DAY;
/// The maximum number of cached certificates. The cache needs a limit, because a client can connect to any of
/// millions of loopback addresses.
const MAX_CERTIFICATES: usize = 16;

/// Issues and caches a server certificate for each local address that clients connect to.
struct ApiCertificates {
    manager: Arc<ClusterManager>,
    /// The host names and addresses that each certificate contains, in addition to its local address.
    names: BTreeSet<String>,
    name_constraints: PermittedNames,
    issued: Mutex<BTreeMap<IpAddr, IssuedCertificate>>,
}

struct IssuedCertificate {
    authority: Arc<Authority>,
    /// When the certificate was issued, in seconds since 1970.
    issued_at: u64,
    config: Arc<ServerConfig>,
}

/// Why no server certificate can be issued.
#[derive(Debug, thiserror::Error)]
enum CertificateError {
    #[error(transparent)]
    Authority(#[from] AuthorityError),
    #[error(transparent)]
    Signing(#[from] strongroom_model::Error),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(transparent)]
    File(#[from] HomeError),
}

/// Returns the server's TLS mode for a configuration. TLS is never required, because CRLs and OCSP need plain
/// HTTP.
pub(super) fn tls(manager: &Arc<ClusterManager>, config: &ApiConfig) -> Tls {
    if !config.https {
        return Tls::Off;
    }

    let mut names: BTreeSet<_> = config.host_names.iter().map(|name| name.to_ascii_lowercase()).collect();
    names.extend(LOOPBACK_NAMES.map(str::to_owned));
    names.insert(config.listen.ip().to_string());
    let name_constraints = permitted_names(config);
    let certificates =
        ApiCertificates { manager: Arc::clone(manager), names, name_constraints, issued: Mutex::default() };

    // Issue a certificate right away, because that writes the root certificate, which clients need before
    // they connect. A failure is only logged, because restoring a corrupt CA needs a running daemon.
    if let Err(error) = certificates.server_config(config.listen.ip()) {
        tracing::warn!("the AWS APIs can't serve HTTPS: {error}");
    }
    Tls::Optional(Arc::new(certificates))
}

impl ApiCertificates {
    /// Returns the TLS configuration for connections to the address `local`. A cached certificate is reused
    /// if the current CA issued it within a day of now.
    fn server_config(&self, local: IpAddr) -> Result<Arc<ServerConfig>, CertificateError> {
        let authority = self.manager.https_authority()?;
        let now = SystemClock.now();

        let mut issued = self.issued.lock();
        issued.retain(|_, cached| {
            Arc::ptr_eq(&cached.authority, &authority) && now.abs_diff(cached.issued_at) < SECONDS_PER_DAY
        });

        if let Some(found) = issued.get(&local) {
            return Ok(Arc::clone(&found.config));
        }

        let config = self.issue(&authority, local, now)?;

        if issued.len() == MAX_CERTIFICATES {
            issued.clear();
        }
        issued.insert(local, IssuedCertificate { authority, issued_at: now, config: Arc::clone(&config) });
        Ok(config)
    }

    /// Issues a certificate for the configured names and the address `local`.
    fn issue(
        &self,
        authority: &Authority,
        local: IpAddr,
        now: u64,
    ) -> Result<Arc<ServerConfig>, CertificateError> {
        let mut names = self.names.clone();
        names.insert(local.to_string());
        let validity = now.saturating_sub(VALIDITY_MARGIN_SECONDS)..=now + VALIDITY_MARGIN_SECONDS;
        let (certificate, key) = authority.certify_apis(names.into_iter().collect(), validity)?;

        let mut chain = vec![certificate];
        if let Some(ca_chain) = self.load_or_create_chain(authority, now)? {
            chain.push(ca_chain.intermediate.der().to_vec());
        }

        let allows_tls12 = true;
        Ok(ServerTls::new(Pair::new(chain, &key)?, &ClientTrust::default(), allows_tls12)?.config())
    }

    /// Reads the CA chain, or creates one if none matches `authority` and the permitted names. Also writes
    /// the root certificate that clients trust.
    ///
    /// Returns `None` if the chain is lost, although the inventory (the list of files that must exist) has
    /// it. Creating a new root would hide that loss.
    fn load_or_create_chain(
        &self,
        authority: &Authority,
        now: u64,
    ) -> Result<Option<ApiChain>, CertificateError> {
        let home = self.manager.home();
        let inventory = self.manager.inventory();

        let chain = match self.manager.read_api_chain() {
            Some(chain) if chain.is_for(authority, &self.name_constraints) => chain,
            None if inventory.get().files.contains(&ListedFile::ApiChain) => return Ok(None),
            _ => {
                if home.api_ca().exists() {
                    tracing::warn!(
                        "the AWS APIs have a new CA: configure their clients to trust {}",
                        home.api_ca().display()
                    );
                }
                ApiChain::new(authority, &self.name_constraints, now)?
            }
        };

        write_if_changed(&home.api_chain(), &chain.to_pem())?;
        write_if_changed(&home.api_ca(), &chain.root.to_pem())?;
        inventory.change(|inventory| inventory.files.insert(ListedFile::ApiChain));
        Ok(Some(chain))
    }
}

fn write_if_changed(path: &Path, text: &str) -> Result<(), HomeError> {
    if fs::read_to_string(path).is_ok_and(|current| current == text) {
        return Ok(());
    }
    files::replace(path, text.as_bytes(), files::PUBLIC).map_err(|error| HomeError::io("write", path, error))
}

/// Returns the name constraints of the CA chain: the names that server certificates may contain.
fn permitted_names(config: &ApiConfig) -> PermittedNames {
    let mut permitted = PermittedNames {
        domains: ["localhost".to_owned()].into(),
        networks: [(Ipv4Addr::new(127, 0, 0, 0).into(), 8), (Ipv6Addr::LOCALHOST.into(), 128)].into(),
    };

    for name in &config.host_names {
        match name.parse::<IpAddr>() {
            Ok(address) => {
                let prefix_len = if address.is_ipv4() { 32 } else { 128 };
                permitted.networks.insert((address, prefix_len))
            }
            Err(_) => permitted.domains.insert(name.to_ascii_lowercase()),
        };
    }

    // Constrain IP addresses only if the server listens on the loopback interface. A machine's other
    // addresses can change, and each change would force its clients to install a new root certificate.
    if !config.listen.ip().is_loopback() {
        permitted.networks.clear();
    }
    permitted
}

impl CertificateSource for ApiCertificates {
    fn config(&self, local: IpAddr) -> Option<Arc<ServerConfig>> {
        match self.server_config(local) {
            Ok(config) => Some(config),
            Err(error) => {
                // Log at the debug level, because a warning would let any client fill the log.
                // `strongroom status` reports the cause.
                tracing::debug!("no certificate for HTTPS: {error}");
                None
            }
        }
    }
}
