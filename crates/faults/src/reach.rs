//! Finds the faults whose effects reach beyond their own cluster.
//!
//! A remote client is allowed to inject faults into one cluster only, so the daemon rejects such faults in
//! that client's plans.

use crate::names::is_module_function;
use crate::plan::{Action, Event, Fault, Forgotten};

/// The reason why a fault that can hit functions without a slot affects other clusters.
const HITS_MODULE_FUNCTIONS: &str =
    "it hits calls such as C_Initialize, which the applications of all clusters make";

/// What a daemon serves besides the cluster of a plan. A remote client's plan must not affect any of it. The
/// default value describes a daemon that serves nothing else.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Neighbors {
    /// Whether the daemon has other clusters that applications use.
    pub clusters: bool,
    /// Whether the daemon serves the AWS APIs.
    pub apis: bool,
    /// Whether the AWS APIs follow this cluster's clock.
    pub apis_share_clock: bool,
}

/// An effect that a fault has outside its cluster.
pub(crate) struct SideEffect {
    /// The fault's member (TOML key) that causes the effect.
    pub(crate) member: &'static str,
    /// A clause for the error message that explains the effect.
    pub(crate) reason: &'static str,
}

impl Fault {
    /// Returns the first effect that the fault has on one of the `neighbors`, if it has any.
    pub(crate) fn spreads_to(&self, neighbors: Neighbors) -> Option<SideEffect> {
        if let Some(effect) = self.spreads_through_calls(neighbors) {
            return Some(effect);
        }

        let reason = self.action.as_ref()?.spreads_to(neighbors)?;
        Some(SideEffect { member: self.kind(), reason })
    }

    /// Returns the effect that the fault has on neighbors because it also hits their calls.
    fn spreads_through_calls(&self, neighbors: Neighbors) -> Option<SideEffect> {
        let hits_aws = self.when.aws_function().is_some();
        if neighbors.apis && hits_aws {
            return Some(SideEffect { member: "function", reason: "AWS calls belong to no cluster" });
        }
        if !neighbors.clusters {
            return None;
        }

        // Functions without a slot, such as `C_Initialize`, belong to no single cluster. A fault hits them if
        // it names them, or if it starts a PKCS#11 outage with `onwards` or `burst`, which hits all
        // functions.
        let member = if self.when.functions.iter().any(|function| is_module_function(function)) {
            "function"
        } else if self.onwards && !hits_aws {
            "onwards"
        } else if self.burst.is_some() && !hits_aws {
            "burst"
        } else {
            return None;
        };
        Some(SideEffect { member, reason: HITS_MODULE_FUNCTIONS })
    }
}

impl Action {
    /// Returns the reason why the action affects one of the `neighbors`, if it does.
    ///
    /// The `match` expressions have no wildcard arm, so that a new kind of action needs a decision here.
    fn spreads_to(&self, neighbors: Neighbors) -> Option<&'static str> {
        let has_neighbor = neighbors.clusters || neighbors.apis;
        let (spreads, reason) = match self {
            Self::Forget(Forgotten::Clients) => (neighbors.clusters, HITS_MODULE_FUNCTIONS),
            Self::Event { event, .. } => match event {
                Event::FullDisk | Event::FullAuditLog => {
                    (has_neighbor, "all clusters of the daemon share one disk")
                }
                Event::DamageBackup => (has_neighbor, "a backup can contain the whole installation"),
                Event::Clock(_) => {
                    (neighbors.apis_share_clock, "KMS and Private CA follow this cluster's clock")
                }
                Event::Stop(_) | Event::Disconnect(_) | Event::RemoveToken => return None,
            },
            Self::Return(_)
            | Self::Throw(_)
            | Self::Hang(_)
            | Self::Drop(_)
            | Self::Rate(_)
            | Self::Forget(_)
            | Self::Full(_)
            | Self::Answer(_) => return None,
        };
        if spreads { Some(reason) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Plan;

    #[test]
    fn faults_spread_only_to_the_neighbors_that_exist() {
        let clusters = Neighbors { clusters: true, ..Neighbors::default() };
        let apis = Neighbors { apis: true, ..Neighbors::default() };
        let clock = Neighbors { apis_share_clock: true, ..apis };
        let error = "return = 'CKR_DEVICE_ERROR'";
        for (fault, expected) in [
            ("full = 'disk'".to_owned(), [true, true, true]),
            ("full = 'audit-log'".to_owned(), [true, true, true]),
            ("damage = 'backup'".to_owned(), [true, true, true]),
            ("clock = '+8d'".to_owned(), [false, false, true]),
            ("function = 'kms:Sign'\nhang = '1s'".to_owned(), [false, true, true]),
            (format!("function = 'C_Initialize'\n{error}"), [true, false, false]),
            (format!("function = 'C_Sign'\nonwards = true\n{error}"), [true, false, false]),
            (format!("function = 'C_Sign'\nburst = 2\n{error}"), [true, false, false]),
            ("function = 'C_Sign'\nforget = 'clients'".to_owned(), [true, false, false]),
            (error.to_owned(), [false; 3]),
            ("stop = 'all'".to_owned(), [false; 3]),
            ("full = 'keys'".to_owned(), [false; 3]),
        ] {
            let plan = Plan::parse(format!("[[fault]]\n{fault}").as_bytes()).unwrap();
            let spreads = |neighbors| plan.faults[0].spreads_to(neighbors).is_some();
            assert_eq!([clusters, apis, clock].map(spreads), expected, "{fault}");
            assert!(!spreads(Neighbors::default()), "{fault}");
        }
    }
}
