//! Runs a test once for each way in which its PKCS#11 calls can fail. Such a test is an *exploring test*.
//!
//! The first run, the *baseline*, records the test's calls. Each further run injects one [`Failure`], by
//! loading a fault plan. The plan's fault *fires* if the run reaches the call that should fail.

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

/// The failure that is injected in one run of an exploring test.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Failure {
    /// The call and the kind of failure, such as `C_Sign #2: logout`.
    pub name: String,
    /// The kind of failure, such as `logout`.
    #[serde(rename = "failure")]
    pub kind: String,
    /// The function whose call fails, such as `C_Sign`.
    pub function: String,
    /// The fault plan that injects the failure, in TOML. Pass it to [`Cluster::load_plan`] to reproduce the
    /// run.
    pub plan: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.name)
    }
}

/// Runs a test without faults and records its PKCS#11 calls. Then runs the test again for each way in which
/// those calls can fail.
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
/// Each run gets a new cluster, and starts with an uninitialized module. Calling [`Cluster::clear_plan`]
/// stops recording calls in the first run, and stops injecting the failure in later runs. [`Exploration`] has
/// further options.
///
/// This function sets the environment of this process, like [`Cluster::configure_this_process`], so no other
/// thread may access the environment. A test binary with exploring tests must therefore contain no other
/// tests. Exploring tests run one after another.
///
/// Under `strongroom explore`, which injects its own faults, the test runs only once and receives no
/// [`Failure`].
///
/// # Panics
///
/// Panics if the first run panics or makes no call, or if no fault fires. If any other run panics, this
/// function panics after the last run, with the fault plans of the failed runs in its message.
#[track_caller]
pub fn explore(test: impl FnMut(&Cluster, Option<&Failure>)) {
    Exploration::new().run(test);
}

/// A builder for running [`explore`] with custom options.
#[derive(Clone, Debug, Default)]
#[must_use = "`run` starts it"]
pub struct Exploration {
    cluster: Builder,
    /// The arguments for `strongroom trace plans`.
    arguments: Vec<String>,
}

impl Exploration {
    /// Returns the default options: the default cluster, the default failures of `strongroom trace plans`,
    /// and one call from each group of similar calls.
    pub fn new() -> Self {
        Self::default()
    }

    /// Configures the cluster that is started for each run.
    pub fn cluster(mut self, cluster: Builder) -> Self {
        self.cluster = cluster;
        self
    }

    /// Injects only these kinds of failures, such as `error` and `logout`. `docs/reference/explore.md` lists
    /// the kinds.
    pub fn failures(self, kinds: &[&str]) -> Self {
        self.set_list_option("--failures=", kinds)
    }

    /// Injects failures only into the calls of these functions, such as `C_Sign*`.
    pub fn calls(self, functions: &[&str]) -> Self {
        self.set_list_option("--calls=", functions)
    }

    /// Injects failures into every call, instead of into one call from each group of similar calls.
    pub fn thorough(mut self) -> Self {
        self.arguments.retain(|argument| argument != "--thorough");
        self.arguments.push("--thorough".into());
        self
    }

    /// Runs the test like [`explore`], with these options.
    ///
    /// # Panics
    ///
    /// Panics in the same cases as [`explore`].
    #[track_caller]
    pub fn run(self, mut test: impl FnMut(&Cluster, Option<&Failure>)) {
        self.run_with_setup(|_| (), |cluster, failure, ()| test(cluster, failure));
    }

    /// Runs the test like [`Self::run`], but first calls `setup` in each run, and passes its result to the
    /// test. The calls that `setup` makes are neither recorded nor hit by faults.
    ///
    /// # Panics
    ///
    /// Panics in the same cases as [`explore`], and if `setup` panics.
    #[track_caller]
    pub fn run_with_setup<T>(
        self,
        mut setup: impl FnMut(&Cluster) -> T,
        mut test: impl FnMut(&Cluster, Option<&Failure>, &mut T),
    ) {
        let process = ThisProcess::lock();

        let baseline = self.run_once(&process, None, &mut setup, &mut test);
        if let Some(panic) = baseline.panic_message {
            panic!("the test fails even without an HSM failure, so no failure was tried: {panic}");
        }
        let failures = match baseline.trial {
            Trial::Recorded(Ok(failures)) => failures,
            Trial::Recorded(Err(error)) => panic!("no failure was tried, because {error}"),
            // Nothing was recorded, because `strongroom explore` runs this process and chooses the failures.
            _ => return,
        };

        let mut summary = Summary::default();
        for failure in &failures {
            summary.add(failure, self.run_once(&process, Some(failure), &mut setup, &mut test));
        }
        summary.assert_passed();
    }

    /// Runs the test on a new cluster. Injects `failure`, or records the test's calls if `failure` is `None`.
    fn run_once<T>(
        &self,
        process: &ThisProcess,
        failure: Option<&Failure>,
        setup: &mut impl FnMut(&Cluster) -> T,
        test: &mut impl FnMut(&Cluster, Option<&Failure>, &mut T),
    ) -> RunOutcome {
        let cluster = self.cluster.clone().start();
        let _configured = process.configure(&cluster);
        let mut fixture = setup(&cluster);

        if is_under_explore_command() {
            test(&cluster, None, &mut fixture);
            return RunOutcome { panic_message: None, trial: Trial::None };
        }

        cluster.start_trial(failure, &self.arguments);
        let result = catch_unwind(AssertUnwindSafe(|| test(&cluster, failure, &mut fixture)));
        RunOutcome {
            panic_message: result.err().map(|panic| panic_message(&*panic)),
            trial: cluster.take_finished_trial(),
        }
    }

    /// Replaces the argument that starts with `prefix`. The new argument lists `values`, separated by commas.
    /// If `values` is empty, the argument is only removed.
    fn set_list_option(mut self, prefix: &str, values: &[&str]) -> Self {
        self.arguments.retain(|argument| !argument.starts_with(prefix));
        if !values.is_empty() {
            self.arguments.push(format!("{prefix}{}", values.join(",")));
        }
        self
    }
}

/// The outcome of one run of an exploring test.
struct RunOutcome {
    /// The message with which the test panicked, if it did.
    panic_message: Option<String>,
    /// The final state of the run's recording or fault.
    trial: Trial,
}

/// The outcomes of the runs with injected failures.
#[derive(Default)]
struct Summary {
    run_count: usize,
    has_any_fault_fired: bool,
    /// The panic message and the fault plan of each failed run.
    failure_reports: Vec<String>,
}

impl Summary {
    /// Records a run, and prints a line with its outcome.
    fn add(&mut self, failure: &Failure, outcome: RunOutcome) {
        let has_fired = matches!(outcome.trial, Trial::Ended { has_fired: true });
        self.run_count += 1;
        self.has_any_fault_fired |= has_fired;

        if let Some(panic) = outcome.panic_message {
            eprintln!("{failure} ... FAILED");
            let remark = if has_fired { "" } else { ", whose fault didn't fire" };
            self.failure_reports.push(format!("--- {failure}{remark}\n{panic}\n\n{}\n", failure.plan.trim()));
        } else if has_fired {
            eprintln!("{failure} ... ok");
        } else {
            // Write directly to stderr, so that this warning appears even if the test passes. The test
            // harness would capture `eprintln!`.
            let _ = writeln!(io::stderr(), "{failure} ... not reached: its fault didn't fire");
        }
    }

    /// Panics if any run failed, or if no fault fired.
    #[track_caller]
    fn assert_passed(&self) {
        let Self { run_count, has_any_fault_fired, failure_reports } = self;
        let failed_count = failure_reports.len();

        assert!(
            failed_count == 0,
            "the test fails with {failed_count} of {run_count} failures:\n\n{}",
            failure_reports.join("\n")
        );
        assert!(
            *has_any_fault_fired,
            "none of {run_count} faults fired: the test must make the same calls in each run"
        );
    }
}

/// If `strongroom explore` runs this process, appends the current test's name to the trace, the file that
/// records all PKCS#11 calls. The command can then attribute the following calls to that test.
#[track_caller]
pub(crate) fn report_test_name() {
    if !is_under_explore_command() {
        return;
    }
    let Some(trace_path) = env::var_os("STRONGROOM_TRACE").filter(|path| !path.is_empty()) else { return };

    // Use the thread's name, because Rust's test harness names each thread after its test.
    let thread = thread::current();
    let Some(test) = thread.name().filter(|name| *name != "main") else { return };

    // Other processes append to the trace, too, so the whole line must go into a single write.
    let line = format!("{}\n", serde_json::json!({ "test": test }));
    let trace = OpenOptions::new().append(true).create(true).open(&trace_path);
    if let Err(error) = trace.and_then(|mut trace| trace.write_all(line.as_bytes())) {
        panic!(
            "the test's name can't be written to the trace file {} (STRONGROOM_TRACE): {error}",
            trace_path.display()
        );
    }
}

/// Returns whether `strongroom explore` runs this process.
fn is_under_explore_command() -> bool {
    env::var_os("STRONGROOM_EXPLORE").is_some_and(|value| !value.is_empty())
}

fn panic_message(payload: &(dyn Any + Send)) -> String {
    let message =
        payload.downcast_ref::<String>().map(String::as_str).or(payload.downcast_ref::<&str>().copied());
    message.unwrap_or("a panic without a message").to_owned()
}
