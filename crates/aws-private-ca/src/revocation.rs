//! How an authority publishes revocations: its configuration, and the URLs in its certificates.

use std::net::{Ipv4Addr, SocketAddr};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use strongroom_aws::{DAY, Exception, choices, uuid};

use crate::errors;

/// The number of certificates that name one partition of a CRL.
const PARTITION: usize = 100_000;
/// How long a CRL is valid by default, in days.
const CRL_DAYS: u16 = 7;

choices! {
    /// Whether a CRL has parts.
    CrlType {
        /// All certificates name one file.
        Complete = "COMPLETE",
        /// Each certificate names a partition.
        Partitioned = "PARTITIONED",
    }
}

/// The start of the URLs of CRLs and OCSP in certificates, without a slash at its end.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct RevocationUrl(String);

/// The shape `RevocationConfiguration`.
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

/// The URLs for a certificate.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Urls {
    pub(crate) crl: Option<String>,
    /// The same as `crl`, if that is a partition.
    pub(crate) partition: Option<String>,
    pub(crate) ocsp: Option<String>,
}

/// The subject and key identifier under which an authority issues a certificate. A renewal can change them,
/// and a CRL has only one issuer, so each needs CRLs of its own.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CrlIssuer {
    /// The number of the first import that has them.
    pub(crate) first_import: u32,
    /// Whether the complete CRL has them. Otherwise the certificate names a partition.
    pub(crate) signs_complete_crl: bool,
}

impl CrlIssuer {
    /// The issuer of an authority that no renewal has changed.
    pub(crate) const ORIGINAL: Self = Self { first_import: 0, signs_complete_crl: true };
}

impl RevocationConfiguration {
    /// Checks the configuration of a request, and adds the defaults.
    pub(crate) fn completed(mut self) -> Result<Self, Exception> {
        let (crl, ocsp) = (&mut self.crl_configuration, &mut self.ocsp_configuration);
        let refused = |what: &str| Err(errors::validation(format!("RevocationConfiguration.{what}.")));
        for (member, cname) in [
            ("CrlConfiguration.CustomCname", &mut crl.custom_cname),
            ("OcspConfiguration.OcspCustomCname", &mut ocsp.ocsp_custom_cname),
        ] {
            cname.take_if(|cname| cname.is_empty());
            if cname.as_ref().is_some_and(|cname| cname.contains("://")) {
                return refused(&format!("{member} must begin with the host name: omit http://"));
            }
        }
        if !ocsp.enabled && ocsp.ocsp_custom_cname.is_some() {
            return refused("OcspConfiguration isn't Enabled, so it can't have OcspCustomCname");
        }
        if !crl.enabled {
            if *crl != CrlConfiguration::default() {
                return refused("CrlConfiguration isn't Enabled, so it can't have other members");
            }
            return Ok(self);
        }
        if crl.s3_bucket_name.is_none() {
            return refused(
                "CrlConfiguration needs S3BucketName. Any name works, because the daemon serves the CRL",
            );
        }
        if crl.omits_extension() && crl.custom_cname.is_some() {
            return refused(
                "CrlConfiguration has OmitExtension, so no certificate names CustomCname: omit one of them",
            );
        }
        crl.s3_object_acl.get_or_insert_with(|| "PUBLIC_READ".to_owned());
        crl.crl_type.get_or_insert(CrlType::Complete);
        Ok(self)
    }

    /// Returns how long a CRL is valid, in seconds; `None` if there are no CRLs.
    pub(crate) fn crl_life(&self) -> Option<i64> {
        let crl = &self.crl_configuration;
        crl.enabled.then(|| i64::from(crl.expiration_in_days.unwrap_or(CRL_DAYS)) * DAY)
    }

    pub(crate) fn has_ocsp(&self) -> bool {
        self.ocsp_configuration.enabled
    }

    /// Returns the URLs for the certificate with a number, of the authority with an id.
    pub(crate) fn urls(&self, base: &RevocationUrl, id: &str, number: usize, issuer: CrlIssuer) -> Urls {
        let (crl, ocsp) = (&self.crl_configuration, &self.ocsp_configuration);
        let ocsp = ocsp.enabled.then(|| match &ocsp.ocsp_custom_cname {
            Some(cname) => format!("http://{cname}"),
            None => format!("{}/ocsp/{id}", base.0),
        });
        if !crl.enabled || crl.omits_extension() {
            return Urls { crl: None, partition: None, ocsp };
        }
        let host =
            crl.custom_cname.as_ref().map_or_else(|| base.0.clone(), |cname| format!("http://{cname}"));
        let folder =
            format!("{}/{}", host.trim_end_matches('/'), crl.custom_path.as_deref().unwrap_or("crl"));
        let name = format!("{}/{id}", folder.trim_end_matches('/'));
        // A partition has its own URL in it, so another host or path needs another partition.
        let partition =
            (crl.crl_type == Some(CrlType::Partitioned) || !issuer.signs_complete_crl).then(|| {
                let digest = Sha256::digest(match issuer.first_import {
                    0 => format!("{name}/{}", number / PARTITION),
                    import => format!("{name}/{}/{import}", number / PARTITION),
                });
                format!("{name}/{}.crl", uuid(u128::from_be_bytes(std::array::from_fn(|at| digest[at]))))
            });
        Urls { crl: Some(partition.clone().unwrap_or_else(|| format!("{name}.crl"))), partition, ocsp }
    }
}

impl CrlConfiguration {
    fn omits_extension(&self) -> bool {
        self.crl_distribution_point_extension_configuration.is_some_and(|extension| extension.omit_extension)
    }
}

impl From<SocketAddr> for RevocationUrl {
    fn from(mut address: SocketAddr) -> Self {
        if address.ip().is_unspecified() {
            address.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        Self(format!("http://{address}"))
    }
}

impl TryFrom<String> for RevocationUrl {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let url = text.trim().trim_end_matches('/');
        let is_plain = url.bytes().all(|byte| byte.is_ascii_graphic() && !b"?#".contains(&byte));
        match url.split_once("://") {
            Some(("http" | "https", rest)) if is_plain && !rest.starts_with('/') => Ok(Self(url.to_owned())),
            _ => Err(format!(
                "revocation_url is {text:?}: use a URL without a query, such as http://ca.example:5556"
            )),
        }
    }
}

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
        assert_eq!(url("a", 0), url("a", PARTITION - 1));
        let file = |url: String| url.rsplit('/').next().unwrap().to_owned();
        assert_ne!(file(url("a", 0)), file(url("a", PARTITION)));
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
