//! Asks single questions, and keeps the device safe meanwhile.
//!
//! Every object comes from [`Prober::create`], which labels it and has it deleted after its question. No
//! object is deleted before it has shown that it's the probe's.

mod deletion;

use std::collections::BTreeSet;
use std::process;

use strongroom_model::{AttributeType as A, Attributes, KeyType, ObjectClass, ReturnCode};
use strongroom_twin::{Answer, Answers, Kind, Origin, Question, Storage, Subject};

use crate::child::Channel;
use crate::ffi::{Creation, Rv, Session, Token};
use crate::material::Material;
use crate::objects::Cache;
use crate::own_objects::OwnObject;
use crate::protocol::Report;
use crate::{Options, ProbeError, label_prefix};

/// The number of labels. Some devices refuse equal ones, and a search can't match a prefix. So each call that
/// creates objects takes the lowest free number, and a sweep searches for each label.
const LABELS: usize = 40;
/// The number of the label that questions about changes and duplicates set.
pub(crate) const SPARE_LABEL: usize = 0;

/// The codes that can mean a failing device as well as a refusal.
const VAGUE: [ReturnCode; 11] = [
    ReturnCode::GENERAL_ERROR,
    ReturnCode::FUNCTION_FAILED,
    ReturnCode::DEVICE_ERROR,
    ReturnCode::DEVICE_MEMORY,
    ReturnCode::HOST_MEMORY,
    ReturnCode::DEVICE_REMOVED,
    ReturnCode::TOKEN_NOT_PRESENT,
    ReturnCode::SESSION_HANDLE_INVALID,
    ReturnCode::SESSION_CLOSED,
    ReturnCode::USER_NOT_LOGGED_IN,
    ReturnCode::CRYPTOKI_NOT_INITIALIZED,
];

/// The codes that refuse token objects as well as session objects.
const FORBIDDEN: [ReturnCode; 4] = [
    ReturnCode::FUNCTION_NOT_SUPPORTED,
    ReturnCode::TOKEN_WRITE_PROTECTED,
    ReturnCode::ACTION_PROHIBITED,
    ReturnCode::USER_NOT_LOGGED_IN,
];

/// A logged-in token, with what is known about it.
pub(crate) struct Prober<'m> {
    pub(crate) options: Options,
    pub(crate) answers: Answers,
    pub(crate) material: Material,
    pub(crate) cache: Cache,
    pub(crate) token: Token<'m>,
    /// The session of the present group's objects.
    session: Session<'m>,
    channel: &'m Channel,
    skipped: BTreeSet<Vec<String>>,
    /// The present question, after those that need its result.
    asking: Vec<[String; 2]>,
    own: Vec<OwnObject>,
    /// The labels below this number may be on the token.
    used_labels: usize,
    foreign: BTreeSet<u64>,
    /// A call that has worked, to tell a refusal from a failing device.
    health_check: Option<(Creation, Vec<Attributes>)>,
    /// True if even objects with `CKA_TOKEN` false outlast their session.
    stores_all: bool,
    /// True while the session must show a login.
    has_login: bool,
    /// True if this child's `C_Login` has logged the user in, so that it may log out.
    pub(crate) owns_login: bool,
    /// The beginning of the run's labels.
    prefix: String,
}

impl<'m> Prober<'m> {
    /// Deletes what earlier children have left, and counts the other objects.
    pub(crate) fn new(
        channel: &'m Channel,
        token: Token<'m>,
        options: Options,
        answers: Answers,
        owns_login: bool,
    ) -> Result<Self, ProbeError> {
        let mut prober = Self {
            prefix: label_prefix(answers.unfinished.unwrap_or_default()),
            owns_login,
            material: Material::new(answers.unfinished.unwrap_or_default()),
            options,
            answers,
            cache: Cache::default(),
            token,
            session: token.open().map_err(ProbeError::call("C_OpenSession"))?,
            channel,
            skipped: BTreeSet::new(),
            asking: Vec::new(),
            own: Vec::new(),
            used_labels: LABELS,
            foreign: BTreeSet::new(),
            health_check: None,
            stores_all: false,
            has_login: false,
        };
        prober.has_login = prober.session.is_logged_in() == Ok(true);
        prober.end_group()?;
        prober.foreign = prober
            .call(|session| session.find(&Attributes::new()))
            .map_err(ProbeError::call("C_FindObjects"))?;
        prober.check_login();
        channel.send(&Report::Objects(prober.foreign.len()));
        Ok(prober)
    }

    /// Returns whether the token has no objects but those that describe it.
    pub(crate) fn is_token_empty(&self) -> bool {
        self.foreign.iter().all(|handle| {
            let class = self.session.get(*handle, A::CLASS).ok().and_then(|class| class.try_into().ok());
            class.map(u64::from_ne_bytes).and_then(ObjectClass::from_ck).is_some_and(ObjectClass::is_built_in)
        })
    }

    /// Creates a first object, and checks whether it ends with its session.
    pub(crate) fn begin(&mut self, skipped: BTreeSet<Vec<String>>) -> Result<(), ProbeError> {
        self.skipped = skipped;
        // A device may store only some kinds, and the question that has shown one isn't asked again.
        let is_stored_kind = |answer| {
            matches!(
                answer,
                (Subject::Default(Storage::Any, ..), Question::Attribute(A::TOKEN), &Answer::Bool(true))
            )
        };
        if self.answers.iter().any(is_stored_kind) {
            self.note_unwanted_storage();
        }
        self.channel.step("the creation of a first object");
        let keys =
            [KeyType::Ec, KeyType::Aes, KeyType::Rsa].map(|key_type| (Origin::Generate, Kind::key(key_type)));
        let mut first_code = None;
        for (origin, kind) in keys.into_iter().chain([(Origin::Create, Kind::DATA)]) {
            let creation = self.creation(origin, kind).expect("these origins need no other key");
            match self.find_templates(&creation, origin, kind) {
                Ok(templates) => {
                    self.health_check = Some((creation, templates));
                    let keeps_labels = self.own.iter().any(OwnObject::is_labeled);
                    self.session = self.token.open().map_err(ProbeError::Unhealthy)?;
                    let is_stored = self.delete_survivors(0)?;
                    if !keeps_labels && (is_stored || self.options.token_objects) {
                        return Err(ProbeError::LosesLabels);
                    }
                    if is_stored {
                        self.note_unwanted_storage();
                    }
                    return Ok(());
                }
                Err(code) => first_code = first_code.or(Some(code)),
            }
        }
        Err(match first_code.expect("each kind was refused") {
            code if self.answers.count() > 0 && VAGUE.contains(&code) => ProbeError::Unhealthy(code),
            code if self.options.token_objects || FORBIDDEN.contains(&code) => ProbeError::NoObjects(code),
            code => ProbeError::NoSessionObjects(code),
        })
    }

    /// Asks a question, unless its answer is known. `ask` returns `None` if the device lacks what the
    /// question needs. Returns whether the answer is [`Answer::Ok`].
    pub(crate) fn ask(
        &mut self,
        subject: Subject,
        question: impl Into<Question>,
        ask: impl FnOnce(&mut Self) -> Option<Answer>,
    ) -> bool {
        let question = question.into();
        if self.answers.get(subject, question).is_none()
            && let Some(answer) = self.during(subject, question, ask)
        {
            self.channel.answer(subject, question, &answer);
            self.answers.insert(subject, question, answer);
        }
        self.answers.accepts(subject, question)
    }

    /// Makes the calls of a question, unless they have ended an earlier child, and deletes their objects.
    pub(crate) fn during<T>(
        &mut self,
        subject: Subject,
        question: Question,
        calls: impl FnOnce(&mut Self) -> Option<T>,
    ) -> Option<T> {
        if self.channel.must_stop() {
            self.halt(ProbeError::Interrupted);
        }
        let name = [subject.to_string(), question.to_string()];
        if self.skipped.iter().any(|skipped| name.starts_with(skipped)) {
            return None;
        }
        self.channel.send(&Report::Asking(name.clone()));
        self.asking.push(name);
        let earlier = self.own.len();
        let result = calls(self);
        self.check_login();
        self.delete_from(earlier);
        self.asking.pop();
        if let Some(outer) = self.asking.last() {
            self.channel.send(&Report::Asking(outer.clone()));
        }
        result
    }

    /// Makes a call. A vague code counts only if the device still works, and returns it a second time.
    pub(crate) fn call<T>(&mut self, mut call: impl FnMut(&Session<'m>) -> Rv<T>) -> Rv<T> {
        match call(&self.session) {
            Err(code) if VAGUE.contains(&code) => {
                self.check_health();
                call(&self.session)
            }
            result => result,
        }
    }

    /// As [`Self::call`], in a session of its own, so that no operation stays active.
    pub(crate) fn call_in_new_session<T>(&mut self, mut call: impl FnMut(&Session<'m>) -> Rv<T>) -> Rv<T> {
        let token = self.token;
        let mut is_open = false;
        let result = self.call(|_| {
            let session = token.open();
            is_open = session.is_ok();
            call(&session?)
        });
        match result {
            Err(code) if !is_open => self.halt(ProbeError::Unhealthy(code)),
            result => result,
        }
    }

    /// Makes calls in a read-only session, if the device has those.
    pub(crate) fn read_only<T>(&mut self, calls: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        let session = self.token.open_with(cryptoki_sys::CKF_SERIAL_SESSION, false).ok()?;
        let usual = std::mem::replace(&mut self.session, session);
        let health_check = self.health_check.take();
        let earlier = self.own.len();
        let result = calls(self);
        // Its objects go first, since their handles are free once it's closed.
        let _read_only = std::mem::replace(&mut self.session, usual);
        self.health_check = health_check;
        self.delete_from(earlier);
        result
    }

    /// Returns whether the objects that `create` makes were seen to end with their session. Stops if they are
    /// stored, unless the user allows that.
    pub(crate) fn end_with_session(&mut self, create: impl FnOnce(&mut Self) -> bool) -> bool {
        let Ok(session) = self.token.open() else { return false };
        let usual = std::mem::replace(&mut self.session, session);
        let earlier = self.own.len();
        let is_created = create(self);
        self.session = usual;
        let is_stored = self.delete_survivors(earlier).unwrap_or_else(|error| self.halt(error));
        if is_stored {
            self.note_unwanted_storage();
        }
        is_created && !is_stored
    }

    /// Stops if a kept key has gone, because its handle may mean another application's key by now.
    pub(crate) fn check_key(&mut self, handle: u64) {
        let own = self.own.iter().find(|object| object.handle == handle);
        if own.is_some_and(|object| !object.is_there(&self.session, &self.prefix)) {
            self.halt(ProbeError::Unhealthy(ReturnCode::OBJECT_HANDLE_INVALID));
        }
    }

    /// Creates an object for each template. An empty label or ID in them stands for one of this run.
    pub(crate) fn create(&mut self, creation: &Creation, templates: &[Attributes]) -> Rv<Vec<u64>> {
        self.create_with_output(creation, templates).map(|(handles, _)| handles)
    }

    /// As [`Self::create`]. It also returns the ciphertext of an encapsulation.
    pub(crate) fn create_with_output(
        &mut self,
        creation: &Creation,
        templates: &[Attributes],
    ) -> Rv<(Vec<u64>, Vec<u8>)> {
        let free =
            (SPARE_LABEL + 1..LABELS).find(|label| self.own.iter().all(|object| object.label != *label));
        let Some(label) = free else {
            self.halt(ProbeError::Undeletable(self.label(LABELS - 1), ReturnCode::ACTION_PROHIBITED))
        };
        self.used_labels = self.used_labels.max(label + 1);
        let mut templates = templates.to_vec();
        for template in &mut templates {
            for attribute in [A::LABEL, A::ID] {
                if template.bytes(attribute) == Some(&[]) {
                    template.set(attribute, self.label(label).into_bytes());
                }
            }
        }
        let is_stored = templates.iter().any(|template| self.is_stored(template));
        if let Creation::Derive(_, key) | Creation::Unwrap(_, key, _) = creation {
            self.check_key(*key);
        }
        // `call` has then created the health check's key, so only this object is too large.
        let has_space =
            self.health_check.as_ref().is_some_and(|(_, usual)| !is_stored || self.is_stored(&usual[0]));
        let (handles, output) = match self.call(|session| session.create(creation, &templates)) {
            Ok(created) => created,
            Err(ReturnCode::DEVICE_MEMORY) if !has_space => self.halt(ProbeError::NoSpace),
            Err(code) => {
                // A failed call can leave half a key pair.
                if is_stored && let Err(error) = self.sweep(label) {
                    self.halt(error);
                }
                return Err(code);
            }
        };
        if handles.iter().any(|handle| self.foreign.contains(handle)) {
            self.halt(ProbeError::ForeignHandle);
        }
        for &handle in &handles {
            if self.own.iter().all(|object| object.handle != handle) {
                self.own.push(OwnObject::new(&self.session, &self.prefix, handle, label, is_stored));
            }
        }
        Ok((handles, output))
    }

    /// Keeps objects until the end of the group.
    pub(crate) fn keep(&mut self, handles: &[u64]) {
        for object in &mut self.own {
            object.is_kept |= handles.contains(&object.handle);
        }
    }

    /// Deletes kept objects early. Call it between questions.
    pub(crate) fn release(&mut self, handles: &[u64]) {
        for object in &mut self.own {
            object.is_kept &= !handles.contains(&object.handle);
        }
        self.delete_from(0);
    }

    /// Reports whether an object with this template outlasts its session.
    pub(crate) fn is_stored(&self, template: &Attributes) -> bool {
        self.stores_all || template.bool(A::TOKEN) == Some(true)
    }

    /// Notes that the device has stored what should have been a session object. Stops unless the user allows
    /// that.
    pub(crate) fn note_unwanted_storage(&mut self) {
        self.stores_all = true;
        if !self.options.token_objects {
            self.halt(ProbeError::StoresObjects);
        }
    }

    pub(crate) fn label(&self, number: usize) -> String {
        format!("{}-{number}", self.prefix)
    }

    /// Logs out for the rest of this child's life.
    pub(crate) fn log_out(&mut self) -> Rv<()> {
        // The check would fail now, and a logout frees the handles of private objects.
        self.health_check = None;
        self.has_login = false;
        self.foreign.clear();
        self.session.logout()
    }

    /// Deletes all objects of this run.
    pub(crate) fn end_group(&mut self) -> Result<(), ProbeError> {
        self.channel.step("the removal of the probe's objects");
        self.cache.forget_objects();
        for object in &mut self.own {
            object.is_kept = false;
        }
        self.delete_from(0);
        // Session objects that can't be destroyed end here.
        self.own.clear();
        self.session = self.token.open().map_err(ProbeError::Unhealthy)?;
        (0..std::mem::take(&mut self.used_labels)).try_for_each(|label| self.sweep(label).map(drop))
    }

    /// Ends the child. The supervisor decides whether another one goes on.
    pub(crate) fn halt(&mut self, error: ProbeError) -> ! {
        self.channel.send(&Report::End(Err(error)));
        self.health_check = None;
        // No later child finds these.
        for object in self.own.iter().filter(|object| object.looks_like(&self.session, object.handle)) {
            let _ = self.session.destroy(object.handle);
        }
        for label in 0..self.used_labels {
            // The next child tries again, and reports what stays.
            let _ = self.sweep(label);
        }
        self.token.module().finalize();
        process::exit(0)
    }

    /// Stops if the login or the session is lost. Any code could be a result of that, and handles are no
    /// longer valid.
    fn check_login(&mut self) {
        match self.has_login.then(|| self.session.is_logged_in()) {
            None | Some(Ok(true)) => {}
            Some(lost) => {
                self.halt(ProbeError::Unhealthy(lost.err().unwrap_or(ReturnCode::USER_NOT_LOGGED_IN)))
            }
        }
    }

    fn check_health(&mut self) {
        let Some((creation, templates)) = self.health_check.take() else { return };
        let earlier = self.own.len();
        if let Err(code) = self.create(&creation, &templates) {
            self.halt(ProbeError::Unhealthy(code));
        }
        self.delete_from(earlier);
        self.health_check = Some((creation, templates));
    }
}
