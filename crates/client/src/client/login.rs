//! The login of this process, and the ticket that proves it.

use std::time::{SystemTime, UNIX_EPOCH};

use strongroom_model::{Role, UserName};
use strongroom_wire::Ticket;

use crate::connection::Generation;

/// A login that the client considers valid.
#[derive(Clone, Debug)]
pub(crate) struct Login {
    /// Its number in this process. A renewed ticket gets a new one.
    pub(crate) generation: Generation,
    pub(crate) role: Role,
    /// `None`: the default user of the role.
    pub(crate) user: Option<UserName>,
    pub(crate) ticket: Ticket,
    /// True if the ticket belongs to the parent process. A logout with it would end the parent's login, so
    /// the client only exchanges or forgets such a ticket.
    pub(crate) inherited: bool,
}

/// Returns when to renew a ticket that came at `now_ms`: after half of its remaining lifetime.
pub(crate) fn renewal(ticket: &Ticket, now_ms: u64) -> u64 {
    let today = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
    let left_ms = ticket.expires.saturating_sub(today).saturating_mul(1000);
    now_ms.saturating_add((left_ms / 2).max(MIN_RENEWAL_MS))
}

/// The shortest time between two renewals.
const MIN_RENEWAL_MS: u64 = 500;

#[cfg(test)]
mod tests {
    use strongroom_model::Blob;

    use super::*;

    #[test]
    fn a_ticket_is_renewed_at_half_its_life() {
        let today = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
        let at = |expires| renewal(&Ticket { expires, sealed: Blob::new() }, 7);
        assert!((999_000..=1_001_000).contains(&at(today + 2000)), "{}", at(today + 2000));
        assert_eq!(at(today - 5), 507);
    }
}
