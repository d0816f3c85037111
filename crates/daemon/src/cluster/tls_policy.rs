//! The certificate that a cluster's nodes use for TLS, and the clients that they accept.

use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_cluster::{Cluster, TrustedClients};
use strongroom_crypto::x509::is_valid_signature;
use strongroom_daemon_listener::{AcceptError, TlsPolicy};
use strongroom_node::state::{RecordKey, Revision};
use strongroom_tls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, alg_id,
};
use strongroom_tls::{ClientTrust, Pair, ServerTls};

/// ECDSA with each curve and hash that a trust anchor may use. *ring* has neither P-521 nor SHA-512, and
/// reads no compressed points.
static ECDSA: [&dyn SignatureVerificationAlgorithm; 9] = {
    use alg_id::{ECDSA_P256, ECDSA_P384, ECDSA_P521, ECDSA_SHA256, ECDSA_SHA384, ECDSA_SHA512};
    [
        &Ecdsa { curve: ECDSA_P256, hash: ECDSA_SHA256 },
        &Ecdsa { curve: ECDSA_P256, hash: ECDSA_SHA384 },
        &Ecdsa { curve: ECDSA_P256, hash: ECDSA_SHA512 },
        &Ecdsa { curve: ECDSA_P384, hash: ECDSA_SHA256 },
        &Ecdsa { curve: ECDSA_P384, hash: ECDSA_SHA384 },
        &Ecdsa { curve: ECDSA_P384, hash: ECDSA_SHA512 },
        &Ecdsa { curve: ECDSA_P521, hash: ECDSA_SHA256 },
        &Ecdsa { curve: ECDSA_P521, hash: ECDSA_SHA384 },
        &Ecdsa { curve: ECDSA_P521, hash: ECDSA_SHA512 },
    ]
};

/// Verifies the signatures of clients' certificates with the code that has checked their trust anchor.
#[derive(Debug)]
struct Ecdsa {
    curve: AlgorithmIdentifier,
    hash: AlgorithmIdentifier,
}

/// Returns the policy of a cluster. Each handshake calls it, because its certificate and the trusted ones can
/// change, also on another machine.
pub(crate) fn of(cluster: &Arc<Cluster>, tls12: bool) -> Arc<TlsPolicy> {
    let cluster = Arc::clone(cluster);
    let last: Mutex<Option<(Option<Revision>, TrustedClients, ServerTls)>> = Mutex::default();
    Arc::new(move || {
        let trust = cluster.client_trust();
        let version = cluster.read(|state| state.version(&RecordKey::Identity));
        let mut last = last.lock();
        if let Some((.., tls)) = last.as_ref().filter(|(of, known, _)| *of == version && *known == trust) {
            return Ok(tls.clone());
        }
        let tls = make(&cluster, &trust, tls12)?;
        *last = Some((version, trust, tls.clone()));
        Ok(tls)
    })
}

fn make(cluster: &Cluster, trust: &TrustedClients, tls12: bool) -> Result<ServerTls, AcceptError> {
    let name = || cluster.name().to_owned();
    let identity = cluster.tls_identity().ok_or_else(|| AcceptError::NoCertificate { cluster: name() })?;
    let failed = |error| AcceptError::UnusableCertificate { cluster: name(), error };
    let pair = Pair::new(identity.chain, identity.key.as_ref()).map_err(failed)?;
    let trust = ClientTrust { anchors: trust.anchors.clone(), enforced: trust.enforced, algorithms: &ECDSA };
    ServerTls::new(pair, &trust, tls12).map_err(failed)
}

impl SignatureVerificationAlgorithm for Ecdsa {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        if is_valid_signature(&self.curve, key, &self.hash, message, signature) {
            Ok(())
        } else {
            Err(InvalidSignature)
        }
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.curve
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.hash
    }
}
