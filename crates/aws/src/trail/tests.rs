//! Tests of the trail's files.

use std::fs;

use serde_json::json;
use tempfile::TempDir;

use super::*;
use crate::DAY;

/// A clock whose present time and confirmed time are so many days from the right one.
struct Days(i64, i64);

impl Clock for Days {
    fn now(&self) -> Timestamp {
        Timestamp::now().plus_seconds(self.0 * DAY)
    }

    fn confirmed(&self) -> Timestamp {
        Timestamp::now().plus_seconds(self.1 * DAY)
    }
}

fn new_trail() -> (TempDir, Arc<Trail>) {
    let folder = TempDir::new().unwrap();
    let trail = Trail::at(&folder.path().join("trail"));
    (folder, trail)
}

/// Returns the text of all files, the oldest first.
fn text(folder: &TempDir) -> String {
    let mut files: Vec<_> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files.iter().rev().map(|file| fs::read_to_string(file).unwrap()).collect()
}

#[test]
fn incomplete_line_is_removed_and_counted() {
    let (folder, trail) = new_trail();
    fs::write(&trail.path, format!("1\n\"{}", "x".repeat(9000))).unwrap();
    trail.write(&json!(2));
    assert_eq!((text(&folder).as_str(), trail.lost()), ("1\n2\n", 1));
}

#[test]
fn removed_file_is_a_loss_and_a_moved_one_is_not() {
    let (folder, trail) = new_trail();
    trail.write(&json!(1));
    fs::rename(&trail.path, folder.path().join("trail.kept")).unwrap();
    trail.write(&json!(2));
    Trail::at(&trail.path).write(&json!(3));
    assert!(trail.recent_loss().is_none());
    fs::remove_file(&trail.path).unwrap();
    trail.write(&json!(4));
    assert_eq!((text(&folder).as_str(), trail.lost()), ("1\n4\n", 2));
    assert!(trail.recent_loss().unwrap().cause.ends_with("trail was removed"));
}

#[test]
fn unwritten_record_is_counted_and_the_next_is_written() {
    let (folder, trail) = new_trail();
    fs::create_dir(&trail.path).unwrap();
    trail.write(&json!(1));
    fs::remove_dir(&trail.path).unwrap();
    trail.write(&json!(2));
    assert_eq!((text(&folder).as_str(), trail.lost()), ("2\n", 1));
}

#[test]
fn size_limit_keeps_the_newest_records_in_order() {
    let (folder, trail) = new_trail();
    trail.set_retention(Retention { days: 0, mib: 1.try_into().unwrap() });
    let record = |number| json!(format!("{number:1000}"));
    for number in 0..3000 {
        trail.write(&record(number));
    }
    let text = text(&folder);
    assert!((800 << 10..=1 << 20).contains(&text.len()), "{}", text.len());
    assert!(
        text.lines()
            .rev()
            .zip((0..3000).rev())
            .all(|(line, number)| record(number) == line.trim_matches('"'))
    );
    assert_eq!(trail.lost(), 0);
}

#[test]
fn file_expires_when_all_records_are_old_by_the_confirmed_time() {
    for (ages, clock, kept) in [
        ([400, 370], Days(0, 0), 0),
        ([400, 360], Days(0, 0), 2),
        // The clock was behind for the last record.
        ([1, 9000], Days(0, 0), 2),
        // The system's clock has jumped ahead.
        ([400, 370], Days(0, -370), 2),
        // A fault plan has moved the clock.
        ([2, 1], Days(400, 400), 2),
    ] {
        let (folder, trail) = new_trail();
        for age in ages {
            trail.write(&json!({"eventTime": Days(-age, 0).now().to_text()}));
        }
        trail.expire(&clock);
        assert_eq!((text(&folder).lines().count(), trail.lost()), (kept, 0), "{ages:?}");
    }
}
