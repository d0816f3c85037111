//! `strongroom audit`, which shows, verifies and exports the audit logs of a cluster's nodes.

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

/// Runs a subcommand of `audit`.
pub(crate) fn run(command: &AuditCommand, printer: Printer) -> Result<Output, CliError> {
    match command {
        AuditCommand::Show { logs, from, format, follow } => {
            let location = LogLocation::select(logs)?;
            let format = match format {
                Some(format) => *format,
                None if printer.format == OutputFormat::Json => AuditFormat::Json,
                // A table needs all of its rows at once, so it can't follow a growing log.
                None if printer.is_text() && !follow => return show::table(&location, *from),
                None => AuditFormat::Text,
            };
            show::print_records(&location, *from, format, *follow)
        }
        AuditCommand::Verify { logs, from, file: Some(file), .. } => {
            verify::verify_export(&super::enter_home(&logs.home)?, file, *from)
        }
        AuditCommand::Verify { logs, from, since, .. } => verify::verify_logs(logs, *from, since.as_deref()),
        AuditCommand::Export { logs, to } => export(&LogLocation::select(logs)?, to.as_deref()),
    }
}

/// The audit logs of one cluster in a data directory.
struct LogLocation {
    home: Home,
    cluster: String,
    /// The node whose log is selected, or `None` for the logs of all nodes.
    node: Option<NodeId>,
}

impl LogLocation {
    /// Returns the logs that the command line selects. Fails if the cluster or the node has no log.
    fn select(options: &AuditLogs) -> Result<Self, CliError> {
        let home = super::enter_home(&options.home)?;
        let cluster = match &options.cluster {
            Some(cluster) => cluster.clone(),
            None => default_cluster(&home)?,
        };

        // The name becomes part of a path, which must not lead out of the audit directory.
        if cluster.contains('/') || cluster.starts_with('.') {
            return Err(CliError::new(ErrorCode::Usage, format!("{cluster:?} isn't a valid cluster name")));
        }

        let known = clusters_with_logs(&home)?;
        if !known.contains(&cluster) {
            let message = format!("there is no audit log of cluster {cluster}, only of {}", known.join(", "));
            return Err(CliError::new(ErrorCode::NoCluster, message));
        }

        let location = Self { home, cluster, node: options.node.map(NodeId) };
        location.check_node()?;
        Ok(location)
    }

    /// Fails if a node is selected that has no log.
    fn check_node(&self) -> Result<(), CliError> {
        let Some(node) = self.node else { return Ok(()) };
        let known = audit::nodes(&self.home, &self.cluster, None)?;
        if known.contains(&node) {
            return Ok(());
        }

        let known: Vec<_> = known.iter().map(|node| node.0.to_string()).collect();
        let message = format!(
            "there is no audit log of node {} of cluster {}, only of {}",
            node.0,
            self.cluster,
            known.join(", ")
        );
        Err(CliError::new(ErrorCode::Node, message))
    }
}

/// Returns the clusters that have audit logs, or are expected to have them. Fails if there are none.
fn clusters_with_logs(home: &Home) -> Result<Vec<String>, CliError> {
    let clusters = audit::clusters(home)?;
    if clusters.is_empty() {
        let message = format!("there are no audit logs in {}", home.audit().display());
        return Err(CliError::new(ErrorCode::Audit, message));
    }
    Ok(clusters)
}

/// Returns the cluster to use without `--cluster`: the first cluster in `client.toml`. If that file is
/// unusable or has no clusters, the result is the only cluster that has logs.
fn default_cluster(home: &Home) -> Result<String, CliError> {
    if let Ok(config) = Config::from_file(&home.client_config())
        && let Some(cluster) = config.clusters.into_iter().next()
    {
        return Ok(cluster.name);
    }

    match clusters_with_logs(home)?.as_slice() {
        [name] => Ok(name.clone()),
        names => {
            let message =
                format!("select a cluster with --cluster: there are audit logs for {}", names.join(", "));
            Err(CliError::new(ErrorCode::Usage, message))
        }
    }
}

/// Exports the logs to a file for each node in `directory`, or to standard output if there is no directory.
fn export(location: &LogLocation, directory: Option<&Path>) -> Result<Output, CliError> {
    // The response isn't needed. The query makes a running daemon update each log's `head` file, which
    // identifies the log's last record and is part of the export.
    verify::query_heads(&location.home)?;
    let streams = audit::streams(&location.home, &location.cluster, location.node)?;

    match directory {
        Some(directory) => export_to_directory(&location.cluster, &streams, directory),
        None => export_to_stdout(&streams),
    }
}

fn export_to_directory(
    cluster: &str,
    streams: &[audit::Stream],
    directory: &Path,
) -> Result<Output, CliError> {
    files::create_directories(directory)?;

    let mut written = Vec::new();
    for stream in streams {
        let path = directory.join(format!("{cluster}-{}.jsonl", stream.node.0));
        files::replace(&path, PRIVATE, &stream.export())?;
        written.push(path.display().to_string());
    }

    let paths: String = written.iter().map(|path| format!("  {path}\n")).collect();
    let text = paragraph(format!("Exported the audit logs of cluster {cluster} to:")).copyable(paths);
    Ok(text.with_json(json!({"cluster": cluster, "files": written})))
}

fn export_to_stdout(streams: &[audit::Stream]) -> Result<Output, CliError> {
    let mut stdout = io::stdout().lock();
    for stream in streams {
        stdout.write_all(&stream.export()).map_err(|error| {
            let message = format!("the export couldn't be written completely to standard output: {error}");
            CliError::new(ErrorCode::File, message)
        })?;
    }
    Ok(Output::Nothing)
}
