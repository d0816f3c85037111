//! Computes a certificate's validity period from the `Validity` and `ValidityNotBefore` members.

use serde::Deserialize;
use strongroom_aws::{DAY, choices};
use strongroom_model::DateTime;

use crate::asn1::date;
use crate::{Order, PkiError, Result};

/// The last second of the year 9999, which is the latest time that a certificate can contain.
const MAX_TIME_SECONDS: i64 = 253_402_300_799;
/// By default, a certificate's validity starts this long before it's issued, so that clients with slow clocks
/// accept it.
const BACKDATING_SECONDS: i64 = 3600;
/// The maximum lifetime of a certificate from a CA in short-lived mode, in seconds.
const MAX_SHORT_LIFETIME_SECONDS: i64 = 7 * DAY;

choices! {
    /// How the `Value` of a [`Validity`] is interpreted.
    ValidityType {
        /// A date and time, as the digits `YYYYMMDDHHMMSS` or `YYMMDDHHMMSS`.
        EndDate = "END_DATE",
        /// Seconds since 1970.
        Absolute = "ABSOLUTE",
        Days = "DAYS",
        Months = "MONTHS",
        Years = "YEARS",
    }
}

/// A point in time, given either absolutely or as a span from the time when the certificate is issued.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Validity {
    value: i64,
    #[serde(rename = "Type")]
    unit: ValidityType,
}

/// The first and the last second in which a certificate is valid, in seconds since 1970.
pub(crate) struct Period {
    pub(crate) not_before: i64,
    pub(crate) not_after: i64,
}

/// Computes and checks the validity period of a new certificate.
///
/// `issuer_end` is the last second of the issuer's certificate. It's `None` for a root's own certificate,
/// whose lifetime has no limit.
pub(crate) fn period(order: &Order<'_>, issuer_end: Option<i64>) -> Result<Period> {
    let end = order.validity.resolve(order.now, "Validity")?;
    check_end(end, order, issuer_end)?;

    let Some(not_before) = order.not_before else {
        return Ok(Period { not_before: order.now.saturating_sub(BACKDATING_SECONDS), not_after: end });
    };
    if not_before.unit != ValidityType::Absolute {
        return Err(PkiError::Validation(format!(
            "ValidityNotBefore.Type must be ABSOLUTE, and is {}: give the time in seconds since 1970.",
            not_before.unit
        )));
    }

    let start = not_before.resolve(order.now, "ValidityNotBefore")?;
    if start >= end {
        return Err(PkiError::Validation(format!(
            "ValidityNotBefore is {}, and Validity ends at {}: choose a start before the end.",
            date(start),
            date(end)
        )));
    }
    Ok(Period { not_before: start, not_after: end })
}

/// Checks that a certificate ends in the future, and within the limits that its issuer imposes.
fn check_end(end: i64, order: &Order<'_>, issuer_end: Option<i64>) -> Result<()> {
    if end <= order.now {
        let problem = format!("which isn't in the future: choose a time after {}", date(order.now));
        return Err(invalid_end(end, &problem));
    }

    let Some(issuer_end) = issuer_end else { return Ok(()) };
    if end > issuer_end {
        let problem = format!(
            "after the CA's certificate, which ends at {}: choose a shorter validity",
            date(issuer_end)
        );
        return Err(invalid_end(end, &problem));
    }
    if order.is_short_lived && end > order.now.saturating_add(MAX_SHORT_LIFETIME_SECONDS) {
        return Err(invalid_end(
            end,
            "but the CA's UsageMode is SHORT_LIVED_CERTIFICATE: choose at most 7 days",
        ));
    }
    Ok(())
}

fn invalid_end(end: i64, problem: &str) -> PkiError {
    PkiError::Validation(format!("Validity ends at {}, {problem}.", date(end)))
}

impl Validity {
    /// Returns the time in seconds since 1970. `member` is the request member, for error messages.
    fn resolve(&self, now: i64, member: &str) -> Result<i64> {
        let Self { value, unit } = *self;
        let time = match unit {
            ValidityType::EndDate => Some(parse_end_date(value).ok_or_else(|| {
                PkiError::Validation(format!(
                    "{member}.Value must be a date and a time for END_DATE, as YYYYMMDDHHMMSS or YYMMDDHHMMSS, and is {value}."
                ))
            })?),
            ValidityType::Absolute => Some(value),
            ValidityType::Days => value.checked_mul(DAY).and_then(|span| now.checked_add(span)),
            ValidityType::Months => add_months(now, value),
            ValidityType::Years => value.checked_mul(12).and_then(|months| add_months(now, months)),
        };

        if let Some(time @ ..=MAX_TIME_SECONDS) = time {
            return Ok(time);
        }
        let hint =
            if unit == ValidityType::Absolute { "give seconds since 1970" } else { "choose a smaller value" };
        Err(PkiError::Validation(format!(
            "{member}.Value {value} with the type {unit} is after the year 9999: {hint}."
        )))
    }
}

/// Converts a number with the digits `YYYYMMDDHHMMSS` (GeneralizedTime) or `YYMMDDHHMMSS` (UTCTime) to
/// seconds since 1970. The short form can have fewer than 12 digits, because a number has no leading zeros.
fn parse_end_date(digits: i64) -> Option<i64> {
    // The year is what precedes the five pairs `MMDDHHMMSS`. A two-digit year is read as in RFC 5280 section
    // 4.1.2.5.1.
    let year = match u16::try_from(digits / 100_i64.pow(5)).ok()? {
        year @ 0..50 => 2000 + year,
        year @ 50..100 => 1900 + year,
        year @ 1000..=9999 => year,
        _ => return None,
    };

    let time = DateTime {
        year,
        month: digit_pair(digits, 4)?,
        day: digit_pair(digits, 3)?,
        hour: digit_pair(digits, 2)?,
        minute: digit_pair(digits, 1)?,
        second: digit_pair(digits, 0).filter(|second| *second < 60)?,
    };
    time.to_unix().map(u64::cast_signed)
}

/// Returns a pair of decimal digits of `number`. Position 0 is the rightmost pair.
fn digit_pair(number: i64, position: u32) -> Option<u8> {
    u8::try_from(number / 100_i64.pow(position) % 100).ok()
}

/// Adds calendar months to a time. If the resulting month is too short for the day, its last day is used.
fn add_months(time: i64, months: i64) -> Option<i64> {
    let start = DateTime::from_unix(u64::try_from(time).ok()?);
    let total_months = months.checked_add(i64::from(start.year) * 12 + i64::from(start.month) - 1)?;
    let year = u16::try_from(total_months / 12).ok()?;
    let month = u8::try_from(total_months % 12 + 1).ok()?;

    (1..=start.day)
        .rev()
        .find_map(|day| DateTime { year, month, day, ..start }.to_unix())
        .map(u64::cast_signed)
}
