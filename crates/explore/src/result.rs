//! The categories into which runs with a fault are sorted, such as `silent`, `crash` or `survived`.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The result of a run with a fault. The variants are ordered by severity, the worst first, and reports list
/// findings in this order. [`Self::meaning`] describes each variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "`meaning` describes each")]
pub enum RunResult {
    Silent,
    Crash,
    Damage,
    Hang,
    Lasting,
    Stuck,
    Storm,
    Leftover,
    Output,
    Error,
    Leak,
    Survived,
    NotReached,
}

impl RunResult {
    /// All results, in the order in which reports list them.
    pub const ALL: [Self; 13] = [
        Self::Silent,
        Self::Crash,
        Self::Damage,
        Self::Hang,
        Self::Lasting,
        Self::Stuck,
        Self::Storm,
        Self::Leftover,
        Self::Output,
        Self::Error,
        Self::Leak,
        Self::Survived,
        Self::NotReached,
    ];

    /// Returns the name that appears in reports, and in the user's list of accepted findings.
    pub const fn name(self) -> &'static str {
        let (name, _) = self.name_and_meaning();
        name
    }

    /// Returns a lowercase clause that explains the result to the user.
    pub const fn meaning(self) -> &'static str {
        let (_, meaning) = self.name_and_meaning();
        meaning
    }

    const fn name_and_meaning(self) -> (&'static str, &'static str) {
        match self {
            Self::Silent => ("silent", "the command reports success, but its result is wrong or missing"),
            Self::Crash => ("crash", "the command crashes"),
            Self::Damage => ("damage", "the command fails, and destroys an earlier result"),
            Self::Hang => ("hang", "the command hangs"),
            Self::Lasting => ("lasting", "the HSM works again, but the program keeps failing"),
            Self::Stuck => ("stuck", "the next run fails, although the HSM works again"),
            Self::Storm => ("storm", "the command floods the HSM with calls"),
            Self::Leftover => (
                "leftover",
                "the command fails and leaves something behind that the next run doesn't clean up",
            ),
            Self::Output => {
                ("output", "the command reports success, but part of its output is missing or wrong")
            }
            Self::Error => ("error", "the command fails, reports the error, and does no damage"),
            Self::Leak => ("leak", "the program succeeds, but leaves sessions or session objects behind"),
            Self::Survived => ("survived", "the command succeeds, and nothing is wrong"),
            Self::NotReached => ("not-reached", "the command didn't make the call, so the fault didn't fire"),
        }
    }
}

impl fmt::Display for RunResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}
