//! A client's connection: authenticates the client, and dispatches its requests.

use std::fmt::Display;
use std::sync::Arc;

use strongroom_model::{Error, MechanismType, ProfileSettings, Quirk, Result, ReturnCode, UnusualAnswer, ck};
use strongroom_wire::{Attach, Envelope, Extras, Hello, MechanismEntry, Readiness, Reply, Request, Response};

use crate::access::Caller;
use crate::audit::{AuditedRequest, is_failed_login, opcode};
use crate::node::Node;
use crate::quorum::{DETACHED, VerifiedApprovals};
use crate::requests::request_table::{RequestProperties, RequiredState};
use crate::requests::staleness::RequestStaleness;
use crate::rules::{Allowed, all_allowed};
use crate::sessions::process_group::{ProcessGroup, SessionId};
use crate::state::{Admission, Revision};
use crate::users::ConnectionId;
use crate::users::permissions::Permission;
use crate::users::ticket::Principal;

/// The connection of a client. Dropping it disconnects the client.
pub struct Connection {
    node: Arc<Node>,
    process_group: Arc<ProcessGroup>,
    hello: Hello,
    /// Describes where the client is.
    peer: Option<Arc<dyn Display + Send + Sync>>,
    principal: Option<Principal>,
    /// Of the principal's ticket.
    admission: Admission,
    connection_id: ConnectionId,
    /// Of the present request.
    pub(crate) staleness: RequestStaleness,
    /// Of the present request.
    approvals: VerifiedApprovals,
    /// The signature that a fault plan wants for the present request.
    chosen_signature: Option<UnusualAnswer>,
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
            admission: Admission::default(),
            connection_id,
            staleness: RequestStaleness::default(),
            approvals: VerifiedApprovals::default(),
            chosen_signature: None,
        }
    }

    /// Names the client's address or process, for the audit records of its failed logins.
    pub fn set_peer(&mut self, peer: Arc<dyn Display + Send + Sync>) {
        self.peer = Some(peer);
    }

    /// Makes the next requests return signatures of this kind. Only a fault plan may ask for that.
    pub fn choose_signatures(&mut self, answer: Option<UnusualAnswer>) {
        self.chosen_signature = answer;
    }

    /// Returns whether a user was logged in at the last request.
    pub fn is_authenticated(&self) -> bool {
        self.principal.is_some()
    }

    /// Carries out a request.
    pub fn handle(&mut self, envelope: Envelope) -> Reply {
        let Envelope { attach, session, extras, request } = envelope;
        let extras = extras.map(|extras| *extras).unwrap_or_default();
        let attached = matches!(attach, Some(Attach::Ticket(_)));
        let mut detached = match attach {
            None => false,
            Some(Attach::Nobody) => {
                self.set_principal(None);
                false
            }
            Some(Attach::Ticket(ticket)) => {
                let now = self.node.clock.now();
                self.set_principal(
                    Principal::from_ticket(&ticket, &self.node.masking, &self.hello, now).ok(),
                );
                self.principal.is_none()
            }
        };
        let connected = self.node.is_connected() && self.is_admitted();
        let (revision, valid) = {
            let replica = self.node.replica.read();
            let profile_settings = ProfileSettings { library: extras.library, ..replica.profile_settings() };
            self.staleness = RequestStaleness::new(connected, profile_settings);
            let login = self.principal.as_ref().map(|principal| principal.user_version(&replica));
            self.staleness.observe(login.map_or(0, |version| version.unwrap_or(Revision::MAX)));
            (replica.revision(), login != Some(None))
        };
        if !valid {
            let uncertain = self
                .principal
                .as_ref()
                .and_then(|principal| self.node.unverifiable_login_error(principal, connected));
            match uncertain {
                // If the node reported the login as ended, the client would drop it, though it's valid on other nodes.
                Some(error)
                    if RequestProperties::for_request(&request, None).state != RequiredState::Nothing =>
                {
                    let (epoch, readiness) = (self.node.cluster_handle.epoch(), Readiness::Disconnected);
                    return Reply { revision, epoch, detached: false, readiness, result: Err(error) };
                }
                Some(_) => {}
                None => {
                    self.principal.iter().for_each(|principal| self.node.wait_for_logout(principal));
                    detached = true;
                    self.set_principal(None);
                }
            }
        }
        if attached && let Some(principal) = &self.principal {
            self.node.journal.record_ticket_login(self.hello.instance, principal);
        }
        // An answer that only reads belongs to the revision before the request. A change is part of the revision after it.
        let only_reads = request.is_idempotent();
        if !extras.approvals.is_empty() {
            self.approvals = self.caller(session, &extras).verify_approvals();
        }
        let properties = RequestProperties::for_request(&request, self.principal.as_ref());
        let result = if extras.is_rehearsal {
            self.handle_dry_run(&properties, session, &extras, request)
        } else if properties.audit.is_none() && extras.approvals.is_empty() {
            self.dispatch(&properties, session, &extras, request)
        } else {
            self.dispatch_and_log(&properties, session, &extras, request)
        };
        let result = result.map_err(|error| match error.code {
            // A user who believes to be logged in would search for an error in the handle.
            ReturnCode::KEY_HANDLE_INVALID | ReturnCode::OBJECT_HANDLE_INVALID if detached => {
                let message =
                    "the login has ended, because the user's password was changed or the user was deleted: log in again";
                Error::new(ReturnCode::USER_NOT_LOGGED_IN, message)
            }
            _ => error,
        });
        if result.is_err() && !extras.approvals.is_empty() {
            self.caller(session, &extras).record_approval_times();
        }
        if !extras.approvals.is_empty() {
            self.approvals = VerifiedApprovals::default();
        }
        if properties.state != RequiredState::Nothing {
            self.node.wait_for_replication(self.staleness.observed());
        }
        let revision = if only_reads { revision } else { self.node.revision() };
        Reply {
            revision,
            epoch: self.node.cluster_handle.epoch(),
            detached,
            readiness: self.staleness.readiness(),
            result,
        }
    }

    /// Returns whether the node can't miss a logout of the connection's ticket.
    fn is_admitted(&mut self) -> bool {
        let Some(principal) = &self.principal else { return true };
        self.node.cluster_handle.admit(&principal.origin(), &mut self.admission)
    }

    fn set_principal(&mut self, principal: Option<Principal>) {
        self.node.auth.connected_users.set(&self.connection_id, principal.as_ref());
        self.principal = principal;
        self.admission = Admission::default();
    }

    /// Answers a login with a ticket.
    fn issue(&mut self, principal: Principal) -> Result<Response> {
        let ticket = principal.to_ticket(&self.node.masking)?;
        self.set_principal(Some(principal));
        Ok(Response::Ticket(ticket))
    }

    /// Carries out a request, and writes its events to the audit log before the node answers.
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
        // For the use of a key the log has only the approvers. It must not fail because the log is full.
        if properties.audit.is_some() {
            self.node.journal.reserve()?;
        }
        let instance = self.hello.instance;
        let before = self.principal.as_ref().map(Principal::role_and_name);
        let approvals = if before.is_some() { extras.approvals.as_slice() } else { &[] };
        let requested = AuditedRequest::new(
            properties.audit.clone(),
            approvals,
            self.node.journal.session_handle(instance),
            before.as_ref(),
            &self.node.replica.read(),
        );
        let result = self.dispatch(properties, session, extras, request);
        let after = self.principal.as_ref().map(Principal::role_and_name);
        if let (Ok(Response::Ticket(_)), Some(principal)) = (&result, &self.principal) {
            self.node.journal.remember_login(instance, principal);
        }
        let copies = self.node.cluster_handle.connected_count() > 1;
        let is_unauthenticated = before.is_none() && after.is_none();
        let mut events = requested.events(&result, after.or(before), copies);
        if let (Err(error), Some(peer), Some(event)) = (&result, &self.peer, events.last_mut())
            && (event.opcode == opcode::LOGIN || is_failed_login(error.code))
        {
            event.note = Some(format!("from {peer}"));
        }
        let written = if is_unauthenticated && result.is_err() {
            self.node.journal.write_failure(self.node.clock.now(), &events)
        } else {
            self.node.journal.write(&events)
        };
        result.and_then(|response| written.map(|()| response))
    }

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

    /// Checks that the caller can send the request, and carries it out.
    pub(crate) fn dispatch(
        &mut self,
        properties: &RequestProperties,
        session: u64,
        extras: &Extras,
        request: Request,
    ) -> Result<Response> {
        let caller = self.caller(session, extras);
        if matches!(request, Request::Logout) {
            // Its answer reveals no change of other clients, so it needn't wait for theirs.
            caller.require_single_records()?;
            // Also if the login has ended already, since the next login may be that of a new user with the same name.
            self.process_group.log_out(self.hello.instance);
        } else if properties.state == RequiredState::WholeCluster {
            caller.require_cluster_state()?;
        }
        // SoftHSM's SO can use the same keys as a session without a login.
        if !(properties.permission == Permission::UseKeys && self.node.imitates_softhsm()) {
            properties.permission.check(caller.principal, caller.profile)?;
        }
        caller.check_acl_allowed(&request)?;
        match request {
            Request::Login(login) => {
                let principal = caller.login(&login)?;
                self.issue(principal)
            }
            Request::LoginWithKey { login, signed } => {
                let principal = caller.login_with_key(&login, &signed)?;
                self.issue(principal)
            }
            Request::Logout => {
                caller.logout()?;
                self.set_principal(None);
                Ok(Response::Done)
            }
            Request::Renew => {
                let principal = caller.renew()?;
                self.issue(principal)
            }
            Request::Confirm { key, password } => caller.confirm(key, &password),
            Request::Info => Ok(Response::Cluster(self.node.info())),
            Request::Mechanisms => Ok(Response::Mechanisms(mechanisms(caller.profile_settings))),
            Request::Random { len } => caller.random(len),
            Request::InitToken { password, label } => caller.init_token(&password, label),
            Request::InitPin { user, password } => caller.init_pin(user, &password),
            Request::SetPin { login, new } => caller.set_pin(&login, &new),
            Request::CreateUser(login) => caller.create_user(&login),
            Request::DeleteUser { role, user } => caller.delete_user(role, &user),
            Request::ChangePassword(login) => caller.change_password(&login, false),
            Request::ChangePasswordAndDeregister(login) => caller.change_password(&login, true),
            Request::ListUsers => Ok(caller.list_users()),
            Request::Find { template, after, limit } => caller.find(&template, after, limit),
            Request::FindNamesakes { template, after, limit } => {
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
            Request::Announce(call) => Ok(caller.call_names(&call)),
            // The daemon handles these.
            Request::Record(_) | Request::Ping | Request::ReportFailure(_) | Request::LastRemoval => {
                Ok(Response::Done)
            }
            Request::Share { handle, user, shared } => caller.share(handle, &user, shared),
            Request::Ownership { handle } => caller.ownership(handle),
            Request::Persist { handle } => caller.persist(handle),
            Request::Activate { password } => caller.activate(&password),
            Request::Challenge { kind, role, user } => caller.issue_challenge(kind, role, &user),
            Request::RegisterQuorumKey(own) => caller.register_quorum_key(&own),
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

fn mechanisms(profile_settings: ProfileSettings) -> Vec<MechanismEntry> {
    all_allowed(profile_settings)
        .map(|allowed| {
            let (min_key, max_key) = allowed.stated_sizes(profile_settings.profile);
            let flags = allowed.purposes.0 | ck::CKF_HW | message_flags(profile_settings, &allowed);
            MechanismEntry { kind: allowed.spec.kind.0, min_key, max_key, flags }
        })
        .collect()
}

/// Returns the flags for the message functions, such as `C_EncryptMessage`. A mechanism supports them for what it does to
/// data, but encrypts messages only if it's authenticated.
fn message_flags(profile_settings: ProfileSettings, allowed: &Allowed) -> u64 {
    use strongroom_model::ck::{
        CKF_DECRYPT, CKF_ENCRYPT, CKF_MESSAGE_DECRYPT, CKF_MESSAGE_ENCRYPT, CKF_MESSAGE_SIGN,
        CKF_MESSAGE_VERIFY, CKF_MULTI_MESSAGE, CKF_SIGN, CKF_VERIFY,
    };
    if profile_settings.has(Quirk::MissingFunctions) {
        return 0;
    }
    let authenticated = [MechanismType::AES_GCM, MechanismType::AES_CCM, MechanismType::CHACHA20_POLY1305];
    let authenticated = authenticated.contains(&allowed.spec.kind);
    let flags = [
        (CKF_SIGN, CKF_MESSAGE_SIGN, true),
        (CKF_VERIFY, CKF_MESSAGE_VERIFY, true),
        (CKF_ENCRYPT, CKF_MESSAGE_ENCRYPT, authenticated),
        (CKF_DECRYPT, CKF_MESSAGE_DECRYPT, authenticated),
    ];
    let supported =
        flags.into_iter().filter(|(purpose, _, fits)| *fits && allowed.purposes.contains(*purpose));
    let flags = supported.fold(0, |all, (_, flag, _)| all | flag);
    if flags == 0 { 0 } else { flags | CKF_MULTI_MESSAGE }
}

impl Caller<'_> {
    fn random(&self, len: u32) -> Result<Response> {
        if len as usize > strongroom_model::limits::MAX_RANDOM {
            return Err(ReturnCode::DATA_LEN_RANGE.into());
        }
        Ok(Response::Bytes(strongroom_crypto::random::blob(len as usize)))
    }
}
