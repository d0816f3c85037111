//! The versions of etcd that Strongroom supports, and those that it recommends.

/// The versions that are recommended instead of others.
const BETTER: &str = "use etcd 3.5.36, 3.6.17 or later";

/// Checks a version. Returns a warning if it isn't recommended.
///
/// # Errors
///
/// A message, if it isn't supported.
pub(crate) fn check(version: &str) -> Result<Option<String>, String> {
    let mut numbers = version.split(['.', '-', '+']).map(|part| part.parse::<u32>().unwrap_or(0));
    let mut next = || numbers.next().unwrap_or(0);
    let known = |problem: &str| format!("etcd {version} {problem}: {BETTER}");
    match (next(), next(), next()) {
        (..3, ..) | (3, ..4, _) | (3, 5, ..6) => Err(known("isn't supported")),
        (3, 4, _) => Ok(Some(known("is supported only for tests. Don't keep production keys in it"))),
        (3, 5, ..36) | (3, 6, ..17) | (3, 7, ..4) => Ok(Some(known("is older than Strongroom recommends"))),
        _ => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::check;

    #[test]
    fn old_versions_are_refused_or_get_a_warning() {
        for refused in ["2.3.8", "3.3.27", "3.5.0", "3.5.5", ""] {
            assert!(check(refused).is_err(), "{refused}");
        }
        for warned in ["3.4.23", "3.4.45", "3.5.6", "3.5.35", "3.6.0-rc.1", "3.6.16", "3.7.3"] {
            assert!(check(warned).unwrap().unwrap().contains("3.5.36"), "{warned}");
        }
        for good in ["3.5.36", "3.6.17", "3.7.4", "4.0.0"] {
            assert_eq!(check(good), Ok(None), "{good}");
        }
    }
}
