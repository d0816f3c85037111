//! The AWS API in the daemon: its configuration, its records, its server, and the thread that makes and removes nodes.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::Duration;

use serde::Deserialize;
use serde::de::{Deserializer, Error as _};
use strongroom_aws::{ApiConfig, ApiServer, Service, StartError};
use strongroom_control_plane::resources::{ResourceConfig, ResourceManager, SystemClock};
use strongroom_kms::{Kms, KmsConfig, ProxyAddress};
use strongroom_store::{RecordsError, SledStore, Store, StoreError, StoreFollower};
use toml::{Table, Value};

use crate::data_plane::RealPlane;
use crate::kms::{KmsClock, KmsClusters};
use crate::machines::{KMS, MANAGED};
use crate::{Daemon, Home, ServeError, https};

/// How long the daemon's end waits for a node that is being made or removed.
const GRACE: Duration = Duration::from_secs(10);

/// The member of `[aws]` that configures KMS.
const OF_KMS: &str = "xks_proxies";
/// The members of `[aws]` that configure [`ResourceConfig`]. The others configure [`ApiConfig`].
const OF_RESOURCES: [&str; 5] =
    ["transition_delay_seconds", "hsms_per_account", "clusters_per_account", "limit_error", "regions"];

/// Why the AWS APIs can't be served.
#[derive(Debug, thiserror::Error)]
pub enum AwsError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Records(#[from] RecordsError),
    #[error(transparent)]
    Server(#[from] StartError),
    #[error(transparent)]
    ProxyAuthorities(#[from] https::CaFileError),
    #[error(transparent)]
    Thread(#[from] io::Error),
}

/// `[aws]` in the daemon's configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AwsConfig {
    pub(crate) api: ApiConfig,
    pub(crate) resources: ResourceConfig,
    pub(crate) xks_proxies: Vec<XksProxy>,
}

/// A proxy of external key stores that KMS may call.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct XksProxy {
    /// The host name in the key store's `XksProxyUriEndpoint`.
    host: String,
    /// The address at which it listens, such as `127.0.0.1:8443`.
    address: SocketAddr,
    /// The certificates of the authorities that can certify it, in PEM. By default, those that the system trusts.
    ca_file: Option<PathBuf>,
    /// The time limit for each call.
    #[serde(default = "xks_timeout")]
    timeout_ms: u64,
}

/// The time limit of AWS.
fn xks_timeout() -> u64 {
    250
}

impl XksProxy {
    fn read(&self) -> Result<ProxyAddress, https::CaFileError> {
        let tls = https::tls(self.ca_file.as_deref(), "aws.xks_proxies.ca_file")?;
        let time_limit = Duration::from_millis(self.timeout_ms);
        Ok(ProxyAddress { host: self.host.clone(), address: self.address, tls, time_limit })
    }
}

impl<'de> Deserialize<'de> for AwsConfig {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let mut all = Table::deserialize(from)?;
        let xks_proxies = all.remove(OF_KMS).unwrap_or_else(|| Value::Array(Vec::new()));
        let (resources, api): (Table, Table) =
            all.into_iter().partition(|(name, _)| OF_RESOURCES.contains(&name.as_str()));
        Ok(Self {
            api: Value::Table(api).try_into().map_err(D::Error::custom)?,
            resources: Value::Table(resources).try_into().map_err(D::Error::custom)?,
            xks_proxies: xks_proxies.try_into().map_err(D::Error::custom)?,
        })
    }
}

/// The AWS API of a daemon. Its clusters and backups are kept up to date even if the configuration doesn't enable the API.
pub(crate) struct Aws {
    /// The threads that follow other machines.
    followers: Vec<StoreFollower>,
    resources: Arc<ResourceManager>,
    kms: Option<Arc<Kms>>,
    server: Option<ApiServer>,
    /// Disconnected when the thread of [`ResourceManager::run`] has ended.
    worker: Receiver<()>,
}

impl Aws {
    /// Opens the API's records if they exist or the API is configured, and starts the server if it's configured.
    pub(crate) fn start(
        home: &Home,
        daemon: &Arc<Daemon>,
        config: Option<AwsConfig>,
    ) -> Result<Option<Self>, ServeError> {
        let (path, stores) = (home.aws(), daemon.stores());
        // On several machines, each can have HSMs that the API of another creates.
        if config.is_none() && !path.exists() && stores.is_none() {
            return Ok(None);
        }
        if let Some(stores) = &stores {
            // Other machines use the records and the clusters together.
            daemon.share_managed().map_err(ServeError::Etcd)?;
            if config.is_none() && home.kms().exists() {
                stores.records_from(KMS, &home.kms())?;
            }
        }
        let store = open_records(daemon, MANAGED, &path)?;
        let rules = config.as_ref().map(|config| config.resources.clone()).unwrap_or_default();
        let plane = Arc::new(RealPlane::new(daemon));
        let resources = ResourceManager::open(Arc::clone(&store), plane, Arc::new(SystemClock), rules)
            .map_err(|error| ServeError::aws(&path, error))?;
        let resources = Arc::new(resources);
        let followed = Arc::clone(&resources);
        let catch_up = move || followed.catch_up();
        let mut followers =
            vec![StoreFollower::start(&store, catch_up).map_err(|error| ServeError::aws(&path, error))?];
        let (running, worker) = channel();
        let (mut kms, mut server) = (None, None);
        if let Some(config) = config {
            let (opened, follower) = open_kms(home, daemon, &resources, &config)?;
            followers.push(follower);
            let cloudhsm = Arc::<ResourceManager>::clone(&resources);
            let services: Vec<Arc<dyn Service>> = vec![cloudhsm, Arc::<Kms>::clone(&opened)];
            let started =
                ApiServer::start(config.api, services).map_err(|error| ServeError::aws(&path, error))?;
            tracing::info!("serving the AWS APIs of CloudHSM and KMS at http://{}", started.local_addr());
            let (of_kms, running) = (Arc::clone(&opened), running.clone());
            let run = move || {
                let _running = running;
                of_kms.run();
            };
            std::thread::Builder::new()
                .name("kms".to_owned())
                .spawn(run)
                .map_err(|error| ServeError::aws(&path, error))?;
            (kms, server) = (Some(opened), Some(started));
        }
        let manager = Arc::clone(&resources);
        let run = move || {
            let _running = running;
            manager.run();
        };
        std::thread::Builder::new()
            .name("aws-hsms".to_owned())
            .spawn(run)
            .map_err(|error| ServeError::aws(&path, error))?;
        Ok(Some(Self {
            followers: followers.into_iter().flatten().collect(),
            resources,
            kms,
            server,
            worker,
        }))
    }

    /// Returns the address of the API.
    pub(crate) fn address(&self) -> Option<SocketAddr> {
        self.server.as_ref().map(ApiServer::local_addr)
    }
}

impl Drop for Aws {
    /// Stops the server, then the worker. What the worker can't finish in time is repeated after the next start.
    fn drop(&mut self) {
        self.server = None;
        self.resources.close();
        if let Some(kms) = &self.kms {
            kms.close();
        }
        if self.worker.recv_timeout(GRACE) == Err(RecvTimeoutError::Timeout) {
            tracing::warn!("an HSM is still being created or deleted: the next start continues with it");
        }
        // Until here, other machines leave the HSMs of this one to it.
        self.followers.clear();
    }
}

/// Opens records of the API: in etcd if the clusters are there, else in the home directory.
fn open_records(daemon: &Daemon, name: &'static str, path: &Path) -> Result<Arc<dyn Store>, ServeError> {
    match daemon.stores() {
        Some(stores) => stores.records_from(name, path),
        None => {
            let store = SledStore::open(path);
            let store = store.map_err(|error| ServeError::aws(path, with_remedy(error, path)))?;
            Ok(Arc::new(store))
        }
    }
}

/// Replaces the advice for damaged clusters by one for these records, which no backup has.
fn with_remedy(error: StoreError, path: &Path) -> StoreError {
    let remedy = format!(
        "restore {0} and {0}.witness from a copy of the home directory, or move both away to begin without records",
        path.display()
    );
    match error {
        StoreError::Damaged { file, what, .. } => StoreError::Damaged { file, what, remedy },
        StoreError::Behind { file, have, acknowledged, .. } => {
            StoreError::Behind { file, have, acknowledged, remedy }
        }
        error => error,
    }
}

/// Opens KMS, and makes it follow other machines.
fn open_kms(
    home: &Home,
    daemon: &Arc<Daemon>,
    resources: &Arc<ResourceManager>,
    config: &AwsConfig,
) -> Result<(Arc<Kms>, Option<StoreFollower>), ServeError> {
    let path = home.kms();
    let store = open_records(daemon, KMS, &path)?;
    let proxies = config.xks_proxies.iter().map(XksProxy::read).collect::<Result<_, _>>();
    let proxies = proxies.map_err(|error| ServeError::aws(&path, error))?;
    let kms_config = KmsConfig {
        regions: config.resources.regions.clone(),
        transition_delay_seconds: config.resources.transition_delay_seconds,
        proxies,
        trail: home.trail(),
    };
    let clusters = Arc::new(KmsClusters::new(daemon, resources));
    let clock = Arc::new(KmsClock(Arc::clone(daemon)));
    let kms = Kms::open(Arc::clone(&store), clusters, clock, daemon.kms_key(), kms_config);
    let kms = Arc::new(kms.map_err(|error| ServeError::aws(&path, error))?);
    let followed = Arc::clone(&kms);
    let catch_up = move || followed.catch_up();
    let follower = StoreFollower::start(&store, catch_up).map_err(|error| ServeError::aws(&path, error))?;
    Ok((kms, follower))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<AwsConfig, String> {
        toml::from_str(text).map_err(|error| error.to_string())
    }

    #[test]
    fn each_member_goes_where_it_belongs() {
        let config = read(
            "listen = \"127.0.0.1:0\"\ntransition_delay_seconds = 2\nregions = [\"us-east-1\"]\nlimit_error = \"service\"\n",
        )
        .unwrap();
        assert_eq!(config.api.listen.port(), 0);
        assert_eq!((config.resources.transition_delay_seconds, config.resources.hsms_per_account), (2, 6));
        assert_eq!(config.resources.regions.len(), 1);
        assert_eq!(read("").unwrap(), AwsConfig::default());
        assert!(read("regions = [\"mars\"]").unwrap_err().contains("region"));
        assert!(read("listne = \"127.0.0.1:0\"").unwrap_err().contains("listne"));
    }
}
