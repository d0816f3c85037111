//! Limits on the number of users and token objects in a cluster.
//!
//! A node checks a limit before it does the work of a request, so that it can return a clear message. It
//! checks the limit again when it builds the change. Other nodes may still add users or objects before the
//! commit, so the change also carries the limit as a [`CommitConstraint`].

use strongroom_model::{Error, Limits, ObjectClass, Profile, ProfileSettings, Result, ReturnCode, limits};

use crate::access::Caller;
use crate::state::{CommitConstraint, Counted, Replica};

/// The maximum number of users, or of objects of one kind.
pub(crate) struct ClusterLimit {
    counted: Counted,
    max: usize,
    /// The number of this node's session keys that count toward the limit. They aren't in the cluster's
    /// state, so they are added to the replica's count.
    session_key_count: usize,
}

impl ClusterLimit {
    /// Returns the limit on users.
    pub(crate) fn users(profile_settings: ProfileSettings) -> Self {
        Self { counted: Counted::Users, max: Limits::under(profile_settings).users, session_key_count: 0 }
    }

    /// Returns the limit as a constraint of a change. The cluster knows only token objects, so the constraint
    /// allows as many of them as the session keys leave.
    pub(crate) fn constraint(&self) -> CommitConstraint {
        CommitConstraint::AtMost(self.counted, self.max.saturating_sub(self.session_key_count))
    }

    /// Checks that the limit allows `additional` more users or objects.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_MEMORY` if the limit would be exceeded. For certificates the code is
    /// `CKR_FUNCTION_FAILED`, as on CloudHSM.
    pub(crate) fn check(&self, replica: &Replica, additional: usize) -> Result<()> {
        if self.counted.count(replica) + self.session_key_count + additional <= self.max {
            return Ok(());
        }

        let (code, detail) = match self.counted {
            Counted::Users => (ReturnCode::DEVICE_MEMORY, "users: delete some"),
            Counted::Objects => (ReturnCode::DEVICE_MEMORY, "token objects: destroy some"),
            Counted::Keys => (ReturnCode::DEVICE_MEMORY, "keys, session keys included: destroy some"),
            Counted::AsymmetricKeys => {
                (ReturnCode::DEVICE_MEMORY, "public and private keys, session keys included: destroy some")
            }
            Counted::Certificates => (ReturnCode::FUNCTION_FAILED, "certificates: destroy some"),
        };
        Err(Error::new(code, format!("the cluster has reached its limit of {} {detail}", self.max)))
    }

    /// Checks that all `limits` allow one new token object for each entry of `classes`.
    ///
    /// # Errors
    ///
    /// Returns the error of [`Self::check`] for the first limit that would be exceeded.
    pub(crate) fn check_objects(limits: &[Self], replica: &Replica, classes: &[ObjectClass]) -> Result<()> {
        for limit in limits {
            let additional = classes.iter().filter(|class| limit.counted.includes(**class)).count();
            limit.check(replica, additional)?;
        }
        Ok(())
    }
}

impl Caller<'_> {
    /// Returns the limits that apply to new objects of the given classes.
    ///
    /// If the request turns a session key into a token key, `persisted_key` is that key's class. The key is
    /// then subtracted from the session keys, so that it isn't counted twice.
    pub(crate) fn object_limits(
        &self,
        classes: &[ObjectClass],
        persisted_key: Option<ObjectClass>,
    ) -> Vec<ClusterLimit> {
        let Limits { keys: max_keys, asymmetric_keys: max_asymmetric_keys, .. } =
            Limits::under(self.profile_settings);
        let max_certificates = match self.profile {
            Profile::CloudHsm => limits::MAX_STORED_CERTIFICATES,
            Profile::Standard | Profile::Strict => limits::MAX_TOKEN_OBJECTS,
        };
        let session_keys = &self.node.session_keys;

        let mut applicable = Vec::new();
        for mut limit in [
            ClusterLimit { counted: Counted::Objects, max: limits::MAX_TOKEN_OBJECTS, session_key_count: 0 },
            ClusterLimit {
                counted: Counted::Keys,
                max: max_keys,
                session_key_count: session_keys.total_count(),
            },
            ClusterLimit {
                counted: Counted::AsymmetricKeys,
                max: max_asymmetric_keys,
                session_key_count: session_keys.asymmetric_count(),
            },
            ClusterLimit { counted: Counted::Certificates, max: max_certificates, session_key_count: 0 },
        ] {
            if !classes.iter().any(|class| limit.counted.includes(*class)) {
                continue;
            }
            if persisted_key.is_some_and(|class| limit.counted.includes(class)) {
                limit.session_key_count = limit.session_key_count.saturating_sub(1);
            }
            applicable.push(limit);
        }
        applicable
    }
}
