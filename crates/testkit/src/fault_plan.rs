//! Loads and clears fault plans, which determine which calls fail, when they fail, and how. A fault *fires*
//! when it hits a call. A test's *own* plan is one that the test has loaded, as opposed to
//! [`crate::explore`].

use std::sync::atomic::Ordering;

use serde::Deserialize;

use crate::cluster::Cluster;
use crate::process::{DEFAULT_TIMEOUT, Finished, run, run_with};

/// One fault of the current fault plan, with its counters.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct FaultStatus {
    /// The line of the plan at which the fault starts.
    pub line: usize,
    /// The fault's settings, as they are written in the plan.
    pub text: String,
    /// The number of calls that matched the fault's conditions.
    pub matched: u64,
    /// The number of times that the fault fired.
    pub happened: u64,
}

impl Cluster {
    /// Replaces the current fault plan with `plan`, in the TOML format that `docs/guides/faults.md`
    /// describes. Prints a warning for each fault that can't fire because an earlier fault hides it.
    ///
    /// # Panics
    ///
    /// Panics if the plan is invalid. The message has the line and the column of the error.
    #[track_caller]
    pub fn load_plan(&self, plan: &str) {
        let output = self.replace_plan(plan);
        self.start_own_plan(&output);
    }

    /// Returns the faults in the current plan, and how many times each has fired.
    ///
    /// # Panics
    ///
    /// Panics if `strongroom fault list` fails.
    #[track_caller]
    pub fn plan(&self) -> Vec<FaultStatus> {
        self.list_plan().parse_member("faults")
    }

    /// Removes the fault plan, and ends all of its lasting effects. In a test that uses
    /// [`explore`](crate::explore), no failure is injected into later calls.
    ///
    /// # Panics
    ///
    /// Panics if `strongroom fault clear` fails.
    #[track_caller]
    pub fn clear_plan(&self) {
        self.end_trial();
        self.end_own_plan();
        run(&mut self.cluster_command(&["fault", "clear"]));
    }

    /// Loads a plan without requiring that its faults fire, and returns the output of
    /// `strongroom fault load`.
    #[track_caller]
    pub(crate) fn replace_plan(&self, plan: &str) -> Finished {
        self.end_trial();
        self.end_own_plan();

        let mut command = self.cluster_command(&["fault", "load", "-"]);
        run_with(&mut command, plan.as_bytes(), DEFAULT_TIMEOUT).expect_success()
    }

    #[track_caller]
    pub(crate) fn list_plan(&self) -> Finished {
        run(&mut self.cluster_command(&["fault", "list"]))
    }

    /// Records that the test itself has loaded the current plan, and prints the warnings in `output`, which
    /// comes from `strongroom fault load` or `strongroom fault list`.
    #[track_caller]
    pub(crate) fn start_own_plan(&self, output: &Finished) {
        self.has_own_plan.store(true, Ordering::Relaxed);
        for problem in output.parse_member::<Vec<String>>("problems") {
            eprintln!("Strongroom: warning: {problem}");
        }
    }

    /// Records that the test's own plan is ending. With [`fail_on_unfired`](crate::Builder::fail_on_unfired),
    /// panics if any of that plan's faults never fired.
    #[track_caller]
    pub(crate) fn end_own_plan(&self) {
        let had_own_plan = self.has_own_plan.swap(false, Ordering::Relaxed);
        if !had_own_plan || !self.builder.fails_on_unfired {
            return;
        }

        // `source` is missing if the daemon no longer has a plan. The counters are lost then, so the test
        // must fail.
        let listing = self.list_plan();
        let source: Option<String> = listing.parse_member("source");
        assert!(
            source.is_some(),
            "it's unknown whether all faults fired, because the plan ended without `clear_plan`"
        );

        let mut unfired: Vec<FaultStatus> = listing.parse_member("faults");
        unfired.retain(|fault| fault.happened == 0);
        let mut lines: Vec<_> = unfired
            .iter()
            .map(|fault| format!("the fault in line {} never fired: {}", fault.line, fault.text))
            .collect();
        lines.extend(listing.parse_member::<Vec<String>>("problems"));
        assert!(
            unfired.is_empty(),
            "{}\nFor the usual causes, see docs/guides/troubleshooting.md#a-fault-doesnt-fire",
            lines.join("\n")
        );
    }
}
