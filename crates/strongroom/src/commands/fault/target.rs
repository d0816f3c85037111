//! Delivers a fault request to the daemon that runs the selected cluster.
//!
//! The request goes to the control socket in the data directory if possible. If the daemon runs on another
//! machine or as another user, the request goes to the listener that `--remote-faults` has opened. That
//! listener's address is derived from the node addresses in the client's configuration.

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
use crate::commands::node::selected_cluster;
use crate::config::lookup;
use crate::daemon::map_rejection;
use crate::error::{CliError, ErrorCode};
use crate::output::warn;
use crate::session::selector::find_cluster;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a node may take to report its cluster's name. This is short, because an earlier fault may have
/// stopped the nodes or made them hang.
const NAME_QUERY_TIMEOUT_MS: u64 = 500;
/// The environment variable that overrides the TCP port for remote faults.
const PORT_VARIABLE: &str = "STRONGROOM_FAULT_PORT";

/// The daemon's response to a fault request.
pub(super) struct Response<T> {
    pub(super) content: T,
    /// The name of the cluster that received the request.
    cluster: String,
    /// The client configuration file in which the cluster was found.
    config_file: Option<PathBuf>,
}

/// Sends a request, and returns the name of the selected cluster and the response. Prints a warning if
/// applications would use a different cluster than the selected one.
///
/// If the daemon rejects the request, the error has `rejection_code`.
pub(super) fn request<T: FromResponse>(
    selection: &ClusterArgs,
    request: &FaultRequest,
    rejection_code: ErrorCode,
) -> Result<(String, T), CliError> {
    let Response { content, cluster, config_file } = send(selection, request, rejection_code)?;
    if let Some(file) = config_file {
        warn_of_mismatch(&file, &cluster);
    }
    Ok((cluster, content))
}

/// Sends a request like [`request`], but prints no warning. A command uses this for its second request, so
/// that the warning appears only once.
pub(super) fn send<T: FromResponse>(
    selection: &ClusterArgs,
    request: &FaultRequest,
    rejection_code: ErrorCode,
) -> Result<Response<T>, CliError> {
    let (home, cluster) = match selected_cluster(selection) {
        Ok(local) => local,
        // If an explicit `--home` is unusable or has no such cluster, report that instead of trying the
        // listener for remote faults.
        Err(error) if selection.home.home.is_some() => return Err(error),
        Err(_) => return send_to_listener(client_config(selection)?, request, rejection_code),
    };

    match call(&home, request.clone().for_cluster(cluster.clone())) {
        // No daemon runs in the data directory. The listener for remote faults is tried only if the client
        // configuration has no node in that directory, which means that the cluster runs elsewhere.
        Err(error @ ControlError::NotRunning { .. }) => match client_config(selection) {
            Ok(config) if !has_node_in(&config, &selection.home.path()) => {
                send_to_listener(config, request, rejection_code)
            }
            _ => Err(error.into()),
        },
        // The daemon runs as another user and denies access, so the listener for remote faults is tried.
        Err(error @ ControlError::Denied { .. }) => {
            let config = client_config(selection).map_err(|_| error)?;
            send_to_listener(config, request, rejection_code)
        }
        result => {
            let content = result.map_err(map_rejection(rejection_code))?;
            let config_file = Some(Home::new(selection.home.path()).client_config());
            Ok(Response { content, cluster, config_file })
        }
    }
}

/// Looks up the selected cluster in the configuration that the key and user commands use.
fn client_config(selection: &ClusterArgs) -> Result<ClusterConfig, CliError> {
    let selector = ClusterSelector { home: selection.home.clone(), cluster: selection.cluster.clone() };
    let (_, config) = find_cluster(&selector)?;
    Ok(config)
}

/// Returns whether one of the cluster's nodes has its socket in the given data directory.
fn has_node_in(config: &ClusterConfig, home: &Path) -> bool {
    config.nodes.iter().any(|node| matches!(node, Endpoint::Unix(socket) if socket.starts_with(home)))
}

/// Sends a request to the cluster's listener for remote faults.
fn send_to_listener<T: FromResponse>(
    config: ClusterConfig,
    request: &FaultRequest,
    rejection_code: ErrorCode,
) -> Result<Response<T>, CliError> {
    let remote_name = name_in_daemon(&config);
    let result = connect(&config)?.call(remote_name.as_deref(), request).map_err(|error| {
        let message = format!("the daemon of cluster {} didn't respond: {error}", config.name);
        CliError::new(ErrorCode::Daemon, message)
    })?;

    let content = result.map_err(map_rejection(rejection_code))?;
    Ok(Response { content, cluster: config.name, config_file: config.file })
}

/// Warns if applications would connect to a different cluster. Their tests could then pass without ever
/// encountering the fault.
fn warn_of_mismatch(config_file: &Path, cluster: &str) {
    // The clusters of KMS and Private CA are exempt, because only the daemon itself connects to them.
    if !is_service_cluster(cluster)
        && let Some(warning) = lookup::mismatch_warning(config_file, Some(cluster))
    {
        warn(warning);
    }
}

/// Returns the name that the cluster has in its daemon, which can differ from its name in the configuration.
///
/// A request over TLS includes this name, because the fault port may be served for another cluster at the
/// same address. Returns `None` if the cluster doesn't use TLS, or if the name can't be determined.
fn name_in_daemon(config: &ClusterConfig) -> Option<String> {
    // Without TLS, the request goes to the cluster's own socket, and needs no name.
    config.tls.as_ref()?;
    if let Some(cluster_id) = &config.cluster_id {
        return Some(cluster_id.clone());
    }

    let client = Client::new(ClusterConfig { call_timeout_ms: NAME_QUERY_TIMEOUT_MS, ..config.clone() });
    let info = client.probe().ok()?;
    Some(info.name.clone())
}

/// Tries the fault endpoint of each node in turn, and returns the first connection that succeeds.
fn connect(config: &ClusterConfig) -> Result<FaultConnection, CliError> {
    let port = fault_port()?;
    let mut endpoints: Vec<_> = config.nodes.iter().filter_map(|node| fault_endpoint(node, port)).collect();
    endpoints.dedup();

    let mut errors = Vec::new();
    for endpoint in endpoints {
        match connect_to(config, &endpoint) {
            Ok(connection) => return Ok(connection),
            Err(error) => errors.push(format!("{endpoint}: {error}")),
        }
    }

    let message = format!(
        "cluster {} doesn't accept faults from here ({}): run this command on the daemon's machine as the \
         daemon's user, or start the cluster there with --remote-faults",
        config.name,
        errors.join("; ")
    );
    Err(CliError::new(ErrorCode::Daemon, message))
}

fn fault_port() -> Result<u16, CliError> {
    let port = env::var(PORT_VARIABLE).unwrap_or_default();
    if port.trim().is_empty() {
        return Ok(FAULT_PORT);
    }

    port.trim().parse().map_err(|_| {
        let message = format!("{PORT_VARIABLE} is {port:?}: set it to a port, such as {FAULT_PORT}");
        CliError::new(ErrorCode::Usage, message)
    })
}

/// Derives the endpoint for remote faults from the endpoint of a node: a socket in the same directory, or
/// `port` on the same host.
fn fault_endpoint(node: &Endpoint, port: u16) -> Option<Endpoint> {
    match node {
        Endpoint::Unix(node_socket) => {
            // A node's socket is named `CLUSTER-NODE.sock`. The cluster's name is taken from there, because
            // the configuration can use a different name than the daemon. Only the file name of the fault
            // socket is needed, so any data directory will do for building it.
            let (cluster, _node) = node_socket.file_name()?.to_str()?.rsplit_once('-')?;
            let fault_socket = Home::new(Path::new("/")).fault_socket(cluster);
            Some(Endpoint::Unix(node_socket.with_file_name(fault_socket.file_name()?)))
        }
        Endpoint::Tcp { host, .. } => Some(Endpoint::Tcp { host: host.clone(), port }),
        _ => None,
    }
}

fn connect_to(config: &ClusterConfig, endpoint: &Endpoint) -> io::Result<FaultConnection> {
    if let Endpoint::Unix(socket) = endpoint {
        return FaultConnection::open(Stream::connect_within(socket, CONNECT_TIMEOUT)?, None);
    }

    let mut last_error = io::Error::other("it has no address");
    if let Endpoint::Tcp { host, port } = endpoint
        && let Some(tls) = &config.tls
    {
        for address in (host.as_str(), *port).to_socket_addrs()? {
            let session = tls.ready().session(address.ip()).map_err(io::Error::other)?;
            match Stream::connect_tcp(address, CONNECT_TIMEOUT) {
                Ok(stream) => return FaultConnection::open(stream, Some(session)),
                Err(error) => last_error = error,
            }
        }
    }
    Err(last_error)
}
