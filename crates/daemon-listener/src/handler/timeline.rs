//! Adds calls to the cluster's timeline: all of them while the daemon measures, and otherwise those that
//! fail.

use std::time::{Duration, Instant};

use strongroom_model::{Error, Handle, Library, MechanismType, ReturnCode, Role, UserName};
use strongroom_monitor::{ListedCall, Moment};
use strongroom_node::Connection;
use strongroom_node::audit::is_failed_login;
use strongroom_wire::{Attach, Envelope, REPORTS_FAILURES, Readiness, Reply, Request, Response, Work};

use super::Conversation;
use super::failures::name_of;

const AMBIGUOUS_SEARCH: &str =
    "objects were left out, because several users have this label or ID: log in before the search";

/// What the timeline needs of a request, which the node consumes.
#[derive(Clone, Debug)]
pub(super) struct Asked {
    function: &'static str,
    handle: Option<Handle>,
    mechanism: Option<MechanismType>,
    work: Work,
    is_auxiliary: bool,
    /// Whether the module looks a key up for one of its functions.
    is_lookup: bool,
    /// Whether it's a search that hides objects unless a user is logged in.
    is_ambiguous_search: bool,
    /// The user who logs in or out: by name, or as the default user of a role.
    login: Option<Result<UserName, Role>>,
    /// The name of an object that the request is about to destroy.
    doomed: Option<String>,
    /// When the call began, if the daemon measures it.
    pub(super) begun: Option<Instant>,
    /// The line of the plan whose fault has happened to it.
    pub(super) fault: Option<usize>,
}

/// A call that has been carried out or refused.
#[derive(Debug)]
pub(super) struct Done {
    work: Work,
    code: ReturnCode,
    begun: Option<Instant>,
    /// `None` if the timeline doesn't list it.
    call: Option<ListedCall>,
}

impl Asked {
    pub(super) fn new(connection: &Connection, envelope: &Envelope, begun: Option<Instant>) -> Self {
        let request = &envelope.request;
        let (subject, properties) = (request.subject(), request.properties());
        let (mut login, mut doomed, mut is_lookup) = (subject.login.cloned().map(Ok), None, false);
        let mut is_ambiguous_search = false;

        match request {
            Request::Find { template, .. } => {
                is_ambiguous_search =
                    !will_have_login(connection, envelope) && connection.is_ambiguous_search(template);
            }
            Request::Login(given) if login.is_none() => login = Some(Err(given.role)),
            Request::Logout => login = connection.user().map(Ok),
            Request::Destroy { handle } => {
                doomed = connection.named_object(*handle).map(|object| name_of(&object))
            }
            Request::Object { .. } => {
                is_lookup = envelope.extras.as_ref().is_none_or(|extras| extras.library == Library::Pkcs11);
            }
            _ => {}
        }

        Self {
            function: subject.function,
            handle: subject.handle,
            mechanism: properties.mechanism,
            work: properties.work,
            is_auxiliary: subject.is_auxiliary,
            is_lookup,
            is_ambiguous_search,
            login,
            doomed,
            begun,
            fault: None,
        }
    }
}

impl Conversation<'_> {
    /// Describes a request by its reply. Returns `None` if nobody needs to know of it.
    pub(super) fn answered(&self, connection: &Connection, mut asked: Asked, reply: &Reply) -> Option<Done> {
        if let (Some(handle), Some(label), Ok(_)) = (asked.handle, &asked.doomed, &reply.result) {
            self.interceptor.cluster.note_destroyed(handle, label.clone(), connection.user());
        }
        if asked.begun.is_none() && reply.result.is_ok() && !asked.is_ambiguous_search {
            return None;
        }

        match reply.readiness {
            Readiness::Disconnected => self.note_lost(),
            Readiness::Busy => {}
            _ => {
                self.interceptor.cluster.note_served(self.instance, self.node.id());
                // The module reports the function that needed the key, with the code that the application
                // gets. An older module can't do that over TCP.
                let code = ReturnCode::OBJECT_HANDLE_INVALID;
                let is_missing =
                    asked.is_lookup && reply.result.as_ref().is_err_and(|error| error.code == code);
                if is_missing && (self.protocol >= REPORTS_FAILURES || !self.channel.is_remote()) {
                    return Some(Done { work: asked.work, code, begun: asked.begun, call: None });
                }
            }
        }

        let created = reply.result.as_ref().ok().and_then(|response| Response::objects(response).last());
        asked.handle = asked.handle.or(created.map(|object| object.handle));
        let done = self.ended(connection, asked, reply.result.as_ref().err());

        if done.work == Work::Password && is_failed_login(done.code) {
            let user = done.call.as_ref().and_then(|call| call.user.as_deref()).unwrap_or("an unnamed user");
            let cluster = &self.interceptor.cluster;
            cluster.clients.note_failed_login(&cluster.name, self.peer, user);
        }
        Some(done)
    }

    /// Describes a request that has ended.
    pub(super) fn ended(&self, connection: &Connection, asked: Asked, error: Option<&Error>) -> Done {
        let Asked { function, handle, mechanism, work, is_auxiliary, login, doomed, begun, fault, .. } =
            asked;
        let call = (error.is_some() || fault.is_some() || !is_auxiliary).then(|| {
            let user = match login {
                Some(login) => login.map_or_else(|role| connection.default_user(role), Some),
                None => connection.user(),
            };
            let user = user.map(|user| user.as_str().to_owned());
            let call = ListedCall {
                handle,
                mechanism,
                fault,
                user,
                key: doomed,
                message: if asked.is_ambiguous_search { Some(AMBIGUOUS_SEARCH.to_owned()) } else { None },
                ..ListedCall::of(function, Some(self.node.id()))
            };
            self.explained(connection, call, error)
        });
        Done { work, code: error.map_or(ReturnCode::OK, |error| error.code), begun, call }
    }

    /// Counts a call, and lists it.
    pub(super) fn count(&self, Done { work, code, begun, call }: Done) {
        let now = Instant::now();
        let took = begun.map(|begun| now.saturating_duration_since(begun));
        if let Some(took) = took {
            self.interceptor.statistics.count(work, code, took);
        }
        if let Some(call) = call {
            self.list(call, now, took);
        }
    }

    /// Lists a call that has failed without a request.
    pub(super) fn list_failure(
        &self,
        connection: &Connection,
        call: ListedCall,
        error: &Error,
        took: Option<Duration>,
    ) {
        let user = connection.user().map(|user| user.as_str().to_owned());
        self.list(self.explained(connection, ListedCall { user, ..call }, Some(error)), Instant::now(), took);
    }

    /// Notes that the client can't use this node any more, or has lost a request on it.
    pub(super) fn note_lost(&self) {
        if self.common.is_measured() {
            self.interceptor.cluster.note_lost(self.instance, self.node.id());
        }
    }

    fn list(&self, mut call: ListedCall, now: Instant, took: Option<Duration>) {
        let timeline = &self.interceptor.cluster.timeline;
        if call.needs_attention() {
            call.process = self.peer.process();
            call.program = Some(self.peer.program().to_owned()).filter(|name| !name.is_empty());

            // No client reports the warning about a call that has succeeded.
            if self.protocol < REPORTS_FAILURES || !call.is_error() {
                timeline.add_failed(call.clone(), Moment::of(now));
            }
        }

        if call.needs_attention() || self.common.is_measured() {
            timeline.add(call, Moment::of(now), took);
        }
    }
}

/// Returns whether the node will carry out a request for a user. The request itself can change the login.
fn will_have_login(connection: &Connection, envelope: &Envelope) -> bool {
    match envelope.attach {
        Some(Attach::Ticket(_)) => true,
        Some(Attach::Nobody) => false,
        None => connection.is_authenticated(),
    }
}
