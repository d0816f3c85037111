//! The console in Chromium. A network of its own keeps the browser from calling anybody else.
//!
//! One test has all steps, because a browser takes longer to start than most of them.

mod editor;
mod handling;
mod troubles;

use strongroom_testkit::Cluster;
use strongroom_tests::alone_with_own_network;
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
    fn start() -> Self {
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

#[test]
fn an_operator_finds_and_causes_troubles_in_the_console() {
    alone_with_own_network(|| {
        let mut console = Console::start();
        handling::the_page_asks_for_the_token_and_keeps_it_out_of_the_address(&console);
        handling::header_names_fast_password_hashes(&console);
        handling::the_whole_line_of_a_cluster_leads_to_it(&console);
        handling::labels_stay_texts(&console);
        handling::a_keyboard_stops_and_starts_a_node(&console);
        handling::a_disconnected_node_can_be_reconnected(&console);
        editor::an_example_is_loaded_and_makes_calls_fail(&console);
        editor::a_mistake_is_marked_in_its_line_and_the_text_stays(&console);
        troubles::prepare(&console);
        troubles::command_can_be_copied(&console);
        troubles::call_shows_its_program_as_text_and_its_whole_label(&console);
        troubles::each_cause_is_three_clicks_away_at_most(&console);
        handling::the_address_keeps_the_view(&console);
        handling::a_phone_needs_no_scrolling_to_the_side(&console);
        editor::the_daemon_accepts_each_example(&console);
        troubles::daemon_trouble_is_above_the_clusters(&console);
        handling::old_figures_look_old_until_the_daemon_is_back(&mut console);
        console.browser.assert_no_errors();
    });
}
