//! The control requests that make sense for a token.

use std::sync::Arc;

use strongroom_daemon_control::{ControlRequest, ControlResponse, Handler, RequestError};

use crate::monitoring::token_metrics::Exporter;
use crate::requests::RequestHandler;

/// Refuses what would be lost with the temporary home directory, or seal the token under that directory's
/// key.
pub(crate) struct TokenControl {
    pub(crate) handler: RequestHandler,
    pub(crate) exporter: Arc<Exporter>,
}

impl Handler for TokenControl {
    fn handle(&self, request: ControlRequest) -> Result<ControlResponse, RequestError> {
        use ControlRequest as R;

        // The daemon of a run asks for the status before it reads the figures.
        if matches!(request, R::Status) {
            self.exporter.save(&self.handler.manager);
        }

        match request {
            R::Status | R::Troubles | R::FastPasswordHashes | R::ServesHttps | R::Shutdown | R::Certificates { .. }
            | R::Fault { .. } | R::FaultPlan { .. } | R::LimitCapacity { .. } | R::Calls { .. } | R::FailedCalls { .. }
            | R::Monitor { .. } | R::StopConsole | R::Objects { .. } | R::Keys { .. } | R::AuditHeads | R::AuditKey
            | R::Slots | R::FailedCallsWithOrigins { .. } => {
                self.handler.handle(request)
            }
            _ => Err(RequestError::Failed(
                "the daemon of a SoftHSM token has no backups, and its cluster has a fixed shape: copy or delete the \
                 token's directory, or create a cluster with `strongroom up`"
                    .to_owned(),
            )),
        }
    }
}
