//! Changes that the daemon makes to a cluster directly, without a request to a node or a login.

mod cloudhsm_options;
pub(crate) mod external_state;
mod passwords;
mod visibility;
