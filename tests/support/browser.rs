//! Chromium, driven over WebDriver (<https://www.w3.org/TR/webdriver2/>).

use std::cell::Cell;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use strongroom_testkit::{Background, free_port, wait_until};

/// The Enter key, for [`Browser::press`]. WebDriver gives keys without a letter a character for private use.
pub const ENTER: &str = "\u{e007}";
/// The Tab key.
pub const TAB: &str = "\u{e004}";
/// The Escape key.
pub const ESCAPE: &str = "\u{e00c}";
/// The key with the arrow to the left.
pub const LEFT: &str = "\u{e012}";

const LIMIT: Duration = Duration::from_secs(60);
/// The member that has the id of an element, in every answer.
const ELEMENT: &str = "element-6066-11e4-a52e-4f735466cecf";
/// A function that returns the first element with a selector whose text contains another.
const FIND: &str = "const find = (selector, text) => \
     [...document.querySelectorAll(selector)].find((element) => element.innerText.includes(text));";

/// A browser with one window. It ends when this is dropped.
#[derive(Debug)]
pub struct Browser {
    driver: Background,
    session: String,
    clicks: Cell<usize>,
}

impl Browser {
    /// Starts the browser.
    ///
    /// # Panics
    ///
    /// When it doesn't start, as every method here when the browser refuses something.
    #[track_caller]
    pub fn start(profile: &Path) -> Self {
        let port = free_port();
        let mut command = Command::new(crate::program("chromedriver", "chromium-driver"));
        let driver = Background::start(command.arg(format!("--port={port}")));
        let address = format!("http://127.0.0.1:{port}");
        wait_until("the browser's driver answers", LIMIT, || {
            ureq::get(format!("{address}/status")).call().is_ok()
        });
        // As root, Chromium starts only without its sandbox. It shows nothing but the console here. A page that scrolls smoothly would
        // move away below a click.
        let options = json!({ "args": [
            "--headless=new", "--no-sandbox", "--disable-dev-shm-usage", "--disable-gpu", "--no-first-run",
            "--force-prefers-reduced-motion", format!("--user-data-dir={}", profile.display()),
        ]});
        let wanted = json!({ "goog:chromeOptions": options, "goog:loggingPrefs": { "browser": "SEVERE" } });
        let answer =
            post(&format!("{address}/session"), &json!({ "capabilities": { "alwaysMatch": wanted } }));
        let id = answer["sessionId"].as_str().expect("a session").to_owned();
        Self { driver, session: format!("{address}/session/{id}"), clicks: Cell::new(0) }
    }

    /// Gives the page this size in pixels, which may be less than any window's.
    #[track_caller]
    pub fn resize(&self, width: u32, height: u32) {
        let size = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        self.post(
            "goog/cdp/execute",
            &json!({ "cmd": "Emulation.setDeviceMetricsOverride", "params": size }),
        );
    }

    /// Opens a page.
    #[track_caller]
    pub fn open(&self, url: &str) {
        self.post("url", &json!({ "url": url }));
        self.clicks.set(0);
    }

    /// Presses the browser's button `back`, `forward` or `refresh`.
    #[track_caller]
    pub fn navigate(&self, button: &str) {
        self.post(button, &json!({}));
    }

    /// Returns the value of an expression in the page. It may use `await`, and `find(selector, text)`.
    #[track_caller]
    pub fn evaluate(&self, expression: &str) -> Value {
        let script = format!("{FIND} return (async () => ({expression}))()");
        self.post("execute/sync", &json!({ "script": script, "args": [] }))
    }

    /// Waits until an expression in the page is neither false nor missing, and returns its value.
    #[track_caller]
    pub fn wait_for(&self, expression: &str) -> Value {
        let deadline = Instant::now() + LIMIT;
        loop {
            let value = self.evaluate(&format!("({expression}) || null"));
            if !value.is_null() {
                return value;
            }
            // A script that has failed is the better message, and needs no waiting.
            self.assert_no_errors();
            let shown = || self.evaluate("`${location.href}\\n${document.body.innerText}`");
            assert!(Instant::now() < deadline, "waited in vain for {expression}: {}", shown());
            thread::sleep(Duration::from_millis(50));
        }
    }

    /// Waits until an element has a text.
    #[track_caller]
    pub fn wait_for_text(&self, selector: &str, text: &str) {
        self.wait_for(&find(selector, text));
    }

    /// Waits until an element with a text is in the window, so that a user sees it without scrolling.
    #[track_caller]
    pub fn wait_to_see(&self, selector: &str, text: &str) {
        let is_inside = "((box) => box?.height > 0 && box.top >= 0 && box.bottom <= innerHeight)";
        self.wait_for(&format!("{is_inside}({}?.getBoundingClientRect())", find(selector, text)));
    }

    /// Waits for an element with a text, and clicks it with the mouse.
    #[track_caller]
    pub fn click(&self, selector: &str, text: &str) {
        self.click_on(&find(selector, text));
    }

    /// Waits until an expression gives an element, and clicks it with the mouse.
    #[track_caller]
    pub fn click_on(&self, expression: &str) {
        let found = self.wait_for(expression);
        let id = found[ELEMENT].as_str().expect("an element");
        self.post(&format!("element/{id}/click"), &json!({}));
        self.clicks.set(self.clicks.get() + 1);
    }

    /// Returns the number of clicks since the page was opened.
    pub fn clicks(&self) -> usize {
        self.clicks.get()
    }

    /// Presses keys, one after another, wherever the focus is.
    #[track_caller]
    pub fn press(&self, keys: &str) {
        let strokes = keys
            .chars()
            .flat_map(|key| ["keyDown", "keyUp"].map(|kind| json!({ "type": kind, "value": key })));
        let keyboard = json!({ "type": "key", "id": "keyboard", "actions": strokes.collect::<Vec<_>>() });
        self.post("actions", &json!({ "actions": [keyboard] }));
    }

    /// Checks that since the last check no script had a syntax error or an uncaught exception, and that nothing broke the page's policy.
    #[track_caller]
    pub fn assert_no_errors(&self) {
        let log = self.post("se/log", &json!({ "type": "browser" }));
        // Requests fail on purpose: with a wrong token, a wrong plan, or a stopped daemon.
        let errors: Vec<&Value> =
            log.as_array().into_iter().flatten().filter(|entry| entry["source"] != "network").collect();
        assert!(errors.is_empty(), "the page has errors: {errors:#?}");
    }

    #[track_caller]
    fn post(&self, command: &str, body: &Value) -> Value {
        post(&format!("{}/{command}", self.session), body)
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        if self.driver.is_running() {
            let _ = ureq::delete(&self.session).call();
        }
    }
}

/// Returns the expression for the first element with a selector whose text contains `text`.
pub fn find(selector: &str, text: &str) -> String {
    format!("find({}, {})", json!(selector), json!(text))
}

#[track_caller]
fn post(url: &str, body: &Value) -> Value {
    let agent = ureq::Agent::new_with_config(
        ureq::Agent::config_builder().http_status_as_error(false).timeout_global(Some(LIMIT)).build(),
    );
    let answer = agent.post(url).content_type("application/json").send(body.to_string());
    let mut answer = answer.unwrap_or_else(|error| panic!("{url}: {error}"));
    let text = answer.body_mut().read_to_string().expect("an answer");
    let mut answer: Value = serde_json::from_str(&text).expect("JSON");
    assert!(answer["value"]["error"].is_null(), "{body}: {}", answer["value"]["message"]);
    answer["value"].take()
}
