//! The faults that never fired before their plans ended. Their tests may have passed without testing
//! anything.

use serde::{Deserialize, Serialize};

use crate::FaultStatus;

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
    pub fn add(&mut self, cluster: &str, source: &str, faults: Vec<FaultStatus>) {
        let cut = |text: &str| text.chars().take(MAX_TEXT).collect();
        for status in faults.into_iter().filter(|fault| fault.happened == 0) {
            if self.listed.len() < MAX_LISTED {
                let status = FaultStatus { text: cut(&status.text), ..status };
                self.listed.push(UnfiredFault { cluster: cluster.to_owned(), source: cut(source), status });
            } else {
                self.omitted += 1;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_is_bounded_and_counts_what_it_omits() {
        let fault = |happened| FaultStatus { line: 1, text: "é".repeat(1000), matched: 1, happened };
        let mut unfired = UnfiredFaults::default();
        for _ in 0..MAX_LISTED + 2 {
            unfired.add("default", "-", vec![fault(0), fault(1)]);
        }
        assert_eq!((unfired.listed.len(), unfired.omitted), (MAX_LISTED, 2));
        assert_eq!(unfired.listed[0].status.text.chars().count(), MAX_TEXT);
    }
}
