//! The login of this process, and the [`Ticket`] with which the client proves that login to nodes.

use std::time::{SystemTime, UNIX_EPOCH};

use strongroom_model::{Role, UserName};
use strongroom_wire::Ticket;

use crate::connection::LoginGeneration;

/// The minimum time between two renewals of a ticket, in milliseconds.
const MIN_RENEWAL_INTERVAL_MS: u64 = 500;

/// A login that the client considers valid.
#[derive(Clone, Debug)]
pub(crate) struct ActiveLogin {
    /// The number that identifies this login and its ticket. Renewing the ticket starts a new generation.
    pub(crate) generation: LoginGeneration,
    pub(crate) role: Role,
    /// The user's name, or `None` for the role's default user.
    pub(crate) user: Option<UserName>,
    pub(crate) ticket: Ticket,
    /// Whether the ticket belongs to the parent process. Logging out with such a ticket would end the
    /// parent's login, so the client only exchanges or discards it.
    pub(crate) is_inherited: bool,
}

/// Returns when to renew a ticket that was received at `now_ms`. The renewal is halfway through the ticket's
/// remaining lifetime. Both times are on the clock of [`Client::now_ms`](super::Client::now_ms).
pub(crate) fn renewal_time_ms(ticket: &Ticket, now_ms: u64) -> u64 {
    let unix_time = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
    let remaining_ms = ticket.expires.saturating_sub(unix_time).saturating_mul(1000);
    now_ms.saturating_add((remaining_ms / 2).max(MIN_RENEWAL_INTERVAL_MS))
}

#[cfg(test)]
mod tests {
    use strongroom_model::Blob;

    use super::*;

    #[test]
    fn a_ticket_is_renewed_at_half_its_life() {
        let today = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
        let at = |expires| renewal_time_ms(&Ticket { expires, sealed: Blob::new() }, 7);
        assert!((999_000..=1_001_000).contains(&at(today + 2000)), "{}", at(today + 2000));
        assert_eq!(at(today - 5), 507);
    }
}
