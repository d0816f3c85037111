//! A network that loses, delays, repeats and reorders messages.

use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_node::state::{RecordKey, Revision, Update};

use super::Planted;
use super::seeded_rng::SeededRng;
use crate::replication::link::ReplicationLink;
use crate::replication::transport::Transport;

/// The greatest number of messages on the way. Others are lost.
const MOST: usize = 64;

/// The rates of faults, each per thousand messages.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct NetworkFaults {
    pub(super) lost: usize,
    pub(super) late: usize,
    pub(super) doubled: usize,
}

/// The network between the commit coordinator and the nodes.
pub(super) struct SimNet(Mutex<Inner>);

struct Inner {
    rng: SeededRng,
    network_faults: NetworkFaults,
    under_way: Vec<Packet>,
    planted: Option<Planted>,
    /// How often the planted fault occurred.
    struck: usize,
}

enum Packet {
    Update(Arc<ReplicationLink>, Arc<Update>),
    Ack(Arc<ReplicationLink>, Revision),
}

impl SimNet {
    pub(super) fn new(seed: u64, planted: Option<Planted>) -> Self {
        let (rng, network_faults) = (SeededRng::new(seed), NetworkFaults::default());
        Self(Mutex::new(Inner { rng, network_faults, under_way: Vec::new(), planted, struck: 0 }))
    }

    pub(super) fn set_weather(&self, network_faults: NetworkFaults) {
        self.0.lock().network_faults = network_faults;
    }

    pub(super) fn struck(&self) -> usize {
        self.0.lock().struck
    }

    /// Loses all messages on the way, as after a crash of the daemon.
    pub(super) fn clear(&self) {
        self.0.lock().under_way.clear();
    }

    /// Delivers some of the messages on the way, in any order.
    pub(super) fn tick(&self) {
        let count = {
            let mut inner = self.0.lock();
            let most = inner.under_way.len() + 1;
            inner.rng.below(most)
        };
        for _ in 0..count {
            let mut inner = self.0.lock();
            if inner.under_way.is_empty() {
                return;
            }
            let most = inner.under_way.len();
            let at = inner.rng.below(most);
            let packet = inner.under_way.swap_remove(at);
            drop(inner);
            self.arrive(packet);
        }
    }

    fn travel(&self, packet: Packet) {
        let arrives = {
            let mut inner = self.0.lock();
            let NetworkFaults { lost, late, doubled } = inner.network_faults;
            if inner.rng.chance(lost) {
                return;
            }
            if inner.rng.chance(doubled) {
                let double = packet.double();
                inner.keep(double);
            }
            if inner.rng.chance(late) {
                inner.keep(packet);
                None
            } else {
                Some(packet)
            }
        };
        if let Some(packet) = arrives {
            self.arrive(packet);
        }
    }

    fn arrive(&self, packet: Packet) {
        match packet {
            Packet::Update(link, update) => {
                let update = self.0.lock().spoil(update);
                if let Some(revision) = link.deliver(&update) {
                    self.travel(Packet::Ack(link, revision));
                }
            }
            Packet::Ack(link, revision) => link.record_ack(revision),
        }
    }
}

impl Transport for SimNet {
    fn send(&self, link: &Arc<ReplicationLink>, update: &Arc<Update>) {
        self.travel(Packet::Update(Arc::clone(link), Arc::clone(update)));
    }

    fn wait(&self) -> bool {
        self.tick();
        self.0.lock().rng.chance(850)
    }
}

impl Inner {
    fn keep(&mut self, packet: Packet) {
        if self.under_way.len() < MOST {
            self.under_way.push(packet);
        }
    }

    /// Changes a message as the planted fault requires.
    fn spoil(&mut self, update: Arc<Update>) -> Arc<Update> {
        let catches_up = update.base.is_none_or(|base| base + 1 < update.to);
        let doomed = |key: &RecordKey| match self.planted {
            Some(Planted::SkipOnHeal) => catches_up,
            Some(Planted::ForgetDeletion) => matches!(key, RecordKey::Object(_)),
            Some(Planted::ForgetLogout) => matches!(key, RecordKey::Revocation(_)),
            _ => false,
        };
        let deletes = self.planted == Some(Planted::ForgetDeletion);
        let found =
            update.writes.iter().position(|write| doomed(&write.key) && (!deletes || write.record.is_none()));
        let Some(at) = found else { return update };
        self.struck += 1;
        let mut spoiled = (*update).clone();
        spoiled.writes.remove(at);
        Arc::new(spoiled)
    }
}

impl Packet {
    fn double(&self) -> Self {
        match self {
            Self::Update(link, update) => Self::Update(Arc::clone(link), Arc::clone(update)),
            Self::Ack(link, revision) => Self::Ack(Arc::clone(link), *revision),
        }
    }
}
