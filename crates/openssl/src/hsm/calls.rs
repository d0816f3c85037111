//! Sends requests, and explains their failures.

use strongroom_client::{Call, SendOptions};
use strongroom_wire::{Request, Response};

use super::process::Process;
use crate::failure::{Failure, Result};

impl Process {
    /// Sends the request of a call. `action` completes "can't" in a message.
    pub(super) fn send(&self, call: Call<'_>, action: &str, request: &Request) -> Result<Response> {
        self.client
            .send_call(call, request, SendOptions::default())
            .map_err(|error| Failure::of_request(action, &error))
    }

    /// Sends a request that is no call of its own.
    pub(super) fn ask(&self, request: &Request) -> Result<Response> {
        let answer = self.client.send(request, SendOptions::default());
        answer.map(|answer| answer.response).map_err(|error| Failure::of_request("ask the cluster", &error))
    }
}
