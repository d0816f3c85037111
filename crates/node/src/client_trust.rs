//! Mutual TLS: which client certificates the cluster accepts (`cluster mtls`).
//!
//! Officers set it, with the approvals of the quorum service `cluster`. It holds for connections over TCP. Clients on the same
//! machine can always connect over a node's Unix socket, so nobody can lock themselves out.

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
        let trust = trust(&self.node.replica.read());
        Response::TrustAnchors(trust.anchors.iter().map(info).collect())
    }

    pub(crate) fn mtls_enforcement(&self) -> Response {
        let enforced = trust(&self.node.replica.read()).enforced;
        Response::MtlsEnforcement(if enforced { MtlsEnforcement::Cluster } else { MtlsEnforcement::None })
    }

    /// Accepts clients whose certificates were issued by this one (DER).
    pub(crate) fn register_trust_anchor(&self, der: &[u8]) -> Result<Response> {
        self.check_mtls_supported()?;
        check(der, self.node.clock.now())?;
        let added = self.change_trust(|trust| {
            if trust.anchors.iter().any(|anchor| anchor.certificate == der) {
                return Err(bad("Invalid Certificate: Trust anchor already exists."));
            }
            if trust.anchors.len() >= limits::MAX_TRUST_ANCHORS {
                let error = Error::new(
                    ReturnCode::ACTION_PROHIBITED,
                    format!(
                        "the cluster has reached its limit of {} trust anchors: deregister one first",
                        limits::MAX_TRUST_ANCHORS
                    ),
                );
                return Err(self.with_vendor_message("Maximum number of certificates registered.", error));
            }
            trust.last += 1;
            let anchor = TrustAnchor { reference: trust.last, certificate: der.to_vec() };
            trust.anchors.push(anchor.clone());
            Ok(anchor)
        })?;
        Ok(Response::TrustAnchors(vec![info(&added)]))
    }

    pub(crate) fn deregister_trust_anchor(&self, reference: u32) -> Result<Response> {
        self.check_mtls_supported()?;
        self.change_trust(|trust| {
            let before = trust.anchors.len();
            trust.anchors.retain(|anchor| anchor.reference != reference);
            if trust.anchors.len() == before {
                return Err(bad(format!(
                    "there is no trust anchor {reference:#04x}: run `strongroom cluster mtls list-trust-anchors` to list them"
                )));
            }
            if trust.enforced && trust.anchors.is_empty() {
                return Err(Error::new(
                    ReturnCode::ACTION_PROHIBITED,
                    "mutual TLS is enforced, so no client could connect without the last trust anchor: register another, or run \
                     `strongroom cluster mtls set-enforcement --level none` first",
                ));
            }
            Ok(())
        })?;
        Ok(Response::Done)
    }

    /// Sets whether clients without such a certificate can connect.
    pub(crate) fn set_mtls_enforcement(&self, level: MtlsEnforcement) -> Result<Response> {
        self.check_mtls_supported()?;
        if self.principal.is_none_or(|principal| principal.user.as_str() != FIRST_OFFICER) {
            let error = Error::new(
                ReturnCode::ACTION_PROHIBITED,
                "only the officer `admin` can set the enforcement of mutual TLS: log in as admin",
            );
            return Err(self.with_vendor_message("An Admin must be logged in to set policy on an HSM", error));
        }
        self.change_trust(|trust| {
            if level == MtlsEnforcement::Cluster && trust.anchors.is_empty() {
                return Err(Error::new(
                    ReturnCode::ACTION_PROHIBITED,
                    "there is no trust anchor, so no client could connect: run `strongroom cluster mtls register-trust-anchor` first",
                ));
            }
            trust.enforced = level == MtlsEnforcement::Cluster;
            Ok(())
        })?;
        Ok(Response::Done)
    }

    /// Checks that the HSM type has mutual TLS, which `hsm1.medium` lacks.
    fn check_mtls_supported(&self) -> Result<()> {
        if self.profile == Profile::CloudHsm && self.profile_settings.cloudhsm_options.hsm == HsmType::Hsm1 {
            return Err(Error::new(
                ReturnCode::FUNCTION_NOT_SUPPORTED,
                "mutual TLS needs the HSM type hsm2m.medium, and this cluster has hsm1.medium",
            ));
        }
        Ok(())
    }

    fn change_trust<T>(&self, change: impl Fn(&mut ClientTrust) -> Result<T>) -> Result<T> {
        self.check_policy_not_stale()?;
        self.node.cluster_handle.must_not_be_stale(&[RecordKey::ClientTrust])?;
        self.commit(|replica| {
            let approved = self.check_officer_approval(replica, Service::Cluster)?;
            let mut trust = trust(replica);
            let made = change(&mut trust)?;
            let expect = replica.version(&RecordKey::ClientTrust).map_or(Expect::Absent, Expect::Version);
            let record = Some(Record::ClientTrust(Arc::new(trust)));
            Ok((Change::of(RecordKey::ClientTrust, expect, record).with_approval(approved), made))
        })
    }
}

/// Checks that a certificate can issue client certificates.
fn check(der: &[u8], now: u64) -> Result<()> {
    let refused = |why: &str| bad(format!("Invalid Certificate: it {why}"));
    let anchor = Certificate::from_der(der).map_err(|error| refused(&error.message))?;

    // An anchor needn't be a root, and then its issuer is unknown.
    let issuer = if anchor.names_as_issuer(&anchor) { Some(&anchor) } else { None };
    check_authority(&anchor, issuer).map_err(|error| refused(&error.to_string()))?;
    if now < anchor.not_before() || now > anchor.not_after() {
        return Err(refused(&format!("isn't valid now, but {}", anchor.validity())));
    }

    strongroom_tls::check_trust_anchor(der)
        .map_err(|error| refused(&format!("can't be used for TLS: {error}")))
}

fn trust(replica: &Replica) -> ClientTrust {
    replica.client_trust().map_or_else(ClientTrust::default, |trust| (**trust).clone())
}

fn info(anchor: &TrustAnchor) -> TrustAnchorInfo {
    TrustAnchorInfo { reference: anchor.reference, certificate: Blob::from(anchor.certificate.as_slice()) }
}

fn bad(why: impl Into<String>) -> Error {
    Error::new(ReturnCode::ARGUMENTS_BAD, why)
}
