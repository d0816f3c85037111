//! Manages mutual TLS: which client certificates the cluster accepts (`strongroom cluster mtls`).
//!
//! A *trust anchor* is a CA whose client certificates the cluster accepts. If mutual TLS is *enforced*,
//! clients without such a certificate are rejected.
//!
//! Officers change these settings, and need as many approvals as the quorum value `cluster` requires. The
//! settings apply only to connections over TCP. A client on the same machine can always use a node's Unix
//! socket, so officers can't lock themselves out.

use std::fmt::Display;
use std::sync::Arc;

use strongroom_crypto::x509::{Certificate, check_authority};
use strongroom_model::{
    Blob, Error, FIRST_OFFICER, HsmType, MtlsEnforcement, Profile, Result, ReturnCode, Service, limits,
};
use strongroom_wire::{Response, TrustAnchorInfo};

use crate::access::Caller;
use crate::state::{Change, ClientTrust, Expect, Record, RecordKey, Replica, TrustAnchor};

impl Caller<'_> {
    pub(crate) fn trust_anchors(&self) -> Response {
        let trust = current_trust(&self.node.replica.read());
        Response::TrustAnchors(trust.anchors.iter().map(anchor_info).collect())
    }

    pub(crate) fn mtls_enforcement(&self) -> Response {
        let enforced = current_trust(&self.node.replica.read()).enforced;
        Response::MtlsEnforcement(if enforced { MtlsEnforcement::Cluster } else { MtlsEnforcement::None })
    }

    /// Registers a CA's certificate, so that the cluster accepts the client certificates that the CA has
    /// issued.
    pub(crate) fn register_trust_anchor(&self, der: &[u8]) -> Result<Response> {
        self.check_mtls_supported()?;
        check_anchor_certificate(der, self.node.clock.now())?;

        let added = self.update_trust(|trust| {
            if trust.anchors.iter().any(|anchor| anchor.certificate == der) {
                return Err(invalid_certificate("Trust anchor already exists."));
            }
            if trust.anchors.len() >= limits::MAX_TRUST_ANCHORS {
                let message = format!(
                    "the cluster has reached its limit of {} trust anchors: deregister one first",
                    limits::MAX_TRUST_ANCHORS
                );
                let error = Error::new(ReturnCode::ACTION_PROHIBITED, message);
                return Err(self.with_vendor_message("Maximum number of certificates registered.", error));
            }

            // References are never reused, so the new anchor gets the one after the last assigned reference.
            trust.last += 1;
            let anchor = TrustAnchor { reference: trust.last, certificate: der.to_vec() };
            trust.anchors.push(anchor.clone());
            Ok(anchor)
        })?;
        Ok(Response::TrustAnchors(vec![anchor_info(&added)]))
    }

    /// Removes a trust anchor. The last anchor can't be removed while mutual TLS is enforced.
    pub(crate) fn deregister_trust_anchor(&self, reference: u32) -> Result<Response> {
        self.check_mtls_supported()?;

        self.update_trust(|trust| {
            let old_count = trust.anchors.len();
            trust.anchors.retain(|anchor| anchor.reference != reference);
            if trust.anchors.len() == old_count {
                let message = format!(
                    "there is no trust anchor {reference:#04x}: run `strongroom cluster mtls list-trust-anchors` \
                     to list them"
                );
                return Err(Error::new(ReturnCode::ARGUMENTS_BAD, message));
            }

            if trust.enforced && trust.anchors.is_empty() {
                return Err(Error::new(
                    ReturnCode::ACTION_PROHIBITED,
                    "mutual TLS is enforced, so no client could connect without the last trust anchor: register \
                     another, or run `strongroom cluster mtls set-enforcement --level none` first",
                ));
            }
            Ok(())
        })?;
        Ok(Response::Done)
    }

    /// Sets whether clients must present a certificate from one of the trust anchors.
    pub(crate) fn set_mtls_enforcement(&self, level: MtlsEnforcement) -> Result<Response> {
        self.check_mtls_supported()?;
        if self.principal.is_none_or(|principal| principal.user.as_str() != FIRST_OFFICER) {
            let error = Error::new(
                ReturnCode::ACTION_PROHIBITED,
                "only the officer `admin` can set the enforcement of mutual TLS: log in as admin",
            );
            return Err(self.with_vendor_message("An Admin must be logged in to set policy on an HSM", error));
        }

        let enforced = level == MtlsEnforcement::Cluster;
        self.update_trust(|trust| {
            if enforced && trust.anchors.is_empty() {
                return Err(Error::new(
                    ReturnCode::ACTION_PROHIBITED,
                    "there is no trust anchor, so no client could connect: run `strongroom cluster mtls \
                     register-trust-anchor` first",
                ));
            }
            trust.enforced = enforced;
            Ok(())
        })?;
        Ok(Response::Done)
    }

    /// Checks that the imitated HSM type supports mutual TLS. CloudHSM's `hsm1.medium` doesn't.
    fn check_mtls_supported(&self) -> Result<()> {
        if self.profile == Profile::CloudHsm && self.profile_settings.cloudhsm_options.hsm == HsmType::Hsm1 {
            return Err(Error::new(
                ReturnCode::FUNCTION_NOT_SUPPORTED,
                "mutual TLS needs the HSM type hsm2m.medium, and this cluster has hsm1.medium",
            ));
        }
        Ok(())
    }

    /// Checks that enough officers have approved, applies `update` to a copy of the settings, and commits the
    /// result. `update` is called again if the commit conflicts with another change.
    fn update_trust<T>(&self, update: impl Fn(&mut ClientTrust) -> Result<T>) -> Result<T> {
        self.check_policy_not_stale()?;
        self.node.cluster_handle.check_not_stale(&[RecordKey::ClientTrust])?;

        self.commit(|replica| {
            let approval = self.check_officer_approval(replica, Service::Cluster)?;
            let mut trust = current_trust(replica);
            let outcome = update(&mut trust)?;

            let expect = replica.version(&RecordKey::ClientTrust).map_or(Expect::Absent, Expect::Version);
            let record = Some(Record::ClientTrust(Arc::new(trust)));
            Ok((Change::of(RecordKey::ClientTrust, expect, record).with_approval(approval), outcome))
        })
    }
}

/// Checks that a certificate is currently valid, and can issue client certificates.
fn check_anchor_certificate(der: &[u8], now: u64) -> Result<()> {
    let anchor = Certificate::from_der(der)
        .map_err(|error| invalid_certificate(format_args!("it {}", error.message)))?;

    // Only a self-issued certificate is checked against its issuer. An intermediate CA can be a trust anchor
    // too, but its issuer's certificate isn't available here.
    let issuer = if anchor.claims_issuer(&anchor) { Some(&anchor) } else { None };
    check_authority(&anchor, issuer).map_err(|error| invalid_certificate(format_args!("it {error}")))?;
    if now < anchor.not_before() || now > anchor.not_after() {
        return Err(invalid_certificate(format_args!("it isn't valid now, but {}", anchor.validity())));
    }

    strongroom_tls::check_trust_anchor(der)
        .map_err(|error| invalid_certificate(format_args!("it can't be used for TLS: {error}")))
}

/// Returns a copy of the cluster's settings for mutual TLS, or the defaults if they were never set.
fn current_trust(replica: &Replica) -> ClientTrust {
    replica.client_trust().map_or_else(ClientTrust::default, |trust| (**trust).clone())
}

fn anchor_info(anchor: &TrustAnchor) -> TrustAnchorInfo {
    TrustAnchorInfo { reference: anchor.reference, certificate: Blob::from(anchor.certificate.as_slice()) }
}

fn invalid_certificate(reason: impl Display) -> Error {
    Error::new(ReturnCode::ARGUMENTS_BAD, format!("Invalid Certificate: {reason}"))
}
