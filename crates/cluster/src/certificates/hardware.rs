//! The hardware certificates with which a customer verifies that a signing request comes from an HSM.
//!
//! An HSM's *hardware key* certifies the cluster's key. The hardware key is itself certified twice, by AWS's
//! root and by the manufacturer's root ("Verify the Identity and Authenticity of Your Cluster's HSM" in the
//! AWS CloudHSM User Guide: <https://github.com/awsdocs/aws-cloudhsm-user-guide>).
//!
//! Strongroom has no hardware, so every subject in these certificates contains the word `EMULATOR`.

use strongroom_crypto::Key;
use strongroom_crypto::x509::{Issuer, Usage, request};
use strongroom_model::{Mode, Result};
use strongroom_node::state::Identity;

use super::authority::{Authority, AuthorityKind, ORGANIZATION, certify, new_rsa_key};

/// The two root CAs that certify the emulated hardware.
#[derive(Debug)]
pub struct HardwareRoots {
    /// The CA that emulates AWS's root.
    pub aws: Authority,
    /// The CA that emulates the hardware manufacturer's root.
    pub manufacturer: Authority,
}

impl HardwareRoots {
    /// Generates both root CAs. `now` is in seconds since 1970.
    ///
    /// # Errors
    ///
    /// Fails if AWS-LC can't generate a key or sign a certificate.
    pub fn generate(now: u64) -> Result<Self> {
        Ok(Self {
            aws: Authority::generate(AuthorityKind::AwsRoot, now)?,
            manufacturer: Authority::generate(AuthorityKind::ManufacturerRoot, now)?,
        })
    }

    /// Adds the signing request for `key` and the certificates of both chains to a cluster's `identity`. The
    /// hardware key is discarded afterward, because it never signs anything else.
    pub(super) fn certify(&self, key: &Key, identity: &mut Identity, subject: &str, now: u64) -> Result<()> {
        let hardware_key = new_rsa_key()?;
        let hardware_subject =
            format!("CN=Strongroom EMULATOR hardware {},OU=EMULATOR,{ORGANIZATION}", super::random_id());
        let aws_hardware = self.aws.certify_authority(&hardware_key, &hardware_subject, now)?;
        let manufacturer_hardware =
            self.manufacturer.certify_authority(&hardware_key, &hardware_subject, now)?;

        // Both certificates of the hardware key have the same subject, so the HSM's certificate chains to
        // either of them.
        let issuer = Issuer { key: &hardware_key, certificate: Some(&aws_hardware) };
        let hsm = certify(issuer, key, subject, Usage::Server(Vec::new()), now)?;

        identity.request = Some(request(key, subject)?);
        identity.hsm = Some(hsm.der().to_vec());
        identity.aws_hardware = Some(aws_hardware.der().to_vec());
        identity.manufacturer_hardware = Some(manufacturer_hardware.der().to_vec());
        Ok(())
    }
}

/// Returns the subject of a cluster's signing request. It follows the form of the sample in AWS's user guide.
pub(super) fn subject(serial: &str, mode: Mode) -> String {
    let mode = match mode {
        Mode::Fips => "for FIPS mode",
        Mode::NonFips => "for non-FIPS mode",
    };
    format!("CN=HSM:{serial}:PARTN:1\\, {mode},L=Loopback,OU=EMULATOR,{ORGANIZATION},ST=CA,C=US")
}
