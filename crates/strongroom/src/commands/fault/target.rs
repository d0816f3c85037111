//! Sends a request for a fault to the daemon: by its control socket, or else as a client of the cluster.

use std::net::ToSocketAddrs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, io};

use strongroom_client::{Client, ClusterConfig, Endpoint};
use strongroom_daemon_control::{
    ControlError, FAULT_PORT, FaultConnection, FaultRequest, FromResponse, call,
};
use strongroom_daemon_home::Home;
use strongroom_model::is_service_cluster;
use strongroom_wire::Stream;

use crate::args::{ClusterArgs, ClusterSelector};
use crate::commands::node::cluster_of;
use crate::config::lookup;
use crate::daemon::map_rejection;
use crate::error::{CliError, ErrorCode};
use crate::output::warn;
use crate::session::selector::find_cluster;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const PORT_VARIABLE: &str = "STRONGROOM_FAULT_PORT";

/// What the daemon has answered, and for which cluster.
pub(super) struct Response<T> {
    pub(super) content: T,
    cluster: String,
    /// The client's configuration that has the cluster.
    config: Option<PathBuf>,
}

/// Returns the name of the selected cluster, and the response. `code` is for what the daemon refuses to do.
pub(super) fn request<T: FromResponse>(
    selection: &ClusterArgs,
    request: &FaultRequest,
    code: ErrorCode,
) -> Result<(String, T), CliError> {
    let Response { content, cluster, config } = send(selection, request, code)?;
    if let Some(file) = config {
        warn_of_mismatch(&file, &cluster);
    }
    Ok((cluster, content))
}

/// Does the same as [`request`] without a warning, for the second request of a command.
pub(super) fn send<T: FromResponse>(
    selection: &ClusterArgs,
    request: &FaultRequest,
    code: ErrorCode,
) -> Result<Response<T>, CliError> {
    let configured = || -> Result<_, CliError> {
        let selector = ClusterSelector { home: selection.home.clone(), cluster: selection.cluster.clone() };
        Ok(find_cluster(&selector)?.1)
    };
    let local = cluster_of(selection)
        .map(|(home, cluster)| (call(&home, request.clone().for_cluster(cluster.clone())), cluster));
    let config = match local {
        Ok((Err(error @ ControlError::NotRunning { .. }), _)) => {
            let is_remote = |config: &ClusterConfig| {
                config.nodes.iter().all(|node| !matches!(node, Endpoint::Unix(socket) if socket.starts_with(selection.home.path())))
            };
            configured().ok().filter(is_remote).ok_or(error)?
        }
        Ok((Err(error @ ControlError::Denied { .. }), _)) => configured().map_err(|_| error)?,
        Ok((response, cluster)) => {
            let content = response.map_err(map_rejection(code))?;
            let config = Some(Home::new(selection.home.path()).client_config());
            return Ok(Response { content, cluster, config });
        }
        Err(error) if selection.home.home.is_some() => return Err(error),
        Err(_) => configured()?,
    };

    let name = name_at_daemon(&config);
    let response = connect(&config)?.call(name.as_deref(), request).map_err(|error| {
        CliError::new(
            ErrorCode::Daemon,
            format!("the daemon of cluster {} didn't answer: {error}", config.name),
        )
    })?;
    let content = response.map_err(map_rejection(code))?;
    Ok(Response { content, cluster: config.name, config: config.file })
}

/// Warns if applications won't meet the fault, so that a test doesn't pass without it.
fn warn_of_mismatch(file: &Path, cluster: &str) {
    // Only the daemon itself uses the clusters of KMS and Private CA.
    if !is_service_cluster(cluster)
        && let Some(warning) = lookup::mismatch_warning(file, Some(cluster))
    {
        warn(warning);
    }
}

/// Returns the cluster's own name if it's needed and known: another cluster at the same address can have the
/// port.
fn name_at_daemon(config: &ClusterConfig) -> Option<String> {
    config.tls.as_ref()?;
    // The nodes may be stopped, or hang.
    let impatient = ClusterConfig { call_timeout_ms: 500, ..config.clone() };
    config.cluster_id.clone().or_else(|| Some(Client::new(impatient).probe().ok()?.name.clone()))
}

/// Connects beside the first node where that is possible.
fn connect(config: &ClusterConfig) -> Result<FaultConnection, CliError> {
    let port = match env::var(PORT_VARIABLE).ok().filter(|port| !port.trim().is_empty()) {
        None => FAULT_PORT,
        Some(port) => port.trim().parse().map_err(|_| {
            CliError::new(
                ErrorCode::Usage,
                format!("{PORT_VARIABLE} is {port:?}: set it to a port, such as {FAULT_PORT}"),
            )
        })?,
    };
    let mut endpoints: Vec<_> = config.nodes.iter().filter_map(|node| beside(node, port)).collect();
    endpoints.dedup();
    let mut reasons = Vec::new();
    for endpoint in endpoints {
        match open(config, &endpoint) {
            Ok(connection) => return Ok(connection),
            Err(error) => reasons.push(format!("{endpoint}: {error}")),
        }
    }
    let message = format!(
        "cluster {} accepts no faults from here ({}): run this command where the daemon runs, as its user, or start the cluster there with --remote-faults",
        config.name,
        reasons.join("; ")
    );
    Err(CliError::new(ErrorCode::Daemon, message))
}

/// Returns where the cluster of a node accepts faults.
fn beside(node: &Endpoint, port: u16) -> Option<Endpoint> {
    match node {
        Endpoint::Unix(socket) => {
            // The configuration can give the cluster any name, but the socket has the daemon's.
            let (cluster, _node) = socket.file_name()?.to_str()?.rsplit_once('-')?;
            let name = Home::new(Path::new("/")).fault_socket(cluster);
            Some(Endpoint::Unix(socket.with_file_name(name.file_name()?)))
        }
        Endpoint::Tcp { host, .. } => Some(Endpoint::Tcp { host: host.clone(), port }),
        _ => None,
    }
}

fn open(config: &ClusterConfig, endpoint: &Endpoint) -> io::Result<FaultConnection> {
    let mut failure = io::Error::other("it has no address");
    match (endpoint, &config.tls) {
        (Endpoint::Unix(socket), _) => {
            return FaultConnection::open(Stream::connect_within(socket, CONNECT_TIMEOUT)?, None);
        }
        (Endpoint::Tcp { host, port }, Some(tls)) => {
            for address in (host.as_str(), *port).to_socket_addrs()? {
                let session = tls.ready().session(address.ip()).map_err(io::Error::other)?;
                match Stream::connect_tcp(address, CONNECT_TIMEOUT) {
                    Ok(stream) => return FaultConnection::open(stream, Some(session)),
                    Err(error) => failure = error,
                }
            }
        }
        _ => {}
    }
    Err(failure)
}
