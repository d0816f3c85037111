//! From opening the page to the cause of five problems.

use std::fs;

use strongroom_testkit::run_any;
use strongroom_tests::alone_with_own_network;
use strongroom_tests::browser::find;
use strongroom_tests::pkcs11_tool::pkcs11_tool_with_pin;

use super::super::{data, play};
use super::Console;

/// The wrong passwords that lock a user under the profile `standard`.
const ATTEMPTS: usize = 10;
/// The second fault begins in line 5.
const PLAN: &str = "[[fault]]\nfunction = \"C_Decrypt\"\nreturn = \"CKR_DATA_INVALID\"\n\n\
                    [[fault]]\nfunction = \"C_Sign\"\nnth = [50, 150, 250]\nreturn = \"CKR_DEVICE_ERROR\"\n";

/// Causes all five problems at once, so that each must be found among the others.
pub(super) fn cause_problems(Console { cluster, .. }: &Console) {
    let drill = cluster.folder().join("drill.toml");
    fs::write(&drill, "[[fault]]\nstop = 1\n").expect("a file");
    data(cluster, &["fault", "load", "--cluster=archive", &drill.to_string_lossy()]);

    cluster.load_plan(PLAN);
    assert_eq!(play(cluster, &["sign", "300"]).matches("DeviceError").count(), 3);
    assert_eq!(play(cluster, &["sign_with_deleted_key"]), "ok KeyHandleInvalid");
    for _ in 0..ATTEMPTS {
        run_any(pkcs11_tool_with_pin(cluster, "app:not-the-password").arg("--list-objects")).expect_failure();
    }
    data(cluster, &["fault", "node", "delay", "1", "200", "--cluster=default"]);
}

#[test]
fn each_cause_is_three_clicks_away_at_most() {
    alone_with_own_network(|| {
        let console = Console::start();
        let browser = &console.browser;
        cause_problems(&console);

        // A stopped node in another cluster, and who stopped it.
        follow(&console, "archive", None, || {
            browser.wait_to_see(".troubles li", "Node 1 is stopped");
            browser.wait_to_see(".troubles li .cause", "drill.toml");
            browser.wait_for("document.title.includes('archive: Node 1 is stopped')");
            browser.wait_for("document.querySelector('link[rel=icon]').href.endsWith('/bad.svg')");
        });

        // Three failed signatures among hundreds, and the line of the plan.
        follow(&console, "default", Some("CKR_DEVICE_ERROR"), || {
            browser.wait_to_see("table.calls tbody tr", "C_Sign");
            let counts = "[...document.querySelectorAll('td.count')].reduce((sum, cell) => sum + Number(cell.innerText), 0)";
            browser.wait_for(&format!("{counts} === 3"));
            browser.click("table.calls a", "line 5");
            browser.wait_to_see(".faults .chosen", "CKR_DEVICE_ERROR");
            browser.wait_to_see(".editor .chosen", "[[fault]]");
        });

        follow(&console, "default", Some("Node 1"), || browser.wait_to_see(".nodes .chosen", "200 ms"));

        follow(&console, "default", Some("locked"), || {
            browser.wait_to_see(".facts", &format!("{ATTEMPTS} (limit {ATTEMPTS})"));
            browser.wait_to_see("table.calls tbody tr", "CKR_PIN_INCORRECT");
        });

        // An application that uses a deleted key, with its user, its key, and the call that deleted the key.
        follow(&console, "default", Some("CKR_KEY_HANDLE_INVALID"), || {
            // The list of all calls has this line too, and stays until the filtered one replaces it.
            browser
                .wait_for("find('table.calls', 'CKR_KEY_HANDLE_INVALID') && !find('table.calls', 'CKR_OK')");
            browser.wait_to_see("table.calls .is-bad .user", "app");
            browser.click("table.calls .is-bad .key a", "retired");
            browser.wait_to_see(".note", "deleted");
            browser.wait_to_see("table.calls tbody tr", "C_DestroyObject");
        });
    });
}

#[test]
fn command_can_be_copied() {
    alone_with_own_network(|| {
        let console = Console::start();
        let browser = &console.browser;
        cause_problems(&console);

        console.open("?cluster=default");
        browser.wait_to_see(".troubles code", "change-password");
        browser.evaluate("void (navigator.clipboard.writeText = async (text) => { window.copied = text; })");

        browser.click(".troubles button.copy", "");

        browser.wait_for("window.copied === find('.troubles code', 'change-password').textContent");
    });
}

#[test]
fn call_shows_its_program_as_text_and_its_whole_label() {
    alone_with_own_network(|| {
        let console = Console::start();
        let browser = &console.browser;
        cause_problems(&console);

        console.open("?cluster=default");
        // A test can't choose the name of a client's program, so it changes the daemon's answers.
        let details =
            "{ program: '<b>nginx', process: 4711, key: 'payments-eu-west-1-receipts-signing-key-2027' }";
        browser.evaluate(&format!(
            "void ((json) => Response.prototype.json = async function () {{
            const answer = await json.call(this);
            if (answer.choices) answer.calls.forEach((call) => Object.assign(call, {details}));
            return answer;
        }})(Response.prototype.json)"
        ));

        browser.wait_for("document.querySelector('table.calls .program')?.textContent === '<b>nginx 4711'");
        let label = find("table.calls .key bdi", "payments");
        browser.wait_for(&format!("{label}.scrollWidth <= {label}.clientWidth"));
    });
}

#[test]
fn daemon_problem_is_above_the_clusters() {
    alone_with_own_network(|| {
        let console = Console::start();
        let Console { browser, cluster, .. } = &console;
        cause_problems(&console);

        fs::remove_dir_all(cluster.home().join("audit/archive/0")).expect("the log's folder");
        console.open("?cluster=default");
        browser.wait_to_see("#daemon code", "strongroom audit verify --cluster archive");
        browser.wait_to_see(".summary", "The daemon and 2 clusters have problems");
        browser.wait_for("!document.body.innerText.includes('`')");
    });
}

/// Opens the page at the other cluster, which is the longest way. Then it clicks the cluster and its
/// problem, and does the `rest`.
#[track_caller]
fn follow(console: &Console, cluster: &str, problem: Option<&str>, rest: impl FnOnce()) {
    let browser = &console.browser;
    console.open(if cluster == "default" { "?cluster=archive" } else { "?cluster=default" });
    browser.click(".clusters a", cluster);
    if let Some(text) = problem {
        browser.wait_to_see(".troubles strong", text);
        browser.click_on(&format!("{}.closest('li').querySelector('a')", find(".troubles strong", text)));
    }
    rest();
    assert!(browser.clicks() <= 3, "{problem:?} took {} clicks", browser.clicks());
}
