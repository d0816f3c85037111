//! Describes backups as text and as JSON, for all subcommands of `backup` except `restore`.
//!
//! A backup covers either one cluster or an *installation*, which is everything in a data directory. Its
//! *parts* are the clusters, the records of each AWS API, and the configuration files.

use serde_json::{Map, Value, json};
use strongroom_daemon_control::{BackupInfo, BackupState, VerifiedBackup};
use strongroom_text::format::pluralize;

use crate::output::Column::{Fixed, Label, Optional};
use crate::output::{Row, Text, format_time, paragraph};

/// Returns a table with a row for each backup. `cluster` is the name by which the list was filtered, if any.
pub(super) fn table(backups: &[BackupInfo], cluster: Option<&str>) -> Text {
    let columns = [
        Fixed("id"),
        Label("cluster"),
        Fixed("created (UTC)"),
        Fixed("state"),
        Optional("objects"),
        Optional("users"),
        Optional("reason"),
    ];
    let empty_message = match cluster {
        Some(name) => {
            format!("No backup contains cluster {name}. `strongroom backup list` shows all backups.")
        }
        None => "There are no backups. Create one with `strongroom backup create`.".to_owned(),
    };

    Text::new().table_or(&columns, backups.iter().map(row), &empty_message)
}

fn row(backup: &BackupInfo) -> Row {
    let cluster = if backup.parts.is_installation { "(all)" } else { &backup.cluster };
    let state = match backup.delete_at {
        Some(_) => "deleted",
        None if backup.state == BackupState::Damaged => "damaged",
        // A backup with a `source` is a copy, and copies don't expire.
        None if backup.never_expires || backup.source.is_some() => "kept",
        None => "ready",
    };

    // The counts cover only a backup's first cluster, so they are omitted if the backup has more clusters.
    let has_more_clusters = !backup.parts.clusters.is_empty();
    let [objects, users] = [backup.objects, backup.users]
        .map(|count| if has_more_clusters { "-".to_owned() } else { count.to_string() });

    let created = format_time(backup.created);
    let note = backup.delete_at.map(|time| format!("can be undeleted until {}", format_time(time)));
    Row::new(&[&backup.id, &cluster, &created, &state, &objects, &users, &backup.reason]).with_note(note)
}

/// Describes a new backup, with warnings about anything that it doesn't contain.
pub(super) fn describe_created(backup: &BackupInfo) -> Text {
    let mut fields = vec![("created", format!("{} UTC", format_time(backup.created)))];
    let summary = if backup.parts.is_installation {
        fields.push(("clusters", backup.clusters().collect::<Vec<_>>().join(", ")));
        let extent = if backup.parts.missing.is_empty() { "the whole" } else { "part of the" };
        format!("Created {} of {extent} installation.", backup.id)
    } else {
        fields.extend([("users", backup.users.to_string()), ("objects", backup.objects.to_string())]);
        format!("Created {} of cluster {}.", backup.id, backup.cluster)
    };
    fields.push(("AWS APIs", backup.parts.apis.join(", ")));

    let text = add_missing_part_warnings(paragraph(summary).wrapped_fields(fields), &backup.parts.missing);
    let referenced_files = backup.parts.referenced_files.join(", ");
    if referenced_files.is_empty() {
        return text;
    }
    text.warning(format!(
        "The configuration refers to files that backups don't include, so keep copies of them too: \
         {referenced_files}."
    ))
}

/// Describes the content of a backup that has passed verification.
pub(super) fn describe_verified(backup: &VerifiedBackup) -> Text {
    let scope = if backup.is_installation { "the whole installation" } else { "one cluster" };
    let mut fields =
        vec![("created", format!("{} UTC", format_time(backup.created))), ("scope", scope.to_owned())];

    for (name, users, objects) in &backup.clusters {
        let content =
            format!("{}, {}", pluralize(*users as usize, "user"), pluralize(*objects as usize, "object"));
        fields.push(("cluster", if name.is_empty() { content } else { format!("{name}: {content}") }));
    }
    for (api, resources) in &backup.apis {
        let counts: Vec<_> = resources.iter().map(|(kind, count)| format!("{kind}: {count}")).collect();
        fields.push((api, counts.join(", ")));
    }
    fields.push(("files", backup.files.join(", ")));

    let text = paragraph(format!("Verified {}: it's intact.", backup.id)).wrapped_fields(fields);
    add_missing_part_warnings(text, &backup.missing)
}

/// Reports that a backup was deleted, and until when the deletion can be undone.
pub(super) fn describe_deleted(backup: &BackupInfo) -> Text {
    let id = &backup.id;
    let undo_advice = backup.delete_at.map(|time| {
        format!(
            " You can undo this until {} UTC with `strongroom backup undelete --id {id}`.",
            format_time(time)
        )
    });
    paragraph(format!("Deleted {id}.{}", undo_advice.unwrap_or_default()))
}

fn add_missing_part_warnings(mut text: Text, missing: &[String]) -> Text {
    for part in missing {
        text = text.warning(format!("The backup doesn't include {part}, which the daemon couldn't read."));
    }
    text
}

/// Returns the JSON form of an entry in the daemon's list of backups.
pub(super) fn backup_json(backup: &BackupInfo) -> Value {
    json!({
        "id": backup.id,
        "state": backup.state,
        "cluster": backup.cluster,
        "cluster-serial": backup.serial,
        "created": backup.created,
        "reason": backup.reason,
        "never-expires": backup.never_expires,
        "delete-at": backup.delete_at,
        "source": backup.source,
        "bytes": backup.bytes,
        "users": backup.users,
        "objects": backup.objects,
        "installation": backup.parts.is_installation,
        "clusters": backup.clusters().collect::<Vec<_>>(),
        "apis": backup.parts.apis,
        "missing": backup.parts.missing,
        "referenced-files": backup.parts.referenced_files,
    })
}

/// Returns the JSON output of `backup verify`.
pub(super) fn verified_json(backup: &VerifiedBackup) -> Value {
    let mut clusters = Vec::new();
    for (name, users, objects) in &backup.clusters {
        // Archives in formats 1 and 2 don't store their cluster's name, so the JSON has null instead.
        let name = if name.is_empty() { None } else { Some(name) };
        clusters.push(json!({ "name": name, "users": users, "objects": objects }));
    }

    let mut apis = Map::new();
    for (api, resources) in &backup.apis {
        let counts = resources.iter().map(|(kind, count)| (kind.replace(' ', "-"), *count));
        apis.insert(api.clone(), counts.collect());
    }

    json!({
        "message": "The backup is intact",
        "id": backup.id,
        "cluster-serial": backup.serial,
        "created": backup.created,
        "users": backup.users,
        "objects": backup.objects,
        "installation": backup.is_installation,
        "clusters": clusters,
        "apis": apis,
        "files": backup.files,
        "missing": backup.missing,
    })
}
