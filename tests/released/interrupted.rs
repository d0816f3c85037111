//! The daemon may be killed at any moment while a data directory goes over to the newest format.

use std::time::Duration;

use serde_json::Value;

use super::contents::assert_same;
use super::home::{Released, sample};

/// How long the daemon runs before it's killed, in milliseconds: from before its first write until it serves.
const MOMENTS: [u64; 10] = [5, 10, 20, 30, 45, 60, 90, 140, 250, 400];

#[test]
fn interrupted_migration_resumes_on_next_start() {
    // The oldest format goes through every migration.
    for (format, source) in sample() {
        for moment in MOMENTS {
            eprintln!("format {format}: killed after {moment} ms");
            let mut home = Released::unpack(&source);
            home.start_and_kill(Duration::from_millis(moment));
            home.start();
            let status = home.answer("admin", "status");
            let serials: Vec<&Value> =
                status["clusters"].as_array().expect("clusters").iter().map(|one| &one["serial"]).collect();
            let listed = home.contents["clusters"].as_object().expect("clusters");
            assert!(listed.values().all(|one| serials.contains(&&one["status"]["serial"])), "{status}");
            if Some(&moment) == MOMENTS.last() {
                assert_same(&home.contents, &home.list());
            }
            home.stop();
        }
    }
}
