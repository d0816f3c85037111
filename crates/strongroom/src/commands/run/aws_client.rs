//! Builds the environment that points AWS SDKs and the AWS CLI at a temporary daemon, regardless of the
//! user's own AWS profile and credentials.

use std::collections::BTreeMap;
use std::path::Path;

use strongroom_aws::{AccountId, ApiConfig};

/// The variables that would divert clients from the daemon, each with a harmless value.
///
/// A variable is overridden only if the user has set it. Setting `AWS_PROFILE` unconditionally would make
/// some clients warn about a second source of credentials.
const OVERRIDES: [(&str, &str); 7] = [
    ("AWS_DEFAULT_PROFILE", PROFILE),
    ("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "false"),
    ("AWS_PROFILE", PROFILE),
    ("AWS_SECURITY_TOKEN", ""),
    ("AWS_SESSION_TOKEN", ""),
    ("AWS_USE_DUALSTACK_ENDPOINT", "false"),
    ("AWS_USE_FIPS_ENDPOINT", "false"),
];

/// The variables that select the region, in order of precedence. Newer SDKs read `AWS_REGION`.
const REGION_VARIABLES: [&str; 2] = ["AWS_REGION", "AWS_DEFAULT_REGION"];

/// The domain suffixes of the real AWS endpoints.
const AWS_DOMAINS: [&str; 5] =
    [".amazonaws.com", ".amazonaws.com.cn", ".amazonaws.eu", ".amazonwebservices.com.cn", ".aws"];

/// The name of the only profile in the generated configuration file.
const PROFILE: &str = "default";
/// The secret access key for clients. Any value works, because the temporary daemon doesn't check signatures.
const SECRET_KEY: &str = "unused";

/// The environment variables and the configuration file for AWS clients.
pub(super) struct AwsClient {
    pub(super) variables: BTreeMap<&'static str, String>,
    /// The content of the file that replaces `~/.aws/config` and `~/.aws/credentials`.
    pub(super) profile: String,
    /// Whether calls to other AWS services still go to an emulator that the user has configured.
    pub(super) has_other_endpoint: bool,
}

impl AwsClient {
    /// Builds the settings for the daemon at `endpoint`. The caller writes the profile to `profile_file`.
    ///
    /// `read_variable` looks up a variable in the user's environment. Three things are kept from that
    /// environment: the region, an access key ID that selects an account in the daemon, and the endpoints of
    /// another AWS emulator.
    pub(super) fn new(
        endpoint: &str,
        profile_file: &Path,
        read_variable: impl Fn(&str) -> Option<String>,
    ) -> Self {
        let inherited = |name: &str| read_variable(name).filter(|value| !value.is_empty());

        let defaults = ApiConfig::default();
        let account = selected_account(inherited).unwrap_or_else(|| defaults.account.to_string());
        let region = selected_region(inherited).unwrap_or_else(|| defaults.region.to_string());
        let profile = format!(
            "[{PROFILE}]\nregion = {region}\naws_access_key_id = {account}\naws_secret_access_key = {SECRET_KEY}\n"
        );

        let profile_file = profile_file.to_string_lossy().into_owned();
        let mut variables = BTreeMap::from([
            ("AWS_ACCESS_KEY_ID", account),
            ("AWS_CONFIG_FILE", profile_file.clone()),
            ("AWS_EC2_METADATA_DISABLED", "true".to_owned()),
            ("AWS_ENDPOINT_URL_ACM_PCA", endpoint.to_owned()),
            ("AWS_ENDPOINT_URL_CLOUDHSM_V2", endpoint.to_owned()),
            ("AWS_ENDPOINT_URL_KMS", endpoint.to_owned()),
            ("AWS_SECRET_ACCESS_KEY", SECRET_KEY.to_owned()),
            ("AWS_SHARED_CREDENTIALS_FILE", profile_file),
        ]);
        for name in REGION_VARIABLES {
            variables.insert(name, inherited(name).unwrap_or_else(|| region.clone()));
        }

        // The generic endpoint and that of STS keep their values if they point at another emulator.
        let mut has_other_endpoint = false;
        for name in ["AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_STS"] {
            let url = other_emulator_url(name, inherited).unwrap_or_else(|| endpoint.to_owned());
            has_other_endpoint |= url != endpoint;
            variables.insert(name, url);
        }

        for (name, harmless_value) in OVERRIDES {
            if inherited(name).is_some() {
                variables.insert(name, harmless_value.to_owned());
            }
        }
        Self { variables, profile, has_other_endpoint }
    }
}

/// Returns the URL in the endpoint variable `name` if it points at another AWS emulator, such as moto.
fn other_emulator_url(name: &str, read_variable: impl Fn(&str) -> Option<String>) -> Option<String> {
    let url = read_variable(name)?;

    // In a nested `strongroom run`, the variable points at the outer run's daemon. That daemon emulates no
    // additional services, so it doesn't count as another emulator.
    let is_outer_daemon = read_variable("STRONGROOM_HOME").is_some()
        && read_variable("AWS_ENDPOINT_URL_CLOUDHSM_V2").is_some_and(|daemon| daemon == url);
    if is_outer_daemon || is_aws_url(&url) { None } else { Some(url) }
}

/// Returns the names of the endpoint variables that point at the real AWS.
pub(super) fn endpoints_at_aws(
    variables: impl Iterator<Item = (String, String)>,
) -> impl Iterator<Item = &'static str> {
    let real_endpoints =
        variables.filter(|(name, url)| name.starts_with("AWS_ENDPOINT_URL") && is_aws_url(url));

    // The caller's map has `&'static str` keys, so the names are leaked. They are few and short.
    real_endpoints.map(|(name, _)| &*name.leak())
}

fn is_aws_url(url: &str) -> bool {
    let authority = url.split_once("://").map_or(url, |(_, rest)| rest);
    let host = authority.split([':', '/']).next().unwrap_or_default().to_ascii_lowercase();
    AWS_DOMAINS.iter().any(|domain| host.trim_end_matches('.').ends_with(domain))
}

/// Returns the user's access key ID if it has the form of an account ID, which selects that account in the
/// daemon.
pub(super) fn selected_account(read_variable: impl Fn(&str) -> Option<String>) -> Option<String> {
    read_variable("AWS_ACCESS_KEY_ID").filter(|key| key.parse::<AccountId>().is_ok())
}

/// Returns the region that the user's environment selects, if any.
pub(super) fn selected_region(read_variable: impl Fn(&str) -> Option<String>) -> Option<String> {
    REGION_VARIABLES.into_iter().filter_map(read_variable).find(|region| !region.is_empty())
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
