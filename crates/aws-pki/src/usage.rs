//! The uses of a key: the extensions KeyUsage and ExtendedKeyUsage (RFC 5280 sections 4.2.1.3 and 4.2.1.12).

use der::flagset::FlagSet;
use strongroom_aws::choices;
use x509_cert::ext::pkix::KeyUsages;

use crate::asn1::Extension;
use crate::oid::{self, Oid};
use crate::subject::optional_members;

optional_members! {
    /// The uses of a key.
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
        Server = "SERVER_AUTH",
        Client = "CLIENT_AUTH",
        Code = "CODE_SIGNING",
        Email = "EMAIL_PROTECTION",
        TimeStamps = "TIME_STAMPING",
        Ocsp = "OCSP_SIGNING",
        SmartCard = "SMART_CARD_LOGIN",
        Documents = "DOCUMENT_SIGNING",
        Transparency = "CERTIFICATE_TRANSPARENCY",
    }
}

impl Purpose {
    pub(crate) fn oid(self) -> Oid {
        match self {
            Self::Server => oid::known!("1.3.6.1.5.5.7.3.1"),
            Self::Client => oid::known!("1.3.6.1.5.5.7.3.2"),
            Self::Code => oid::known!("1.3.6.1.5.5.7.3.3"),
            Self::Email => oid::known!("1.3.6.1.5.5.7.3.4"),
            Self::TimeStamps => oid::known!("1.3.6.1.5.5.7.3.8"),
            Self::Ocsp => oid::known!("1.3.6.1.5.5.7.3.9"),
            Self::SmartCard => oid::known!("1.3.6.1.4.1.311.20.2.2"),
            Self::Documents => oid::known!("1.3.6.1.4.1.311.10.3.12"),
            Self::Transparency => oid::known!("1.3.6.1.4.1.11129.2.4.4"),
        }
    }
}

impl KeyUsage {
    /// Returns `None` if no use is set, because the extension can't be empty (RFC 5280 section 4.2.1.3).
    pub(crate) fn extension(&self) -> Option<der::Result<Extension>> {
        let given = [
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
        let uses: Vec<_> =
            given.into_iter().filter(|(is_set, _)| *is_set == Some(true)).map(|row| row.1).collect();
        (!uses.is_empty()).then(|| key_usage(&uses))
    }
}

/// Creates the extension KeyUsage, which is critical.
pub(crate) fn key_usage(uses: &[KeyUsages]) -> der::Result<Extension> {
    let all = uses.iter().fold(FlagSet::<KeyUsages>::default(), |all, one| all | *one);
    Extension::new(oid::KEY_USAGE, true, &all)
}
