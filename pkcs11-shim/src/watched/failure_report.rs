//! Reports failed calls to the daemon, so that `strongroom trace errors` can list them.

use std::sync::Arc;

use strongroom_client::{Client, Failure};
use strongroom_model::{Error, Function, HANDLES_CHANGED, ReturnCode};

use super::WatchedCall;
use crate::abi::widen;
use crate::state;

impl WatchedCall<'_> {
    /// Reports the call's error to the clusters that the call concerns, unless applications expect that
    /// error.
    #[cold]
    pub(crate) fn report_failure(&mut self, error: &Error) {
        let function = self.call.function();
        let request_failure = Failure::take().unwrap_or(Failure::new(function.name(), error.code));
        let fault = self.clusters.iter().find_map(|(_, context)| context.fault);

        // Applications try `C_GetInterface` from the newest version down, so its errors are expected too.
        let is_expected =
            error.code.is_expected(!error.message.is_empty()) && request_failure.fault.is_none();
        if is_expected || function == Function::C_GetInterface {
            return;
        }

        let clients = self.concerned_clients();

        // A call without a valid session fails before it uses its pointers, so they must not be read here.
        let (mechanism, key) = if self.session.is_some() { self.mechanism_and_key() } else { (None, None) };
        // The key is reported only for a valid session: a lost session's handle may now refer to another key.
        let key = self
            .session
            .as_ref()
            .zip(key)
            .and_then(|(session, key)| session.slot().cluster_handle_if_known(key));
        let failure = Failure {
            function: function.name(),
            mechanism: self.mechanism.or(mechanism).or(request_failure.mechanism),
            key: request_failure.key.or(self.key).or(key),
            fault,
            ..request_failure
        };

        let explained = self.explain_outdated_handle(error);
        for client in clients {
            client.report_failure(failure, explained.as_ref().unwrap_or(error));
        }
    }

    /// Returns a more precise error if a handle is invalid because a fault plan has changed the handles. The
    /// node only knows that no object has the handle.
    fn explain_outdated_handle(&self, error: &Error) -> Option<Error> {
        if !matches!(error.code, ReturnCode::KEY_HANDLE_INVALID | ReturnCode::OBJECT_HANDLE_INVALID) {
            return None;
        }

        let slot = self.session.as_ref()?.slot();
        let object = slot.resolve_handle(self.call.object()?);
        if !slot.rotation.is_outdated(object) {
            return None;
        }
        Some(Error::new(error.code, HANDLES_CHANGED))
    }

    /// Returns the clients of the call's slot. A call without a slot concerns the cluster whose fault hit the
    /// call, or else all clusters.
    fn concerned_clients(&mut self) -> Vec<Arc<Client>> {
        if let Some((client, _)) = self.clusters.iter().find(|(_, context)| context.fault.is_some()) {
            return vec![client.clone()];
        }

        let Ok(module) = state::module() else { return Vec::new() };
        if self.slot.is_none() {
            self.find_session_and_slot(&module);
        }

        let lost_session = self.call.session().and_then(|handle| module.lost_session(widen(handle)));
        let slots = match self.slot.as_ref().or(lost_session.map(|(slot, _)| slot)) {
            Some(slot) => std::slice::from_ref(slot),
            None => module.slots(),
        };
        slots.iter().filter_map(|slot| slot.existing_client().cloned()).collect()
    }
}
