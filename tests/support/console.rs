//! Asks a daemon's console what its page would ask.

use std::time::Duration;

use serde_json::Value;

/// A console.
#[derive(Debug)]
pub struct ConsoleApi {
    /// Its address, without a path.
    pub address: String,
    /// Its token.
    pub token: String,
}

impl ConsoleApi {
    /// Reads the address that `strongroom console` prints.
    ///
    /// # Panics
    ///
    /// If it has no token, as every method here if the console refuses something.
    pub fn at(url: &str) -> Self {
        let (address, token) = url.split_once("/#").expect("a token");
        Self { address: address.to_owned(), token: token.to_owned() }
    }

    /// Returns the answer at a path.
    #[track_caller]
    pub fn get(&self, path: &str) -> Value {
        let request = ureq::get(format!("{}{path}", self.address));
        let request = request.config().timeout_global(Some(Duration::from_secs(30))).build();
        let answer = request.header("authorization", format!("Bearer {}", self.token)).call();
        let text = answer.and_then(|mut answer| answer.body_mut().read_to_string());
        serde_json::from_str(&text.unwrap_or_else(|error| panic!("{path}: {error}"))).expect("JSON")
    }

    /// Returns the marks of a cluster's last hour, as `kind: text (cause)`.
    #[track_caller]
    pub fn marks(&self, cluster: &str) -> Vec<String> {
        let timeline = self.get(&format!("/timeline?cluster={cluster}&seconds=3600"));
        let describe = |mark: &Value| {
            let [kind, text, cause] =
                ["kind", "text", "cause"].map(|name| mark[name].as_str().unwrap_or_default());
            format!("{kind}: {text} ({cause})")
        };
        timeline["marks"].as_array().expect("marks").iter().map(describe).collect()
    }
}
