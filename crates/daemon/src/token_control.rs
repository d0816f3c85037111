//! Restricts the control socket of a daemon that serves a single SoftHSM token to the requests that make
//! sense there.

use std::sync::Arc;

use strongroom_daemon_control::{ControlRequest, ControlResponse, Handler, RequestError};

use crate::monitoring::token_metrics::Exporter;
use crate::requests::RequestHandler;

/// A handler that passes on only the allowed requests. The effects of the others would be lost with the
/// daemon's temporary data directory, or would encrypt the token under that directory's root key.
pub(crate) struct TokenControl {
    pub(crate) handler: RequestHandler,
    pub(crate) exporter: Arc<Exporter>,
}

impl Handler for TokenControl {
    fn handle(&self, request: ControlRequest) -> Result<ControlResponse, RequestError> {
        // Save the metrics now, because the daemon of `strongroom run` requests the status just before it
        // reads them.
        if matches!(request, ControlRequest::Status) {
            self.exporter.save(&self.handler.manager);
        }

        if !is_allowed(&request) {
            let message = "the daemon of a SoftHSM token has no backups, and its cluster's structure is \
                fixed: copy or delete the token's directory, or create a cluster with `strongroom up`";
            return Err(RequestError::Failed(message.to_owned()));
        }
        self.handler.handle(request)
    }
}

fn is_allowed(request: &ControlRequest) -> bool {
    use ControlRequest as R;

    matches!(
        request,
        R::Status
            | R::Troubles
            | R::FastPasswordHashes
            | R::ServesHttps
            | R::Shutdown
            | R::Certificates { .. }
            | R::Fault { .. }
            | R::FaultPlan { .. }
            | R::LimitCapacity { .. }
            | R::Calls { .. }
            | R::FailedCalls { .. }
            | R::FailedCallsWithOrigins { .. }
            | R::Monitor { .. }
            | R::StopConsole
            | R::Objects { .. }
            | R::Keys { .. }
            | R::AuditHeads
            | R::AuditKey
            | R::Slots
    )
}
