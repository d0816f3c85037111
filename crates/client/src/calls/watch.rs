//! Detects whether a daemon is *watching* the application's calls, which it does while it has a fault plan (a
//! list of failures to inject) or is recording calls.
//!
//! A local daemon publishes this status in its *watch page*, a file that clients map into memory. A remote
//! daemon reports it in its replies.
//!
//! The PKCS#11 module calls [`is_watched`] before every call, so that check takes only a few instructions and
//! no lock. Only if it returns true does the module consult the client of the call's cluster.

use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};

use strongroom_model::Function;
use strongroom_os::shared_memory::SharedWordsReader;
use strongroom_wire::{
    FLAGS_WORD, HAS_PLAN, IS_RECORDED, LISTS_FUNCTIONS, REMOVALS_WORD, WATCH_FILE, function_bit,
};

use crate::client::Client;
use crate::config::ClusterConfig;

/// The watch page of the first daemon that this process uses. Every call reads its flags.
static FIRST_PAGE: OnceLock<Arc<SharedWordsReader>> = OnceLock::new();
/// The number of watchers that [`FIRST_PAGE`] doesn't cover. A second local daemon, a remote daemon that is
/// watching, and a trace file each count as one.
static OTHER_WATCHERS: AtomicU32 = AtomicU32::new(0);

/// The flags of a watch page that make the module inspect calls.
const WATCHED: u32 = HAS_PLAN | IS_RECORDED;

/// Returns whether any daemon or trace file may need to be informed about calls.
#[inline]
pub fn is_watched() -> bool {
    FIRST_PAGE.get().is_some_and(|page| page.load(FLAGS_WORD) & WATCHED != 0)
        || OTHER_WATCHERS.load(Ordering::Relaxed) != 0
}

/// Makes [`is_watched`] return true from now on.
pub fn watch_always() {
    OTHER_WATCHERS.fetch_add(1, Ordering::Relaxed);
}

/// The watch status of one cluster's daemon.
#[derive(Debug, Default)]
pub(crate) struct Watch {
    /// The daemon's watch page, if the daemon is on this machine and the page has been found.
    page: OnceLock<Arc<SharedWordsReader>>,
    /// The flags that the client has inferred from replies, for a daemon whose page it can't read.
    remote_flags: AtomicU32,
    /// The number of the last fault plan that the client has synchronized with.
    pub(crate) known_plan: AtomicU32,
}

impl Watch {
    /// Looks for the watch page next to the cluster's sockets, unless the page has already been found.
    pub(crate) fn find_page(&self, config: &ClusterConfig) {
        if self.has_page() {
            return;
        }

        // In SoftHSM mode, map the daemon's status file only after a handshake has verified the daemon. Until
        // then, the file's directory could belong to any OS user.
        if config.token.as_ref().is_some_and(|token| !token.is_verified()) {
            return;
        }

        if let Some(directory) = config.first_socket().and_then(Path::parent)
            && let Some(page) = open_page(&directory.join(WATCH_FILE))
        {
            // If another thread has set the page in the meantime, keep that one.
            let _ = self.page.set(page);
        }
    }

    /// Returns the watch status for a forked child, which hasn't synchronized with any plan yet.
    pub(crate) fn in_child(&self) -> Self {
        let remote_flags = AtomicU32::new(self.remote_flags.load(Ordering::Relaxed));
        Self { page: self.page.clone(), remote_flags, known_plan: AtomicU32::new(0) }
    }

    /// Returns the daemon's flags word, combined from the watch page and from replies.
    pub(crate) fn flags(&self) -> u32 {
        let page_flags = self.page.get().map_or(0, |page| page.load(FLAGS_WORD));
        page_flags | self.remote_flags.load(Ordering::Relaxed)
    }

    /// Returns whether the daemon needs no notification for `function` although it has fault plans. That is
    /// the case if the page lists the plans' functions, `function` isn't listed, and calls aren't recorded.
    pub(crate) fn ignores(&self, function: Function) -> bool {
        let relevant_flags = self.flags() & (WATCHED | LISTS_FUNCTIONS);
        if relevant_flags != HAS_PLAN | LISTS_FUNCTIONS {
            return false;
        }

        let (index, mask) = function_bit(function);
        self.page.get().is_some_and(|page| page.load(index) & mask == 0)
    }

    pub(crate) fn has_page(&self) -> bool {
        self.page.get().is_some()
    }

    /// Returns the daemon's counter of token removals, if the client can read the watch page.
    #[inline]
    pub(crate) fn removals(&self) -> Option<u32> {
        self.page.get().map(|page| page.load(REMOVALS_WORD))
    }

    /// Records whether the daemon is watching, according to a reply. A reply doesn't distinguish between a
    /// fault plan and a recording, so this sets or clears both flags.
    pub(crate) fn set_remote_status(&self, is_watched: bool) {
        let flags = if is_watched { WATCHED } else { 0 };
        let was_watched = self.remote_flags.swap(flags, Ordering::Relaxed) != 0;

        if is_watched && !was_watched {
            OTHER_WATCHERS.fetch_add(1, Ordering::Relaxed);
        } else if was_watched && !is_watched {
            OTHER_WATCHERS.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

/// Maps a daemon's watch page. The first page stays mapped for the life of the process, because calls read it
/// without a lock.
fn open_page(path: &Path) -> Option<Arc<SharedWordsReader>> {
    let page = Arc::new(SharedWordsReader::open(path).ok()?);
    let first = FIRST_PAGE.get_or_init(|| Arc::clone(&page));
    if first.file() == page.file() {
        return Some(Arc::clone(first));
    }

    // `is_watched` reads only `FIRST_PAGE`, which belongs to another daemon, so it can't tell whether this
    // daemon watches calls. Make it return true from now on.
    watch_always();
    Some(page)
}

impl Client {
    /// Looks for the watch page again if the client hasn't connected yet, because the daemon may have started
    /// after the client was created.
    pub fn look_for_daemon(&self) {
        if !self.has_connected.load(Ordering::Relaxed) {
            self.watch.find_page(&self.config);
        }
    }

    /// Returns whether the daemon has a fault plan, in which case the library must notify it before calls.
    pub fn has_plan(&self) -> bool {
        self.watch.flags() & HAS_PLAN != 0
    }

    /// Returns whether the daemon is recording, in which case the library must notify it before each call and
    /// send a record afterward.
    pub fn wants_records(&self) -> bool {
        self.watch.flags() & IS_RECORDED != 0
    }
}
