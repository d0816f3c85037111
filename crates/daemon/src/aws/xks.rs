//! `[xks]` in the daemon's configuration: a proxy with which AWS KMS uses the keys of a cluster.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use serde::Deserialize;
use strongroom_aws::hsm::{Hsm, LazyHsm};
use strongroom_aws::{ApiConfig, Credential, Secret};
use strongroom_aws_kms::XksServer;
use strongroom_client::{ClusterConfig, Endpoint};
use strongroom_http::{Limits, Server, Tls};
use strongroom_model::{Blob, UserName};
use strongroom_tls::{ClientTrust, Pair, ServerTls, TlsError};

use super::service_clusters::user_epoch;
use crate::manager::ClusterManager;

/// The configuration of the proxy.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct XksConfig {
    /// The address to listen at. AWS calls port 443.
    #[serde(deserialize_with = "strongroom_text::deserialize_socket_address")]
    listen: SocketAddr,
    /// The server's certificate and those that certify it, in PEM.
    certificate: PathBuf,
    /// The certificate's key, in PEM.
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
    /// The text is that of [`ApiConfig::problem`].
    #[error("{0}")]
    Api(String),
    #[error(transparent)]
    Tls(TlsError),
    #[error(transparent)]
    Listen(io::Error),
}

impl XksConfig {
    /// Returns the files that it names.
    pub(crate) const fn files_mut(&mut self) -> [&mut PathBuf; 2] {
        [&mut self.certificate, &mut self.private_key]
    }

    /// Returns the cluster, the crypto user and the password.
    pub(crate) fn login(&self) -> (String, UserName, Blob) {
        (self.cluster.clone(), self.user.clone(), Blob::from(self.password.expose().as_bytes()))
    }

    /// Starts the proxy.
    pub(crate) fn start(self, manager: &Arc<ClusterManager>) -> Result<Server, XksError> {
        let listen = self.listen;
        let failed = |cause| XksError { address: listen, cause };
        if self.credentials.is_empty() {
            return Err(failed(Cause::NoCredentials));
        }
        let api = ApiConfig { listen, credentials: self.credentials, ..ApiConfig::default() };
        if let Some(problem) = api.problem() {
            return Err(failed(Cause::Api(problem)));
        }

        let pair =
            Pair::read(&self.certificate, &self.private_key).map_err(|error| failed(Cause::Tls(error)))?;
        manager.service_certificates().add_xks_proxy(&self.certificate);
        let anybody = ClientTrust::default();
        let tls = ServerTls::new(pair, &anybody, true).map_err(|error| failed(Cause::Tls(error)))?.config();

        let epoch = user_epoch(manager, &self.cluster, self.user.clone());
        let (manager, password) = (Arc::clone(manager), Blob::from(self.password.expose().as_bytes()));
        let connect = move || {
            let status = manager.status_of(&self.cluster).ok_or("the cluster doesn't exist")?;
            let sockets = status.nodes.iter().map(|node| Endpoint::Unix(node.socket.clone()));
            Ok(Hsm::new(
                ClusterConfig::new(&self.cluster, sockets.collect()),
                self.user.clone(),
                password.clone(),
            ))
        };
        let cluster = LazyHsm::new(connect, epoch);

        let (server, tls) = (XksServer::new(api, &self.path_prefix, cluster), Tls::Required(tls));
        let started =
            Server::start_with_tls("the XKS proxy", listen, Limits::default(), tls, Arc::new(server))
                .map_err(|error| failed(Cause::Listen(error)))?;
        tracing::info!("serving the XKS proxy API at https://{}", started.local_addr());
        Ok(started)
    }
}
