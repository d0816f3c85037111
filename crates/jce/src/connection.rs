//! One provider's connection to a cluster, and its login.

use std::sync::Arc;

use strongroom_client::pin::split_pin;
use strongroom_client::{
    Call, CallError, Client, ClusterConfig, CryptoUser, Route, SendOptions, UserOptions, process_log,
};
use strongroom_model::{Attributes, Blob, Error, Handle, Library, ObjectInfo, Result, ReturnCode, Role};
use strongroom_wire::{ClusterInfo, Extras, Login, Request, Response};

/// A connection to one cluster. Any number of threads may use it.
pub(crate) struct Connection {
    user: CryptoUser,
    /// The cluster when the connection was opened. Java keeps handles, so the connection never uses another.
    pub(crate) cluster: Arc<ClusterInfo>,
    /// The PIN with which the connection was opened.
    implicit_pin: Option<Blob>,
}

impl Connection {
    /// Connects to a cluster, and logs in if there is a PIN.
    pub(crate) fn open(config: ClusterConfig, implicit_pin: Option<Blob>) -> Result<Self> {
        let client = Client::new(config).log_to(process_log::of_client);
        let cluster = client.probe()?;
        let options = UserOptions {
            announces_calls: true,
            cluster_serial: Some(cluster.serial.clone()),
            shared_gate: None,
        };
        let connection = Self { user: CryptoUser::new(client, None, options), cluster, implicit_pin };
        connection.implicit_pin.as_ref().map(|pin| connection.log_in(pin)).transpose()?;
        Ok(connection)
    }

    /// Reports whether this connection is as good as one that [`Self::open`] would return.
    pub(crate) fn serves(&self, config: &ClusterConfig, implicit_pin: Option<&Blob>) -> bool {
        self.config() == config
            && self.implicit_pin.as_ref() == implicit_pin
            && self.user.check_cluster().is_ok()
            && (implicit_pin.is_none() || self.user.client().identity().is_some())
    }

    pub(crate) fn config(&self) -> &ClusterConfig {
        self.user.client().config()
    }

    /// Logs in with `user:password`.
    pub(crate) fn log_in(&self, pin: &[u8]) -> Result<()> {
        let (user, password) = split_pin(pin, ReturnCode::PIN_INCORRECT)?;
        self.user.log_in(Login { role: Role::CryptoUser, user, password }).map_err(|error| match error {
            CallError::Login(error) => error,
            error => self.explain(error),
        })
    }

    /// Logs out, which deletes the session keys.
    pub(crate) fn log_out(&self) -> Result<()> {
        self.user.log_out().map_err(|error| self.explain(error))
    }

    /// Sends a request that uses `keys`, under the rules for a library. Fault plans and recordings see it if
    /// it stands for a `call`.
    pub(crate) fn send(
        &self,
        call: Option<Call<'_>>,
        library: Library,
        keys: &[Handle],
        request: &Request,
    ) -> Result<Response> {
        let extras = Extras { library, ..Extras::default() };
        let options =
            SendOptions { route: Route::of_all(keys), extras: Some(&extras), ..SendOptions::default() };
        self.user.send(call, request, options).map_err(|error| self.explain(error))
    }

    /// Returns all keys with these attributes.
    pub(crate) fn find(&self, template: &Attributes) -> Result<Vec<ObjectInfo>> {
        let mut objects = self.user.find_all(template).map_err(|error| self.explain(error))?;
        objects.retain(|object| object.class.is_key());
        Ok(objects)
    }

    /// Returns the error for Java. Only `login` may throw a `LoginException`, so other calls lack a login
    /// instead.
    fn explain(&self, error: CallError) -> Error {
        match error {
            CallError::Login(Error {
                code: code @ (ReturnCode::PIN_INCORRECT | ReturnCode::PIN_LOCKED),
                ..
            }) => {
                let message =
                    format!("the login has ended, and the cluster refuses its password now ({code})");
                Error::new(ReturnCode::USER_NOT_LOGGED_IN, message)
            }
            CallError::ClusterReplaced => {
                let message =
                    format!("another cluster has replaced {:?}: create a new provider", self.config().name);
                Error::new(ReturnCode::DEVICE_ERROR, message)
            }
            error => error.into(),
        }
    }
}
