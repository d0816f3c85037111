//! What `strongroom backup restore` prints.

use std::path::Path;

use serde_json::{Value, json};
use strongroom_daemon_control::{ClusterStatus, Part, PlannedCluster, Restored, Status};
use strongroom_daemon_home::Home;
use strongroom_explore::report::count;

use crate::commands::{node, status};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Text, format_time, paragraph};

/// Describes a dry run. It fails if the restore would do nothing.
pub(super) fn planned(home: &Home, planned: &Restored) -> Result<Output, CliError> {
    check_not_empty(planned)?;

    let created = format_time(planned.plan.created);
    let message = format!(
        "This would restore the state of {created} UTC. Nothing was changed{}",
        other_keys(home, planned)
    );
    let mut text = paragraph(format!("{message}.")).wrapped_fields(fields(home, planned));
    let mut data = json!({ "message": message, "dry_run": true });

    if let Some(PlannedCluster { label, nodes, objects }) = &planned.plan.cluster {
        text = text.blank_line().fields([
            ("token label", label.clone()),
            ("nodes", nodes.to_string()),
            ("objects", objects.to_string()),
        ]);
        data["label"] = json!(label);
        data["objects"] = json!(objects);
    }
    Ok(with_plan(text, data, planned))
}

/// Describes the restore of an installation, or of some of its parts. It fails if nothing was restored.
pub(super) fn of_parts(
    home: &Home,
    module: &Path,
    done: &Restored,
    status: &Status,
) -> Result<Output, CliError> {
    check_not_empty(done)?;

    let message = format!(
        "Restored the state of {} UTC. In the restored parts, later changes are undone, also revocations and deletions",
        format_time(done.plan.created)
    );
    let endpoint = status::aws_endpoint(status);
    let text = paragraph(format!("{message}.")).wrapped_fields(fields(home, done)).blank_line().fields([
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
    let message = format!("The cluster has the users and passwords of the backup{}", other_keys(home, done));
    let nodes = count(cluster.nodes.len(), "node");
    let objects = count(cluster.objects as usize, "object");
    let text = paragraph(format!("Restored cluster {} with {nodes} and {objects}. {message}.", cluster.name))
        .wrapped_fields(fields(home, done))
        .blank_line()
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
    data["module"] = json!(module);
    data["config"] = json!(home.client_config());
    data["set_aside"] = json!(done.set_aside);
    with_plan(text, data, done)
}

/// Returns a further sentence if the home directory keeps other root keys than those of the backup.
fn other_keys(home: &Home, done: &Restored) -> String {
    if !done.has_other_keys {
        return String::new();
    }
    format!(
        ". This home directory has other root keys than the backup: store copies of {} and {} in a directory of their \
         own, because new backups need them",
        home.root_key().display(),
        home.maker_key().display()
    )
}

/// Returns the lines of a plan. A name stands only before the first of its lines.
fn fields(
    home: &Home,
    Restored { plan, files, .. }: &Restored,
) -> impl Iterator<Item = (&'static str, String)> {
    let files = files.iter().map(|path| path.strip_prefix(home.path()).unwrap_or(path).display().to_string());
    let source = plan.source.as_ref().map(|name| format!("cluster {name} in ")).unwrap_or_default();
    let lists = [("skipped", &plan.skipped), ("lost", &plan.lost), ("revived", &plan.revived)];
    let lines = lists.into_iter().flat_map(|(name, lines)| {
        lines.iter().enumerate().map(move |(index, line)| (if index == 0 { name } else { "" }, line.clone()))
    });
    let first = [
        ("source", format!("{source}{} of {} UTC", plan.backup, format_time(plan.created))),
        ("restored", names(&plan.restored).join(", ")),
        ("unchanged", names(&plan.kept).join(", ")),
    ];
    first.into_iter().chain(lines).chain([("files", files.collect::<Vec<_>>().join(", "))])
}

fn with_plan(text: Text, mut data: Value, Restored { plan, files, warnings, .. }: &Restored) -> Output {
    data["backup"] = json!(plan.backup);
    data["created"] = json!(plan.created);
    data["source"] = json!(plan.source);
    data["restored"] = json!(names(&plan.restored));
    data["unchanged"] = json!(names(&plan.kept));
    data["skipped"] = json!(plan.skipped);
    data["lost"] = json!(plan.lost);
    data["revived"] = json!(plan.revived);
    data["files"] = json!(files);
    data["warnings"] = json!(warnings);

    warnings.iter().fold(text, |text, warning| text.warning(format!("{warning}."))).with_json(data)
}

fn check_not_empty(Restored { plan, files, warnings, .. }: &Restored) -> Result<(), CliError> {
    if !plan.restored.is_empty() || !files.is_empty() {
        return Ok(());
    }

    let message = "nothing was restored, because every part of the backup works here, and a restore never overwrites \
                   data: restore a copy of a cluster with --name and --no-slot, from which `strongroom key \
                   replicate` copies a deleted key back, or everything into a new directory with --home";
    let skipped = plan.skipped.iter().map(|skipped| format!(". It has skipped {skipped}"));
    let more: String = skipped.chain(warnings.iter().map(|warning| format!(". {warning}"))).collect();
    Err(CliError::new(ErrorCode::ClusterExists, format!("{message}{more}")))
}

fn names(parts: &[Part]) -> Vec<String> {
    parts.iter().map(Part::to_string).collect()
}

fn set_aside(done: &Restored) -> String {
    done.set_aside.as_ref().map(|path| path.display().to_string()).unwrap_or_default()
}
