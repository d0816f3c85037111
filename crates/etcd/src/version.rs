//! The versions of etcd that Strongroom supports, and those that it recommends.

/// The advice that ends each message about a version.
const UPGRADE_HINT: &str = "use etcd 3.5.36, 3.6.17 or later";

/// A member of the etcd cluster runs a version that Strongroom doesn't support.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("etcd {version} isn't supported: {UPGRADE_HINT}")]
pub struct UnsupportedVersionError {
    version: String,
}

/// Checks the version that a member reports. Returns a warning if the version is supported but not
/// recommended.
pub(crate) fn check(version: &str) -> Result<Option<String>, UnsupportedVersionError> {
    // The patterns are `[major, minor, patch]`, and `..N` matches any number below N.
    let problem = match parse(version) {
        [..3, ..] | [3, ..4, _] | [3, 5, ..6] => {
            return Err(UnsupportedVersionError { version: version.to_owned() });
        }
        [3, 4, _] => "is supported only for tests. Don't keep production keys in it",
        [3, 5, ..36] | [3, 6, ..17] | [3, 7, ..4] => "is older than Strongroom recommends",
        _ => return Ok(None),
    };
    Ok(Some(format!("etcd {version} {problem}: {UPGRADE_HINT}")))
}

/// Returns the major, minor and patch numbers. A missing or invalid number counts as 0.
fn parse(version: &str) -> [u32; 3] {
    let mut parts = version.split(['.', '-', '+']);
    std::array::from_fn(|_| parts.next().and_then(|part| part.parse().ok()).unwrap_or(0))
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
