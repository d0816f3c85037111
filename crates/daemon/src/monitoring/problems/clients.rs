//! Says which clients a cluster refuses, and where failed logins come from.

use std::time::Duration;

use strongroom_daemon_control::{About, Severity, Trouble};
use strongroom_daemon_listener::{Clients, Incident};

use super::{MAX_OF_KIND, counted, plain};

/// How long a refused client is a trouble. It may try only once, when its application starts.
const REFUSAL_LASTS: Duration = Duration::from_secs(3600);

/// Returns a trouble for each of the last reasons for which clients were refused.
pub(super) fn refusals(clients: &Clients) -> Vec<Trouble> {
    of_refusals(clients.refusals())
}

fn of_refusals(mut refusals: Vec<Incident>) -> Vec<Trouble> {
    refusals.retain(|refusal| refusal.last.elapsed() < REFUSAL_LASTS);

    let mut problems = Vec::new();
    while problems.len() < MAX_OF_KIND
        && let Some(Incident { peer, what, .. }) = refusals.first().cloned()
    {
        let alike: Vec<_> = refusals.extract_if(.., |refusal| refusal.what == what).collect();
        let times = counted(alike.iter().map(|refusal| refusal.count).sum(), "time");
        let (text, cause) = match alike.len() {
            1 => (format!("A client was refused {times}"), format!("It's {peer}: {what}")),
            clients => {
                (format!("{clients} clients were refused {times}"), format!("The last was {peer}: {what}"))
            }
        };
        problems.push(Trouble::new(Severity::Warning, text, About::Cluster).because(plain(&cause)));
    }
    problems
}

/// Adds to a trouble's cause where the last failed logins came from: those of one user, or of any.
pub(super) fn with_failed_logins(mut problem: Trouble, clients: &Clients, user: Option<&str>) -> Trouble {
    let logins =
        clients.failed_logins().into_iter().filter(|login| user.is_none_or(|user| user == login.what));
    let described = |Incident { peer, what, count, .. }| format!("{count} of {what} from {peer}");
    let sources: Vec<_> = logins.take(MAX_OF_KIND).map(described).collect();
    if let Some(cause) = problem.cause.as_mut().filter(|_| !sources.is_empty()) {
        *cause = format!("{cause}. Failed logins since the cluster's start: {}", plain(&sources.join("; ")));
    }
    problem
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    #[test]
    fn clients_that_were_refused_for_one_reason_are_one_trouble() {
        let refusal = |(peer, what): (&str, &str)| Incident {
            peer: peer.to_owned(),
            what: what.to_owned(),
            count: 2,
            last: Instant::now(),
        };

        let problems =
            of_refusals([("a", "too old"), ("b", "no certificate"), ("c", "too old")].map(refusal).into());

        let texts: Vec<_> = problems.iter().map(|problem| problem.text.as_str()).collect();
        assert_eq!(texts, ["2 clients were refused 4 times", "A client was refused 2 times"]);
    }
}
