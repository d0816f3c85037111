//! The external key store (XKS) proxy, through which AWS KMS uses the keys of a cluster, and its section
//! `[xks]` in the daemon's configuration.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use serde::Deserialize;
use strongroom_aws::hsm::{ConnectError, Hsm, LazyHsm};
use strongroom_aws::{ApiConfig, ConfigError, Credential, Secret};
use strongroom_aws_kms::XksServer;
use strongroom_client::{ClusterConfig, Endpoint};
use strongroom_http::{Limits, Server, Tls};
use strongroom_model::{Blob, UserName};
use strongroom_tls::{ClientTrust, Pair, ServerTls, TlsError};

use super::service_clusters::login_epoch_reader;
use crate::manager::ClusterManager;

/// The configuration of the proxy.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct XksConfig {
    /// The address to listen on. AWS KMS calls port 443.
    #[serde(deserialize_with = "strongroom_text::deserialize_socket_address")]
    listen: SocketAddr,
    /// A PEM file with the server's certificate, followed by its chain.
    certificate: PathBuf,
    /// A PEM file with the certificate's private key.
    private_key: PathBuf,
    /// The part of the path before `/kms/xks/v1`.
    #[serde(default)]
    path_prefix: String,
    /// The cluster with the keys.
    cluster: String,
    /// The crypto user who owns the keys.
    user: UserName,
    /// The user's password.
    password: Secret,
    /// The credentials with which AWS KMS signs its requests.
    credentials: Vec<Credential>,
}

/// Why the proxy can't start.
#[derive(Debug, thiserror::Error)]
#[error("the XKS proxy at {address}: {cause}")]
pub struct XksError {
    address: SocketAddr,
    cause: Cause,
}

#[derive(Debug, thiserror::Error)]
enum Cause {
    #[error("it needs credentials: add [[xks.credentials]] with access_key and secret_key")]
    NoCredentials,
    /// The address or the credentials are invalid.
    #[error("{0}")]
    Api(ConfigError),
    #[error(transparent)]
    Tls(TlsError),
    #[error(transparent)]
    Listen(io::Error),
}

impl XksConfig {
    /// Returns the paths of the certificate and the private key.
    pub(crate) const fn files_mut(&mut self) -> [&mut PathBuf; 2] {
        [&mut self.certificate, &mut self.private_key]
    }

    /// Returns the cluster, the crypto user and the password.
    pub(crate) fn login(&self) -> (String, UserName, Blob) {
        (self.cluster.clone(), self.user.clone(), Blob::from(self.password.expose().as_bytes()))
    }

    /// Starts the proxy, which runs until the returned server is dropped.
    pub(crate) fn start(self, manager: &Arc<ClusterManager>) -> Result<Server, XksError> {
        let address = self.listen;
        self.start_server(manager).map_err(|cause| XksError { address, cause })
    }

    fn start_server(self, manager: &Arc<ClusterManager>) -> Result<Server, Cause> {
        let listen = self.listen;
        if self.credentials.is_empty() {
            return Err(Cause::NoCredentials);
        }
        let api = ApiConfig { listen, credentials: self.credentials, ..ApiConfig::default() };
        api.validate().map_err(Cause::Api)?;

        let pair = Pair::read(&self.certificate, &self.private_key).map_err(Cause::Tls)?;
        manager.service_certificates().add_xks_proxy(&self.certificate);
        let any_client = ClientTrust::default();
        let allows_tls12 = true;
        let tls =
            Tls::Required(ServerTls::new(pair, &any_client, allows_tls12).map_err(Cause::Tls)?.config());

        let password = Blob::from(self.password.expose().as_bytes());
        let hsm = lazy_hsm(manager, self.cluster, self.user, password);
        let handler = Arc::new(XksServer::new(api, &self.path_prefix, hsm));

        let server = Server::start_with_tls("the XKS proxy", listen, Limits::default(), tls, handler)
            .map_err(Cause::Listen)?;
        tracing::info!("serving the XKS proxy API at https://{}", server.local_addr());
        Ok(server)
    }
}

/// Returns a connection to a cluster. The connection is opened on first use, because the cluster may not
/// exist yet.
fn lazy_hsm(manager: &Arc<ClusterManager>, cluster: String, user: UserName, password: Blob) -> LazyHsm {
    let read_epoch = login_epoch_reader(manager, &cluster, user.clone());
    let manager = Arc::clone(manager);

    LazyHsm::new(
        move || {
            let status =
                manager.status_of(&cluster).ok_or_else(|| ConnectError::new("the cluster doesn't exist"))?;
            let sockets = status.nodes.iter().map(|node| Endpoint::Unix(node.socket.clone())).collect();
            Ok(Hsm::new(ClusterConfig::new(&cluster, sockets), user.clone(), password.clone()))
        },
        read_epoch,
    )
}
