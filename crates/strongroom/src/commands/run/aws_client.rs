//! The environment in which AWS clients use the cluster's daemon, whatever the profile of the person who runs them.

use std::collections::BTreeMap;
use std::path::Path;

use strongroom_aws::{AccountId, ApiConfig};

/// Variables that would lead clients elsewhere, and their neutral values. They're changed only where they're set: a profile makes some
/// clients warn of a second source of credentials.
const MISLEADING: [(&str, &str); 7] = [
    ("AWS_DEFAULT_PROFILE", PROFILE),
    ("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "false"),
    ("AWS_PROFILE", PROFILE),
    ("AWS_SECURITY_TOKEN", ""),
    ("AWS_SESSION_TOKEN", ""),
    ("AWS_USE_DUALSTACK_ENDPOINT", "false"),
    ("AWS_USE_FIPS_ENDPOINT", "false"),
];

/// The variables for the region. Newer SDKs read the first.
const REGIONS: [&str; 2] = ["AWS_REGION", "AWS_DEFAULT_REGION"];

/// The name of the only profile in the clients' configuration.
const PROFILE: &str = "default";
/// The secret key. The daemon checks no signatures.
const SECRET: &str = "unused";

/// The settings of AWS clients.
pub(super) struct AwsClient {
    pub(super) variables: BTreeMap<&'static str, String>,
    /// The content of the file that takes the place of `~/.aws/config` and `~/.aws/credentials`.
    pub(super) profile: String,
}

impl AwsClient {
    /// Returns the settings for an endpoint. `present` returns the present value of a variable. A region stays, and an access key that
    /// selects an account of the daemon, and an endpoint for other services.
    pub(super) fn new(endpoint: &str, file: &Path, present: impl Fn(&str) -> Option<String>) -> Self {
        let present = |name: &str| present(name).filter(|value| !value.is_empty());
        let usual = ApiConfig::default();
        let account = chosen_account(present).unwrap_or_else(|| usual.account.to_string());
        let region = chosen_region(present).unwrap_or_else(|| usual.region.to_string());
        let [newer, older] = REGIONS.map(|name| present(name).unwrap_or_else(|| region.clone()));
        let profile = format!(
            "[{PROFILE}]\nregion = {region}\naws_access_key_id = {account}\naws_secret_access_key = {SECRET}\n"
        );
        let file = file.to_string_lossy().into_owned();
        let mut variables = BTreeMap::from([
            ("AWS_ACCESS_KEY_ID", account),
            ("AWS_CONFIG_FILE", file.clone()),
            ("AWS_DEFAULT_REGION", older),
            ("AWS_EC2_METADATA_DISABLED", "true".to_owned()),
            ("AWS_ENDPOINT_URL", present("AWS_ENDPOINT_URL").unwrap_or_else(|| endpoint.to_owned())),
            ("AWS_ENDPOINT_URL_ACM_PCA", endpoint.to_owned()),
            ("AWS_ENDPOINT_URL_CLOUDHSM_V2", endpoint.to_owned()),
            ("AWS_ENDPOINT_URL_KMS", endpoint.to_owned()),
            ("AWS_ENDPOINT_URL_STS", endpoint.to_owned()),
            ("AWS_REGION", newer),
            ("AWS_SECRET_ACCESS_KEY", SECRET.to_owned()),
            ("AWS_SHARED_CREDENTIALS_FILE", file),
        ]);
        let misleading = MISLEADING.iter().filter(|(name, _)| present(name).is_some());
        variables.extend(misleading.map(|(name, neutral)| (*name, (*neutral).to_owned())));
        Self { variables, profile }
    }
}

/// Returns the account that the user's access key selects, if it does.
pub(super) fn chosen_account(present: impl Fn(&str) -> Option<String>) -> Option<String> {
    present("AWS_ACCESS_KEY_ID").filter(|key| key.parse::<AccountId>().is_ok())
}

/// Returns the user's region.
pub(super) fn chosen_region(present: impl Fn(&str) -> Option<String>) -> Option<String> {
    REGIONS.into_iter().filter_map(present).find(|region| !region.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(set: &[(&str, &str)]) -> AwsClient {
        let present =
            |name: &str| set.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
        AwsClient::new("http://127.0.0.1:1", Path::new("/h/aws.ini"), present)
    }

    #[test]
    fn a_developers_own_account_has_no_influence() {
        let plain = client(&[]);
        assert_eq!(plain.variables["AWS_REGION"], "us-east-1");
        assert!(!plain.variables.contains_key("AWS_PROFILE"));
        let own = client(&[
            ("AWS_ACCESS_KEY_ID", "AKIDEXAMPLE"),
            ("AWS_SECRET_ACCESS_KEY", "secret"),
            ("AWS_SESSION_TOKEN", "token"),
            ("AWS_PROFILE", "work"),
            ("AWS_CONFIG_FILE", "/work"),
            ("AWS_USE_FIPS_ENDPOINT", "true"),
            ("AWS_ENDPOINT_URL_KMS", "https://kms.example"),
        ]);
        assert_eq!(own.profile, plain.profile);
        for (name, value) in &plain.variables {
            assert_eq!(own.variables[name], *value, "{name}");
        }
        let more =
            ["AWS_PROFILE", "AWS_SESSION_TOKEN", "AWS_USE_FIPS_ENDPOINT"].map(|name| &own.variables[name]);
        assert_eq!(more, ["default", "", "false"]);
    }

    #[test]
    fn supported_aws_variables_are_kept() {
        let own = client(&[
            ("AWS_DEFAULT_REGION", "eu-west-1"),
            ("AWS_REGION", ""),
            ("AWS_ACCESS_KEY_ID", "111122223333"),
            ("AWS_ENDPOINT_URL", "http://127.0.0.1:4566"),
        ]);
        let found = [
            "AWS_REGION",
            "AWS_DEFAULT_REGION",
            "AWS_ACCESS_KEY_ID",
            "AWS_ENDPOINT_URL",
            "AWS_ENDPOINT_URL_KMS",
        ];
        assert_eq!(
            found.map(|name| own.variables[name].as_str()),
            ["eu-west-1", "eu-west-1", "111122223333", "http://127.0.0.1:4566", "http://127.0.0.1:1"]
        );
        assert!(
            own.profile.contains("region = eu-west-1\naws_access_key_id = 111122223333\n"),
            "{}",
            own.profile
        );
    }
}
