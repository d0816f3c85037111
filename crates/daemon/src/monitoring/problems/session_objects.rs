//! Warns when session objects pile up, as they do when an application never destroys them.

use strongroom_daemon_control::{About, Problem, Severity};

use super::counted;
use crate::cluster::ClusterService;

/// The minimum number of session objects in a cluster for a warning.
const MIN_OBJECTS: usize = 1000;
/// The minimum average number of objects per session for a warning. A large pool of sessions can hold many
/// objects without a leak.
const MIN_OBJECTS_PER_SESSION: usize = 10;

/// Returns a warning if the cluster's nodes on this machine hold suspiciously many session objects.
pub(super) fn problem(service: &ClusterService) -> Option<Problem> {
    let mut object_count = 0;
    let mut session_count = 0;
    for node in service.cluster().nodes() {
        let occupancy = node.occupancy();
        object_count += occupancy.session_objects;
        session_count += occupancy.sessions_with_state;
    }
    check_counts(object_count, session_count)
}

fn check_counts(object_count: usize, session_count: usize) -> Option<Problem> {
    if object_count < MIN_OBJECTS || object_count < MIN_OBJECTS_PER_SESSION * session_count {
        return None;
    }

    let text = format!("The nodes hold {}", counted(object_count as u64, "session object"));
    let cause = "An application may be leaking them: a session object exists until the application calls \
         C_DestroyObject or closes the session";
    Some(Problem::new(Severity::Warning, text, About::Cluster).because(cause))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_objects_in_few_sessions_are_a_warning_that_passes_the_check() {
        assert!(!check_counts(1000, 2).unwrap().fails_check());
        assert!(check_counts(999, 2).is_none());
        assert!(check_counts(2000, 1000).is_none());
    }
}
