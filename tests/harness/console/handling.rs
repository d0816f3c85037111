//! The token, the address, the keyboard, a phone, texts of users, and a daemon that goes away.

use std::thread;
use std::time::Duration;

use strongroom_tests::alone_with_own_network;
use strongroom_tests::browser::{Browser, ENTER, ESCAPE, LEFT, TAB, find};
use strongroom_tests::pkcs11_tool::generate_key_pair;

use super::Console;
use super::problems::cause_problems;

const MARKUP: &str = "<img src=x onerror=document.title='bad'>";
/// More stops than any view of these tests has for the Tab key.
const MAX_TABS: usize = 60;
/// The list of the calls around a mark ends this long after the mark (`AFTERMATH` in `calls.js`).
const CALLS_AFTER_MARK: Duration = Duration::from_secs(2);

#[test]
fn page_asks_for_the_token_and_keeps_it_out_of_the_address() {
    alone_with_own_network(|| {
        let console = Console::start_without_page();
        let browser = &console.browser;

        browser.open(&console.page);
        browser.wait_for("document.activeElement.id === 'token'");
        browser.press(&format!("wrong{ENTER}"));
        browser.wait_to_see(".login [role=alert]", "rejected the token");
        browser.press(&format!("{}{ENTER}", console.token));
        // The page chooses the first cluster, and says so in its address.
        console.wait_for_query("?cluster=archive");
        console.open("?cluster=default");
        console.wait_for_query("?cluster=default");
        browser.wait_for("document.title === 'All 2 clusters are healthy · Strongroom'");
    });
}

#[test]
fn header_names_fast_password_hashes() {
    alone_with_own_network(|| {
        let console = Console::start();

        console.browser.wait_to_see("p.daemon", "insecure fast password hashes");
    });
}

#[test]
fn whole_row_of_a_cluster_links_to_it() {
    alone_with_own_network(|| {
        let console = Console::start();
        let browser = &console.browser;

        for cluster in ["archive", "default"] {
            browser.click_on(&format!("{}.querySelector('.state')", find(".clusters tr", cluster)));
            console.wait_for_query(&format!("?cluster={cluster}"));
        }
        // In some browsers, what a row positions covers the window and takes all clicks.
        let positioned = "[...document.querySelectorAll('tr')].filter((row) => getComputedStyle(row).position !== 'static')";
        assert_eq!(browser.evaluate(&format!("{positioned}.length")), 0);
    });
}

#[test]
fn markup_in_a_label_is_shown_as_text() {
    alone_with_own_network(|| {
        let console = Console::start();
        let browser = &console.browser;

        create_key_with_markup(&console);
        let shown = format!("{MARKUP}\\u{{202e}}ltr.exe");
        browser.click(".tabs a", "Keys");
        browser.wait_for("document.querySelectorAll('.keys tbody tr').length === 4");
        browser.click("input[type=search]", "");
        browser.press("ONERROR");
        browser.wait_for("document.querySelectorAll('.keys tbody tr').length === 2");
        browser.click(".keys a", &shown);
        browser.wait_for_text(".attributes", &shown);
        browser.wait_for_text(".facts a", "app");
        assert_eq!(browser.evaluate("document.images.length"), 0);
    });
}

#[test]
fn keyboard_stops_and_starts_a_node() {
    alone_with_own_network(|| {
        let console = Console::start();
        let Console { browser, cluster, .. } = &console;

        let stop = "[aria-label='Stop: node 0 of cluster default']";
        tab_to(browser, "[data-tab=nodes]");
        browser.press(ENTER);
        tab_to(browser, stop);
        browser.press(ENTER);
        browser.wait_to_see("dialog", "Stop node 0 of cluster default?");
        // The dialog begins at its harmless button, and returns the focus.
        browser.press(ENTER);
        browser.wait_for(&format!("document.activeElement.matches(\"{stop}\")"));
        assert_eq!(cluster.node(0).state, "running");
        browser.press(&format!("{ENTER}{TAB}{ENTER}"));
        browser.wait_for_text(".nodes .state", "Stopped");
        assert_eq!(cluster.node(0).state, "stopped");
        browser.wait_for_text(".nodes .is-bad [data-name='Errors/s']", "unknown");
        browser.wait_for("document.querySelector('#announcement').textContent.includes('Node 0 is stopped')");

        tab_to(browser, "[aria-label='Stop: node 1 of cluster default']");
        browser.press(ENTER);
        browser.wait_to_see("dialog", "all calls to this cluster will fail");
        browser.press(ESCAPE);

        tab_to(browser, "[role=slider]");
        browser.press(LEFT);
        browser.wait_for("document.activeElement.ariaValueText.includes('Calls/s')");
        browser.wait_to_see(".values", "p99");
        browser.wait_for_text(".marks a", "Node 0 stopped");

        tab_to(browser, "[aria-label='Start: node 0 of cluster default']");
        browser.press(ENTER);
        browser.wait_for("!find('.nodes .state', 'Stopped')");
        assert_eq!(cluster.node(0).state, "running");
        // The button is gone, and the focus stays in its row.
        assert_eq!(browser.evaluate("document.activeElement.closest('tr') !== null"), true);
    });
}

#[test]
fn disconnected_node_can_be_reconnected() {
    alone_with_own_network(|| {
        let console = Console::start();
        let Console { browser, .. } = &console;
        browser.click(".tabs a", "Nodes");

        browser.click(".nodes button", "Disconnect");
        browser.click("dialog button", "Disconnect node 0");
        browser.wait_for_text(".nodes .state", "Disconnected");
        browser.click(".nodes button", "Reconnect");
        browser.wait_for("!find('.nodes .state', 'Disconnected')");
    });
}

#[test]
fn address_keeps_the_view() {
    alone_with_own_network(|| {
        let console = Console::start();
        let browser = &console.browser;
        create_key_with_markup(&console);
        console.cluster.stop_node(0);
        console.cluster.start_node(0);
        thread::sleep(2 * CALLS_AFTER_MARK);
        cause_problems(&console);

        let errors = "?cluster=default&result=errors&range=15";
        let has_only_errors = "find('table.calls', 'CKR_DEVICE_ERROR') && !find('table.calls', 'CKR_OK')";
        browser.click(".tabs a", "Calls");
        browser.click("button", "15 min");
        browser.click("button", "Errors only");
        console.wait_for_query(errors);
        browser.wait_for(has_only_errors);

        // A mark leads to the calls at its time, which was before the wrong passwords.
        browser.click(".marks a", "Node 0 stopped");
        browser.wait_to_see(".chip", "Around");
        browser.wait_for(
            "find('table.calls', 'C_GenerateKeyPair') && !find('table.calls', 'CKR_PIN_INCORRECT')",
        );
        browser.navigate("back");
        console.wait_for_query(errors);
        browser.navigate("refresh");
        browser.wait_for(has_only_errors);
        browser.wait_for("find('[aria-pressed=true]', '15 min') && find('h2', 'default')");
        browser.navigate("forward");
        browser.wait_for_text(".chip", "Around");
    });
}

#[test]
fn phone_needs_no_horizontal_scrolling() {
    alone_with_own_network(|| {
        let console = Console::start();
        let Console { browser, .. } = &console;
        create_key_with_markup(&console);
        cause_problems(&console);

        browser.resize(390, 800);
        // Cards cut off what is too wide, so the page's own width wouldn't show it.
        let too_wide = "[...document.querySelectorAll('html, .card')].filter((box) => box.scrollWidth > box.clientWidth).length";
        let fits = |selector: &str, text: &str, content: &str| {
            browser.click(selector, text);
            browser.wait_for_text(content, "");
            browser.wait_for(&format!("{too_wide} === 0"));
        };
        fits(".tabs a", "Calls", "table.calls");
        let broken = "[...document.querySelectorAll('code .word')].filter((word) => word.innerText.startsWith('--'))\
                  .map((option) => option.offsetHeight > 1.5 * parseFloat(getComputedStyle(option).lineHeight))";
        browser.wait_for(&format!("{broken}.length > 0 && !{broken}.includes(true)"));
        fits(".tabs a", "Nodes", ".nodes");
        fits(".tabs a", "Keys", ".keys");
        fits(".keys a", MARKUP, ".attributes");
        fits(".tabs a", "Users", ".users");
        fits(".users a", "app", ".keys");
        fits(".tabs a", "Fault plan", ".faults");
        browser.resize(1400, 900);
    });
}

#[test]
fn stale_metrics_are_marked_until_the_daemon_is_back() {
    alone_with_own_network(|| {
        let mut console = Console::start();
        let Console { browser, cluster, .. } = &mut console;

        browser.click(".tabs a", "Nodes");
        cluster.stop();
        browser.wait_to_see(".lost", " s old");
        browser.wait_for_text(".old .nodes .state", "Was running");
        browser.wait_for_text(".old .clusters [data-name='Errors/s']", "unknown");
        assert_eq!(browser.evaluate("document.title"), "No response from the daemon · Strongroom");
        assert_eq!(
            browser.evaluate("document.querySelectorAll('.nodes button:not([aria-disabled=true])').length"),
            0
        );
        // The icon must come from the cache now.
        let icon = "await fetch(document.querySelector('link[rel=icon]').href).then((answer) => answer.ok && answer.url)";
        assert!(browser.evaluate(icon).as_str().is_some_and(|url| url.ends_with("/unknown.svg")));

        cluster.start_again();
        browser.wait_for("!document.querySelector('.lost, .old') && find('.nodes .state', 'Running')");
    });
}

fn create_key_with_markup(Console { cluster, .. }: &Console) {
    let label = format!("{MARKUP}\u{202e}ltr.exe{}", "W".repeat(2000));
    generate_key_pair(cluster, "EC:prime256v1", &label, "02");
}

/// Presses Tab until an element has the focus. The focus goes round at the end of the page.
#[track_caller]
fn tab_to(browser: &Browser, selector: &str) {
    let has_focus = format!("document.activeElement.matches(\"{selector}\")");
    let is_reached = (0..MAX_TABS).any(|_| {
        browser.press(TAB);
        browser.evaluate(&has_focus) == true
    });
    assert!(is_reached, "the Tab key doesn't reach {selector}");
}
