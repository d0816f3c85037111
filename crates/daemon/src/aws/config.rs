//! The section `[aws]` of the daemon's configuration.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;
use serde::de::{Deserializer, Error as _};
use strongroom_aws::trail::Retention;
use strongroom_aws::{ApiConfig, https};
use strongroom_aws_cloudhsm::resources::ResourceConfig;
use strongroom_aws_kms::ProxyAddress;
use strongroom_aws_private_ca::RevocationUrl;
use toml::{Table, Value};

/// The key of `[aws]` that configures KMS.
const KMS_KEY: &str = "xks_proxies";
/// The key of `[aws]` that configures Private CA.
const PRIVATE_CA_KEY: &str = "revocation_url";
/// The keys of `[aws]` that configure the trail, which is the CloudTrail-style log of AWS calls.
const TRAIL_KEYS: [&str; 2] = ["trail_retention_days", "trail_max_mib"];
/// The keys of `[aws]` that belong to [`ResourceConfig`]. All remaining keys belong to [`ApiConfig`].
const RESOURCE_KEYS: [&str; 7] = [
    "transition_delay_seconds",
    "hsms_per_account",
    "clusters_per_account",
    "limit_error",
    "regions",
    "allow_hsm1",
    "quirks",
];

/// The `[aws]` section. In the file, it's one flat table. Deserialization distributes that table's keys among
/// the components that use them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AwsConfig {
    pub(crate) api: ApiConfig,
    pub(crate) resources: ResourceConfig,
    pub(crate) xks_proxies: Vec<XksProxy>,
    pub(crate) revocation_url: Option<RevocationUrl>,
    pub(crate) trail: Retention,
}

/// An external key store (XKS) proxy that KMS may call.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct XksProxy {
    /// The host name in the key store's `XksProxyUriEndpoint`.
    host: String,
    /// The proxy's address, such as `127.0.0.1:8443`.
    address: SocketAddr,
    /// A PEM file with the CAs that may issue the proxy's certificate. The default is the system's trust
    /// store.
    pub(crate) ca_file: Option<PathBuf>,
    /// The timeout of each call to the proxy.
    #[serde(default = "default_timeout_ms")]
    timeout_ms: u64,
}

/// Returns the timeout that AWS KMS uses for calls to a proxy.
fn default_timeout_ms() -> u64 {
    250
}

impl XksProxy {
    /// Reads the CA file, and returns everything that KMS needs to call the proxy.
    pub(super) fn load(&self) -> Result<ProxyAddress, https::CaFileError> {
        let setting_name = "aws.xks_proxies.ca_file";
        let tls = https::tls(self.ca_file.as_deref(), setting_name)?;
        let time_limit = Duration::from_millis(self.timeout_ms);
        Ok(ProxyAddress { host: self.host.clone(), address: self.address, tls, time_limit })
    }
}

impl<'de> Deserialize<'de> for AwsConfig {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut table = Table::deserialize(deserializer)?;

        let xks_proxies = table.remove(KMS_KEY).unwrap_or_else(|| Value::Array(Vec::new()));
        let revocation_url = table.remove(PRIVATE_CA_KEY).map(Value::try_into);
        let (trail, rest): (Table, Table) =
            table.into_iter().partition(|(name, _)| TRAIL_KEYS.contains(&name.as_str()));
        let (resources, api): (Table, Table) =
            rest.into_iter().partition(|(name, _)| RESOURCE_KEYS.contains(&name.as_str()));

        Ok(Self {
            api: Value::Table(api).try_into().map_err(D::Error::custom)?,
            resources: Value::Table(resources).try_into().map_err(D::Error::custom)?,
            trail: Value::Table(trail).try_into().map_err(D::Error::custom)?,
            xks_proxies: xks_proxies.try_into().map_err(D::Error::custom)?,
            revocation_url: revocation_url.transpose().map_err(D::Error::custom)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<AwsConfig, String> {
        toml::from_str(text).map_err(|error| error.to_string())
    }

    #[test]
    fn config_sections_reach_their_services() {
        let config = read(
            "listen = \"127.0.0.1:0\"\ntransition_delay_seconds = 2\nregions = [\"us-east-1\"]\nlimit_error = \"service\"\n",
        )
        .unwrap();
        assert_eq!(config.api.listen.port(), 0);
        assert_eq!((config.resources.transition_delay_seconds, config.resources.hsms_per_account), (2, 6));
        assert_eq!(config.resources.regions.len(), 1);
        assert_eq!(read("").unwrap(), AwsConfig::default());
        assert!(read("regions = [\"mars\"]").unwrap_err().contains("region"));
        assert!(read("revocation_url = \"http://ca\"").unwrap().revocation_url.is_some());
        assert!(read("revocation_url = \"ca\"").unwrap_err().contains("revocation_url"));
        assert_eq!(
            read("trail_retention_days = 7").unwrap().trail,
            Retention { days: 7, ..Retention::default() }
        );
        assert!(read("trail_max_mib = 0").unwrap_err().contains("trail_max_mib"));
        assert!(read("listne = \"127.0.0.1:0\"").unwrap_err().contains("listne"));
    }
}
