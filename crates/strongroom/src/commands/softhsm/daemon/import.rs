//! Imports a token that SoftHSM wrote: its public objects at the first start, and its private ones when an
//! application first gives a PIN that decrypts them.
//!
//! Until an application has given a role's PIN, that role has a placeholder as its password. The user's
//! placeholder also says whether the private objects are complete, so a killed daemon's successor can go on.

use std::fs;

use strongroom_client::{ClusterConfig, Endpoint};
use strongroom_daemon::TokenService;
use strongroom_daemon_home::Home;
use strongroom_model::{AttributeType as A, Attributes, Blob, NodeId, ReturnCode, Role, UserName, hex};
use strongroom_softhsm::{Object, Token, TokenError};
use strongroom_softhsm_files::TokenDirectory;
use strongroom_wire::token_gate::{CLUSTER, NODES};
use strongroom_wire::{Login, Request};
use zeroize::Zeroizing;

use crate::commands::import::objects;
use crate::commands::import::target::USER;
use crate::commands::softhsm::{failure, file_failure};
use crate::error::CliError;
use crate::password::blob;
use crate::session::Session;

/// The label of the user's placeholder while private objects are missing.
const ENCRYPTED: &str = "softhsm import: encrypted";
/// The label of the placeholder of a role that only lacks its PIN.
const UNCLAIMED: &str = "softhsm import: unclaimed";

/// The import of a token into its daemon's cluster. Its steps return a warning about refused objects.
pub(super) struct Import<'a> {
    service: &'a TokenService,
    directory: &'a TokenDirectory,
    token: Token,
    session: Session,
}

impl<'a> Import<'a> {
    pub(super) fn new(
        service: &'a TokenService,
        home: &Home,
        directory: &'a TokenDirectory,
    ) -> Result<Self, CliError> {
        let token =
            Token::read(directory.path()).map_err(failure)?.ok_or_else(|| failure("it was deleted"))?;
        let nodes = (0..NODES).map(|node| Endpoint::Unix(home.socket(CLUSTER, NodeId(node)))).collect();
        Ok(Self {
            service,
            directory,
            token,
            session: Session::new(home.clone(), ClusterConfig::new(CLUSTER, nodes)),
        })
    }

    /// Creates the users and the public objects in an uninitialized cluster.
    pub(super) fn public_objects(&self) -> Result<Option<String>, CliError> {
        let label = self.token.label().trim_end_matches('\0').to_owned();
        self.session.call(&Request::InitToken { password: blob(&self.placeholder(UNCLAIMED)), label })?;
        let warning = self.create(&self.token.public_objects())?;
        if self.token.has_user() {
            self.session
                .call(&Request::InitPin { user: None, password: blob(&self.placeholder(ENCRYPTED)) })?;
        }
        if self.service.is_writable() {
            let marker = self.directory.import_marker();
            self.directory
                .add_file(&marker, self.listing().as_bytes())
                .map_err(file_failure("written", &marker))?;
        }
        Ok(warning)
    }

    /// Fails if SoftHSM has created or deleted objects since the import.
    pub(super) fn check_unchanged(&self) -> Result<(), CliError> {
        let listing = self.listing();
        let marker = self.directory.import_marker();
        let has_length =
            fs::metadata(&marker).is_ok_and(|found| found.is_file() && found.len() == listing.len() as u64);
        if has_length && fs::read(&marker).is_ok_and(|found| found == listing.as_bytes()) {
            return Ok(());
        }
        Err(failure(
            "SoftHSM's objects have changed since their import: delete the files strongroom.* there to import them again",
        ))
    }

    /// Creates the private objects and gives a role its PIN, if it's the right one and that hasn't happened.
    pub(super) fn unlock(&self, role: Role, pin: &Blob) -> Result<Option<String>, CliError> {
        let opened = if role == Role::Admin { self.token.open_as_officer(pin) } else { self.token.open(pin) };
        let mut objects = match opened {
            Err(TokenError::WrongPin(_) | TokenError::NoPin(_)) => return Ok(None),
            opened => opened.map_err(failure)?,
        };
        let mut warning = None;
        let login = self.session.log_in(Role::CryptoUser, USER.parse()?, &self.placeholder(ENCRYPTED), None);
        if is_accepted(login)? {
            self.destroy_private_objects()?;
            objects.retain(Object::is_private);
            warning = self.create(&objects)?;
            self.session.log_out()?;
            self.replace(Role::CryptoUser, ENCRYPTED, blob(&self.placeholder(UNCLAIMED)))?;
        }
        self.replace(role, UNCLAIMED, pin.clone())?;
        Ok(warning)
    }

    /// Creates objects, and ends with the officer logged in.
    fn create(&self, objects: &[Object]) -> Result<Option<String>, CliError> {
        let mut imported = objects::import(&self.session, objects)?;
        if self.session.logged_in_user().is_some() {
            self.session.log_out()?;
        }
        self.session.log_in(Role::Admin, UserName::first_officer(), &self.placeholder(UNCLAIMED), None)?;
        objects::trust(&self.session, &mut imported)?;
        Ok(imported.refused.first().map(|first| {
            let reason = first["reason"].as_str().unwrap_or_default();
            format!(
                "{} of its objects can't be imported, such as {}: {reason}",
                imported.refused.len(),
                first["object"]
            )
        }))
    }

    /// Deletes what an interrupted import has left.
    fn destroy_private_objects(&self) -> Result<(), CliError> {
        let find =
            Request::Find { template: Attributes::new().with(A::PRIVATE, true), after: None, limit: 1 };
        while let Some(object) = self.session.call(&find)?.into_found()?.objects.pop() {
            self.session.call(&Request::Destroy { handle: object.handle })?;
        }
        Ok(())
    }

    /// Replaces a role's password, if that is this placeholder.
    fn replace(&self, role: Role, placeholder: &str, new: Blob) -> Result<(), CliError> {
        let login = Login { role, user: None, password: blob(&self.placeholder(placeholder)) };
        is_accepted(self.session.try_call(&Request::SetPin { login, new })).map(drop)
    }

    fn placeholder(&self, label: &str) -> Zeroizing<String> {
        Zeroizing::new(hex(&self.service.derive_secret(label)))
    }

    fn listing(&self) -> String {
        self.token.object_names().flat_map(|name| [name, "\n"]).collect()
    }
}

/// Returns whether a request's password was right.
fn is_accepted<T>(result: strongroom_model::Result<T>) -> Result<bool, CliError> {
    match result {
        Ok(_) => Ok(true),
        Err(error)
            if matches!(error.code, ReturnCode::PIN_INCORRECT | ReturnCode::USER_PIN_NOT_INITIALIZED) =>
        {
            Ok(false)
        }
        Err(error) => Err(error.into()),
    }
}
