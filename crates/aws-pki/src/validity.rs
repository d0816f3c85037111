//! `Validity` and `ValidityNotBefore`: the first and the last second of a certificate.

use serde::Deserialize;
use strongroom_aws::{DAY, choices};
use strongroom_model::DateTime;

use crate::asn1::date;
use crate::{Order, PkiError, Result};

/// The last second of the year 9999.
const LAST: i64 = 253_402_300_799;
/// How long before its issue a certificate is valid by default, for clocks that are late.
const BACKDATING: i64 = 3600;
/// The longest life of a short-lived certificate.
const SHORT_LIFE: i64 = 7 * DAY;

choices! {
    /// The meaning of a validity's value.
    Unit {
        EndDate = "END_DATE",
        Absolute = "ABSOLUTE",
        Days = "DAYS",
        Months = "MONTHS",
        Years = "YEARS",
    }
}

/// A point in time, or a span after the issue of a certificate.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Validity {
    value: i64,
    #[serde(rename = "Type")]
    unit: Unit,
}

/// Returns the first and the last second of a certificate. `issuer_ends` is `None` for a root's own
/// certificate, which has no limits.
pub(crate) fn period(order: &Order<'_>, issuer_ends: Option<i64>) -> Result<(i64, i64)> {
    let end = order.validity.time(order.now, "Validity")?;
    let refused = |why: String| Err(PkiError::Validation(format!("Validity ends at {}, {why}.", date(end))));
    if end <= order.now {
        return refused(format!("which isn't in the future: choose a time after {}", date(order.now)));
    }
    if let Some(limit) = issuer_ends {
        if end > limit {
            return refused(format!(
                "after the CA's certificate, which ends at {}: choose a shorter validity",
                date(limit)
            ));
        }
        if order.is_short_lived && end > order.now.saturating_add(SHORT_LIFE) {
            return refused(
                "but the CA's UsageMode is SHORT_LIVED_CERTIFICATE: choose at most 7 days".to_owned(),
            );
        }
    }
    let Some(not_before) = order.not_before else { return Ok((order.now.saturating_sub(BACKDATING), end)) };
    if not_before.unit != Unit::Absolute {
        return Err(PkiError::Validation(format!(
            "ValidityNotBefore.Type must be ABSOLUTE, and is {}: give the time in seconds since 1970.",
            not_before.unit
        )));
    }
    let start = not_before.time(order.now, "ValidityNotBefore")?;
    if start >= end {
        return Err(PkiError::Validation(format!(
            "ValidityNotBefore is {}, and Validity ends at {}: choose a start before the end.",
            date(start),
            date(end)
        )));
    }
    Ok((start, end))
}

impl Validity {
    fn time(&self, now: i64, member: &str) -> Result<i64> {
        let Self { value, unit } = *self;
        let time = match unit {
            Unit::EndDate => Some(end_date(value).ok_or_else(|| {
                PkiError::Validation(format!(
                    "{member}.Value must be a date and a time for END_DATE, as YYYYMMDDHHMMSS or YYMMDDHHMMSS, and is {value}."
                ))
            })?),
            Unit::Absolute => Some(value),
            Unit::Days => value.checked_mul(DAY).and_then(|span| now.checked_add(span)),
            Unit::Months => months_later(now, value),
            Unit::Years => value.checked_mul(12).and_then(|months| months_later(now, months)),
        };
        time.filter(|time| *time <= LAST).ok_or_else(|| {
            let advice =
                if unit == Unit::Absolute { "give seconds since 1970" } else { "choose a smaller value" };
            PkiError::Validation(format!(
                "{member}.Value {value} with the type {unit} is after the year 9999: {advice}."
            ))
        })
    }
}

/// Reads the digits of a GeneralizedTime or a UTCTime. As a number, the latter has lost the zeros at its
/// start.
fn end_date(digits: i64) -> Option<i64> {
    let two = |place: u32| u8::try_from(digits / 100_i64.pow(place) % 100).ok();
    let year = match u16::try_from(digits / 100_i64.pow(5)).ok()? {
        year @ 0..50 => 2000 + year,
        year @ 50..100 => 1900 + year,
        year @ 1000..=9999 => year,
        _ => return None,
    };
    let second = two(0).filter(|second| *second < 60)?;
    let time = DateTime { year, month: two(4)?, day: two(3)?, hour: two(2)?, minute: two(1)?, second };
    time.to_unix().map(u64::cast_signed)
}

/// Adds months. If the last month lacks the day, its own last day takes the place.
fn months_later(now: i64, months: i64) -> Option<i64> {
    let now = DateTime::from_unix(u64::try_from(now).ok()?);
    let months = months.checked_add(i64::from(now.year) * 12 + i64::from(now.month) - 1)?;
    let (year, month) = (u16::try_from(months / 12).ok()?, u8::try_from(months % 12 + 1).ok()?);
    (1..=now.day).rev().find_map(|day| DateTime { year, month, day, ..now }.to_unix()).map(u64::cast_signed)
}
