//! A client's connection: authenticates the client, and dispatches its requests.
//!
//! A login returns a *ticket*, which is an encrypted proof of that login. The client can attach the ticket to
//! a request on any connection, instead of sending the password again. The connection then keeps the login as
//! its [`Principal`], and checks at the start of each request that it's still valid.

use std::fmt::Display;
use std::sync::Arc;

use strongroom_model::{Error, ProfileSettings, Result, ReturnCode, Role, UnusualAnswer, UserName, limits};
use strongroom_wire::{Attach, Envelope, Extras, Hello, Readiness, Reply, Request, Response};

use super::mechanism_list::mechanism_list;
use super::request_table::{RequestProperties, RequiredState};
use super::staleness::RequestStaleness;
use crate::access::Caller;
use crate::audit::{AuditedRequest, is_failed_login, opcode};
use crate::node::Node;
use crate::quorum::{DETACHED, VerifiedApprovals};
use crate::sessions::process_group::{ProcessGroup, SessionId};
use crate::state::{Revision, TicketAuthorization};
use crate::users::permissions::Permission;
use crate::users::ticket::Principal;
use crate::users::{ConnectionId, Deregistration};

/// The session number for queries that the daemon makes on a client's behalf, outside of a request.
pub(crate) const NO_SESSION: u64 = 0;

/// A client's connection to a node. Dropping the connection disconnects the client.
pub struct Connection {
    node: Arc<Node>,
    process_group: Arc<ProcessGroup>,
    hello: Hello,
    /// The client's address or process, for the audit log.
    peer: Option<Arc<dyn Display + Send + Sync>>,
    /// The user who is logged in, if any.
    principal: Option<Principal>,
    /// The cluster's guarantee that a logout of the principal's ticket will reach this node.
    authorization: TicketAuthorization,
    connection_id: ConnectionId,
    /// Whether the current request can use the cluster's state.
    pub(crate) staleness: RequestStaleness,
    /// The verified approvals of the current request.
    approvals: VerifiedApprovals,
    /// The valid but rare kind of signature that the current request must return, if a fault plan has chosen
    /// one.
    chosen_signature: Option<UnusualAnswer>,
}

/// The result of checking a connection's login at the start of a request.
enum LoginStatus {
    /// The login is valid, or the client is unauthenticated.
    Unchanged,
    /// The login is no longer valid, and was removed from the connection.
    Ended,
    /// The login looks invalid, but this node may have missed a change. The error explains why.
    Unverifiable(Error),
}

impl Connection {
    pub(crate) fn new(node: Arc<Node>, process_group: Arc<ProcessGroup>, hello: Hello) -> Self {
        let connection_id = node.auth.connected_users.new_connection_id();
        Self {
            node,
            process_group,
            hello,
            peer: None,
            principal: None,
            authorization: TicketAuthorization::default(),
            connection_id,
            staleness: RequestStaleness::default(),
            approvals: VerifiedApprovals::default(),
            chosen_signature: None,
        }
    }

    /// Sets the client's address or process, which the audit log records for failed logins.
    pub fn set_peer(&mut self, peer: Arc<dyn Display + Send + Sync>) {
        self.peer = Some(peer);
    }

    /// Makes the following requests return a valid but rare kind of signature, until this is reset with
    /// `None`. The daemon calls this method only to inject a fault, so a client can't choose its signatures.
    pub fn choose_signatures(&mut self, kind: Option<UnusualAnswer>) {
        self.chosen_signature = kind;
    }

    /// Returns whether a user was logged in at the last request.
    pub fn is_authenticated(&self) -> bool {
        self.principal.is_some()
    }

    /// Checks the client's login, executes a request, and returns the reply.
    pub fn handle(&mut self, envelope: Envelope) -> Reply {
        let Envelope { attach, session, extras, request } = envelope;
        let extras = extras.map(|extras| *extras).unwrap_or_default();

        let has_ticket = matches!(attach, Some(Attach::Ticket(_)));
        if let Some(attach) = attach {
            self.attach_login(attach);
        }
        let mut is_login_invalid = has_ticket && self.principal.is_none();

        let (revision_before, login_status) = self.start_request(&extras);
        match login_status {
            // The client is sent to another node. If this node reported the login as ended, the client would
            // discard a ticket that other nodes accept.
            LoginStatus::Unverifiable(error) if depends_on_login(&request) => {
                return self.redirect(revision_before, error);
            }
            LoginStatus::Ended => is_login_invalid = true,
            LoginStatus::Unchanged | LoginStatus::Unverifiable(_) => {}
        }
        if has_ticket && let Some(principal) = &self.principal {
            self.node.journal.record_ticket_login(self.hello.instance, principal);
        }

        let is_idempotent = request.is_idempotent();
        let mut result = self.execute(session, &extras, request);

        // Without its login, the client can't see its keys. The error names that cause, because "invalid
        // handle" would mislead a user who believes that the login is still valid.
        if is_login_invalid && result.as_ref().is_err_and(Error::is_missing_object) {
            result = Err(login_ended());
        }

        // Clients cache objects until the revision changes. A read reports the revision from before the
        // request, so that a concurrent change invalidates its result. A write reports a revision that
        // includes the write.
        let revision = if is_idempotent { revision_before } else { self.node.revision() };
        let epoch = self.node.cluster_handle.epoch();
        Reply { revision, epoch, detached: is_login_invalid, readiness: self.staleness.readiness(), result }
    }

    /// Replaces the connection's login. A ticket that the node rejects leaves the client unauthenticated.
    fn attach_login(&mut self, attach: Attach) {
        let principal = match attach {
            Attach::Nobody => None,
            Attach::Ticket(ticket) => {
                let now = self.node.clock.now();
                Principal::from_ticket(&ticket, &self.node.masking, &self.hello, now).ok()
            }
        };
        self.set_principal(principal);
    }

    /// Resets `staleness` for a new request, and checks the connection's login against the replica. A login
    /// that has ended is removed. Returns the replica's revision and the result of the check.
    fn start_request(&mut self, extras: &Extras) -> (Revision, LoginStatus) {
        // `authorize_ticket` ensures that this node learns of the client's logout on any machine. If that
        // fails, the node counts as disconnected.
        let connected = self.node.is_connected() && self.authorize_ticket();

        let replica = self.node.replica.read();
        let profile_settings = ProfileSettings { library: extras.library, ..replica.profile_settings() };
        self.staleness = RequestStaleness::new(connected, profile_settings);
        let revision = replica.revision();

        let Some(principal) = &self.principal else { return (revision, LoginStatus::Unchanged) };

        // The response waits until all nodes have the revision that it depends on. For a valid login, that is
        // the last change of the user's record. An invalid login may result from any change.
        let user_version = principal.user_version_if_valid(&replica);
        self.staleness.observe(user_version.unwrap_or(Revision::MAX));
        drop(replica);

        if user_version.is_some() {
            return (revision, LoginStatus::Unchanged);
        }
        if let Some(error) = self.node.unverifiable_login_error(principal, connected) {
            return (revision, LoginStatus::Unverifiable(error));
        }

        self.node.wait_for_logout(principal);
        self.set_principal(None);
        (revision, LoginStatus::Ended)
    }

    /// Ensures that the node can't miss a logout of the connection's ticket. Returns `false` on failure.
    fn authorize_ticket(&mut self) -> bool {
        let Some(principal) = &self.principal else { return true };
        self.node.cluster_handle.authorize_ticket(&principal.origin(), &mut self.authorization)
    }

    fn set_principal(&mut self, principal: Option<Principal>) {
        self.node.auth.connected_users.set(&self.connection_id, principal.as_ref());
        self.principal = principal;
        self.authorization = TicketAuthorization::default();
    }

    /// Returns a reply that rejects the request, and lets the client retry on another node.
    fn redirect(&self, revision: Revision, error: Error) -> Reply {
        let epoch = self.node.cluster_handle.epoch();
        Reply { revision, epoch, detached: false, readiness: Readiness::Disconnected, result: Err(error) }
    }

    /// Verifies a request's approvals, runs its handler, and waits until all nodes have the changes that the
    /// result depends on.
    fn execute(&mut self, session: u64, extras: &Extras, request: Request) -> Result<Response> {
        let has_approvals = !extras.approvals.is_empty();
        if has_approvals {
            self.approvals = self.caller(session, extras).verify_approvals();
        }

        let properties = RequestProperties::for_request(&request, self.principal.as_ref());
        let result = if extras.is_dry_run {
            self.handle_dry_run(&properties, session, extras, request)
        } else if properties.audit.is_none() && !has_approvals {
            self.dispatch(&properties, session, extras, request)
        } else {
            self.dispatch_and_log(&properties, session, extras, request)
        };

        if has_approvals {
            if result.is_err() {
                self.caller(session, extras).record_approval_times();
            }
            self.approvals = VerifiedApprovals::default();
        }

        if properties.state != RequiredState::Nothing {
            self.node.wait_for_replication(self.staleness.observed());
        }
        result
    }

    /// Dispatches a request, and writes its events to the audit log before the node responds.
    fn dispatch_and_log(
        &mut self,
        properties: &RequestProperties,
        session: u64,
        extras: &Extras,
        request: Request,
    ) -> Result<Response> {
        if !self.node.journal.is_enabled() {
            return self.dispatch(properties, session, extras, request);
        }

        // A request without an audit rule is here only to log its approvers. This applies to uses of keys,
        // which must not fail because the log is full, so no space is reserved for them.
        if properties.audit.is_some() {
            self.node.journal.reserve()?;
        }

        let instance = self.hello.instance;
        let user_before = self.principal.as_ref().map(Principal::role_and_name);

        // The approvals of an unauthenticated client are never verified, so they aren't logged either.
        let approvals = if user_before.is_some() { extras.approvals.as_slice() } else { &[] };
        let audited = AuditedRequest::new(
            properties.audit.clone(),
            approvals,
            self.node.journal.session_handle(instance),
            user_before.as_ref(),
            &self.node.replica.read(),
        );

        let result = self.dispatch(properties, session, extras, request);

        let user_after = self.principal.as_ref().map(Principal::role_and_name);
        if let Ok(Response::Ticket(_)) = &result
            && let Some(principal) = &self.principal
        {
            self.node.journal.remember_login(instance, principal);
        }

        // The events are written even if the request has failed. The request's error takes precedence over
        // the log's.
        let write_result = self.write_events(audited, &result, user_after.or(user_before));
        let response = result?;
        write_result?;
        Ok(response)
    }

    /// Writes the audit events of a finished request. `actor` is the user who was logged in before or after
    /// the request.
    fn write_events(
        &self,
        audited: AuditedRequest,
        result: &Result<Response>,
        actor: Option<(Role, UserName)>,
    ) -> Result<()> {
        let has_other_nodes = self.node.cluster_handle.connected_count() > 1;
        let is_unauthenticated = actor.is_none();
        let mut events = audited.events(result, actor, has_other_nodes);

        // A failed login is logged with the client's address or process.
        if let Err(error) = result
            && let Some(peer) = &self.peer
            && let Some(event) = events.last_mut()
            && (event.opcode == opcode::LOGIN || is_failed_login(error.code))
        {
            event.note = Some(format!("from {peer}"));
        }

        if is_unauthenticated && result.is_err() {
            self.node.journal.write_failure(self.node.clock.now(), &events)
        } else {
            self.node.journal.write(&events)
        }
    }

    /// Returns the context for the handler of a request.
    pub(crate) fn caller<'a>(&'a self, session: u64, extras: &'a Extras) -> Caller<'a> {
        Caller {
            node: &self.node,
            process_group: &self.process_group,
            hello: &self.hello,
            session: SessionId { instance: self.hello.instance, session },
            principal: self.principal.as_ref(),
            extras,
            approvals: &self.approvals,
            profile: self.staleness.profile_settings.profile,
            profile_settings: self.staleness.profile_settings,
            staleness: &self.staleness,
        }
    }

    /// Logs the connection in, and returns the ticket for the client.
    fn issue_ticket(&mut self, principal: Principal) -> Result<Response> {
        let ticket = principal.to_ticket(&self.node.masking)?;
        self.set_principal(Some(principal));
        Ok(Response::Ticket(ticket))
    }

    /// Checks that the caller may send the request, and calls the request's handler.
    #[expect(clippy::too_many_lines, reason = "a flat dispatch, with one arm for each kind of request")]
    pub(crate) fn dispatch(
        &mut self,
        properties: &RequestProperties,
        session: u64,
        extras: &Extras,
        request: Request,
    ) -> Result<Response> {
        let caller = self.caller(session, extras);
        caller.prepare_request(properties, &request)?;

        match request {
            Request::Login(login) => {
                let principal = caller.login(&login, None)?;
                self.issue_ticket(principal)
            }
            Request::LoginWithKey { login, signed } => {
                let principal = caller.login(&login, Some(&signed))?;
                self.issue_ticket(principal)
            }
            Request::Logout => {
                caller.logout()?;
                self.set_principal(None);
                Ok(Response::Done)
            }
            Request::Renew => {
                let principal = caller.renew()?;
                self.issue_ticket(principal)
            }
            Request::Confirm { key, password } => caller.confirm(key, &password),
            Request::Info => Ok(Response::Cluster(self.node.info())),
            Request::Mechanisms => Ok(Response::Mechanisms(mechanism_list(caller.profile_settings))),
            Request::Random { len } => caller.random(len),
            Request::InitToken { password, label } => caller.init_token(&password, label),
            Request::InitPin { user, password } => caller.init_pin(user, &password),
            Request::SetPin { login, new } => caller.set_pin(&login, &new),
            Request::CreateUser(login) => caller.create_user(&login),
            Request::DeleteUser { role, user } => caller.delete_user(role, &user),
            Request::ChangePassword(login) => caller.change_password(&login, Deregistration::NotRequested),
            Request::ChangePasswordAndDeregister(login) => {
                caller.change_password(&login, Deregistration::Requested)
            }
            Request::ListUsers => Ok(caller.list_users()),
            Request::Find { template, after, limit } => caller.find(&template, after, limit),
            Request::FindDuplicates { template, after, limit } => {
                caller.find_duplicates(&template, after, limit)
            }
            Request::Object { handle } => caller.object_info(handle),
            Request::GetAttributes { handle, types } => caller.get_attributes(handle, &types),
            Request::SetAttributes { handle, template } => caller.set_attributes(handle, &template),
            Request::ObjectSize { handle } => caller.object_size(handle),
            Request::Create { template } => caller.create_object(template),
            Request::Copy { handle, template } => caller.copy_object(handle, &template),
            Request::Destroy { handle } => caller.destroy_object(handle),
            Request::GenerateKey { mechanism, template } => caller.generate_key(&mechanism, template),
            Request::GeneratePair { mechanism, public, private } => {
                caller.generate_pair(&mechanism, public, private)
            }
            Request::Wrap { mechanism, wrapping, key } => caller.wrap_key(&mechanism, wrapping, key),
            Request::Unwrap { mechanism, unwrapping, wrapped, template } => {
                caller.unwrap_key(&mechanism, unwrapping, &wrapped, template)
            }
            Request::Derive { mechanism, base, template } => caller.derive_key(&mechanism, base, template),
            Request::Encapsulate { mechanism, public, template } => {
                caller.encapsulate(&mechanism, public, template)
            }
            Request::Decapsulate { mechanism, private, ciphertext, template } => {
                caller.decapsulate(&mechanism, private, &ciphertext, template)
            }
            Request::Sign { operation, digested } => caller.sign(&operation, digested, self.chosen_signature),
            Request::Verify { operation, digested, signature } => {
                caller.verify(&operation, digested, &signature)
            }
            Request::SignRecover(operation) => caller.sign_recover(&operation),
            Request::VerifyRecover(operation) => caller.verify_recover(&operation),
            Request::Encrypt(operation) => caller.encrypt(operation),
            Request::Decrypt(operation) => caller.decrypt(operation),
            Request::Open { kind, operation } => caller.open_stream(kind, &operation),
            Request::Update { stream, data } => caller.update_stream(stream, &data),
            Request::Finish { stream, signature } => caller.finish_stream(stream, &signature),
            Request::Abandon { stream } => caller.abandon_stream(stream),
            Request::CloseSession => {
                self.process_group.close_session(caller.session);
                Ok(Response::Done)
            }
            Request::Notify(call) => Ok(caller.call_names(&call)),
            // The daemon handles these requests, so the node only acknowledges them.
            Request::Record(_) | Request::Ping | Request::ReportFailure(_) | Request::LastRemoval => {
                Ok(Response::Done)
            }
            Request::Share { handle, user, shared } => caller.share(handle, &user, shared),
            Request::Ownership { handle } => caller.ownership(handle),
            Request::Persist { handle } => caller.persist(handle),
            Request::Activate { password } => caller.activate(&password),
            Request::Challenge { kind, role, user } => caller.issue_challenge(kind, role, &user),
            Request::RegisterQuorumKey(own_key) => caller.register_quorum_key(&own_key),
            Request::ChangeMfa { role, user, key } => caller.change_mfa(role, &user, key.as_ref()),
            Request::QuorumToken { service, key } => {
                caller.create_quorum_token(service, key, caller.hello.instance)
            }
            Request::DetachedQuorumToken { service, key } => {
                caller.create_quorum_token(service, key, DETACHED)
            }
            Request::ListQuorumTokens => caller.list_quorum_tokens(),
            Request::DeleteQuorumTokens { all } => caller.delete_quorum_tokens(all),
            Request::QuorumSettings => Ok(caller.quorum_settings()),
            Request::SetQuorumValue { service, value } => caller.set_quorum_value(service, value),
            Request::SetQuorumTimeouts { generated, approved } => {
                caller.set_quorum_timeouts(generated, approved)
            }
            Request::TrustAnchors => Ok(caller.trust_anchors()),
            Request::RegisterTrustAnchor { certificate } => caller.register_trust_anchor(&certificate),
            Request::DeregisterTrustAnchor { reference } => caller.deregister_trust_anchor(reference),
            Request::MtlsEnforcement => Ok(caller.mtls_enforcement()),
            Request::SetMtlsEnforcement { level } => caller.set_mtls_enforcement(level),
            Request::ReplicateUser { role, user } => {
                let replicated = self.node.cluster_handle.replicate_user(role, &user);
                replicated.map_err(|error| caller.redirect_if_disconnected(error))?;
                Ok(Response::Done)
            }
            Request::ExtractMasked { handle, to } => caller.extract_masked(handle, to),
            Request::InsertMasked { masked } => caller.insert_masked(&masked),
            Request::ExtractMaskedUser { role, user, to } => caller.extract_masked_user(role, &user, to),
            Request::InsertMaskedUser { role, user, masked } => {
                caller.insert_masked_user(role, &user, &masked)
            }
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.set_principal(None);
        self.node.disconnect(&self.process_group, &self.hello);
    }
}

impl Caller<'_> {
    /// Runs the checks that precede every handler: the node's state, the caller's permission, and the ACL in
    /// the request. For a logout, also deletes the private session objects of the caller's process.
    fn prepare_request(&self, properties: &RequestProperties, request: &Request) -> Result<()> {
        if matches!(request, Request::Logout) {
            // `require_cluster_state` would delay the response until all changes are replicated. A logout
            // reveals no changes of other clients, so the weaker check is enough.
            self.require_individual_records()?;

            // The private session objects are deleted before the permission check, which fails if the login
            // has already ended. Otherwise a new user with the same name could log in and find them.
            self.process_group.log_out(self.hello.instance);
        } else if properties.state == RequiredState::WholeCluster {
            self.require_cluster_state()?;
        }

        // In SoftHSM, the officer can use keys that are public objects, as a session without a login can. The
        // permission table forbids that, so it's skipped here. `Caller::authorize` still rejects the use of
        // private objects.
        let is_exempt = properties.permission == Permission::UseKeys && self.node.imitates_softhsm();
        if !is_exempt {
            properties.permission.check(self.principal, self.profile)?;
        }

        self.check_acl_allowed(request)
    }

    fn random(&self, len: u32) -> Result<Response> {
        if len as usize > limits::MAX_RANDOM {
            return Err(ReturnCode::DATA_LEN_RANGE.into());
        }
        Ok(Response::Bytes(strongroom_crypto::random::blob(len as usize)))
    }
}

/// Returns whether the result of a request depends on the validity of the caller's login.
fn depends_on_login(request: &Request) -> bool {
    RequestProperties::for_request(request, None).state != RequiredState::Nothing
}

fn login_ended() -> Error {
    Error::new(
        ReturnCode::USER_NOT_LOGGED_IN,
        "the login has ended, because the user's password was changed or the user was deleted: log in again",
    )
}
