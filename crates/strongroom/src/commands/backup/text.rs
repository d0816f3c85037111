//! Backups for people.

use strongroom_daemon_control::BackupInfo;

use crate::output::Column::{Extra, Label, Whole};
use crate::output::{Row, Text, time};

/// Returns a table with a line for each backup.
pub(super) fn table(all: &[BackupInfo]) -> Text {
    let row = |info: &BackupInfo| {
        let state = match info.delete_at {
            Some(_) => "deleted",
            None if info.never_expires || info.source.is_some() => "kept",
            None => "ready",
        };
        Row::new(&[
            &info.id,
            &info.cluster,
            &time(info.created),
            &state,
            &info.objects,
            &info.users,
            &info.reason,
        ])
        .noted(info.delete_at.map(|at| format!("can be undeleted until {}", time(at))))
    };
    let columns = [
        Whole("id"),
        Label("cluster"),
        Whole("created (UTC)"),
        Whole("state"),
        Extra("objects"),
        Extra("users"),
        Extra("reason"),
    ];
    Text::new().list(
        &columns,
        all.iter().map(row),
        "There are no backups. `strongroom backup create` makes one.",
    )
}

/// Returns the lines about what a backup has.
pub(super) fn content(created: u64, users: u64, objects: u64) -> [(&'static str, String); 3] {
    [
        ("created", format!("{} UTC", time(created))),
        ("users", users.to_string()),
        ("objects", objects.to_string()),
    ]
}

/// Returns the sentences about a deleted backup.
pub(super) fn deleted(info: &BackupInfo) -> String {
    let undo = |at| {
        format!(" Until {} UTC, `strongroom backup undelete --id {}` brings it back.", time(at), info.id)
    };
    format!("Deleted {}.{}", info.id, info.delete_at.map(undo).unwrap_or_default())
}
