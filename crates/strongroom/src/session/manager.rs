//! Provides each command with a [`Session`]: a new one, or in interactive mode the one that is already open.

use std::cell::RefCell;
use std::rc::Rc;

use strongroom_client::ClusterConfig;
use strongroom_daemon_home::Home;
use strongroom_model::Role;
use strongroom_wire::Extras;

use super::hints::Invocation;
use super::selector::find_cluster;
use super::{Session, SessionState, identity};
use crate::args::{Access, ApprovalOption, ClusterSelector, ReplicationClusters};
use crate::cloudhsm_cli;
use crate::config::secrets::Secrets;
use crate::error::{CliError, ErrorCode};
use crate::tokens::read_tokens;

/// Creates the sessions of commands. In interactive mode, all commands share one session for each cluster.
pub(crate) struct SessionManager {
    /// The open sessions of interactive mode, or `None` for a single command.
    shared_sessions: Option<RefCell<Vec<Rc<SessionState>>>>,
}

impl SessionManager {
    /// Returns a manager for a single command, whose login ends with the command.
    pub(crate) const fn single_command() -> Self {
        Self { shared_sessions: None }
    }

    /// Returns a manager for interactive mode, where a login lasts across commands.
    pub(crate) const fn interactive() -> Self {
        Self { shared_sessions: Some(RefCell::new(Vec::new())) }
    }

    pub(crate) const fn is_interactive(&self) -> bool {
        self.shared_sessions.is_some()
    }

    /// Connects to a cluster without logging in. In interactive mode, the session may be logged in already.
    pub(crate) fn connect(&self, selector: &ClusterSelector) -> Result<Session, CliError> {
        let (home, config) = find_cluster(selector)?;
        let Some(shared_sessions) = &self.shared_sessions else { return open_session(home, config) };

        let mut shared_sessions = shared_sessions.borrow_mut();
        let existing = shared_sessions
            .iter()
            .find(|state| state.cluster == config.name && state.home.path() == home.path());
        if let Some(state) = existing {
            return Ok(Session { state: Rc::clone(state) });
        }

        let session = open_session(home, config)?;
        shared_sessions.push(Rc::clone(&session.state));
        Ok(session)
    }

    /// Connects to a cluster and logs in. The user is the first of these that applies:
    ///
    /// 1. the user that the command line names,
    /// 2. in interactive mode, the user who is already logged in,
    /// 3. the user that the environment names,
    /// 4. the user with `default_role` that `strongroom up` has created.
    pub(crate) fn login(&self, access: &Access, default_role: Role) -> Result<Session, CliError> {
        let session = if self.is_interactive() && !access.names_login() {
            self.logged_in_session(&access.selector)?
        } else {
            log_in_on_new_session(access, default_role)?
        };

        session.state.invocation.replace(Invocation::new(access, default_role, self.is_interactive()));
        Ok(session)
    }

    /// Logs in like [`Self::login`], and also returns the approval from `--approval`. The token file is read
    /// first, so that an invalid file fails before the login.
    pub(crate) fn login_with_approval(
        &self,
        access: &Access,
        default_role: Role,
        option: &ApprovalOption,
    ) -> Result<(Session, Extras), CliError> {
        let tokens = read_tokens([&option.approval])?;
        let session = self.login(access, default_role)?;
        let extras = session.approval_extras(tokens)?;
        Ok((session, extras))
    }

    /// Returns the access options for `[source, destination]` of a replication, or `None` if both are the
    /// same cluster.
    pub(crate) fn replication_pair(
        &self,
        access: &Access,
        clusters: &ReplicationClusters,
    ) -> Result<Option<[Access; 2]>, CliError> {
        let source = with_resolved_cluster(access, clusters.source_cluster_id.as_deref())?;
        let destination = with_resolved_cluster(access, clusters.destination_cluster_id.as_deref())?;

        if source.selector.cluster == destination.selector.cluster {
            return Ok(None);
        }
        Ok(Some([source, destination]))
    }

    /// Logs in to both clusters of a replication as the same user, unless `DESTINATION_STRONGROOM_PIN` or
    /// `DESTINATION_CLOUDHSM_PIN` names a different user for the destination.
    pub(crate) fn login_to_both(
        &self,
        [source_access, destination_access]: &[Access; 2],
        default_role: Role,
    ) -> Result<[Session; 2], CliError> {
        if self.is_interactive() {
            return Ok([
                self.login(source_access, default_role)?,
                self.login(destination_access, default_role)?,
            ]);
        }

        let source = self.connect(&source_access.selector)?;
        let destination = self.connect(&destination_access.selector)?;

        // Replication is between clones, which have the same users. A clone that was restored from a backup
        // has no saved passwords, so if it's the source, the destination's identity is used.
        let source_has_no_secrets = Secrets::load_if_readable(source.home())
            .is_ok_and(|secrets| secrets.get(source.cluster()).is_none());
        let identity = if source_has_no_secrets {
            destination.identity(destination_access, default_role)?
        } else {
            source.identity(source_access, default_role)?
        };

        source.log_in_as(source.with_own_saved_password(identity.clone())?)?;
        let destination_identity = identity::for_destination(default_role)?.unwrap_or(identity);
        destination.log_in_as(destination.with_own_saved_password(destination_identity)?)?;

        let is_interactive = false;
        source.state.invocation.replace(Invocation::new(source_access, default_role, is_interactive));
        destination.state.invocation.replace(Invocation::new(
            destination_access,
            default_role,
            is_interactive,
        ));
        Ok([source, destination])
    }

    /// Returns the session of interactive mode for a cluster. Fails if no user is logged in to the cluster.
    fn logged_in_session(&self, selector: &ClusterSelector) -> Result<Session, CliError> {
        let session = self.connect(selector)?;
        if session.logged_in_user().is_none() {
            let message = format!(
                "not logged in to cluster {}: run `login --username NAME --role ROLE`",
                session.cluster()
            );
            return Err(CliError::new(ErrorCode::Login, message));
        }
        Ok(session)
    }
}

/// Logs in on a new session, which no other command shares.
fn log_in_on_new_session(access: &Access, default_role: Role) -> Result<Session, CliError> {
    let (home, config) = find_cluster(&access.selector)?;
    let session = open_session(home, config)?;

    let identity = session.identity(access, default_role)?;
    session.log_in_as(identity)?;
    Ok(session)
}

/// Creates a session. When the program runs as cloudhsm-cli, this fails at once if no node is reachable, as
/// AWS's tool does.
fn open_session(home: Home, config: ClusterConfig) -> Result<Session, CliError> {
    let session = Session::new(home, config);
    if cloudhsm_cli::is_invoked()
        && let Err(error) = session.client().probe()
    {
        return Err(CliError::verbatim(format!(
            "Failed to initialize hsm1 context: {}. `configure-cli -a ADDRESS` sets another address",
            error.message
        )));
    }
    Ok(session)
}

/// Returns a copy of `access` with an explicit cluster name. That is `cluster` if it's `Some`, and otherwise
/// the cluster that `access` selects.
fn with_resolved_cluster(access: &Access, cluster: Option<&str>) -> Result<Access, CliError> {
    let mut access = access.clone();
    if let Some(cluster) = cluster {
        access.selector.cluster = Some(cluster.to_owned());
    }

    let (_, config) = find_cluster(&access.selector)?;
    access.selector.cluster = Some(config.name);
    Ok(access)
}
