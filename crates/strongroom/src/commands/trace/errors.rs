//! `strongroom trace errors`. The test kits print its lines when a test fails.

use serde::Serialize;
use serde_json::json;
use strongroom_daemon_control::{CallOrigin, ControlRequest, FailedCall, call};

use crate::args::ClusterArgs;
use crate::commands::node::cluster_of;
use crate::daemon::map_rejection;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Text, paragraph};

const UNSEEN: &str = "A call that finds no running node is listed when its process next reaches one. With \
                      STRONGROOM_LOG=debug, an application prints its failed calls.";

#[derive(Serialize)]
struct Listed {
    #[serde(flatten)]
    call: FailedCall,
    #[serde(flatten)]
    origin: CallOrigin,
}

/// Lists the last calls that failed, the oldest first.
pub(super) fn list(selection: &ClusterArgs, limit: u16) -> Result<Output, CliError> {
    let (home, cluster) = cluster_of(selection)?;
    let request = ControlRequest::FailedCallsWithOrigins { cluster: cluster.clone(), limit };
    let calls: Vec<(FailedCall, CallOrigin)> =
        call(&home, request).map_err(map_rejection(ErrorCode::NoCluster))?;
    let calls: Vec<_> = calls.into_iter().map(|(call, origin)| Listed { call, origin }).collect();

    let lines: Vec<String> = calls.iter().map(line).collect();
    let text = if calls.is_empty() {
        paragraph(format!("The daemon has seen no call of cluster {cluster} fail in the last hour."))
    } else {
        lines.iter().fold(Text::new(), Text::copyable)
    };
    Ok(text.blank_line().paragraph(UNSEEN).with_json(json!({ "calls": calls, "lines": lines })))
}

fn line(Listed { call, origin }: &Listed) -> String {
    let FailedCall { age_ms, count, function, mechanism, key, user, result, reason } = call;
    let details = [
        mechanism.clone(),
        key.as_ref().map(|key| format!("key {key:?}")),
        user.as_ref().map(|user| format!("user {user}")),
        origin.program.as_ref().map(|program| format!("program {program}")),
        origin.process.map(|process| format!("process {process}")),
        origin.node.map(|node| format!("node {node}")),
        (*count > 1).then(|| format!("{count} times")),
        Some(format!("{} s ago", age_ms / 1000)),
    ];
    let details = details.into_iter().flatten().collect::<Vec<_>>().join(", ");
    let reason = reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();

    // Clients choose some of these texts.
    format!("{function} returned {result}{reason} ({details})").replace(char::is_control, " ")
}
