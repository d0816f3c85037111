//! A real Prometheus, which scrapes daemons and evaluates the rules of `packaging/`.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use strongroom_testkit::{Background, free_port, wait_until};
use strongroom_tests::pages::page;

/// The rules, from the root of the repository.
pub(super) const RULES: &str = "packaging/monitoring/alerts.yml";
/// What the tests use for a range of five minutes. It covers six scrapes.
pub(super) const RANGE: &str = "[3s]";
/// How long Prometheus may take to start, or to notice something.
pub(super) const PATIENCE: Duration = Duration::from_secs(60);

/// Prometheus on a free port.
pub(super) struct Prometheus {
    _process: Background,
    address: String,
}

impl Prometheus {
    /// Starts it, with the addresses of daemons' metrics. Its copy of the rules differs only in ranges and in the times of `for`.
    pub(super) fn start(folder: &Path, targets: &[&str]) -> Self {
        let hurried = |line: &str| match line.split_once(" for: ") {
            Some((indent, _)) if indent.trim().is_empty() => format!("{indent} for: 1s\n"),
            _ => line.replace("[5m]", RANGE) + "\n",
        };
        fs::write(folder.join("rules.yml"), page(RULES).lines().map(hurried).collect::<String>())
            .expect("a file");
        // JSON is YAML.
        let config = json!({
            "global": { "scrape_interval": "500ms", "evaluation_interval": "250ms" },
            "rule_files": ["rules.yml"],
            "scrape_configs": [{ "job_name": "strongroom", "static_configs": [{ "targets": targets }] }],
        });
        fs::write(folder.join("prometheus.yml"), config.to_string()).expect("a file");
        let address = format!("127.0.0.1:{}", free_port());
        let mut command = program("prometheus");
        command.current_dir(folder).args(["--config.file=prometheus.yml", "--storage.tsdb.path=data"]);
        // By default it takes five seconds to learn its targets.
        command
            .arg("--scrape.discovery-reload-interval=100ms")
            .arg(format!("--web.listen-address={address}"));
        let log = folder.join("prometheus.log");
        let mut process = Background::start(command.stderr(File::create(&log).expect("a file")));
        wait_until("Prometheus is ready", PATIENCE, || {
            assert!(process.is_running(), "{}", fs::read_to_string(&log).expect("the log"));
            ureq::get(format!("http://{address}/-/ready")).call().is_ok()
        });
        Self { _process: process, address }
    }

    /// Returns the values of the series that a query finds now.
    #[track_caller]
    pub(super) fn query(&self, query: &str) -> Vec<f64> {
        let found = self.ask("query", &[("query", query)]);
        let series = found["result"].as_array().expect("series").iter();
        series
            .map(|series| series["value"][1].as_str().expect("a value").parse().expect("a number"))
            .collect()
    }

    /// Returns the rules, with their `name`, `health` and `alerts`.
    pub(super) fn rules(&self) -> Vec<Value> {
        let found = self.ask("rules", &[]);
        let groups = found["groups"].as_array().expect("groups").iter();
        groups.flat_map(|group| group["rules"].as_array().expect("rules").clone()).collect()
    }

    #[track_caller]
    fn ask(&self, path: &str, parameters: &[(&str, &str)]) -> Value {
        let request = ureq::get(format!("http://{}/api/v1/{path}", self.address));
        let answer = request.query_pairs(parameters.iter().copied()).call();
        let mut answer = answer.unwrap_or_else(|error| panic!("{path} {parameters:?}: {error}"));
        let text = answer.body_mut().read_to_string().expect("an answer");
        serde_json::from_str::<Value>(&text).expect("JSON")["data"].take()
    }
}

/// Returns the command `prometheus` or `promtool`.
pub(super) fn program(name: &str) -> Command {
    Command::new(strongroom_tests::program(name, "prometheus"))
}
