//! Converts records to and from their stored form. [`strongroom_formats`] defines the stored structs, and
//! converts older formats to them.
//!
//! The conversions destructure each struct completely, so that a new field can't be forgotten.

use std::sync::Arc;

use strongroom_formats::{Unreadable, read, v2, write};
use strongroom_model::{Blob, CloudHsmOptions, Handle, UserName};
use strongroom_wire::{InstanceId, QuorumSettings};

use super::{ClientTrust, Identity, Policy, QuorumToken, Record, Revocation, TrustAnchor, User};
use crate::objects::stored_object::StoredObject;

impl Record {
    /// Encodes the record in the newest format.
    pub fn encode(&self) -> Blob {
        write(&v2::Record::from(self))
    }

    /// Decodes a record of any known format.
    ///
    /// # Errors
    ///
    /// Fails if the format is unknown, or if the bytes are corrupt.
    pub fn decode(format: u8, bytes: &[u8]) -> Result<Self, Unreadable> {
        read::<v2::Record>(format, bytes)?.try_into()
    }
}

impl From<&Record> for v2::Record {
    fn from(record: &Record) -> Self {
        match record {
            Record::Policy(policy) => Self::Policy((&**policy).into()),
            Record::User(user) => Self::User((&**user).into()),
            Record::Object(object) => Self::Object(object.to_stored()),
            Record::Revocation(Revocation { expires }) => Self::Logout(v2::Logout { expires: *expires }),
            Record::Token(token) => Self::QuorumToken((&**token).into()),
            Record::Failures(count) => Self::Failures(*count),
            Record::Identity(identity) => Self::Identity((&**identity).into()),
            Record::ClientTrust(trust) => Self::ClientTrust((&**trust).into()),
        }
    }
}

impl TryFrom<v2::Record> for Record {
    type Error = Unreadable;

    fn try_from(stored: v2::Record) -> Result<Self, Unreadable> {
        Ok(match stored {
            v2::Record::Policy(policy) => Self::Policy(Arc::new(policy.try_into()?)),
            v2::Record::User(user) => Self::User(Arc::new(user.into())),
            v2::Record::Object(object) => Self::Object(Arc::new(StoredObject::from_stored(object)?)),
            v2::Record::Logout(v2::Logout { expires }) => Self::Revocation(Revocation { expires }),
            v2::Record::QuorumToken(token) => Self::Token(Arc::new(token.try_into()?)),
            v2::Record::Failures(count) => Self::Failures(count),
            v2::Record::Identity(identity) => Self::Identity(Arc::new(identity.into())),
            v2::Record::ClientTrust(trust) => Self::ClientTrust(Arc::new(trust.into())),
        })
    }
}

impl From<&Policy> for v2::Policy {
    fn from(policy: &Policy) -> Self {
        let Policy { label, profile, cloudhsm_options, default_user, quorum, password_reset } = policy;
        let CloudHsmOptions { hsm, mode, quirks } = *cloudhsm_options;
        let QuorumSettings { user, quorum, cluster, generated, approved } = *quorum;

        Self {
            label: label.clone(),
            profile: (*profile).into(),
            hsm: hsm.into(),
            mode: mode.into(),
            quirks: quirks.into(),
            default_user: default_user.as_ref().map(UserName::to_string),
            quorum: v2::QuorumSettings { user, quorum, cluster, generated, approved },
            password_reset: *password_reset,
        }
    }
}

impl TryFrom<v2::Policy> for Policy {
    type Error = Unreadable;

    fn try_from(stored: v2::Policy) -> Result<Self, Unreadable> {
        let v2::Policy { label, profile, hsm, mode, quirks, default_user, quorum, password_reset } = stored;
        let v2::QuorumSettings { user, quorum, cluster, generated, approved } = quorum;

        Ok(Self {
            label,
            profile: profile.into(),
            cloudhsm_options: CloudHsmOptions {
                hsm: hsm.into(),
                mode: mode.into(),
                quirks: (&quirks).into(),
            },
            default_user: default_user.map(parse_user_name).transpose()?,
            quorum: QuorumSettings { user, quorum, cluster, generated, approved },
            password_reset,
        })
    }
}

impl From<&User> for v2::User {
    fn from(User { password, epoch, failures, public_key, mfa, never_locks, id }: &User) -> Self {
        Self {
            password: password.clone(),
            epoch: *epoch,
            failures: *failures,
            public_key: public_key.as_ref().map(|key| key.to_vec()),
            mfa: *mfa,
            // The field is omitted if it's false.
            never_locks: if *never_locks { Some(true) } else { None },
            id: *id,
        }
    }
}

impl From<v2::User> for User {
    fn from(v2::User { password, epoch, failures, public_key, mfa, never_locks, id }: v2::User) -> Self {
        Self {
            password,
            epoch,
            failures,
            public_key: public_key.map(Blob::from),
            mfa,
            never_locks: never_locks == Some(true),
            id,
        }
    }
}

impl From<&QuorumToken> for v2::QuorumToken {
    fn from(token: &QuorumToken) -> Self {
        let QuorumToken {
            role,
            user,
            instance,
            service,
            key,
            created,
            approved,
            seconds_to_approve,
            seconds_to_use,
        } = token;

        Self {
            role: (*role).into(),
            user: user.to_string(),
            instance: instance.0,
            service: (*service).into(),
            key: key.map(|handle| handle.0),
            created: *created,
            approved: *approved,
            lifetimes: Some((*seconds_to_approve, *seconds_to_use)),
        }
    }
}

impl TryFrom<v2::QuorumToken> for QuorumToken {
    type Error = Unreadable;

    fn try_from(stored: v2::QuorumToken) -> Result<Self, Unreadable> {
        let v2::QuorumToken { role, user, instance, service, key, created, approved, lifetimes } = stored;

        // A token that was stored without lifetimes has the default lifetimes.
        let defaults = QuorumSettings::default();
        let (seconds_to_approve, seconds_to_use) =
            lifetimes.unwrap_or((defaults.generated, defaults.approved));

        Ok(Self {
            role: role.into(),
            user: parse_user_name(user)?,
            instance: InstanceId(instance),
            service: service.into(),
            key: key.map(Handle),
            created,
            approved,
            seconds_to_approve,
            seconds_to_use,
        })
    }
}

impl From<&Identity> for v2::Identity {
    fn from(identity: &Identity) -> Self {
        let Identity {
            public_key_info,
            sealed_private_key,
            request,
            hsm,
            aws_hardware,
            manufacturer_hardware,
            cluster,
            trust_anchor,
            next,
        } = identity.clone();

        Self {
            public_key_info,
            private_key: sealed_private_key,
            request,
            hsm,
            aws_hardware,
            manufacturer_hardware,
            cluster,
            trust_anchor,
            next: next.map(|next| Box::new((&*next).into())),
        }
    }
}

impl From<v2::Identity> for Identity {
    fn from(stored: v2::Identity) -> Self {
        let v2::Identity {
            public_key_info,
            private_key,
            request,
            hsm,
            aws_hardware,
            manufacturer_hardware,
            cluster,
            trust_anchor,
            next,
        } = stored;

        Self {
            public_key_info,
            sealed_private_key: private_key,
            request,
            hsm,
            aws_hardware,
            manufacturer_hardware,
            cluster,
            trust_anchor,
            next: next.map(|next| Box::new((*next).into())),
        }
    }
}

impl From<&ClientTrust> for v2::ClientTrust {
    fn from(ClientTrust { anchors, last, enforced }: &ClientTrust) -> Self {
        let anchors = anchors.iter().map(|TrustAnchor { reference, certificate }| v2::TrustAnchor {
            reference: *reference,
            certificate: certificate.clone(),
        });
        Self { anchors: anchors.collect(), last: *last, enforced: *enforced }
    }
}

impl From<v2::ClientTrust> for ClientTrust {
    fn from(v2::ClientTrust { anchors, last, enforced }: v2::ClientTrust) -> Self {
        let anchors = anchors
            .into_iter()
            .map(|v2::TrustAnchor { reference, certificate }| TrustAnchor { reference, certificate });
        Self { anchors: anchors.collect(), last, enforced }
    }
}

/// Parses a user name from a stored record. An invalid name means that the record is corrupt.
pub(crate) fn parse_user_name(text: String) -> Result<UserName, Unreadable> {
    UserName::try_from(text).map_err(|_| Unreadable::Damaged)
}
