//! Notices when a daemon wants to know about the calls of the application: for its fault plan, or to record
//! them.
//!
//! The module asks [`is_watched`] before each call, so that costs a few instructions and needs no lock. Only
//! if it returns true, the module looks at the client of the call's cluster.

use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};

use strongroom_os::shared_memory::SharedWordsReader;
use strongroom_wire::{
    FLAGS_WORD, HAS_PLAN, IS_RECORDED, LISTS_FUNCTIONS, REMOVALS_WORD, WATCH_FILE, function_bit,
};

use crate::client::Client;
use crate::config::{ClusterConfig, Endpoint};

/// The page of the first daemon that this process uses. Each call reads its flags.
static FIRST: OnceLock<Arc<SharedWordsReader>> = OnceLock::new();
/// The number of other reasons to look at each call: another daemon, a daemon that is reached over TCP and
/// said so, or a trace file.
static OTHERS: AtomicU32 = AtomicU32::new(0);

/// The flags for which the module looks at a call.
const WATCHED: u32 = HAS_PLAN | IS_RECORDED;

/// Reports whether a daemon or the user may want to know about calls.
#[inline]
pub fn is_watched() -> bool {
    FIRST.get().is_some_and(|page| page.load(FLAGS_WORD) & WATCHED != 0)
        || OTHERS.load(Ordering::Relaxed) != 0
}

/// Makes [`is_watched`] return true from now on.
pub fn watch_always() {
    OTHERS.fetch_add(1, Ordering::Relaxed);
}

/// What the daemon of one cluster wants to know.
#[derive(Debug, Default)]
pub(crate) struct Watch {
    page: OnceLock<Arc<SharedWordsReader>>,
    /// The flags that an answer has set, since the client can't see the page.
    told: AtomicU32,
    /// The number of the plan that the client knows.
    pub(crate) plan: AtomicU32,
}

impl Watch {
    /// Looks for the daemon's page beside its sockets.
    pub(crate) fn find_page(&self, config: &ClusterConfig) {
        let socket = config.nodes.iter().find_map(|endpoint| match endpoint {
            Endpoint::Unix(path) => Some(path),
            Endpoint::Tcp { .. } => None,
        });
        if self.page.get().is_none()
            && config.token.as_ref().is_none_or(|token| token.is_verified())
            && let Some(directory) = socket.and_then(|socket| socket.parent())
            && let Some(page) = open(&directory.join(WATCH_FILE))
        {
            let _ = self.page.set(page);
        }
    }

    /// Returns the watch of a forked child.
    pub(crate) fn in_child(&self) -> Self {
        let told = AtomicU32::new(self.told.load(Ordering::Relaxed));
        Self { page: self.page.clone(), told, plan: AtomicU32::new(0) }
    }

    pub(crate) fn flags(&self) -> u32 {
        let shown = self.page.get().map_or(0, |page| page.load(FLAGS_WORD));
        shown | self.told.load(Ordering::Relaxed)
    }

    /// Returns whether the daemon has plans that can't affect a function, and doesn't record calls.
    pub(crate) fn ignores(&self, function: &str) -> bool {
        let (index, mask) = function_bit(function);
        self.flags() & (WATCHED | LISTS_FUNCTIONS) == HAS_PLAN | LISTS_FUNCTIONS
            && self.page.get().is_some_and(|page| page.load(index) & mask == 0)
    }

    pub(crate) fn has_page(&self) -> bool {
        self.page.get().is_some()
    }

    /// Returns the daemon's count of removals of tokens, if the client can see the page.
    #[inline]
    pub(crate) fn removals(&self) -> Option<u32> {
        self.page.get().map(|page| page.load(REMOVALS_WORD))
    }

    /// Records what an answer says.
    pub(crate) fn tell(&self, is_watched: bool) {
        let flags = if is_watched { HAS_PLAN | IS_RECORDED } else { 0 };
        let before = self.told.swap(flags, Ordering::Relaxed);
        match (before, flags) {
            (0, 0) => {}
            (0, _) => watch_always(),
            (_, 0) => _ = OTHERS.fetch_sub(1, Ordering::Relaxed),
            _ => {}
        }
    }
}

/// Maps the page of a daemon. The first stays mapped as long as the process lives, because calls read it
/// without a lock.
fn open(path: &Path) -> Option<Arc<SharedWordsReader>> {
    let page = Arc::new(SharedWordsReader::open(path).ok()?);
    let first = FIRST.get_or_init(|| Arc::clone(&page));
    if first.file() != page.file() {
        watch_always();
        return Some(page);
    }
    Some(Arc::clone(first))
}

impl Client {
    /// Looks for the daemon's page if the client hasn't reached the cluster yet. The daemon may have started
    /// after the client.
    pub fn look_for_daemon(&self) {
        if !self.established.load(Ordering::Relaxed) {
            self.watch.find_page(&self.config);
        }
    }

    /// Reports whether the daemon has a fault plan, so that the module must announce calls.
    pub fn has_plan(&self) -> bool {
        self.watch.flags() & HAS_PLAN != 0
    }

    /// Reports whether the module must announce and report calls.
    pub fn wants_records(&self) -> bool {
        self.watch.flags() & IS_RECORDED != 0
    }
}
