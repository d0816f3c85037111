//! Decodes the requests of clients that speak protocol 12, so that running applications survive an upgrade of
//! the daemon.
//!
//! In protocol 12, [`Extras`] has no `earlier_login` field, and clients never pass payloads through the
//! shared memory's data area. All other messages are the same as in protocol 13.

use std::io;

use serde::Deserialize;
use strongroom_model::{KeyAcl, Library, at_most, limits};

use crate::{Approval, Attach, EarlierLogin, Envelope, Extras, Numbered, Request, decode};

/// The oldest protocol that nodes accept. It immediately precedes [`BASE_PROTOCOL`](crate::BASE_PROTOCOL).
pub const PREVIOUS_PROTOCOL: u16 = 12;

/// An [`Envelope`] as protocol 12 encodes it.
#[derive(Deserialize)]
struct PreviousEnvelope {
    attach: Option<Attach>,
    session: u64,
    extras: Option<PreviousExtras>,
    request: Request,
}

/// [`Extras`] as protocol 12 encodes them.
#[derive(Deserialize)]
struct PreviousExtras {
    #[serde(deserialize_with = "at_most::<{ limits::MAX_APPROVALS_SENT }, _, _>")]
    approvals: Vec<Approval>,
    acl: KeyAcl,
    is_dry_run: bool,
    library: Library,
}

/// Decodes a request from a client that speaks `protocol`.
///
/// # Errors
///
/// Returns `InvalidData` if the body is malformed, like [`decode`].
pub fn decode_request(protocol: u16, body: &[u8]) -> io::Result<Numbered<Envelope>> {
    if protocol != PREVIOUS_PROTOCOL {
        return decode(body);
    }

    let Numbered { number, message: PreviousEnvelope { attach, session, extras, request } } = decode(body)?;
    let mut extras = extras.map(|PreviousExtras { approvals, acl, is_dry_run, library }| {
        Box::new(Extras { approvals, acl, is_dry_run, library, ..Extras::default() })
    });

    // A protocol 12 client doesn't report the state of its previous login. Assume the safe case, in which
    // that login is still valid. The next logout then waits until all machines of the cluster have applied
    // it.
    if matches!(request, Request::Login(_) | Request::LoginWithKey { .. }) {
        extras.get_or_insert_default().earlier_login = EarlierLogin::MayHold;
    }

    Ok(Numbered { number, message: Envelope { attach, session, extras, request } })
}

#[cfg(test)]
mod tests {
    use strongroom_model::{Blob, Role};

    use super::*;
    use crate::{Login, encode_secret};

    #[test]
    fn previous_protocol_keeps_extras_and_earlier_login() {
        let acl = KeyAcl { manage_quorum: 2, ..KeyAcl::default() };
        let read = |extras: Option<(Vec<Approval>, KeyAcl, bool, Library)>, request: Request| {
            let body = encode_secret(&Numbered::new(7, (None::<Attach>, 9u64, extras, request))).unwrap();
            let Envelope { session, extras, .. } = decode_request(PREVIOUS_PROTOCOL, &body).unwrap().message;
            assert_eq!(session, 9);
            extras.map(|extras| *extras)
        };
        assert_eq!(read(None, Request::Info), None);
        let extras = read(Some((Vec::new(), acl.clone(), true, Library::Jce)), Request::Info);
        assert_eq!(
            extras,
            Some(Extras { acl, is_dry_run: true, library: Library::Jce, ..Extras::default() })
        );
        let login = Login { role: Role::CryptoUser, user: None, password: Blob::from(*b"password") };
        assert_eq!(read(None, Request::Login(login)).unwrap().earlier_login, EarlierLogin::MayHold);
    }
}
