//! Activates a cluster by creating its first officer.

use std::sync::Arc;

use strongroom_model::{Error, Profile, Result, ReturnCode, Role, UserName};
use strongroom_wire::Response;

use crate::access::Caller;
use crate::state::{Change, Policy, User};

const ALREADY_ACTIVE: &str = "Cluster has already been activated";

impl Caller<'_> {
    /// Sets the password of the unactivated admin, which makes it the officer `admin` (AWS CloudHSM User Guide, "Activate the
    /// cluster": <https://docs.aws.amazon.com/cloudhsm/latest/userguide/activate-cluster.html>).
    ///
    /// # Errors
    ///
    /// `CKR_ACTION_PROHIBITED` if there is an officer, or the cluster has no certificate yet; `CKR_PIN_LEN_RANGE`.
    pub(crate) fn activate(&self, password: &[u8]) -> Result<Response> {
        let active = || {
            Error::new(ReturnCode::ACTION_PROHIBITED, "the cluster is already active: log in as an officer")
        };
        if self.node.replica.read().is_initialized() {
            return Err(self.with_vendor_message(ALREADY_ACTIVE, active()));
        }
        if self.node.replica.read().identity().is_some_and(|identity| identity.is_awaiting()) {
            return Err(Error::new(
                ReturnCode::ACTION_PROHIBITED,
                "the cluster isn't initialized: sign its certificate request, and install the certificate with `strongroom \
                 cluster initialize` or InitializeCluster",
            ));
        }
        self.check_new_password(password)?;
        let officer = UserName::first_officer();
        let user = Arc::new(User::with_password(password, self.node.hash_cost)?);
        let first = self.first_policy();
        self.commit(|replica| {
            if replica.is_initialized() {
                return Err(self.with_vendor_message(ALREADY_ACTIVE, active()));
            }
            let change = Change::default().and_user(Role::Admin, &officer, None, Some(Arc::clone(&user)));
            // Only a cluster that was created without a policy lacks one.
            let change = match replica.policy() {
                Some(_) => change,
                None => change.and_policy(replica, first.clone()),
            };
            Ok((change, ()))
        })?;
        Ok(Response::Done)
    }

    fn first_policy(&self) -> Policy {
        let label = self.node.info().label;
        Policy {
            label,
            profile: Profile::Standard,
            cloudhsm_options: Default::default(),
            default_user: None,
            quorum: Default::default(),
            password_reset: None,
        }
    }
}
