//! Activates a cluster by creating its first officer, who is the user that manages the other users.

use std::sync::Arc;

use strongroom_model::{Error, Result, ReturnCode, Role, UserName};
use strongroom_wire::Response;

use crate::access::Caller;
use crate::state::{Change, Policy, Replica, User};

impl Caller<'_> {
    /// Creates the officer `admin` with a password. CloudHSM describes this as setting the password of the
    /// *unactivated admin*, a placeholder that a new cluster lists (AWS CloudHSM User Guide, "Activate the
    /// cluster":
    /// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/activate-cluster.html>).
    ///
    /// # Errors
    ///
    /// `CKR_ACTION_PROHIBITED` if the cluster already has an officer, or is still waiting for its
    /// certificate. `CKR_PIN_LEN_RANGE` if the password is too short or too long.
    pub(crate) fn activate(&self, password: &[u8]) -> Result<Response> {
        self.check_not_activated(&self.node.replica.read())?;
        if self.node.replica.read().identity().is_some_and(|identity| identity.is_awaiting()) {
            return Err(Error::new(
                ReturnCode::ACTION_PROHIBITED,
                "the cluster isn't initialized: sign its certificate request, and install the certificate with \
                 `strongroom cluster initialize` or InitializeCluster",
            ));
        }
        self.check_new_password(password)?;

        let officer = UserName::first_officer();
        let user = Arc::new(User::with_password(password, self.node.hash_cost)?);
        let default_policy = Policy::standard(self.node.info().label);

        self.commit(|replica| {
            // Another request may have activated the cluster while the password was hashed.
            self.check_not_activated(replica)?;

            let mut change = Change::default().and_user(Role::Admin, &officer, None, Some(Arc::clone(&user)));

            // A cluster normally gets its policy record when it's created. If it has none, it gets the
            // default policy now.
            if replica.policy().is_none() {
                change = change.and_policy(replica, default_policy.clone());
            }
            Ok((change, ()))
        })?;
        Ok(Response::Done)
    }

    fn check_not_activated(&self, replica: &Replica) -> Result<()> {
        if !replica.is_initialized() {
            return Ok(());
        }

        let error =
            Error::new(ReturnCode::ACTION_PROHIBITED, "the cluster is already active: log in as an officer");
        Err(self.with_vendor_message("Cluster has already been activated", error))
    }
}
