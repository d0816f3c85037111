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

/// The domains of AWS's endpoints.
const AWS_DOMAINS: [&str; 5] =
    [".amazonaws.com", ".amazonaws.com.cn", ".amazonaws.eu", ".amazonwebservices.com.cn", ".aws"];

/// The name of the only profile in the clients' configuration.
const PROFILE: &str = "default";
/// The secret key. The daemon checks no signatures.
const SECRET: &str = "unused";

/// The settings of AWS clients.
pub(super) struct AwsClient {
    pub(super) variables: BTreeMap<&'static str, String>,
    /// The content of the file that takes the place of `~/.aws/config` and `~/.aws/credentials`.
    pub(super) profile: String,
    /// Whether some services keep an endpoint of the user's.
    pub(super) has_other_endpoint: bool,
}

impl AwsClient {
    /// Returns the settings for an endpoint. `present` returns the present value of a variable. A region stays, and an access key that
    /// selects an account of the daemon, and the endpoints of another emulator.
    pub(super) fn new(endpoint: &str, file: &Path, present: impl Fn(&str) -> Option<String>) -> Self {
        let present = |name: &str| present(name).filter(|value| !value.is_empty());
        let usual = ApiConfig::default();
        let account = chosen_account(present).unwrap_or_else(|| usual.account.to_string());
        let region = chosen_region(present).unwrap_or_else(|| usual.region.to_string());
        let [newer, older] = REGIONS.map(|name| present(name).unwrap_or_else(|| region.clone()));
        let profile = format!(
            "[{PROFILE}]\nregion = {region}\naws_access_key_id = {account}\naws_secret_access_key = {SECRET}\n"
        );

        // Within another cluster's environment, its daemon is no emulator of other services.
        let outer_daemon = present("STRONGROOM_HOME").and(present("AWS_ENDPOINT_URL_CLOUDHSM_V2"));
        let emulator = |name| match present(name) {
            Some(url) if !is_at_aws(&url) && outer_daemon.as_ref() != Some(&url) => url,
            _ => endpoint.to_owned(),
        };
        let [others, sts] = ["AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_STS"].map(emulator);
        let has_other_endpoint = others != endpoint || sts != endpoint;

        let file = file.to_string_lossy().into_owned();
        let mut variables = BTreeMap::from([
            ("AWS_ACCESS_KEY_ID", account),
            ("AWS_CONFIG_FILE", file.clone()),
            ("AWS_DEFAULT_REGION", older),
            ("AWS_EC2_METADATA_DISABLED", "true".to_owned()),
            ("AWS_ENDPOINT_URL", others),
            ("AWS_ENDPOINT_URL_ACM_PCA", endpoint.to_owned()),
            ("AWS_ENDPOINT_URL_CLOUDHSM_V2", endpoint.to_owned()),
            ("AWS_ENDPOINT_URL_KMS", endpoint.to_owned()),
            ("AWS_ENDPOINT_URL_STS", sts),
            ("AWS_REGION", newer),
            ("AWS_SECRET_ACCESS_KEY", SECRET.to_owned()),
            ("AWS_SHARED_CREDENTIALS_FILE", file),
        ]);
        let misleading = MISLEADING.iter().filter(|(name, _)| present(name).is_some());
        variables.extend(misleading.map(|(name, neutral)| (*name, (*neutral).to_owned())));
        Self { variables, profile, has_other_endpoint }
    }
}

/// Returns the variables that lead clients to the real AWS.
pub(super) fn endpoints_at_aws(
    variables: impl Iterator<Item = (String, String)>,
) -> impl Iterator<Item = &'static str> {
    let at_aws = variables.filter(|(name, url)| name.starts_with("AWS_ENDPOINT_URL") && is_at_aws(url));
    // All other names in an environment are constants, and these are rare and short.
    at_aws.map(|(name, _)| &*name.leak())
}

fn is_at_aws(url: &str) -> bool {
    let authority = url.split_once("://").map_or(url, |(_, rest)| rest);
    let host = authority.split([':', '/']).next().unwrap_or_default().to_ascii_lowercase();
    AWS_DOMAINS.iter().any(|domain| host.trim_end_matches('.').ends_with(domain))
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
    fn only_endpoints_of_another_emulator_are_kept() {
        const OUTER: &str = "http://127.0.0.1:2";
        for (url, is_kept) in [
            ("http://moto:5000", true),
            ("http://aws:4566", true),
            ("https://STS.eu-west-1.amazonaws.com:443/", false),
            ("https://sts.us-east-1.api.aws", false),
            (OUTER, false),
        ] {
            for name in ["AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_STS"] {
                let own = client(&[
                    (name, url),
                    ("STRONGROOM_HOME", "/h"),
                    ("AWS_ENDPOINT_URL_CLOUDHSM_V2", OUTER),
                ]);
                assert_eq!(own.variables[name], if is_kept { url } else { "http://127.0.0.1:1" });
                assert_eq!(own.has_other_endpoint, is_kept);
            }
        }

        let set = [("AWS_ENDPOINT_URL_S3", "https://s3.amazonaws.com"), ("AWS_ENDPOINT_URL_SQS", OUTER)];
        let set = set.into_iter().map(|(name, url)| (name.to_owned(), url.to_owned()));
        assert!(endpoints_at_aws(set).eq(["AWS_ENDPOINT_URL_S3"]));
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
