//! The certificate that a cluster's nodes use for TLS, and the clients that they accept.

use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_cluster::{Cluster, TrustedClients};
use strongroom_daemon_listener::{AcceptError, TlsPolicy};
use strongroom_node::state::{RecordKey, Revision};
use strongroom_tls::{ClientTrust, Pair, ServerTls};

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
    let trust = ClientTrust { anchors: trust.anchors.clone(), enforced: trust.enforced };
    ServerTls::new(pair, &trust, tls12).map_err(failed)
}
