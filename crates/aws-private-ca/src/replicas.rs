//! The operations on replicas of a CA in other regions, and on associations with resources of other services.
//!
//! Strongroom supports neither. Each operation checks the CA and the caller's permission, and then fails or
//! returns an empty list.

use serde_json::Value;
use strongroom_aws::Exception;

use crate::access::{ApiCall, ArnOnlyInput};
use crate::paging::{Page, Paging};
use crate::status::StatusRule;
use crate::{PrivateCa, errors};

impl PrivateCa {
    pub(crate) fn create_replica(&self, call: &ApiCall<'_>, _: ArnOnlyInput) -> Result<Value, Exception> {
        self.find_authority(call, StatusRule::ALWAYS)?;
        Err(errors::invalid_args("Strongroom has no replicas of CAs: create a CA in that region."))
    }

    pub(crate) fn list_replicas(&self, call: &ApiCall<'_>, paging: Paging) -> Result<Page<Value>, Exception> {
        self.find_authority(call, StatusRule::ALWAYS)?;
        paging.page(call, "Replicas", [])
    }

    pub(crate) fn create_association(&self, call: &ApiCall<'_>, _: ArnOnlyInput) -> Result<Value, Exception> {
        self.find_authority(call, StatusRule::ALWAYS)?;
        Err(errors::invalid_args("Strongroom has no service that AssociatedResourceArn could belong to."))
    }

    pub(crate) fn delete_association(&self, call: &ApiCall<'_>, _: ArnOnlyInput) -> Result<Value, Exception> {
        self.find_authority(call, StatusRule::ALWAYS)?;
        Err(errors::invalid_state(
            "The CA has no associations, because its UsageMode isn't SERVICE_AFFILIATED.",
        ))
    }

    pub(crate) fn list_associations(
        &self,
        call: &ApiCall<'_>,
        paging: Paging,
    ) -> Result<Page<Value>, Exception> {
        self.find_authority(call, StatusRule::ALWAYS)?;
        paging.page(call, "Associations", [])
    }
}
