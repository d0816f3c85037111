//! Builds the TLS configuration of a cluster's nodes: their certificate, and the clients that they accept.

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

/// ECDSA verifiers for each curve and hash that a trust anchor (a CA for client certificates) may use. They
/// are needed because the verifiers in *ring* cover neither P-521 nor SHA-512, and don't accept compressed
/// points.
static ECDSA_VERIFIERS: [&dyn SignatureVerificationAlgorithm; 9] = {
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

/// Verifies the signatures in client certificates. It uses the same code that checks a trust anchor when the
/// anchor is registered.
#[derive(Debug)]
struct Ecdsa {
    curve: AlgorithmIdentifier,
    hash: AlgorithmIdentifier,
}

/// A TLS configuration, along with the state from which it was built.
struct CachedTls {
    /// The version of the record with the cluster's TLS key and certificate.
    identity_version: Option<Revision>,
    trust: TrustedClients,
    tls: ServerTls,
}

/// Returns a function that yields the cluster's current TLS configuration.
///
/// Each handshake calls the function, because the cluster's certificate and its trust anchors can change at
/// any time, even through another machine. The configuration is rebuilt only after such a change.
pub(crate) fn for_cluster(cluster: &Arc<Cluster>, allows_tls12: bool) -> Arc<TlsPolicy> {
    let cluster = Arc::clone(cluster);
    let cache: Mutex<Option<CachedTls>> = Mutex::default();

    Arc::new(move || {
        let trust = cluster.client_trust();
        let identity_version = cluster.read(|state| state.version(&RecordKey::Identity));

        let mut cache = cache.lock();
        if let Some(cached) = &*cache
            && cached.identity_version == identity_version
            && cached.trust == trust
        {
            return Ok(cached.tls.clone());
        }

        let tls = build(&cluster, &trust, allows_tls12)?;
        *cache = Some(CachedTls { identity_version, trust, tls: tls.clone() });
        Ok(tls)
    })
}

fn build(cluster: &Cluster, trust: &TrustedClients, allows_tls12: bool) -> Result<ServerTls, AcceptError> {
    let Some(identity) = cluster.tls_identity() else {
        return Err(AcceptError::NoCertificate { cluster: cluster.name().to_owned() });
    };

    let trust = ClientTrust {
        anchors: trust.anchors.clone(),
        enforced: trust.enforced,
        algorithms: &ECDSA_VERIFIERS,
    };
    Pair::new(identity.chain, identity.key.as_ref())
        .and_then(|pair| ServerTls::new(pair, &trust, allows_tls12))
        .map_err(|error| AcceptError::UnusableCertificate { cluster: cluster.name().to_owned(), error })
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
