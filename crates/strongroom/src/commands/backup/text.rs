//! Backups for people.

use strongroom_daemon_control::{BackupInfo, BackupState, VerifiedBackup};
use strongroom_explore::report::count;

use crate::output::Column::{Fixed, Label, Optional};
use crate::output::{Row, Text, format_time, paragraph};

/// Returns a table with a line for each backup.
pub(super) fn table(all: &[BackupInfo], cluster: Option<&str>) -> Text {
    let row = |info: &BackupInfo| {
        let state = match info.delete_at {
            Some(_) => "deleted",
            None if info.state == BackupState::Damaged => "damaged",
            None if info.never_expires || info.source.is_some() => "kept",
            None => "ready",
        };
        // The list knows only the counts of the first cluster.
        let total =
            |count: u64| if info.parts.clusters.is_empty() { count.to_string() } else { "-".to_owned() };
        Row::new(&[
            &info.id,
            &if info.parts.is_installation { "(all)" } else { &info.cluster },
            &format_time(info.created),
            &state,
            &total(info.objects),
            &total(info.users),
            &info.reason,
        ])
        .with_note(info.delete_at.map(|at| format!("can be undeleted until {}", format_time(at))))
    };
    let columns = [
        Fixed("id"),
        Label("cluster"),
        Fixed("created (UTC)"),
        Fixed("state"),
        Optional("objects"),
        Optional("users"),
        Optional("reason"),
    ];
    let if_empty = match cluster {
        Some(name) => format!("No backup has a cluster {name}. `strongroom backup list` shows all."),
        None => "There are no backups. `strongroom backup create` makes one.".to_owned(),
    };
    Text::new().table_or(&columns, all.iter().map(row), &if_empty)
}

/// Describes a new backup.
pub(super) fn created(info: &BackupInfo) -> Text {
    let mut fields = vec![("created", format!("{} UTC", format_time(info.created)))];
    let text = if info.parts.is_installation {
        fields.push(("clusters", info.clusters().collect::<Vec<_>>().join(", ")));
        let extent = if info.parts.missing.is_empty() { "the whole" } else { "a part of the" };
        paragraph(format!("Created {} of {extent} installation.", info.id))
    } else {
        fields.extend([("users", info.users.to_string()), ("objects", info.objects.to_string())]);
        paragraph(format!("Created {} of cluster {}.", info.id, info.cluster))
    };
    fields.push(("AWS APIs", info.parts.apis.join(", ")));
    let text = with_missing(text.wrapped_fields(fields), &info.parts.missing);
    match info.parts.referenced_files.join(", ") {
        files if files.is_empty() => text,
        files => text.warning(format!(
            "The configuration needs files that no backup contains, so store them, too: {files}."
        )),
    }
}

/// Describes the content of a backup.
pub(super) fn verified(backup: &VerifiedBackup) -> Text {
    let mut fields = vec![
        ("created", format!("{} UTC", format_time(backup.created))),
        ("scope", if backup.is_installation { "the whole installation" } else { "one cluster" }.to_owned()),
    ];
    for (name, users, objects) in &backup.clusters {
        let content = format!("{}, {}", count(*users as usize, "user"), count(*objects as usize, "object"));
        fields.push(("cluster", if name.is_empty() { content } else { format!("{name}: {content}") }));
    }
    for (api, inventory) in &backup.apis {
        let counts: Vec<_> = inventory.iter().map(|(kind, count)| format!("{kind}: {count}")).collect();
        fields.push((api, counts.join(", ")));
    }
    fields.push(("files", backup.files.join(", ")));
    let text = paragraph(format!("Verified {}: it's intact.", backup.id));
    with_missing(text.wrapped_fields(fields), &backup.missing)
}

fn with_missing(text: Text, missing: &[String]) -> Text {
    missing
        .iter()
        .fold(text, |text, part| text.warning(format!("It lacks {part}, which the daemon couldn't read.")))
}

/// Returns the sentences about a deleted backup.
pub(super) fn deleted(info: &BackupInfo) -> String {
    let undo = |at| {
        format!(
            " Until {} UTC, `strongroom backup undelete --id {}` brings it back.",
            format_time(at),
            info.id
        )
    };
    format!("Deleted {}.{}", info.id, info.delete_at.map(undo).unwrap_or_default())
}
