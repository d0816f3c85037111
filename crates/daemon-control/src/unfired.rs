//! Collects the faults that never fired before their plans ended. A test whose fault never fired may have
//! passed without testing anything.

use serde::{Deserialize, Serialize};

use crate::fault_plan::{FaultPlanStatus, FaultStatus};

/// The maximum length of [`UnfiredFaults::listed`], and also of [`UnfiredFaults::problems`]. The lists must
/// be bounded, because remote clients can load any number of plans.
const MAX_LISTED: usize = 1000;
/// The maximum length of a plan's source name and of a fault's text, in characters.
const MAX_TEXT_CHARS: usize = 300;

/// A bounded list of faults that never fired, in the order in which their plans ended.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct UnfiredFaults {
    /// The unfired faults, up to the list's capacity.
    pub listed: Vec<UnfiredFault>,
    /// The number of unfired faults that didn't fit into `listed`.
    pub omitted: u64,
    /// The known reasons why faults didn't fire, such as an earlier fault that hit their calls first.
    pub problems: Vec<String>,
}

/// One fault that never fired, with the plan that it belongs to.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UnfiredFault {
    /// The name of the cluster into which the plan was loaded.
    pub cluster: String,
    /// The name of the plan's file, or `-` for standard input.
    pub source: String,
    /// The fault's line, text and counts.
    pub status: FaultStatus,
}

impl UnfiredFaults {
    /// Adds the unfired faults of a plan, together with the known reasons why they didn't fire.
    pub fn add(&mut self, cluster: &str, plan: FaultPlanStatus) {
        self.add_problems(&plan);

        let source = plan.source.as_deref().unwrap_or_default();
        for status in plan.faults.into_iter().filter(|fault| fault.happened == 0) {
            if self.listed.len() >= MAX_LISTED {
                self.omitted += 1;
                continue;
            }

            let status = FaultStatus { text: truncate(&status.text), ..status };
            self.listed.push(UnfiredFault { cluster: cluster.to_owned(), source: truncate(source), status });
        }
    }

    /// Adds the known reasons why a plan's faults didn't fire, and skips those that are already listed. Does
    /// nothing if all faults of the plan have fired.
    pub fn add_problems(&mut self, plan: &FaultPlanStatus) {
        if plan.faults.iter().all(|fault| fault.happened > 0) {
            return;
        }

        for problem in &plan.problems {
            let problem = match plan.source.as_deref() {
                // A plan from standard input has no name to mention.
                None | Some("-") => problem.clone(),
                Some(source) => format!("in {}, {problem}", truncate(source)),
            };
            if self.problems.len() < MAX_LISTED && !self.problems.contains(&problem) {
                self.problems.push(problem);
            }
        }
    }
}

fn truncate(text: &str) -> String {
    text.chars().take(MAX_TEXT_CHARS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_is_bounded_and_counts_what_it_omits() {
        let fault = |happened| FaultStatus { line: 1, text: "é".repeat(1000), matched: 1, happened };
        let mut unfired = UnfiredFaults::default();
        for number in 0..MAX_LISTED + 2 {
            let faults = vec![fault(0), fault(1)];
            let problems = vec![number.to_string()];
            unfired.add("default", FaultPlanStatus { faults, problems, ..FaultPlanStatus::default() });
        }
        assert_eq!(unfired.problems.len(), MAX_LISTED);
        assert_eq!((unfired.listed.len(), unfired.omitted), (MAX_LISTED, 2));
        assert_eq!(unfired.listed[0].status.text.chars().count(), MAX_TEXT_CHARS);
    }
}
