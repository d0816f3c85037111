//! Reports the clients that a cluster has rejected, and where failed logins have come from.

use std::time::Duration;

use strongroom_daemon_control::{About, Problem, Severity};
use strongroom_daemon_listener::{Clients, Incident};

use super::{MAX_OF_KIND, counted, neutralize_commands};

/// How long a rejected client is reported. The period is long, because a client may try only once, when its
/// application starts.
const REJECTION_LIFETIME: Duration = Duration::from_secs(3600);

/// Returns a problem for each of the most recent reasons for rejecting clients.
pub(super) fn rejections(clients: &Clients) -> Vec<Problem> {
    group_by_reason(clients.rejections())
}

/// Returns one problem for each reason. `rejections` must be sorted with the most recent first.
fn group_by_reason(mut rejections: Vec<Incident>) -> Vec<Problem> {
    rejections.retain(|rejection| rejection.last.elapsed() < REJECTION_LIFETIME);

    let mut problems = Vec::new();
    while problems.len() < MAX_OF_KIND
        && let Some(Incident { peer, detail, .. }) = rejections.first().cloned()
    {
        let group: Vec<_> = rejections.extract_if(.., |rejection| rejection.detail == detail).collect();
        let times = counted(group.iter().map(|rejection| rejection.count).sum(), "time");

        let (text, cause) = match group.len() {
            1 => (format!("A client was refused {times}"), format!("The client is {peer}: {detail}")),
            clients => (
                format!("{clients} clients were refused {times}"),
                format!("The last client was {peer}: {detail}"),
            ),
        };
        let cause = neutralize_commands(&cause);
        problems.push(Problem::new(Severity::Warning, text, About::Cluster).because(cause));
    }
    problems
}

/// Appends the sources of the most recent failed logins to a problem's cause. With `user`, only that user's
/// logins are listed.
pub(super) fn with_failed_logins(mut problem: Problem, clients: &Clients, user: Option<&str>) -> Problem {
    // The `detail` of a failed login is the user's name.
    let sources: Vec<_> = clients
        .failed_logins()
        .into_iter()
        .filter(|login| user.is_none_or(|user| user == login.detail))
        .take(MAX_OF_KIND)
        .map(|Incident { peer, detail, count, .. }| format!("{count} as {detail}, the last from {peer}"))
        .collect();

    if !sources.is_empty()
        && let Some(cause) = &mut problem.cause
    {
        *cause = format!(
            "{cause}. Failed logins since the cluster started: {}",
            neutralize_commands(&sources.join("; "))
        );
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
            detail: what.to_owned(),
            count: 2,
            last: Instant::now(),
        };

        let problems = group_by_reason(
            [("a", "too old"), ("b", "no certificate"), ("c", "too old")].map(refusal).into(),
        );

        let texts: Vec<_> = problems.iter().map(|problem| problem.text.as_str()).collect();
        assert_eq!(texts, ["2 clients were refused 4 times", "A client was refused 2 times"]);
    }
}
