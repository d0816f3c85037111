//! Runs a test once for each way in which its PKCS#11 calls can fail.

mod recording;
mod this_process;
mod trial;

use std::any::Any;
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::{env, fmt, thread};

use serde::Deserialize;

use crate::cluster::{Builder, Cluster};
use this_process::ThisProcess;
pub(crate) use trial::Trial;

/// The way in which the HSM fails in one run of an exploring test.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Failure {
    /// The call and the kind, such as `C_Sign #2: logout`.
    pub name: String,
    /// The kind, such as `logout`.
    #[serde(rename = "failure")]
    pub kind: String,
    /// The function whose call fails, such as `C_Sign`.
    pub function: String,
    /// The fault plan in TOML, as [`Cluster::load_plan`] takes it.
    pub plan: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.name)
    }
}

/// Runs a test without a failure and records its calls. Then runs it once for each failure of these calls.
///
/// ```no_run
/// # fn sign(_: &std::path::Path, _: &str) -> Result<(), ()> { Ok(()) }
/// strongroom_testkit::explore(|cluster, failure| {
///     let signed = sign(cluster.module(), cluster.pin());
///     assert!(signed.is_ok() || failure.is_some());
///     cluster.clear_plan();
///     assert!(sign(cluster.module(), cluster.pin()).is_ok());
/// });
/// ```
///
/// Each run has a new cluster, and begins with a module that isn't initialized. [`Cluster::clear_plan`] ends the recording or
/// the fault. [`Exploration`] has options.
///
/// It sets the environment of this process, as [`Cluster::configure_this_process`] does. So only exploring tests can share a
/// test binary; they run one after the other. Under `strongroom explore` the test runs once, without a failure of its own.
///
/// # Panics
///
/// When the first run panics or makes no call, when no fault fires, or after the last run if any has
/// panicked. The message has the plans of these runs.
#[track_caller]
pub fn explore(test: impl FnMut(&Cluster, Option<&Failure>)) {
    Exploration::new().run(test);
}

/// The options of [`explore`].
#[derive(Clone, Debug, Default)]
#[must_use = "`run` starts it"]
pub struct Exploration {
    cluster: Builder,
    /// The arguments for `strongroom trace plans`.
    arguments: Vec<String>,
}

impl Exploration {
    /// Returns the defaults: the default cluster, the failures of `strongroom trace plans`, and one call of
    /// each group.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the cluster that each run gets.
    pub fn cluster(mut self, cluster: Builder) -> Self {
        self.cluster = cluster;
        self
    }

    /// Tries these kinds of failures, such as `error` and `logout`. `docs/reference/explore.md` lists them.
    pub fn failures(self, kinds: &[&str]) -> Self {
        self.list("--failures=", kinds)
    }

    /// Makes only the calls of these functions fail, such as `C_Sign*`.
    pub fn calls(self, functions: &[&str]) -> Self {
        self.list("--calls=", functions)
    }

    /// Makes every call fail, instead of one of each group.
    pub fn thorough(mut self) -> Self {
        self.arguments.retain(|argument| argument != "--thorough");
        self.arguments.push("--thorough".into());
        self
    }

    /// Runs the test as [`explore`] does.
    ///
    /// # Panics
    ///
    /// As [`explore`].
    #[track_caller]
    pub fn run(self, mut test: impl FnMut(&Cluster, Option<&Failure>)) {
        self.run_with_setup(|_| (), |cluster, failure, ()| test(cluster, failure));
    }

    /// Calls `setup` before each run, without faults and without recording it. The test gets its result.
    ///
    /// # Panics
    ///
    /// As [`explore`], and when `setup` panics.
    #[track_caller]
    pub fn run_with_setup<T>(
        self,
        mut setup: impl FnMut(&Cluster) -> T,
        mut test: impl FnMut(&Cluster, Option<&Failure>, &mut T),
    ) {
        let process = ThisProcess::take();
        let mut run = |failure: Option<&Failure>| {
            let cluster = self.cluster.clone().start();
            let _configured = process.configure(&cluster);
            let mut prepared = setup(&cluster);
            if is_explored() {
                test(&cluster, None, &mut prepared);
                return (None, Trial::None);
            }
            cluster.begin_trial(failure, &self.arguments);
            let panic = catch_unwind(AssertUnwindSafe(|| test(&cluster, failure, &mut prepared))).err();
            (panic.map(|panic| message(&*panic)), cluster.finish_trial())
        };
        let failures = match run(None) {
            (Some(panic), _) => {
                panic!("the test fails without a failure of the HSM, so none was tried: {panic}")
            }
            (None, Trial::Recorded(Ok(failures))) => failures,
            (None, Trial::Recorded(Err(why))) => panic!("no failure was tried, because {why}"),
            // `strongroom explore` chooses the failures.
            (None, _) => return,
        };
        let mut failed = Vec::new();
        let mut any_happened = false;
        for failure in &failures {
            let (panic, trial) = run(Some(failure));
            let happened = matches!(trial, Trial::Ended { happened: true });
            any_happened |= happened;
            match panic {
                Some(panic) => {
                    eprintln!("{failure} ... FAILED");
                    let remark = if happened { "" } else { ", whose fault didn't fire" };
                    failed.push(format!("--- {failure}{remark}\n{panic}\n\n{}\n", failure.plan.trim()));
                }
                None if happened => eprintln!("{failure} ... ok"),
                None => {
                    // Unlike `eprintln`, this also appears if the test passes.
                    let _ = writeln!(io::stderr(), "{failure} ... not reached: its fault didn't fire");
                }
            }
        }
        let (count, all) = (failed.len(), failures.len());
        assert!(count == 0, "the test fails with {count} of {all} failures:\n\n{}", failed.join("\n"));
        assert!(any_happened, "none of {all} faults fired: the test must make the same calls in each run");
    }

    fn list(mut self, option: &str, values: &[&str]) -> Self {
        self.arguments.retain(|argument| !argument.starts_with(option));
        if !values.is_empty() {
            self.arguments.push(format!("{option}{}", values.join(",")));
        }
        self
    }
}

/// Tells `strongroom explore`, if it runs this process, which test makes the next calls.
#[track_caller]
pub(crate) fn announce_test() {
    let Some(file) = env::var_os("STRONGROOM_TRACE").filter(|file| is_explored() && !file.is_empty()) else {
        return;
    };
    // Rust's test harness names a thread after its test.
    let thread = thread::current();
    let Some(test) = thread.name().filter(|name| *name != "main") else { return };
    // Other processes append to the file, too, so the line needs a single write.
    let line = format!("{}\n", serde_json::json!({ "test": test }));
    let opened = OpenOptions::new().append(true).create(true).open(&file);
    if let Err(error) = opened.and_then(|mut file| file.write_all(line.as_bytes())) {
        panic!(
            "the test's name can't be written to {}, which STRONGROOM_TRACE names: {error}",
            file.display()
        );
    }
}

/// Returns whether `strongroom explore` runs this process.
fn is_explored() -> bool {
    env::var_os("STRONGROOM_EXPLORE").is_some_and(|value| !value.is_empty())
}

fn message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
    text.unwrap_or("a panic without a message").to_owned()
}
