//! The `RevocationConfiguration` of a certificate authority (CA), and the CRL and OCSP URLs that it puts into
//! certificates.

use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use strongroom_aws::{DAY, Exception, choices, uuid};

use crate::errors;

/// The number of consecutive certificates that share one partition of a CRL.
const PARTITION_SIZE: usize = 100_000;
/// How long a CRL is valid by default, in days.
const DEFAULT_CRL_DAYS: u16 = 7;

choices! {
    /// Whether a CA publishes one CRL, or splits it into partitions.
    CrlType {
        /// All certificates name the same CRL.
        Complete = "COMPLETE",
        /// Each certificate names the partition that would list its revocation.
        Partitioned = "PARTITIONED",
    }
}

/// The base of the CRL and OCSP URLs in certificates, without a trailing slash.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct RevocationUrl(String);

/// The error for a `revocation_url` setting that isn't a plain HTTP or HTTPS URL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RevocationUrlError {
    setting: String,
}

/// The `RevocationConfiguration` structure, which has the same form in requests, responses and records.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct RevocationConfiguration {
    crl_configuration: CrlConfiguration,
    ocsp_configuration: OcspConfiguration,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct CrlConfiguration {
    enabled: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    expiration_in_days: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    custom_cname: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    s3_bucket_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    s3_object_acl: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    crl_distribution_point_extension_configuration: Option<ExtensionConfiguration>,
    #[serde(skip_serializing_if = "Option::is_none")]
    crl_type: Option<CrlType>,
    #[serde(skip_serializing_if = "Option::is_none")]
    custom_path: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ExtensionConfiguration {
    omit_extension: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct OcspConfiguration {
    enabled: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    ocsp_custom_cname: Option<String>,
}

/// The revocation URLs for a new certificate.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RevocationUrls {
    pub(crate) crl: Option<String>,
    /// The same URL as `crl` if that CRL is a partition, and otherwise `None`.
    pub(crate) partition: Option<String>,
    pub(crate) ocsp: Option<String>,
}

/// The issuer identity, meaning the subject and the key identifier, under which a CA issues a certificate.
///
/// Renewing the CA's certificate can change its identity. A CRL has only one issuer, so each identity needs
/// its own CRLs.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CrlIssuer {
    /// The number of the first CA certificate with this identity. A CA's certificates are numbered from 0, in
    /// the order in which they were imported.
    pub(crate) first_import: u32,
    /// Whether the complete CRL is signed under this identity. If it isn't, new certificates must name a
    /// partition instead.
    pub(crate) signs_complete_crl: bool,
}

impl CrlIssuer {
    /// The identity in a CA's first certificate.
    pub(crate) const ORIGINAL: Self = Self { first_import: 0, signs_complete_crl: true };
}

impl RevocationConfiguration {
    /// Validates the configuration in a request, and returns it with the defaults filled in.
    pub(crate) fn validated(mut self) -> Result<Self, Exception> {
        let crl = &mut self.crl_configuration;
        let ocsp = &mut self.ocsp_configuration;
        normalize_cname("CrlConfiguration.CustomCname", &mut crl.custom_cname)?;
        normalize_cname("OcspConfiguration.OcspCustomCname", &mut ocsp.ocsp_custom_cname)?;

        if !ocsp.enabled && ocsp.ocsp_custom_cname.is_some() {
            return Err(invalid("OcspConfiguration isn't Enabled, so it can't have OcspCustomCname"));
        }
        crl.check()?;

        if crl.enabled {
            crl.s3_object_acl.get_or_insert_with(|| "PUBLIC_READ".to_owned());
            crl.crl_type.get_or_insert(CrlType::Complete);
        }
        Ok(self)
    }

    /// Returns how long a CRL is valid, in seconds, or `None` if the CA publishes no CRLs.
    pub(crate) fn crl_lifetime(&self) -> Option<i64> {
        let crl = &self.crl_configuration;
        if !crl.enabled {
            return None;
        }
        Some(i64::from(crl.expiration_in_days.unwrap_or(DEFAULT_CRL_DAYS)) * DAY)
    }

    pub(crate) fn has_ocsp(&self) -> bool {
        self.ocsp_configuration.enabled
    }

    /// Returns the URLs for a new certificate. `number` is the count of certificates that the CA has issued
    /// before it.
    pub(crate) fn urls(
        &self,
        base: &RevocationUrl,
        ca_id: &str,
        number: usize,
        issuer: CrlIssuer,
    ) -> RevocationUrls {
        let ocsp = self.ocsp_configuration.url(base, ca_id);
        let crl = &self.crl_configuration;
        if !crl.enabled || crl.omits_extension() {
            return RevocationUrls { crl: None, partition: None, ocsp };
        }

        let stem = crl.url_stem(base, ca_id);
        if crl.crl_type != Some(CrlType::Partitioned) && issuer.signs_complete_crl {
            return RevocationUrls { crl: Some(format!("{stem}.crl")), partition: None, ocsp };
        }

        let partition = partition_url(&stem, number / PARTITION_SIZE, issuer);
        RevocationUrls { crl: Some(partition.clone()), partition: Some(partition), ocsp }
    }
}

impl CrlConfiguration {
    fn check(&self) -> Result<(), Exception> {
        if !self.enabled {
            if *self != Self::default() {
                return Err(invalid("CrlConfiguration isn't Enabled, so it can't have other members"));
            }
            return Ok(());
        }

        if self.s3_bucket_name.is_none() {
            return Err(invalid(
                "CrlConfiguration needs S3BucketName. Any name works, because the daemon serves the CRL",
            ));
        }
        if self.omits_extension() && self.custom_cname.is_some() {
            return Err(invalid(
                "CrlConfiguration has OmitExtension, so no certificate names CustomCname: omit one of them",
            ));
        }
        Ok(())
    }

    /// Returns whether certificates are issued without the CRL Distribution Points extension.
    fn omits_extension(&self) -> bool {
        self.crl_distribution_point_extension_configuration.is_some_and(|extension| extension.omit_extension)
    }

    /// Returns the URL of a CA's complete CRL without `.crl`, which is also the directory of its partitions.
    fn url_stem(&self, base: &RevocationUrl, ca_id: &str) -> String {
        let origin = match &self.custom_cname {
            Some(cname) => format!("http://{cname}"),
            None => base.0.clone(),
        };
        let path = self.custom_path.as_deref().unwrap_or("crl");

        let directory = format!("{}/{path}", origin.trim_end_matches('/'));
        format!("{}/{ca_id}", directory.trim_end_matches('/'))
    }
}

impl OcspConfiguration {
    /// Returns the URL of a CA's OCSP responder, or `None` if OCSP is disabled.
    fn url(&self, base: &RevocationUrl, ca_id: &str) -> Option<String> {
        if !self.enabled {
            return None;
        }
        Some(match &self.ocsp_custom_cname {
            Some(cname) => format!("http://{cname}"),
            None => format!("{}/ocsp/{ca_id}", base.0),
        })
    }
}

/// Returns the URL of a CRL partition, whose file name is a UUID derived from all arguments.
///
/// The name depends on `stem` because a partition contains its own URL, so a change of the host or the path
/// must start a new partition.
fn partition_url(stem: &str, index: usize, issuer: CrlIssuer) -> String {
    let digest = Sha256::digest(match issuer.first_import {
        0 => format!("{stem}/{index}"),
        import => format!("{stem}/{index}/{import}"),
    });

    let name = uuid(u128::from_be_bytes(std::array::from_fn(|index| digest[index])));
    format!("{stem}/{name}.crl")
}

/// Treats an empty CNAME as absent, and rejects a CNAME that starts with a scheme.
fn normalize_cname(member: &str, cname: &mut Option<String>) -> Result<(), Exception> {
    cname.take_if(|cname| cname.is_empty());
    if cname.as_ref().is_some_and(|cname| cname.contains("://")) {
        return Err(invalid(&format!("{member} must begin with the host name: omit http://")));
    }
    Ok(())
}

/// Returns the exception for an invalid configuration. `problem` must start with the name of the invalid
/// member.
fn invalid(problem: &str) -> Exception {
    errors::validation(format!("RevocationConfiguration.{problem}."))
}

impl From<SocketAddr> for RevocationUrl {
    fn from(mut address: SocketAddr) -> Self {
        // Clients can't connect to a wildcard address such as 0.0.0.0.
        if address.ip().is_unspecified() {
            address.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        Self(format!("http://{address}"))
    }
}

impl TryFrom<String> for RevocationUrl {
    type Error = RevocationUrlError;

    fn try_from(setting: String) -> Result<Self, RevocationUrlError> {
        let url = setting.trim().trim_end_matches('/');
        // Paths are appended to the URL, so it can't have a query or a fragment.
        let is_plain = url.bytes().all(|byte| byte.is_ascii_graphic() && !b"?#".contains(&byte));

        match url.split_once("://") {
            Some(("http" | "https", rest)) if is_plain && !rest.starts_with('/') => Ok(Self(url.to_owned())),
            _ => Err(RevocationUrlError { setting }),
        }
    }
}

impl fmt::Display for RevocationUrlError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "revocation_url is {:?}: use a URL without a query, such as http://ca.example:5556",
            self.setting
        )
    }
}

impl std::error::Error for RevocationUrlError {}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_partition_has_a_url_of_its_own() {
        let url = |path: &str, number| {
            let crl = json!({"Enabled": true, "CrlType": "PARTITIONED", "CustomPath": path});
            let configuration =
                RevocationConfiguration::deserialize(json!({"CrlConfiguration": crl})).unwrap();
            let base = RevocationUrl::from("0.0.0.0:80".parse::<SocketAddr>().unwrap());
            configuration.urls(&base, "ID", number, CrlIssuer::ORIGINAL).partition.unwrap()
        };
        assert!(url("/", 0).starts_with("http://127.0.0.1:80/ID/"), "{}", url("/", 0));
        assert_eq!(url("a", 0), url("a", PARTITION_SIZE - 1));
        let file = |url: String| url.rsplit('/').next().unwrap().to_owned();
        assert_ne!(file(url("a", 0)), file(url("a", PARTITION_SIZE)));
        assert_ne!(file(url("a", 0)), file(url("b", 0)));
    }

    #[test]
    fn the_setting_is_a_url_that_can_have_a_path() {
        let read = |text: &str| RevocationUrl::try_from(text.to_owned()).map(|url| url.0).ok();
        assert_eq!(read(" http://ca.example:5556/pki/ ").as_deref(), Some("http://ca.example:5556/pki"));
        for text in
            ["", "ca.example", "http://", "http:///x", "ftp://ca", "http://ca/?x", "http://c a", "http://é"]
        {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
