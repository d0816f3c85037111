//! The control requests that make sense for a token.

use strongroom_daemon_control::{ControlRequest, ControlResponse, Handler, RequestError};

use crate::requests::RequestHandler;

/// Refuses what would be lost with the temporary home directory, or seal the token under that directory's
/// key.
pub(crate) struct TokenControl(pub(crate) RequestHandler);

impl Handler for TokenControl {
    fn handle(&self, request: ControlRequest) -> Result<ControlResponse, RequestError> {
        use ControlRequest as R;
        match request {
            R::Status | R::Troubles | R::FastPasswordHashes | R::ServesHttps | R::Shutdown | R::Certificates { .. }
            | R::Fault { .. } | R::FaultPlan { .. } | R::LimitCapacity { .. } | R::Calls { .. } | R::FailedCalls { .. }
            | R::Monitor { .. } | R::StopConsole | R::Objects { .. } | R::Keys { .. } | R::AuditHeads | R::AuditKey => {
                self.0.handle(request)
            }
            _ => Err(RequestError::Failed(
                "the daemon of a SoftHSM token has no backups, and its cluster has a fixed shape: copy or delete the \
                 token's directory, or create a cluster with `strongroom up`"
                    .to_owned(),
            )),
        }
    }
}
