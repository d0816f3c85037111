//! Asks single questions, and keeps the device safe meanwhile.
//!
//! Every object comes from [`Prober::create`], which labels it and has it deleted after its question. An
//! object that a search finds is deleted only if it shows one of this run's labels.

use std::collections::BTreeSet;
use std::process;

use strongroom_model::{AttributeType as A, Attributes, KeyType, ReturnCode};
use strongroom_twin::{Answer, Answers, Kind, Origin, Question, Storage, Subject};

use crate::child::Channel;
use crate::ffi::{Creation, Rv, Session, Token};
use crate::material::Material;
use crate::objects::Cache;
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
}

struct OwnObject {
    handle: u64,
    label: usize,
    is_stored: bool,
    /// True if it stays until the end of the group.
    is_kept: bool,
}

impl<'m> Prober<'m> {
    /// Deletes what earlier children have left, and counts the other objects.
    pub(crate) fn new(
        channel: &'m Channel,
        token: Token<'m>,
        options: Options,
        answers: Answers,
    ) -> Result<Self, ProbeError> {
        let mut prober = Self {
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
                    let session = self.token.open().map_err(ProbeError::Unhealthy)?;
                    let labels: Vec<_> = self.own.drain(..).map(|object| object.label).collect();
                    self.session = session;
                    if self.sweep(labels[0])? > 0 {
                        self.note_unwanted_storage();
                    }
                    return Ok(());
                }
                Err(code) => first_code = first_code.or(Some(code)),
            }
        }
        Err(match first_code.expect("each kind was refused") {
            code if self.answers.count() > 0 && VAGUE.contains(&code) => ProbeError::Unhealthy(code),
            code if self.options.token_objects => ProbeError::NoObjects(code),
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
            self.channel.send(&Report::Answer([
                subject.to_string(),
                question.to_string(),
                answer.to_string(),
            ]));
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
        let (handles, output) = match self.call(|session| session.create(creation, &templates)) {
            Ok(created) => created,
            Err(ReturnCode::DEVICE_MEMORY) => self.halt(ProbeError::NoSpace),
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
                self.own.push(OwnObject { handle, label, is_stored, is_kept: false });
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
        format!("{}-{number}", label_prefix(self.answers.unfinished.unwrap_or_default()))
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
        // A device that has restarted may have given the handles to other objects, so only the labels count.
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

    /// Deletes the objects from this position on, except those that are kept.
    fn delete_from(&mut self, first: usize) {
        for at in (first..self.own.len()).rev() {
            if self.own[at].is_kept {
                continue;
            }
            match self.session.destroy(self.own[at].handle) {
                Ok(()) => drop(self.own.remove(at)),
                Err(code) if self.own[at].is_stored => self.halt(ProbeError::Unhealthy(code)),
                Err(_) => self.own[at].is_kept = true,
            }
        }
    }

    /// Deletes the objects that have a label as their `CKA_LABEL` or `CKA_ID`, and returns their number.
    fn sweep(&mut self, label: usize) -> Result<usize, ProbeError> {
        let label = self.label(label);
        let mut deleted = 0;
        for attribute in [A::LABEL, A::ID] {
            let template = Attributes::new().with(attribute, label.as_bytes());
            // A device that refuses the search has no such attribute. The final count shows anything else.
            for handle in self.call(|session| session.find(&template)).unwrap_or_default() {
                // Some modules ignore parts of a search's template.
                if !self.foreign.contains(&handle)
                    && self.session.get(handle, attribute).is_ok_and(|value| value == label.as_bytes())
                {
                    self.call(|session| session.destroy(handle))
                        .map_err(|code| ProbeError::Undeletable(label.clone(), code))?;
                    deleted += 1;
                }
            }
        }
        Ok(deleted)
    }
}
