//! Reports failed calls to the daemon, so that `strongroom trace errors` can list them.
//!
//! A report includes the *fault* that hit the call, if a fault plan has injected one.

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
        // If one of the call's requests has failed, the client has stored the details for this thread.
        let request_failure = Failure::take().unwrap_or(Failure::new(function.name(), error.code));
        let fault = self.clusters.iter().find_map(|(_, context)| context.fault);

        let has_message = !error.message.is_empty();
        let is_expected = error.code.is_expected(has_message) && request_failure.fault.is_none();
        // Applications try `C_GetInterface` from the newest version down, so its errors are expected too.
        if is_expected || function == Function::C_GetInterface {
            return;
        }

        let clients = self.find_concerned_clients();

        // Without a valid session, neither the mechanism nor the key is read. Such a call fails before it
        // uses its pointers, so they may be invalid. And once a session is lost, the application's key handle
        // may refer to another key.
        let (mechanism, key) = if self.session.is_some() { self.mechanism_and_key() } else { (None, None) };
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
    /// node can't report that cause, because it only knows that no object has the handle.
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

    /// Returns the clients of the clusters to report to: the cluster whose fault hit the call, or else the
    /// cluster of the call's slot, or else all clusters. Stores the call's session and slot if it has to look
    /// them up.
    fn find_concerned_clients(&mut self) -> Vec<Arc<Client>> {
        if let Some((client, _)) = self.clusters.iter().find(|(_, context)| context.fault.is_some()) {
            return vec![client.clone()];
        }

        let Ok(module) = state::module() else { return Vec::new() };
        if self.slot.is_none() {
            self.resolve_session_and_slot(&module);
        }

        // A session that a fault plan has closed is no longer valid, but its slot is still known.
        let lost_session = self.call.session().and_then(|handle| module.lost_session(widen(handle)));
        let slots = match self.slot.as_ref().or(lost_session.map(|(slot, _)| slot)) {
            Some(slot) => std::slice::from_ref(slot),
            None => module.slots(),
        };
        slots.iter().filter_map(|slot| slot.existing_client().cloned()).collect()
    }
}
