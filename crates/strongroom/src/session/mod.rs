//! Connections to clusters, for commands that manage users and keys.

mod hints;
mod identity;
pub(crate) mod node_views;
pub(crate) mod selector;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::thread;
use std::time::{Duration, Instant};

use strongroom_client::{Client, ClusterConfig, Patience, Route, SendOptions};
use strongroom_daemon_control::NodeState;
use strongroom_daemon_home::Home;
use strongroom_model::{
    AttributeType, Attributes, Error, Handle, NodeId, ProfileSettings, Quirk, ReturnCode, Role, UserName,
};
use strongroom_wire::{AttributeResult, Extras, Login, Request, Response, SignedChallenge};

use self::hints::Invocation;
use self::identity::{Identity, Password};
use self::selector::{find, load, select_cluster};
use crate::args::{Access, ApprovalOption, ClusterSelector, ReplicationClusters};
use crate::config::client_toml;
use crate::config::secrets::Secrets;
use crate::error::{CliError, ErrorCode};
use crate::input::password::{self, blob};
use crate::tokens::read_tokens;
use crate::{cloudhsm_cli, daemon};

/// The number of the only PKCS#11 session of this process.
const SESSION: u64 = 1;
const OPTIONS: SendOptions<'static> = SendOptions {
    route: Route::Any,
    session: SESSION,
    extras: None,
    patience: Patience::Reconnect,
    long_data: &[],
    destination: None,
};
/// The time limit for the answer of each node.
const ANSWER_LIMIT: Duration = Duration::from_secs(8);

/// Creates a session for each command. In interactive mode, all commands share one for each cluster.
pub(crate) struct SessionManager {
    cluster_sessions: Option<RefCell<Vec<Rc<ClusterSession>>>>,
}

/// A connection to a cluster, with or without a login.
pub(crate) struct Session(Rc<ClusterSession>);

/// Logs out when the last [`Session`] is dropped.
struct ClusterSession {
    client: Arc<Client>,
    home: Home,
    cluster: String,
    logged_in: RefCell<Option<LoggedInUser>>,
    /// How the user's command has selected the cluster and the login, for the commands of remedies.
    invocation: RefCell<Invocation>,
    /// Whether the login ends without a logout, which would be a commit. Its ticket is only in this process.
    skips_logout: Cell<bool>,
}

/// A logged-in user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LoggedInUser {
    pub(crate) role: Role,
    pub(crate) user: UserName,
}

impl SessionManager {
    /// Returns a manager for a single command, which logs in and out.
    pub(crate) const fn single_command() -> Self {
        Self { cluster_sessions: None }
    }

    /// Returns a manager for interactive mode, where logins last.
    pub(crate) const fn interactive() -> Self {
        Self { cluster_sessions: Some(RefCell::new(Vec::new())) }
    }

    /// Returns true in interactive mode.
    pub(crate) const fn is_interactive(&self) -> bool {
        self.cluster_sessions.is_some()
    }

    /// Connects to a cluster. In interactive mode, the session can have a login.
    pub(crate) fn connect(&self, selector: &ClusterSelector) -> Result<Session, CliError> {
        let (home, config) = find(selector)?;
        let config = select_cluster(config, selector.cluster.as_deref())?;
        let Some(cluster_sessions) = &self.cluster_sessions else {
            return Session::new_checked(home, config);
        };
        let mut cluster_sessions = cluster_sessions.borrow_mut();
        let taken = cluster_sessions.iter().find(|cluster_session| {
            cluster_session.cluster == config.name && cluster_session.home.path() == home.path()
        });
        if let Some(cluster_session) = taken {
            return Ok(Session(Rc::clone(cluster_session)));
        }
        let session = Session::new_checked(home, config)?;
        cluster_sessions.push(Rc::clone(&session.0));
        Ok(session)
    }

    /// Connects to a cluster and logs in as the user that the command line names, who is logged in already, whom the environment
    /// names, or whom `up` created for the role `usual`, in this order.
    pub(crate) fn login(&self, access: &Access, usual: Role) -> Result<Session, CliError> {
        let session = self.logged_in_session(access, usual)?;
        session.0.invocation.replace(Invocation::new(access, usual, self.is_interactive()));
        Ok(session)
    }

    /// Logs in as [`Self::login`] does, and returns the approval too. A bad file fails before the login.
    pub(crate) fn login_with_approval(
        &self,
        access: &Access,
        usual: Role,
        option: &ApprovalOption,
    ) -> Result<(Session, Extras), CliError> {
        let tokens = read_tokens([&option.approval])?;
        let session = self.login(access, usual)?;
        let extras = session.approval_extras(tokens)?;
        Ok((session, extras))
    }

    fn logged_in_session(&self, access: &Access, usual: Role) -> Result<Session, CliError> {
        let is_asked = access.login_username.is_some() || access.login_role.is_some();
        if self.is_interactive() && !is_asked {
            let session = self.connect(&access.selector)?;
            return match session.logged_in_user() {
                Some(_) => Ok(session),
                None => Err(CliError::new(
                    ErrorCode::Login,
                    format!(
                        "not logged in to cluster {}: run `login --username NAME --role ROLE`",
                        session.cluster()
                    ),
                )),
            };
        }
        let (home, config) = find(&access.selector)?;
        let session =
            Session::new_checked(home, select_cluster(config, access.selector.cluster.as_deref())?)?;
        let identity = session.identity(access, usual)?;
        session.log_in_as(identity)?;
        Ok(session)
    }

    /// Returns the source and the destination if the options name two clusters.
    pub(crate) fn replication_pair(
        &self,
        access: &Access,
        clusters: &ReplicationClusters,
    ) -> Result<Option<[Access; 2]>, CliError> {
        let named = |wanted: &Option<String>| -> Result<Access, CliError> {
            let mut selector = access.selector.clone();
            selector.cluster = wanted.clone().or(selector.cluster);
            let (_, config) = find(&selector)?;
            selector.cluster = Some(select_cluster(config, selector.cluster.as_deref())?.name);
            Ok(Access { selector, ..access.clone() })
        };
        let (source, destination) =
            (named(&clusters.source_cluster_id)?, named(&clusters.destination_cluster_id)?);
        Ok((source.selector.cluster != destination.selector.cluster).then_some([source, destination]))
    }

    /// Logs in to both clusters of a replication as the same user, unless `DESTINATION_STRONGROOM_PIN` or
    /// `DESTINATION_CLOUDHSM_PIN` names another for the destination.
    pub(crate) fn login_to_both(
        &self,
        [source, destination]: &[Access; 2],
        usual: Role,
    ) -> Result<[Session; 2], CliError> {
        if self.is_interactive() {
            return Ok([self.login(source, usual)?, self.login(destination, usual)?]);
        }
        let from = self.connect(&source.selector)?;
        let to = self.connect(&destination.selector)?;

        // Clones have the same users, but a restored copy has no saved passwords.
        let is_copy =
            Secrets::load_if_readable(from.home()).is_ok_and(|secrets| secrets.of(from.cluster()).is_none());
        let identity = if is_copy { to.identity(destination, usual)? } else { from.identity(source, usual)? };

        from.log_in_as(from.same_as(identity.clone())?)?;
        to.log_in_as(to.same_as(identity::at_destination(usual)?.unwrap_or(identity))?)?;
        from.0.invocation.replace(Invocation::new(source, usual, false));
        to.0.invocation.replace(Invocation::new(destination, usual, false));
        Ok([from, to])
    }
}

impl Session {
    /// Connects to a cluster without updating the configuration first: that would wait forever if the caller has locked the home
    /// directory.
    pub(crate) fn from_saved_config(home: &Home, cluster: &str) -> Result<Self, CliError> {
        let config = select_cluster(load(&home.client_config())?, Some(cluster))?;
        Ok(Self::new(home.clone(), config))
    }

    /// Logs in to a cluster of the daemon as its first crypto user, with the saved password. This ignores the
    /// environment, and changes neither the configuration nor the cluster.
    pub(crate) fn log_in_as_first_user(home: &Home, cluster: &str) -> Result<Self, CliError> {
        let mut secrets = Secrets::load(home)?;
        let user = secrets.first(cluster, Role::CryptoUser).unwrap_or_else(UserName::first_user);
        let Some(saved) = secrets.user_mut(cluster, Role::CryptoUser, &user) else {
            let message = format!(
                "the keys belong to {user}, whose password for cluster {cluster} isn't saved: add `--crypto-user {user}:-`"
            );
            return Err(CliError::new(ErrorCode::Login, message));
        };

        let session =
            Self::new(home.clone(), select_cluster(client_toml::preview(home, cluster)?, Some(cluster))?);
        session.log_in(Role::CryptoUser, user, &saved.password, None)?;
        session.0.skips_logout.set(true);
        Ok(session)
    }

    /// Connects to a cluster that needn't be in the home directory's configuration.
    pub(crate) fn new(home: Home, config: ClusterConfig) -> Self {
        let cluster = config.name.clone();
        Self(Rc::new(ClusterSession {
            client: Arc::new(Client::new(config).reporting_failed_requests()),
            home,
            cluster,
            logged_in: RefCell::new(None),
            invocation: RefCell::default(),
            skips_logout: Cell::new(false),
        }))
    }

    /// Does the same as [`Self::new`]. Like AWS's tool, cloudhsm-cli fails here if no node is reachable.
    fn new_checked(home: Home, config: ClusterConfig) -> Result<Self, CliError> {
        let session = Self::new(home, config);
        if cloudhsm_cli::is_invoked()
            && let Err(error) = session.0.client.probe()
        {
            return Err(CliError::verbatim(format!(
                "Failed to initialize hsm1 context: {}. `configure-cli -a ADDRESS` sets another address",
                error.message
            )));
        }
        Ok(session)
    }

    /// Returns the home directory of the cluster.
    pub(crate) fn home(&self) -> &Home {
        &self.0.home
    }

    /// Returns the name of the cluster.
    pub(crate) fn cluster(&self) -> &str {
        &self.0.cluster
    }

    /// Returns the logged-in user, or `None` if nodes have ended the login.
    pub(crate) fn logged_in_user(&self) -> Option<LoggedInUser> {
        self.0.client.identity()?;
        self.0.logged_in.borrow().clone()
    }

    /// Returns words such as "as bob in cluster default", for commands that delete or sign.
    pub(crate) fn describe_login(&self) -> String {
        match &*self.0.logged_in.borrow() {
            Some(LoggedInUser { user, .. }) => format!("as {user} in cluster {}", self.cluster()),
            None => format!("in cluster {}", self.cluster()),
        }
    }

    /// Returns the logged-in user, or fails if there is none.
    pub(crate) fn require_login(&self) -> Result<LoggedInUser, CliError> {
        self.logged_in_user().ok_or_else(|| {
            CliError::new(ErrorCode::Login, "no user is logged in: run `login --username NAME --role ROLE`")
        })
    }

    /// Logs in. `signed` has the signed challenges of a second factor.
    pub(crate) fn log_in(
        &self,
        role: Role,
        user: UserName,
        password: &str,
        signed: Option<Vec<SignedChallenge>>,
    ) -> Result<(), Error> {
        let login = Login { role, user: Some(user.clone()), password: blob(password) };
        match signed {
            None => self.0.client.login(SESSION, login)?,
            Some(signed) => self.0.client.login_with_key(SESSION, login, signed)?,
        }
        *self.0.logged_in.borrow_mut() = Some(LoggedInUser { role, user });
        Ok(())
    }

    fn log_in_as(&self, identity: Identity) -> Result<(), CliError> {
        let Identity { role, user, password } = identity;
        let password = match password {
            Password::Given(password) => password,
            Password::Saved(password) => {
                let outcome = self.log_in(role, user.clone(), &password, None);
                return outcome.map_err(|error| self.saved_login_error(error, role, &user));
            }
            Password::Unknown => {
                password::ask(&format!("the password of {user} in the cluster {}", self.cluster()))?
            }
        };
        Ok(self.log_in(role, user, &password, None)?)
    }

    /// Explains why a login with a saved password failed, and forgets the password if it's wrong.
    pub(crate) fn saved_login_error(&self, error: Error, role: Role, user: &UserName) -> CliError {
        if !self.is_wrong(&error, role, user) {
            error.into()
        } else if self.has_lagging_node() {
            self.rejected_by_outdated_node(role, user)
        } else {
            self.saved_password_is_wrong(role, user)
        }
    }

    /// Returns true if a login failed because of the password. Users with a second factor can't log in with a password alone.
    fn is_wrong(&self, error: &Error, role: Role, user: &UserName) -> bool {
        let has_second_factor = || match self.call(&Request::ListUsers) {
            Ok(Response::Users(users)) => {
                users.iter().any(|known| (known.role, &known.name) == (role, user) && known.mfa)
            }
            _ => true,
        };
        error.code == ReturnCode::PIN_INCORRECT && !has_second_factor()
    }

    /// Returns true if a node may have an old password: it's disconnected, or it missed changes of users, which it doesn't get
    /// later with the profile `cloudhsm`.
    fn has_lagging_node(&self) -> bool {
        let Ok(Some(status)) = daemon::status(self.home()) else { return false };
        let own = status.clusters.iter().filter(|cluster| cluster.name == self.cluster());
        own.flat_map(|cluster| &cluster.nodes)
            .any(|node| node.stale_records > 0 || node.state == NodeState::Disconnected)
    }

    /// Returns the failure for a password that may still be right on other nodes.
    fn rejected_by_outdated_node(&self, role: Role, user: &UserName) -> CliError {
        CliError::new(
            ErrorCode::Password,
            format!(
                "a node of cluster {} that missed changes of users rejected the password of {user}: run \
                 the command again, or update the node with `strongroom user replicate --username {user} \
                 --role {role}`",
                self.cluster()
            ),
        )
    }

    /// Forgets a saved password that was changed. Using it again and again would lock the user.
    fn saved_password_is_wrong(&self, role: Role, user: &UserName) -> CliError {
        let removed =
            Secrets::update(self.home(), |secrets| secrets.forget_password(self.cluster(), role, user))
                .is_ok();
        let file = self.home().secrets();
        let then = match removed {
            true => format!("; it was removed from {}", file.display()),
            false => format!(": remove it from {}", file.display()),
        };
        CliError::new(
            ErrorCode::Password,
            format!(
                "the saved password of {user} is wrong in cluster {}{then}. Log in with --login-username and \
                 --login-role, or set STRONGROOM_PIN and STRONGROOM_ROLE",
                self.cluster()
            ),
        )
    }

    /// Returns the failure of a command that needed the answer of a node.
    pub(crate) fn unreachable_error(&self) -> CliError {
        let message =
            format!("no node of cluster {} can be reached: run `strongroom status`", self.cluster());
        Error::new(ReturnCode::TOKEN_NOT_PRESENT, message).into()
    }

    /// Logs out.
    pub(crate) fn log_out(&self) -> Result<(), CliError> {
        self.0.logged_in.borrow_mut().take();
        // Closing the session deletes its session keys; logging out doesn't.
        self.0.client.close_session(SESSION);
        Ok(self.0.client.logout()?)
    }

    /// Sends a request to any node.
    pub(crate) fn call(&self, request: &Request) -> Result<Response, CliError> {
        self.try_call(request).map_err(|error| self.with_hint(error, request))
    }

    /// Does the same as [`Self::call`] for callers that need the return code.
    pub(crate) fn try_call(&self, request: &Request) -> Result<Response, Error> {
        self.0.client.send(request, OPTIONS).map(|answer| answer.response)
    }

    /// Sends a request about an object to a node that has it.
    pub(crate) fn call_for_object(&self, handle: Handle, request: &Request) -> Result<Response, CliError> {
        Ok(self.try_call_for_object(handle, request)?)
    }

    /// Does the same as [`Self::call_about`] for callers that need the return code.
    pub(crate) fn try_call_for_object(&self, handle: Handle, request: &Request) -> Result<Response, Error> {
        let options = SendOptions { route: Route::Of(handle), ..OPTIONS };
        self.0.client.send(request, options).map(|answer| answer.response)
    }

    /// Reads attributes of an object. The result lacks the sensitive ones and the invalid ones.
    pub(crate) fn attributes(&self, handle: Handle, types: &[AttributeType]) -> Result<Attributes, CliError> {
        let request = Request::GetAttributes { handle, types: types.to_vec() };
        let answers = self.call_for_object(handle, &request)?.into_attributes()?;

        let values = types.iter().zip(answers).filter_map(|(attribute, answer)| match answer {
            AttributeResult::Value(value) => Some((*attribute, value)),
            AttributeResult::Sensitive | AttributeResult::Invalid => None,
        });
        Ok(values.collect())
    }

    /// Sends a request with approvals or the terms of a new key, to a node that has the object if there is one.
    pub(crate) fn call_with_extras(
        &self,
        handle: Option<Handle>,
        extras: &Extras,
        request: &Request,
    ) -> Result<Response, CliError> {
        let route = handle.map_or(Route::Any, Route::Of);
        let answer = self.0.client.send(request, SendOptions { route, extras: Some(extras), ..OPTIONS });
        Ok(answer.map_err(|error| self.with_hint(error, request))?.response)
    }

    /// Sends a request whose only result is success.
    pub(crate) fn execute(&self, extras: &Extras, request: &Request) -> Result<(), CliError> {
        Ok(self.call_with_extras(None, extras, request)?.into_done()?)
    }

    /// Sends a request to several nodes at once, and returns their answers in the same order. The error for a node that can't be
    /// reached is `CKR_DEVICE_ERROR` or `CKR_TOKEN_NOT_PRESENT`.
    pub(crate) fn call_nodes(&self, nodes: &[NodeId], request: &Request) -> Vec<Result<Response, Error>> {
        let (sender, answers) = channel();
        for (at, node) in nodes.iter().copied().enumerate() {
            let (client, sender, request) = (Arc::clone(&self.0.client), sender.clone(), request.clone());
            // The thread isn't joined, because a node may never answer.
            thread::spawn(move || {
                let options =
                    SendOptions { route: Route::Node(node), patience: Patience::TryOnce, ..OPTIONS };
                let answer = client.send(&request, options).map(|answer| answer.response);
                let _ = sender.send((at, answer));
            });
        }
        drop(sender);
        let late = |node: &NodeId| {
            let message = format!("node {} doesn't answer within {} seconds", node.0, ANSWER_LIMIT.as_secs());
            Err(Error::new(ReturnCode::DEVICE_ERROR, message))
        };
        let mut collected: Vec<Result<Response, Error>> = nodes.iter().map(late).collect();
        let deadline = Instant::now() + ANSWER_LIMIT;
        while let Ok((at, answer)) = answers.recv_timeout(deadline.saturating_duration_since(Instant::now()))
        {
            collected[at] = answer;
        }
        collected
    }

    /// Sends a request to one node.
    pub(crate) fn call_node(&self, node: NodeId, request: &Request) -> Result<Response, Error> {
        self.call_nodes(&[node], request).remove(0)
    }

    /// Returns the label and the serial number of the token.
    pub(crate) fn label_and_serial(&self) -> Result<(String, String), CliError> {
        let info = self.0.client.probe()?;
        Ok((info.label.clone(), info.serial.clone()))
    }

    /// Returns all nodes of the cluster, even those that can't be reached.
    pub(crate) fn nodes(&self) -> Result<Vec<NodeId>, CliError> {
        Ok(self.0.client.probe()?.members.iter().map(|member| member.node).collect())
    }

    /// Returns the profile of the cluster.
    pub(crate) fn profile_settings(&self) -> Result<ProfileSettings, CliError> {
        match self.0.client.cluster() {
            Some(known) => Ok(known.profile_settings()),
            None => Ok(self.0.client.probe()?.profile_settings()),
        }
    }

    /// Returns whether commands refuse and show what cloudhsm-cli does, where they would otherwise do more.
    pub(crate) fn imitates_cloudhsm_cli(&self) -> Result<bool, CliError> {
        Ok(self.profile_settings()?.has(Quirk::VendorCli))
    }

    /// Returns whether a quirk applies that adds to [`Quirk::VendorCli`].
    pub(crate) fn has_cli_quirk(&self, quirk: Quirk) -> Result<bool, CliError> {
        Ok(self.imitates_cloudhsm_cli()? && self.profile_settings()?.has(quirk))
    }

    /// Returns the nodes that have session objects of this process.
    pub(crate) fn session_object_nodes(&self) -> Vec<NodeId> {
        self.0.client.used_nodes()
    }
}

impl Drop for ClusterSession {
    fn drop(&mut self) {
        self.client.close_session(SESSION);
        if !self.skips_logout.get() {
            // Without a login this fails, which doesn't matter.
            let _ = self.client.logout();
        }
    }
}
