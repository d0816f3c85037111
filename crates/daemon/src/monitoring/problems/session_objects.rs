//! Reports sessions that collect session objects, as those of an application that never destroys them.

use strongroom_daemon_control::{About, Severity, Trouble};

use super::counted;
use crate::cluster::ClusterService;

/// The number of a cluster's session objects from which they are a warning.
const MANY_OBJECTS: usize = 1000;
/// The same for each session. A large pool of sessions has many objects without a leak.
const MANY_PER_SESSION: usize = 10;

pub(super) fn problem(service: &ClusterService) -> Option<Trouble> {
    let mut objects = 0;
    let mut sessions = 0;
    for node in service.cluster().nodes() {
        let occupancy = node.occupancy();
        objects += occupancy.session_objects;
        sessions += occupancy.sessions_with_state;
    }
    of_counts(objects, sessions)
}

fn of_counts(objects: usize, sessions: usize) -> Option<Trouble> {
    if objects < MANY_OBJECTS || objects < MANY_PER_SESSION * sessions {
        return None;
    }

    let text = format!("The nodes hold {}", counted(objects as u64, "session object"));
    let cause =
        "An application may leak them: each stays until C_DestroyObject, or until its session is closed";
    Some(Trouble::new(Severity::Warning, text, About::Cluster).because(cause))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_objects_in_few_sessions_are_a_warning_that_passes_the_check() {
        assert!(!of_counts(1000, 2).unwrap().fails_check());
        assert!(of_counts(999, 2).is_none());
        assert!(of_counts(2000, 1000).is_none());
    }
}
