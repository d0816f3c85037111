//! Stores in an etcd in memory.

use std::sync::Arc;

use strongroom_store::StoreError;
use strongroom_store::etcd::{DaemonId, EtcdClient, EtcdParts, EtcdStore, MemoryMarker, PlainKeys};

/// Opens the store of a daemon in a place.
pub(crate) fn open_at<C: EtcdClient + 'static>(
    client: &Arc<C>,
    daemon: u8,
    place: &[u8],
    marker: &MemoryMarker,
) -> Result<Arc<EtcdStore>, StoreError> {
    EtcdStore::open(parts_at(client, daemon, place, marker)).map(Arc::new)
}

/// Returns the parts of such a store.
pub(crate) fn parts_at<C: EtcdClient + 'static>(
    client: &Arc<C>,
    daemon: u8,
    place: &[u8],
    marker: &MemoryMarker,
) -> EtcdParts {
    EtcdParts {
        checkpoints: b"/checkpoints/".to_vec(),
        client: Arc::<C>::clone(client),
        prefix: b"/c/".to_vec(),
        cipher: Arc::new(PlainKeys),
        daemon: DaemonId([daemon; 16]),
        machine: format!("machine-{daemon}"),
        place: place.to_vec(),
        marker: Box::new(marker.clone()),
    }
}
