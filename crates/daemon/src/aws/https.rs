//! The certificates with which the AWS APIs serve HTTPS. They're issued when a client needs one, and are
//! kept only in memory. Only the chain above them is in files.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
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
use strongroom_tls::{ClientTrust, Pair, ServerTls};

use crate::manager::ClusterManager;

/// The names that every certificate has.
const LOOPBACK: [&str; 3] = ["localhost", "127.0.0.1", "::1"];
/// How long a certificate is valid before and after its issue, in seconds, because clocks differ.
const MARGIN: u64 = 30 * SECONDS_PER_DAY;
/// The greatest number of certificates in memory. A client can choose among millions of loopback addresses.
const MAX_CERTIFICATES: usize = 16;

/// The certificates of a server: one for each address at which clients reach it.
struct ApiCertificates {
    manager: Arc<ClusterManager>,
    names: BTreeSet<String>,
    permitted: PermittedNames,
    issued: Mutex<BTreeMap<IpAddr, Issued>>,
}

struct Issued {
    authority: Arc<Authority>,
    /// The time of issue, in seconds since 1970.
    time: u64,
    config: Arc<ServerConfig>,
}

/// Returns the TLS that a configuration asks for. HTTP always stays, because CRLs and OCSP need it.
pub(super) fn tls(manager: &Arc<ClusterManager>, config: &ApiConfig) -> Tls {
    if !config.https {
        return Tls::Off;
    }
    let mut names: BTreeSet<_> = config.host_names.iter().map(|name| name.to_ascii_lowercase()).collect();
    names.extend(LOOPBACK.map(str::to_owned));
    names.insert(config.listen.ip().to_string());
    let permitted = permitted(config);
    let certificates =
        ApiCertificates { manager: Arc::clone(manager), names, permitted, issued: Mutex::default() };
    // Clients need the authority's file before they connect. A damaged one must not stop the daemon,
    // because a restore needs that.
    if let Err(error) = certificates.current(config.listen.ip()) {
        tracing::warn!("the AWS APIs can't serve HTTPS: {error}");
    }
    Tls::Optional(Arc::new(certificates))
}

impl ApiCertificates {
    /// Returns settings with a certificate that the present authority has issued within a day of now.
    fn current(&self, local: IpAddr) -> Result<Arc<ServerConfig>, Box<dyn Error>> {
        let authority = self.manager.https_authority()?;
        let now = SystemClock.now();
        let mut issued = self.issued.lock();
        issued.retain(|_, old| {
            Arc::ptr_eq(&old.authority, &authority) && now.abs_diff(old.time) < SECONDS_PER_DAY
        });
        if let Some(found) = issued.get(&local) {
            return Ok(Arc::clone(&found.config));
        }
        let mut names = self.names.clone();
        names.insert(local.to_string());
        let validity = now.saturating_sub(MARGIN)..=now + MARGIN;
        let (certificate, key) = authority.certify_apis(names.into_iter().collect(), validity)?;
        let mut chain = vec![certificate];
        chain.extend(self.chain(&authority, now)?.map(|chain| chain.intermediate.der().to_vec()));
        let config = ServerTls::new(Pair::new(chain, &key)?, &ClientTrust::default(), true)?.config();
        if issued.len() == MAX_CERTIFICATES {
            issued.clear();
        }
        issued.insert(local, Issued { authority, time: now, config: Arc::clone(&config) });
        Ok(config)
    }

    /// Reads the chain, or creates one if there is none for this authority and these names. Writes the file
    /// that clients trust. Returns `None` if the chain is lost, since a new root would hide that.
    fn chain(&self, authority: &Authority, now: u64) -> Result<Option<ApiChain>, Box<dyn Error>> {
        let home = self.manager.home();
        let write = |path: &Path, text: String| {
            let is_there = fs::read_to_string(path).is_ok_and(|present| present == text);
            let written =
                if is_there { Ok(()) } else { files::replace(path, text.as_bytes(), files::PUBLIC) };
            written.map_err(|error| HomeError::io("write", path, error))
        };
        let inventory = self.manager.inventory();
        let chain = match self.manager.api_chain() {
            Some(chain) if chain.is_for(authority, &self.permitted) => chain,
            None if inventory.get().files.contains(&ListedFile::ApiChain) => return Ok(None),
            _ => {
                if home.api_ca().exists() {
                    tracing::warn!(
                        "the AWS APIs have a new CA: give their clients {}",
                        home.api_ca().display()
                    );
                }
                ApiChain::new(authority, &self.permitted, now)?
            }
        };
        write(&home.api_chain(), chain.to_pem())?;
        write(&home.api_ca(), chain.root.to_pem())?;
        inventory.change(|inventory| inventory.files.insert(ListedFile::ApiChain));
        Ok(Some(chain))
    }
}

/// Returns the names that the certificates of a configuration can have.
fn permitted(config: &ApiConfig) -> PermittedNames {
    let mut permitted = PermittedNames {
        domains: ["localhost".to_owned()].into(),
        networks: [(Ipv4Addr::new(127, 0, 0, 0).into(), 8), (Ipv6Addr::LOCALHOST.into(), 128)].into(),
    };
    for name in &config.host_names {
        match name.parse::<IpAddr>() {
            Ok(address) => permitted.networks.insert((address, if address.is_ipv4() { 32 } else { 128 })),
            Err(_) => permitted.domains.insert(name.to_ascii_lowercase()),
        };
    }
    // A machine's addresses change, and its clients must not need a new file then.
    if !config.listen.ip().is_loopback() {
        permitted.networks.clear();
    }
    permitted
}

impl CertificateSource for ApiCertificates {
    fn config(&self, local: IpAddr) -> Option<Arc<ServerConfig>> {
        // `status` reports the cause. A warning here would let any client fill the log.
        self.current(local).inspect_err(|error| tracing::debug!("no certificate for HTTPS: {error}")).ok()
    }
}
