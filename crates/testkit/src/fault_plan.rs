//! Fault plans: which calls fail, when, and how.

use std::sync::atomic::Ordering;

use serde::Deserialize;

use crate::cluster::Cluster;
use crate::nodes::parse;
use crate::process::{DEFAULT_TIMEOUT, Finished, run_with};

/// The state of a fault of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct FaultStatus {
    /// The line of the plan where it begins.
    pub line: usize,
    /// Its members, as the plan has them.
    pub text: String,
    /// How many calls matched its conditions.
    pub matched: u64,
    /// How often it fired.
    pub happened: u64,
}

impl Cluster {
    /// Loads a fault plan, in TOML, replacing the current one. `docs/guides/faults.md` describes it.
    /// Prints a warning for each fault that an earlier one hides.
    ///
    /// # Panics
    ///
    /// When the plan is invalid, with its line and column.
    #[track_caller]
    pub fn load_plan(&self, plan: &str) {
        self.begin_own_plan(&self.replace_plan(plan));
    }

    /// Returns the faults of the current plan, and how often each fired.
    ///
    /// # Panics
    ///
    /// When the command fails.
    #[track_caller]
    pub fn plan(&self) -> Vec<FaultStatus> {
        parse(&self.list_plan(), "faults")
    }

    /// Removes the fault plan, and ends all that it caused. In an [exploring test](crate::explore), no later call fails.
    ///
    /// # Panics
    ///
    /// When the command fails.
    #[track_caller]
    pub fn clear_plan(&self) {
        self.end_trial();
        self.end_own_plan();
        run_with(&mut self.on_nodes(&["fault", "clear"]), b"", DEFAULT_TIMEOUT).expect_success();
    }

    /// Loads a plan whose faults needn't fire, and returns the output of the command.
    #[track_caller]
    pub(crate) fn replace_plan(&self, plan: &str) -> Finished {
        self.end_trial();
        self.end_own_plan();
        let mut load = self.on_nodes(&["fault", "load", "-"]);
        run_with(&mut load, plan.as_bytes(), DEFAULT_TIMEOUT).expect_success()
    }

    #[track_caller]
    pub(crate) fn list_plan(&self) -> Finished {
        run_with(&mut self.on_nodes(&["fault", "list"]), b"", DEFAULT_TIMEOUT).expect_success()
    }

    /// Notes that the test has loaded a plan, and prints the problems in a command's output about that plan.
    #[track_caller]
    pub(crate) fn begin_own_plan(&self, output: &Finished) {
        self.has_own_plan.store(true, Ordering::Relaxed);
        for problem in parse::<Vec<String>>(output, "problems") {
            eprintln!("Strongroom: warning: {problem}");
        }
    }

    /// Checks that all faults of the test's plan have fired, if the builder has asked for that.
    #[track_caller]
    pub(crate) fn end_own_plan(&self) {
        if !self.has_own_plan.swap(false, Ordering::Relaxed) || !self.builder.fails_on_unfired {
            return;
        }

        let listed = self.list_plan();
        let source: Option<String> = parse(&listed, "source");
        assert!(
            source.is_some(),
            "it's unknown whether all faults fired, because the plan ended without `clear_plan`"
        );

        let mut unfired: Vec<FaultStatus> = parse(&listed, "faults");
        unfired.retain(|fault| fault.happened == 0);
        let mut lines: Vec<_> = unfired
            .iter()
            .map(|fault| format!("the fault in line {} never fired: {}", fault.line, fault.text))
            .collect();
        lines.extend(parse::<Vec<String>>(&listed, "problems"));
        assert!(unfired.is_empty(), "{}", lines.join("\n"));
    }
}
