//! The console in Chromium. A network of its own keeps the browser from contacting other hosts.

mod editor;
mod handling;
mod problems;

use std::thread;

use strongroom_testkit::Cluster;
use strongroom_tests::browser::Browser;

use super::{cluster_with_key, data};

/// A browser, and the console of a daemon with the clusters `default` and `archive`.
struct Console {
    browser: Browser,
    cluster: Cluster,
    /// The page's address, without the token.
    page: String,
    token: String,
}

impl Console {
    /// Starts the daemon and the browser, and opens the page of the cluster `default`.
    fn start() -> Self {
        let console = Self::start_without_page();
        console.open("?cluster=default");
        console
    }

    fn start_without_page() -> Self {
        let cluster = cluster_with_key();
        let printed = data(&cluster, &["console"]);
        let (page, token) = printed["url"].as_str().and_then(|url| url.split_once('#')).expect("a token");
        data(&cluster, &["up", "--cluster=archive"]);
        let browser = Browser::start(&cluster.folder().join("browser"));
        browser.resize(1400, 900);
        Self { browser, cluster, page: page.to_owned(), token: token.to_owned() }
    }

    /// Opens the page with a query, such as `?cluster=default`.
    #[track_caller]
    fn open(&self, query: &str) {
        self.browser.open(&format!("{}{query}#{}", self.page, self.token));
    }

    /// Waits until the address has this query, and nothing after it.
    #[track_caller]
    fn wait_for_query(&self, query: &str) {
        self.browser.wait_for(&format!("location.href === '{}{query}'", self.page));
    }
}

impl Drop for Console {
    /// Fails the test if a script of the page has failed.
    fn drop(&mut self) {
        if !thread::panicking() {
            self.browser.assert_no_errors();
        }
    }
}
