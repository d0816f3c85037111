//! `Validity` and `ValidityNotBefore`.

use serde_json::{Value, json};
use strongroom_aws_pki::{Result, Summary};

use crate::authority::{Authority, parts, refused};
use crate::encoding::*;

fn validity(unit: &str, value: i64) -> Value {
    json!({"Type": unit, "Value": value})
}

/// Returns the two times as the certificate has them.
fn period(authority: &Authority, order: &Value) -> Result<[String; 2]> {
    let certificate = authority.issue(&authority.csr(), order)?;
    let times = parts(&parts(&parts(&certificate)[0])[4]);
    Ok([0, 1].map(|at| String::from_utf8(times[at][2..].to_vec()).unwrap()))
}

#[test]
fn each_type_of_validity_gives_its_end() {
    let root = Authority::root();
    for (unit, value, end) in [
        ("DAYS", 90, "270501120000Z"),
        ("MONTHS", 1, "270228120000Z"),
        ("MONTHS", 11, "271231120000Z"),
        ("MONTHS", 13, "280229120000Z"),
        ("YEARS", 23, "20500131120000Z"),
        ("ABSOLUTE", NOW + 1, "270131120001Z"),
        ("ABSOLUTE", 2_524_608_000, "20500101000000Z"),
        ("END_DATE", 491_231_235_959, "491231235959Z"),
        ("END_DATE", 20_300_102_030_405, "300102030405Z"),
        ("END_DATE", 21_270_131_120_000, "21270131120000Z"),
    ] {
        let times = period(&root, &json!({"Validity": validity(unit, value)})).unwrap();
        assert_eq!(times, ["270131110000Z", end], "{value} {unit}");
    }
}

#[test]
fn an_end_that_is_past_too_late_or_no_date_is_refused() {
    let root = Authority::root();
    for (unit, value, why) in [
        ("ABSOLUTE", NOW, "future"),
        ("ABSOLUTE", 1, "future"),
        ("END_DATE", 500_101_000_000, "future"),
        ("END_DATE", 91_231_235_959, "2009-12-31"),
        ("END_DATE", 21_270_131_120_001, "2127-01-31T12:00:00Z"),
        ("YEARS", 101, "CA's certificate"),
        ("END_DATE", 20_300_230_000_000, "YYYYMMDDHHMMSS"),
        ("END_DATE", 20_300_101_000_060, "YYYYMMDDHHMMSS"),
        ("END_DATE", 20_301_231, "YYYYMMDDHHMMSS"),
        ("END_DATE", 2_300_101_000_000, "YYYYMMDDHHMMSS"),
        ("ABSOLUTE", NOW * 1000, "seconds since 1970"),
        ("YEARS", 7973, "9999"),
    ] {
        refused(period(&root, &json!({"Validity": validity(unit, value)})), "Validation", &["Validity", why]);
    }
    for unit in ["DAYS", "MONTHS", "YEARS", "ABSOLUTE", "END_DATE"] {
        for value in [i64::MIN, -1, 0, i64::MAX / 12, i64::MAX] {
            refused(period(&root, &json!({"Validity": validity(unit, value)})), "Validation", &["Validity"]);
        }
    }
}

#[test]
fn the_start_is_absolute_precedes_the_end_and_doesnt_move_it() {
    let root = Authority::root();
    let from = |unit, value| root.issue(&root.csr(), &json!({"ValidityNotBefore": validity(unit, value)}));
    for start in [1, NOW + DAY - 1] {
        let summary = Summary::of(&from("ABSOLUTE", start).unwrap()).unwrap();
        assert_eq!((summary.not_before, summary.not_after), (start, NOW + DAY));
    }
    for (unit, value) in
        [("ABSOLUTE", NOW + DAY), ("ABSOLUTE", i64::MAX), ("DAYS", 1), ("END_DATE", 270_101_000_000)]
    {
        refused(from(unit, value), "Validation", &["ValidityNotBefore"]);
    }
}

#[test]
fn short_lived_mode_limits_leaves_to_seven_days() {
    let root = Authority::root();
    let short = |unit, value| period(&root, &json!({"ShortLived": true, "Validity": validity(unit, value)}));
    short("DAYS", 7).unwrap();
    refused(short("ABSOLUTE", NOW + 7 * DAY + 1), "Validation", &["Validity", "SHORT_LIVED_CERTIFICATE"]);
    let longest = validity("END_DATE", 99_991_231_235_959);
    let own = json!({"ShortLived": true, "Template": "RootCACertificate", "Validity": longest});
    assert_eq!(period(&root, &own).unwrap()[1], "99991231235959Z");
}
