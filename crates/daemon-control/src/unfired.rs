//! The faults that never fired before their plans ended. Their tests may have passed without testing
//! anything.

use serde::{Deserialize, Serialize};

use crate::{FaultPlanStatus, FaultStatus};

/// The most faults that are listed. Remote clients can load any number of plans.
const MAX_LISTED: usize = 1000;
/// The most characters that are kept of a source, and of a fault's members.
const MAX_TEXT: usize = 300;

/// A bounded list of faults that never fired, in the order in which their plans ended.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct UnfiredFaults {
    /// The first faults.
    pub listed: Vec<UnfiredFault>,
    /// The number of further ones.
    pub omitted: u64,
    /// What kept faults from firing, as far as that is known.
    pub problems: Vec<String>,
}

/// A fault that never fired.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UnfiredFault {
    /// The cluster that had the plan.
    pub cluster: String,
    /// The plan's file, or `-` for standard input.
    pub source: String,
    /// The fault.
    pub status: FaultStatus,
}

impl UnfiredFaults {
    /// Adds the faults of a plan that haven't fired.
    pub fn add(&mut self, cluster: &str, plan: FaultPlanStatus) {
        self.add_problems(&plan);

        let source = plan.source.as_deref().unwrap_or_default();
        for status in plan.faults.into_iter().filter(|fault| fault.happened == 0) {
            if self.listed.len() < MAX_LISTED {
                let status = FaultStatus { text: cut(&status.text), ..status };
                self.listed.push(UnfiredFault { cluster: cluster.to_owned(), source: cut(source), status });
            } else {
                self.omitted += 1;
            }
        }
    }

    /// Adds the problems of a plan in which a fault hasn't fired, each only once.
    pub fn add_problems(&mut self, plan: &FaultPlanStatus) {
        if plan.faults.iter().all(|fault| fault.happened > 0) {
            return;
        }

        for problem in &plan.problems {
            let problem = match plan.source.as_deref() {
                None | Some("-") => problem.clone(),
                Some(source) => format!("in {}, {problem}", cut(source)),
            };
            if self.problems.len() < MAX_LISTED && !self.problems.contains(&problem) {
                self.problems.push(problem);
            }
        }
    }
}

fn cut(text: &str) -> String {
    text.chars().take(MAX_TEXT).collect()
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
        assert_eq!(unfired.listed[0].status.text.chars().count(), MAX_TEXT);
    }
}
