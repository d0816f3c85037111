//! Formats counts and durations for messages that people read.

/// Formats a duration for people, with less precision for longer times: `0.5 s`, `48 s`, `5 min`,
/// `2 h 10 min`.
pub fn human_duration(seconds: f64) -> String {
    // A positive duration is at least one tenth, so that it's never shown as `0 s`. The casts turn negative
    // numbers and NaN into 0.
    let min_tenths = u64::from(seconds > 0.0);
    let tenths = ((seconds * 10.0).round() as u64).max(min_tenths);

    // Only durations below ten seconds get a decimal.
    if tenths < 100 && !tenths.is_multiple_of(10) {
        return format!("{}.{} s", tenths / 10, tenths % 10);
    }

    let whole_seconds = seconds.round() as u64;
    let minutes = (seconds / 60.0).round() as u64;
    match whole_seconds {
        0..60 => format!("{whole_seconds} s"),
        60..300 => in_two_units(whole_seconds, "min", "s"),
        _ if minutes < 60 => format!("{minutes} min"),
        _ => in_two_units(minutes, "h", "min"),
    }
}

/// Formats `number` small units as large and small units, such as `2 min` or `2 min 5 s`. Sixty small units
/// make one large unit.
fn in_two_units(number: u64, large: &str, small: &str) -> String {
    let whole = number / 60;
    match number % 60 {
        0 => format!("{whole} {large}"),
        rest => format!("{whole} {large} {rest} {small}"),
    }
}

/// Formats a number with a noun, which is made plural as needed: `1 call`, `22 calls`, `2 processes`. Only
/// regular plurals with `s` or `es` are supported.
pub fn pluralize(number: usize, noun: &str) -> String {
    match number {
        1 => format!("1 {noun}"),
        _ if noun.ends_with('s') => format!("{number} {noun}es"),
        _ => format!("{number} {noun}s"),
    }
}
