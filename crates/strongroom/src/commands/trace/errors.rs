//! `strongroom trace errors`: lists the recently failed calls to a cluster. Strongroom's libraries for test
//! frameworks print this list when a test fails.

use serde::Serialize;
use serde_json::json;
use strongroom_daemon_control::{CallOrigin, ControlRequest, FailedCall, call};

use crate::args::ClusterArgs;
use crate::commands::node::selected_cluster;
use crate::daemon::map_rejection;
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Text, paragraph};

/// The note below the list, which explains why a failed call can be missing from it.
const FOOTNOTE: &str = "If no node was running when a call failed, the call is listed once its process \
                        reaches a node again. Set STRONGROOM_LOG=debug to make an application print its own \
                        failed calls (docs/guides/troubleshooting.md#a-call-fails).";

/// A failed call and the process that made it, which are printed as a single JSON object.
#[derive(Serialize)]
struct Entry {
    #[serde(flatten)]
    call: FailedCall,
    #[serde(flatten)]
    origin: CallOrigin,
}

/// Lists the last `limit` failed calls, oldest first.
pub(super) fn list(selection: &ClusterArgs, limit: u16) -> Result<Output, CliError> {
    let (home, cluster) = selected_cluster(selection)?;
    let request = ControlRequest::FailedCallsWithOrigins { cluster: cluster.clone(), limit };
    let calls: Vec<(FailedCall, CallOrigin)> =
        call(&home, request).map_err(map_rejection(ErrorCode::NoCluster))?;
    let entries: Vec<_> = calls.into_iter().map(|(call, origin)| Entry { call, origin }).collect();

    let lines: Vec<String> = entries.iter().map(format_entry).collect();
    let text = if entries.is_empty() {
        paragraph(format!("The daemon has seen no failed calls to cluster {cluster} in the last hour."))
    } else {
        lines.iter().fold(Text::new(), Text::copyable)
    };
    Ok(text.blank_line().paragraph(FOOTNOTE).with_json(json!({ "calls": entries, "lines": lines })))
}

fn format_entry(Entry { call, origin }: &Entry) -> String {
    let FailedCall { age_ms, count, function, mechanism, key, user, result, reason } = call;
    let reason = reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();

    let optional_details = [
        mechanism.clone(),
        key.as_ref().map(|key| format!("key {key:?}")),
        user.as_ref().map(|user| format!("user {user}")),
        origin.program.as_ref().map(|program| format!("program {program}")),
        origin.process.map(|process| format!("process {process}")),
        origin.node.map(|node| format!("node {node}")),
    ];
    let mut details: Vec<String> = optional_details.into_iter().flatten().collect();
    if *count > 1 {
        details.push(format!("{count} times"));
    }
    details.push(format!("{} s ago", age_ms / 1000));

    // Clients choose some of these strings. Replace control characters, so that a client can't add lines or
    // control the reader's terminal.
    format!("{function} returned {result}{reason} ({})", details.join(", ")).replace(char::is_control, " ")
}
