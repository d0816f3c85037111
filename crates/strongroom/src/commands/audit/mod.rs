//! `strongroom audit ...`.

mod cloudhsm_format;
mod show;
mod verify;

use std::io::{self, Write};
use std::path::Path;

use serde_json::json;
use strongroom_client::Config;
use strongroom_daemon_audit as audit;
use strongroom_daemon_home::Home;
use strongroom_daemon_home::files::PRIVATE;
use strongroom_model::NodeId;

use crate::args::{AuditCommand, AuditFormat, AuditLogs, OutputFormat};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Printer, paragraph};
use crate::system::files;

/// Shows, checks and exports audit logs.
pub(crate) fn run(command: &AuditCommand, printer: Printer) -> Result<Output, CliError> {
    match command {
        AuditCommand::Show { logs, from, format, follow } => {
            let location = LogLocation::of(logs)?;
            match format.or((printer.format == OutputFormat::Json).then_some(AuditFormat::Json)) {
                None if printer.is_text() && !follow => show::table(&location, *from),
                format => show::lines(&location, *from, format.unwrap_or(AuditFormat::Text), *follow),
            }
        }
        AuditCommand::Verify { logs, from, file: Some(file), .. } => {
            verify::export(&super::enter_home(&logs.home)?, file, *from)
        }
        AuditCommand::Verify { logs, from, since, .. } => verify::logs(logs, *from, since.as_deref()),
        AuditCommand::Export { logs, to } => export(&LogLocation::of(logs)?, to.as_deref()),
    }
}

/// The audit logs that a command reads.
struct LogLocation {
    home: Home,
    cluster: String,
    node: Option<NodeId>,
}

impl LogLocation {
    fn of(logs: &AuditLogs) -> Result<Self, CliError> {
        let home = super::enter_home(&logs.home)?;
        let cluster = match &logs.cluster {
            Some(cluster) => cluster.clone(),
            None => first_cluster(&home)?,
        };
        // The name becomes part of a path.
        if cluster.contains('/') || cluster.starts_with('.') {
            return Err(CliError::new(ErrorCode::Usage, format!("{cluster:?} isn't a cluster's name")));
        }
        let known = clusters(&home)?;
        if !known.contains(&cluster) {
            let message = format!("there is no audit log of cluster {cluster}, only of {}", known.join(", "));
            return Err(CliError::new(ErrorCode::NoCluster, message));
        }
        let location = Self { home, cluster, node: logs.node.map(NodeId) };
        location.check_node()?;
        Ok(location)
    }

    /// Checks that the node has a log, if one is named.
    fn check_node(&self) -> Result<(), CliError> {
        let Some(node) = self.node else { return Ok(()) };
        let nodes = audit::nodes(&self.home, &self.cluster, None)?;
        if nodes.contains(&node) {
            return Ok(());
        }
        let nodes: Vec<_> = nodes.iter().map(|node| node.0.to_string()).collect();
        let (node, cluster, nodes) = (node.0, &self.cluster, nodes.join(", "));
        Err(CliError::new(
            ErrorCode::Node,
            format!("there is no audit log of node {node} of cluster {cluster}, only of {nodes}"),
        ))
    }

    fn nodes(&self) -> Result<Vec<NodeId>, CliError> {
        audit::nodes(&self.home, &self.cluster, self.node).map_err(CliError::from)
    }

    fn streams(&self) -> Result<Vec<audit::Stream>, CliError> {
        audit::streams(&self.home, &self.cluster, self.node).map_err(CliError::from)
    }
}

/// Returns the clusters of a home directory that have audit logs, or should have some. There is at least one.
fn clusters(home: &Home) -> Result<Vec<String>, CliError> {
    let clusters = audit::clusters(home)?;
    if clusters.is_empty() {
        let message = format!("there are no audit logs in {}", home.audit().display());
        return Err(CliError::new(ErrorCode::Audit, message));
    }
    Ok(clusters)
}

/// Returns the first cluster of the client configuration, or the only one that has logs.
fn first_cluster(home: &Home) -> Result<String, CliError> {
    let configured = Config::from_file(&home.client_config()).ok();
    if let Some(cluster) = configured.and_then(|config| config.clusters.into_iter().next()) {
        return Ok(cluster.name);
    }
    match clusters(home)?.as_slice() {
        [name] => Ok(name.clone()),
        names => Err(CliError::new(
            ErrorCode::Usage,
            format!("name the cluster with --cluster: there are logs of {}", names.join(", ")),
        )),
    }
}

fn export(location: &LogLocation, to: Option<&Path>) -> Result<Output, CliError> {
    // This makes the daemon write the current end of each log to its head, which the export needs.
    verify::heads(&location.home)?;
    let streams = location.streams()?;
    let Some(folder) = to else {
        let mut out = io::stdout().lock();
        for stream in &streams {
            out.write_all(&stream.export()).map_err(|error| {
                CliError::new(
                    ErrorCode::File,
                    format!("standard output didn't accept the whole export: {error}"),
                )
            })?;
        }
        return Ok(Output::Nothing);
    };
    files::create_directories(folder)?;
    let mut written = Vec::new();
    for stream in &streams {
        let path = folder.join(format!("{}-{}.jsonl", location.cluster, stream.node.0));
        files::replace(&path, PRIVATE, &stream.export())?;
        written.push(path);
    }
    let paths: String = written.iter().map(|path| format!("  {}\n", path.display())).collect();
    Ok(paragraph(format!("Exported the audit logs of cluster {} to:", location.cluster))
        .copyable(paths)
        .with_json(json!({"cluster": location.cluster, "files": written})))
}
