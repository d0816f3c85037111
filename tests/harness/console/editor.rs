//! The editor of fault plans, and its examples.

use strongroom_tests::alone_with_own_network;
use strongroom_tests::browser::ENTER;
use strongroom_tests::pages::{blocks, page};

use super::super::{data, play};
use super::Console;

/// The text in the editor.
const TEXT: &str = "document.querySelector('#plan').value";

#[test]
fn loaded_example_makes_calls_fail() {
    alone_with_own_network(|| {
        let console = Console::start();
        let Console { browser, cluster, .. } = &console;

        load_example(&console);

        assert_eq!(play(cluster, &["sign", "2"]), "ok SessionHandleInvalid");
        browser.wait_for_text(".faults tbody td:last-child", "1");
        browser.wait_for_text(".troubles", "CKR_SESSION_HANDLE_INVALID");
    });
}

#[test]
fn mistake_is_marked_in_its_line_and_the_text_stays() {
    alone_with_own_network(|| {
        let console = Console::start();
        let Console { browser, cluster, .. } = &console;
        load_example(&console);

        // A click below the text puts the caret at its end, after the example's four lines.
        browser.click("#plan", "");
        browser.press(&format!("[[fault]]{ENTER}stop = 2"));
        browser.wait_to_see("#plan-message", "no node 2");
        browser.wait_to_see(".editor .lines :nth-child(6).wrong", "stop = 2");

        // A plan from elsewhere takes neither the text nor the focus.
        let typed = browser.evaluate(TEXT);
        cluster.load_plan("[[fault]]\nfunction = \"C_Digest\"\ndelay = \"1ms\"\n");
        browser.wait_for_text(".note", "Another plan was loaded");
        assert_eq!(browser.evaluate(TEXT), typed);
        assert_eq!(browser.evaluate("document.activeElement.id"), "plan");

        browser.click("button", "Discard my changes");
        browser.wait_for(&format!("{TEXT}.includes('C_Digest') && !document.querySelector('.wrong')"));
        browser.click("button", "Clear the active plan");
        browser.wait_to_see("#plan-message", "The plan is cleared");
        assert!(cluster.plan().is_empty());
    });
}

#[test]
fn daemon_accepts_each_example() {
    alone_with_own_network(|| {
        let console = Console::start();
        let Console { browser, cluster, .. } = &console;

        let examples = browser.evaluate("(await import('/examples.js')).EXAMPLES");
        let examples = examples.as_array().expect("a list");
        assert_eq!(examples.len(), 17);
        // One of them damages a backup.
        data(cluster, &["backup", "create", "--cluster=default"]);
        for example in examples {
            cluster.load_plan(example["plan"].as_str().expect("a plan"));
        }

        let manual = page("docs/guides/faults.md");
        let (_, section) = manual.split_once("\n## Examples\n").expect("examples");
        for title in section.lines().filter_map(|line| line.strip_prefix("### ")) {
            let example = examples.iter().find(|example| example["title"] == title);
            let plans = blocks(&manual, &format!("### {title}"), "toml");
            assert_eq!(
                example.and_then(|example| example["plan"].as_str()),
                Some(plans[0].as_str()),
                "{title}"
            );
        }
    });
}

fn load_example(Console { browser, .. }: &Console) {
    browser.click(".tabs a", "Fault plan");
    browser.click("button", "Examples");
    browser.click(".examples button", "A pool keeps a dead session");
    browser.click("button", "Load into default");
    browser.wait_to_see("#plan-message", "The plan is loaded");
}
