//! The output of `strongroom backup restore`, as text and as JSON.
//!
//! A restore handles each [`Part`] of an installation separately, such as a cluster or the records of an AWS
//! API. Its *plan* lists the parts that it restores, and those that it leaves unchanged.

use std::path::Path;

use serde_json::{Value, json};
use strongroom_daemon_control::{ClusterStatus, Part, PlannedCluster, Restored, Status};
use strongroom_daemon_home::Home;
use strongroom_text::format::pluralize;

use crate::commands::{node, status};
use crate::error::{CliError, ErrorCode};
use crate::output::{Output, Text, format_time, paragraph};

/// Describes what a restore would do. Fails if the restore would do nothing.
pub(super) fn describe_dry_run(home: &Home, planned: &Restored) -> Result<Output, CliError> {
    check_restores_anything(planned)?;

    let message = format!(
        "This would restore the state as of {} UTC. Nothing was changed{}",
        format_time(planned.plan.created),
        root_keys_advice(home, planned)
    );
    let mut text = paragraph(format!("{message}.")).wrapped_fields(plan_fields(home, planned));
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
    Ok(finish_output(text, data, planned))
}

/// Describes the restore of an installation, or of some of its parts. Fails if nothing was restored.
pub(super) fn describe_installation(
    home: &Home,
    module: &Path,
    restored: &Restored,
    status: &Status,
) -> Result<Output, CliError> {
    check_restores_anything(restored)?;

    let message = format!(
        "Restored the state as of {} UTC. In the restored components, all later changes are undone, \
         including revocations and deletions",
        format_time(restored.plan.created)
    );
    let endpoint = status::aws_endpoint(status);
    let summary = paragraph(format!("{message}.")).wrapped_fields(plan_fields(home, restored));
    let text = summary.blank_line().fields([
        ("module", module.display().to_string()),
        ("config", home.client_config().display().to_string()),
        ("AWS APIs", endpoint.as_str().unwrap_or_default().to_owned()),
        ("quarantine", quarantine_path(restored)),
    ]);

    let mut data = json!({ "message": message, "aws_endpoint": endpoint });
    add_paths(&mut data, home, module, restored);
    Ok(finish_output(text, data, restored))
}

/// Describes the restore of a single cluster. `slot` is the cluster's PKCS#11 slot, if it has one.
pub(super) fn describe_cluster(
    home: &Home,
    module: &Path,
    restored: &Restored,
    cluster: &ClusterStatus,
    slot: Option<u64>,
) -> Output {
    let message = format!(
        "The cluster has the users and passwords from the backup{}",
        root_keys_advice(home, restored)
    );
    let nodes = pluralize(cluster.nodes.len(), "node");
    let objects = pluralize(cluster.objects as usize, "object");

    let text = paragraph(format!("Restored cluster {} with {nodes} and {objects}. {message}.", cluster.name))
        .wrapped_fields(plan_fields(home, restored))
        .blank_line()
        .fields([
            ("token label", cluster.label.clone()),
            ("slot", slot.map(|slot| slot.to_string()).unwrap_or_default()),
            ("module", module.display().to_string()),
            ("config", home.client_config().display().to_string()),
            ("quarantine", quarantine_path(restored)),
        ]);

    let mut data = json!({
        "message": message,
        "cluster": cluster.name,
        "label": cluster.label,
        "slot": slot,
        "objects": cluster.objects,
        "nodes": cluster.nodes.iter().map(node::node_json).collect::<Vec<_>>(),
    });
    add_paths(&mut data, home, module, restored);
    finish_output(text, data, restored)
}

/// Fails if the restore changes nothing, with a message that explains the alternatives.
fn check_restores_anything(restored: &Restored) -> Result<(), CliError> {
    let Restored { plan, files, warnings, .. } = restored;
    if !plan.restored.is_empty() || !files.is_empty() {
        return Ok(());
    }

    let message = "nothing was restored, because every component of the backup is already working here, and \
                   a restore never overwrites data. To recover a deleted key, restore a copy of its cluster \
                   with --name and --no-slot, and copy the key back with `strongroom key replicate`. To \
                   restore everything, choose a new directory with --home";
    let skipped = plan.skipped.iter().map(|skipped| format!(". The restore skipped {skipped}"));
    let details: String = skipped.chain(warnings.iter().map(|warning| format!(". {warning}"))).collect();
    Err(CliError::new(ErrorCode::ClusterExists, format!("{message}{details}")))
}

/// Returns advice if the data directory's root keys differ from the backup's, and otherwise the empty string.
/// The advice starts with a period, because callers append it to a message that has no final period.
fn root_keys_advice(home: &Home, restored: &Restored) -> String {
    if !restored.has_other_keys {
        return String::new();
    }

    format!(
        ". This data directory's root keys differ from the backup's: store copies of {} and {} in a \
         separate directory, because you need them to restore new backups",
        home.root_key().display(),
        home.maker_key().display()
    )
}

/// Returns the plan of a restore as names and values for [`Text::wrapped_fields`].
fn plan_fields(home: &Home, restored: &Restored) -> Vec<(&'static str, String)> {
    let plan = &restored.plan;
    let cluster = plan.source.as_ref().map(|name| format!("cluster {name} in ")).unwrap_or_default();
    let mut fields = vec![
        ("source", format!("{cluster}{} of {} UTC", plan.backup, format_time(plan.created))),
        ("restored", part_names(&plan.restored).join(", ")),
        ("unchanged", part_names(&plan.kept).join(", ")),
    ];

    // Each item of these lists gets its own line, and only a list's first line shows the name.
    let lists = [("skipped", &plan.skipped), ("not kept", &plan.lost), ("valid again", &plan.revived)];
    for (name, items) in lists {
        for (index, item) in items.iter().enumerate() {
            fields.push((if index == 0 { name } else { "" }, item.clone()));
        }
    }

    let relative_paths = restored.files.iter().map(|path| path.strip_prefix(home.path()).unwrap_or(path));
    let files: Vec<_> = relative_paths.map(|path| path.display().to_string()).collect();
    fields.push(("files", files.join(", ")));
    fields
}

/// Adds the paths of the module, of its configuration and of the quarantined files to the JSON output.
fn add_paths(data: &mut Value, home: &Home, module: &Path, restored: &Restored) {
    data["module"] = json!(module.to_string_lossy());
    data["config"] = json!(home.client_config());
    data["set_aside"] = json!(restored.set_aside);
}

/// Adds the plan to the JSON output, and the warnings to both the JSON and the text.
fn finish_output(mut text: Text, mut data: Value, restored: &Restored) -> Output {
    let Restored { plan, files, warnings, .. } = restored;
    data["backup"] = json!(plan.backup);
    data["created"] = json!(plan.created);
    data["source"] = json!(plan.source);
    data["restored"] = json!(part_names(&plan.restored));
    data["unchanged"] = json!(part_names(&plan.kept));
    data["skipped"] = json!(plan.skipped);
    data["lost"] = json!(plan.lost);
    data["revived"] = json!(plan.revived);
    data["files"] = json!(files);
    data["warnings"] = json!(warnings);

    for warning in warnings {
        text = text.warning(format!("{warning}."));
    }
    text.with_json(data)
}

fn part_names(parts: &[Part]) -> Vec<String> {
    parts.iter().map(Part::to_string).collect()
}

/// Returns the directory to which the restore has moved the files that it replaced, or the empty string.
fn quarantine_path(restored: &Restored) -> String {
    restored.set_aside.as_ref().map(|path| path.display().to_string()).unwrap_or_default()
}
