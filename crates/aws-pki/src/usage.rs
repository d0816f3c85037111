//! The KeyUsage and ExtendedKeyUsage extensions (RFC 5280 sections 4.2.1.3 and 4.2.1.12).

use der::flagset::FlagSet;
use strongroom_aws::choices;
use x509_cert::ext::pkix::KeyUsages;

use crate::asn1::Extension;
use crate::oid::{self, Oid};
use crate::subject::optional_members;

optional_members! {
    /// The flags of the KeyUsage extension, as the API represents them.
    KeyUsage {
        digital_signature: bool,
        non_repudiation: bool,
        key_encipherment: bool,
        data_encipherment: bool,
        key_agreement: bool,
        key_cert_sign: bool,
        #[serde(rename = "CRLSign")]
        crl_sign: bool,
        encipher_only: bool,
        decipher_only: bool,
    }
}

choices! {
    /// An extended key usage that has a name in the API.
    Purpose {
        ServerAuth = "SERVER_AUTH",
        ClientAuth = "CLIENT_AUTH",
        CodeSigning = "CODE_SIGNING",
        EmailProtection = "EMAIL_PROTECTION",
        TimeStamping = "TIME_STAMPING",
        OcspSigning = "OCSP_SIGNING",
        SmartCardLogin = "SMART_CARD_LOGIN",
        DocumentSigning = "DOCUMENT_SIGNING",
        CertificateTransparency = "CERTIFICATE_TRANSPARENCY",
    }
}

impl Purpose {
    pub(crate) fn oid(self) -> Oid {
        match self {
            Self::ServerAuth => oid::known!("1.3.6.1.5.5.7.3.1"),
            Self::ClientAuth => oid::known!("1.3.6.1.5.5.7.3.2"),
            Self::CodeSigning => oid::known!("1.3.6.1.5.5.7.3.3"),
            Self::EmailProtection => oid::known!("1.3.6.1.5.5.7.3.4"),
            Self::TimeStamping => oid::known!("1.3.6.1.5.5.7.3.8"),
            Self::OcspSigning => oid::known!("1.3.6.1.5.5.7.3.9"),
            Self::SmartCardLogin => oid::known!("1.3.6.1.4.1.311.20.2.2"),
            Self::DocumentSigning => oid::known!("1.3.6.1.4.1.311.10.3.12"),
            Self::CertificateTransparency => oid::known!("1.3.6.1.4.1.11129.2.4.4"),
        }
    }
}

impl KeyUsage {
    /// Encodes the extension. Returns `None` if no flag is set, because the extension must not be empty (RFC
    /// 5280 section 4.2.1.3).
    pub(crate) fn extension(&self) -> der::Result<Option<Extension>> {
        let flags = [
            (self.digital_signature, KeyUsages::DigitalSignature),
            (self.non_repudiation, KeyUsages::NonRepudiation),
            (self.key_encipherment, KeyUsages::KeyEncipherment),
            (self.data_encipherment, KeyUsages::DataEncipherment),
            (self.key_agreement, KeyUsages::KeyAgreement),
            (self.key_cert_sign, KeyUsages::KeyCertSign),
            (self.crl_sign, KeyUsages::CRLSign),
            (self.encipher_only, KeyUsages::EncipherOnly),
            (self.decipher_only, KeyUsages::DecipherOnly),
        ];
        let usages: Vec<_> =
            flags.into_iter().filter(|(flag, _)| *flag == Some(true)).map(|(_, usage)| usage).collect();

        if usages.is_empty() {
            return Ok(None);
        }
        key_usage(&usages).map(Some)
    }
}

/// Creates a critical KeyUsage extension.
pub(crate) fn key_usage(usages: &[KeyUsages]) -> der::Result<Extension> {
    let flags = usages.iter().fold(FlagSet::<KeyUsages>::default(), |flags, usage| flags | *usage);
    Extension::critical(oid::KEY_USAGE, &flags)
}
