//! Finds the faults whose effects leave their cluster. A remote client's permission is for one cluster.

use crate::names::is_of_module;
use crate::plan::{Action, Event, Fault, Forgotten};

/// What shares a daemon with a cluster, and must not be affected by its plan. The default is nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Neighbors {
    /// Whether there are other clusters for applications.
    pub clusters: bool,
    /// Whether the daemon serves the AWS APIs.
    pub apis: bool,
    /// Whether those follow this cluster's clock.
    pub apis_share_clock: bool,
}

impl Fault {
    /// Returns the member of the fault that affects a neighbor, and a clause that says how.
    pub(crate) fn spreads_to(&self, neighbors: Neighbors) -> Option<(&'static str, &'static str)> {
        const OF_MODULE: &str =
            "it hits calls such as C_Initialize, which the applications of all clusters make";
        let Neighbors { clusters, apis, .. } = neighbors;
        let of_module = self.when.functions.iter().any(|function| is_of_module(function));
        let is_of_aws = self.when.aws_function().is_some();
        let ways = [
            ("function", apis && is_of_aws, "AWS calls belong to no cluster"),
            ("function", clusters && of_module, OF_MODULE),
            ("onwards", clusters && self.onwards && !is_of_aws, OF_MODULE),
            ("burst", clusters && self.burst.is_some() && !is_of_aws, OF_MODULE),
        ];
        let by_calls =
            ways.into_iter().find(|(_, spreads, _)| *spreads).map(|(member, _, how)| (member, how));
        let how = match self.action.as_ref() {
            Some(Action::Forget(Forgotten::Clients)) => clusters.then_some(OF_MODULE),
            Some(Action::Event { event, .. }) => event.spreads_to(neighbors),
            None
            | Some(
                Action::Return(_)
                | Action::Throw(_)
                | Action::Hang(_)
                | Action::Drop(_)
                | Action::Rate(_)
                | Action::Forget(_)
                | Action::Full(_)
                | Action::Answer(_),
            ) => None,
        };
        by_calls.or(how.map(|how| (self.kind(), how)))
    }
}

impl Event {
    fn spreads_to(&self, Neighbors { clusters, apis, apis_share_clock }: Neighbors) -> Option<&'static str> {
        match self {
            Self::FullDisk | Self::FullAuditLog => {
                (clusters || apis).then_some("the whole daemon has one disk")
            }
            Self::DamageBackup => (clusters || apis).then_some("a backup can have the whole installation"),
            Self::Clock(_) => apis_share_clock.then_some("KMS and Private CA follow this cluster's clock"),
            Self::Stop(_) | Self::Disconnect(_) | Self::RemoveToken => None,
        }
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
