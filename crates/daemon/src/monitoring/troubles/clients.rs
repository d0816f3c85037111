//! Says which clients a cluster refuses, and where failed logins come from.

use std::time::Duration;

use strongroom_daemon_control::{About, Severity, Trouble};
use strongroom_daemon_listener::{Clients, Incident};

use super::{MAX_OF_KIND, counted, plain};

/// How long a refused client is a trouble. It may try only once, when its application starts.
const REFUSAL_LASTS: Duration = Duration::from_secs(3600);

/// Returns a trouble for each of the last clients that were refused.
pub(super) fn refusals(clients: &Clients) -> impl Iterator<Item = Trouble> {
    let recent = clients.refusals().into_iter().filter(|refusal| refusal.last.elapsed() < REFUSAL_LASTS);
    recent.take(MAX_OF_KIND).map(|Incident { peer, what, count, .. }| {
        let text = format!("A client was refused {}", counted(count, "time"));
        Trouble::new(Severity::Warning, text, About::Cluster).because(plain(&format!("It's {peer}: {what}")))
    })
}

/// Adds to a trouble's cause where the last failed logins came from: those of one user, or of any.
pub(super) fn with_failed_logins(mut trouble: Trouble, clients: &Clients, user: Option<&str>) -> Trouble {
    let logins =
        clients.failed_logins().into_iter().filter(|login| user.is_none_or(|user| user == login.what));
    let described = |Incident { peer, what, count, .. }| format!("{count} of {what} from {peer}");
    let sources: Vec<_> = logins.take(MAX_OF_KIND).map(described).collect();
    if let Some(cause) = trouble.cause.as_mut().filter(|_| !sources.is_empty()) {
        *cause = format!("{cause}. Failed logins: {}", plain(&sources.join("; ")));
    }
    trouble
}
