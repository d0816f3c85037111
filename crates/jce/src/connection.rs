//! The connection between one instance of the Java provider and its cluster, including the login.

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
    /// The cluster as it was when the connection was opened. The connection fails if another cluster replaces
    /// this one, because the key handles that Java keeps would refer to different keys.
    pub(crate) cluster: Arc<ClusterInfo>,
    /// The PIN for an implicit login, which happens when the connection is opened instead of through the
    /// provider's method `login`.
    implicit_pin: Option<Blob>,
}

impl Connection {
    /// Connects to a cluster, and logs in if `implicit_pin` is given.
    pub(crate) fn open(config: ClusterConfig, implicit_pin: Option<Blob>) -> Result<Self> {
        let client = Client::new(config).log_to(process_log::write_client_message);
        let cluster = client.probe()?;

        let options = UserOptions {
            notifies_daemon: true,
            cluster_serial: Some(cluster.serial.clone()),
            shared_gate: None,
        };
        let connection = Self { user: CryptoUser::new(client, None, options), cluster, implicit_pin };

        if let Some(pin) = &connection.implicit_pin {
            connection.log_in(pin)?;
        }
        Ok(connection)
    }

    /// Returns whether this connection can be reused instead of calling [`Self::open`] with these arguments.
    /// The connection must have the same settings, still reach the same cluster, and still be logged in if
    /// `implicit_pin` is given.
    pub(crate) fn is_reusable(&self, config: &ClusterConfig, implicit_pin: Option<&Blob>) -> bool {
        self.config() == config
            && self.implicit_pin.as_ref() == implicit_pin
            && self.user.check_cluster().is_ok()
            && (implicit_pin.is_none() || self.is_logged_in())
    }

    fn is_logged_in(&self) -> bool {
        self.user.client().identity().is_some()
    }

    pub(crate) fn config(&self) -> &ClusterConfig {
        self.user.client().config()
    }

    /// Logs in as a crypto user. `pin` has the form `user:password`.
    pub(crate) fn log_in(&self, pin: &[u8]) -> Result<()> {
        let (user, password) = split_pin(pin, ReturnCode::PIN_INCORRECT)?;
        self.user.log_in(Login { role: Role::CryptoUser, user, password }).map_err(|error| match error {
            // Keep the login's own error. `to_java_error` is meant for automatic logins, and would report a
            // wrong password as `CKR_USER_NOT_LOGGED_IN`.
            CallError::Login(error) => error,
            error => self.to_java_error(error),
        })
    }

    /// Logs out, which deletes the session keys.
    pub(crate) fn log_out(&self) -> Result<()> {
        self.user.log_out().map_err(|error| self.to_java_error(error))
    }

    /// Sends a request to a node that has `keys`. The node validates the request by the rules of `library`.
    /// If `call` is given, fault plans and recordings treat the request as that PKCS#11 call.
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
        self.user.send(call, request, options).map_err(|error| self.to_java_error(error))
    }

    /// Returns all keys that match a template. Objects other than keys are left out.
    pub(crate) fn find(&self, template: &Attributes) -> Result<Vec<ObjectInfo>> {
        let mut objects = self.user.find_all(template).map_err(|error| self.to_java_error(error))?;
        objects.retain(|object| object.class.is_key());
        Ok(objects)
    }

    /// Converts the error of a call for Java.
    ///
    /// Any call may log in again automatically, but only the provider's method `login` may throw a
    /// `LoginException`. A rejected password is therefore reported as `CKR_USER_NOT_LOGGED_IN`.
    fn to_java_error(&self, error: CallError) -> Error {
        match error {
            CallError::Login(Error {
                code: code @ (ReturnCode::PIN_INCORRECT | ReturnCode::PIN_LOCKED),
                ..
            }) => {
                let message =
                    format!("the login has ended, and the cluster now rejects its password ({code})");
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
