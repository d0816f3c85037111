//! What `strongroom backup restore` prints.

use std::path::Path;

use serde_json::{Value, json};
use strongroom_daemon_control::{ClusterStatus, Part, PlanSummary, Restored, Status};
use strongroom_daemon_home::Home;
use strongroom_explore::report::count;

use crate::commands::{node, status};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Text, say, time};

/// Describes a dry run. It fails if the restore would do nothing.
pub(super) fn planned(plan: &PlanSummary) -> Result<Output, CliError> {
    if plan.restored.is_empty() && !plan.has_files {
        return Err(nothing_to_restore(plan, &[]));
    }
    let message = format!("This would restore the state of {} UTC. Nothing was changed", time(plan.created));
    let files =
        if plan.has_files { "the CAs, settings and saved passwords that are missing or damaged" } else { "" };
    let text = say(format!("{message}.")).wrapped_fields(fields(plan).chain([("files", files.to_owned())]));
    Ok(text.with(with_plan(json!({ "message": message, "dry_run": true }), plan)))
}

/// Describes the restore of an installation, or of some of its parts. It fails if nothing was restored.
pub(super) fn of_parts(
    home: &Home,
    module: &Path,
    done: &Restored,
    status: &Status,
) -> Result<Output, CliError> {
    if done.plan.restored.is_empty() && done.files.is_empty() {
        return Err(nothing_to_restore(&done.plan, &done.warnings));
    }
    let message = format!(
        "Restored the state of {} UTC. In the restored parts, later changes are undone, also revocations and deletions",
        time(done.plan.created)
    );
    let files =
        done.files.iter().map(|path| path.strip_prefix(home.path()).unwrap_or(path).display().to_string());
    let endpoint = status::aws_endpoint(status);
    let text = say(format!("{message}."))
        .wrapped_fields(fields(&done.plan).chain([("files", files.collect::<Vec<_>>().join(", "))]))
        .gap()
        .fields([
            ("module", module.display().to_string()),
            ("config", home.client_config().display().to_string()),
            ("AWS APIs", endpoint.as_str().unwrap_or_default().to_owned()),
            ("set_aside", set_aside(done)),
        ]);
    Ok(finish(text, json!({ "message": message, "aws_endpoint": endpoint }), home, module, done))
}

/// Describes the restore of one cluster.
pub(super) fn of_cluster(
    home: &Home,
    module: &Path,
    done: &Restored,
    cluster: &ClusterStatus,
    slot: Option<u64>,
) -> Output {
    let mut message = "The cluster has the users and passwords of the backup".to_owned();
    if done.has_other_keys {
        message += &format!(
            ". This home directory has other root keys than the backup: store copies of {} and {} in a directory of their own, because \
             new backups need them",
            home.root_key().display(),
            home.maker_key().display()
        );
    }
    let nodes = count(cluster.nodes.len(), "node");
    let objects = count(cluster.objects as usize, "object");
    let text = say(format!("Restored cluster {} with {nodes} and {objects}. {message}.", cluster.name))
        .wrapped_fields(fields(&done.plan))
        .gap()
        .fields([
            ("token label", cluster.label.clone()),
            ("slot", slot.map(|slot| slot.to_string()).unwrap_or_default()),
            ("module", module.display().to_string()),
            ("config", home.client_config().display().to_string()),
            ("set_aside", set_aside(done)),
        ]);
    let data = json!({
        "message": message,
        "cluster": cluster.name,
        "label": cluster.label,
        "slot": slot,
        "objects": cluster.objects,
        "nodes": cluster.nodes.iter().map(node::json).collect::<Vec<_>>(),
    });
    finish(text, data, home, module, done)
}

fn finish(text: Text, mut data: Value, home: &Home, module: &Path, done: &Restored) -> Output {
    data["files"] = json!(done.files);
    data["module"] = json!(module);
    data["config"] = json!(home.client_config());
    data["set_aside"] = json!(done.set_aside);
    data["warnings"] = json!(done.warnings);
    let text = done.warnings.iter().fold(text, |text, warning| text.warn(format!("{warning}.")));
    text.with(with_plan(data, &done.plan))
}

/// Returns the lines of a plan. A name stands only before the first of its lines.
fn fields(plan: &PlanSummary) -> impl Iterator<Item = (&'static str, String)> {
    let source = plan.source.as_ref().map(|name| format!("cluster {name} in ")).unwrap_or_default();
    let lists = [("skipped", &plan.skipped), ("lost", &plan.lost), ("revived", &plan.revived)];
    let lines = lists.into_iter().flat_map(|(name, lines)| {
        lines.iter().enumerate().map(move |(index, line)| (if index == 0 { name } else { "" }, line.clone()))
    });
    let first = [
        ("source", format!("{source}{} of {} UTC", plan.backup, time(plan.created))),
        ("restored", names(&plan.restored).join(", ")),
        ("unchanged", names(&plan.kept).join(", ")),
    ];
    first.into_iter().chain(lines)
}

fn with_plan(mut data: Value, plan: &PlanSummary) -> Value {
    data["backup"] = json!(plan.backup);
    data["created"] = json!(plan.created);
    data["source"] = json!(plan.source);
    data["restored"] = json!(names(&plan.restored));
    data["unchanged"] = json!(names(&plan.kept));
    data["skipped"] = json!(plan.skipped);
    data["lost"] = json!(plan.lost);
    data["revived"] = json!(plan.revived);
    data
}

fn nothing_to_restore(plan: &PlanSummary, warnings: &[String]) -> CliError {
    let message = "nothing was restored, because every part of the backup works here, and a restore never overwrites \
                   data: restore a copy of a cluster with --name, or everything into a new directory with --home";
    let skipped = plan.skipped.iter().map(|skipped| format!(". It has skipped {skipped}"));
    let more: String = skipped.chain(warnings.iter().map(|warning| format!(". {warning}"))).collect();
    CliError::new(ErrorCode::ClusterExists, format!("{message}{more}"))
}

fn names(parts: &[Part]) -> Vec<String> {
    parts.iter().map(Part::to_string).collect()
}

fn set_aside(done: &Restored) -> String {
    done.set_aside.as_ref().map(|path| path.display().to_string()).unwrap_or_default()
}
