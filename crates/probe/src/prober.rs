//! Asks a device individual questions, and protects the device while doing so.
//!
//! A question is one experiment, such as whether a template may contain some attribute. Questions that share
//! keys form a group. The prober runs in a child process, which the supervisor replaces if it fails.
//!
//! [`Prober::create`] creates every object. It labels the object, and schedules its deletion for the end of
//! the question. No object is deleted before the probe has verified that it created the object.

mod creation;
mod deletion;

use std::collections::BTreeSet;
use std::{mem, process};

use strongroom_model::{AttributeType as A, Attributes, KeyType, ObjectClass, ReturnCode};
use strongroom_twin::{Answer, Answers, Kind, Origin, Question, Storage, Subject};

use crate::child::Channel;
use crate::ffi::{CkResult, Creation, Session, Token};
use crate::material::Material;
use crate::objects::Cache;
use crate::own_objects::OwnObject;
use crate::protocol::Report;
use crate::{Options, ProbeError, label_prefix};

/// The number of distinct labels that a run can use.
///
/// Some devices reject duplicate labels, so each call that creates objects takes the lowest free label. A
/// search can't match a prefix, so the cleanup searches for every label, and their number must stay small.
const LABEL_COUNT: usize = 40;
/// The number of the label that is reserved for questions about changing or duplicating a label.
pub(crate) const SPARE_LABEL: usize = 0;

/// The codes that can mean either that the device rejected a call, or that the device is failing.
const AMBIGUOUS_CODES: [ReturnCode; 11] = [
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

/// The codes that mean that the user can't create any object, so that allowing token objects wouldn't help.
const CREATION_FORBIDDEN_CODES: [ReturnCode; 4] = [
    ReturnCode::FUNCTION_NOT_SUPPORTED,
    ReturnCode::TOKEN_WRITE_PROTECTED,
    ReturnCode::ACTION_PROHIBITED,
    ReturnCode::USER_NOT_LOGGED_IN,
];

/// A logged-in token, with the answers so far and the objects that the probe has created on it.
pub(crate) struct Prober<'m> {
    pub(crate) options: Options,
    pub(crate) answers: Answers,
    pub(crate) material: Material,
    pub(crate) cache: Cache,
    pub(crate) token: Token<'m>,
    /// The session in which the current group's objects are created.
    session: Session<'m>,
    channel: &'m Channel,
    /// The questions that made earlier children fail, as `[subject, question]`, or as `[subject]` for all
    /// questions about a subject.
    skipped: BTreeSet<Vec<String>>,
    /// The questions in progress, as `[subject, question]`, with the innermost last. One question can ask
    /// another whose result it needs.
    question_stack: Vec<[String; 2]>,
    /// The objects that the probe has created and not yet deleted, in the order of their creation.
    own_objects: Vec<OwnObject>,
    /// How many label numbers, counted from 0, may be in use on the token. The cleanup searches for each.
    used_label_count: usize,
    /// The objects that were on the token before the probe. They must never be used or deleted.
    foreign_objects: BTreeSet<u64>,
    /// A call that is known to work. Repeating it distinguishes a rejection from a failing device.
    health_check: Option<(Creation, Vec<Attributes>)>,
    /// Whether even objects with `CKA_TOKEN` set to false outlast their session.
    stores_all_objects: bool,
    /// Whether the user should be logged in, so that a session without a login indicates a failure.
    expects_login: bool,
    /// Whether this child's `C_Login` logged the user in. Only then may the probe log out.
    pub(crate) owns_login: bool,
    /// The prefix of this run's labels.
    prefix: String,
}

impl<'m> Prober<'m> {
    /// Deletes the objects that earlier children have left, and reports how many other objects the token has.
    pub(crate) fn new(
        channel: &'m Channel,
        token: Token<'m>,
        options: Options,
        answers: Answers,
        owns_login: bool,
    ) -> Result<Self, ProbeError> {
        let run_id = answers.unfinished.unwrap_or_default();
        let session = token.open().map_err(ProbeError::in_call("C_OpenSession"))?;
        let expects_login = session.is_logged_in() == Ok(true);

        let mut prober = Self {
            options,
            answers,
            material: Material::new(run_id),
            cache: Cache::default(),
            token,
            session,
            channel,
            skipped: BTreeSet::new(),
            question_stack: Vec::new(),
            own_objects: Vec::new(),
            // An earlier child may have left objects with any of the labels.
            used_label_count: LABEL_COUNT,
            foreign_objects: BTreeSet::new(),
            health_check: None,
            stores_all_objects: false,
            expects_login,
            owns_login,
            prefix: label_prefix(run_id),
        };
        prober.end_group()?;

        prober.foreign_objects = prober
            .call(|session| session.find(&Attributes::new()))
            .map_err(ProbeError::in_call("C_FindObjects"))?;
        prober.check_login();

        channel.send(&Report::Objects(prober.foreign_objects.len()));
        Ok(prober)
    }

    /// Returns whether the token has only built-in objects, which describe the token itself.
    pub(crate) fn is_token_empty(&self) -> bool {
        self.foreign_objects
            .iter()
            .all(|handle| self.read_class(*handle).is_some_and(ObjectClass::is_built_in))
    }

    /// Prepares for the questions: creates a first object, and checks that the probe can remove it again.
    pub(crate) fn start(&mut self, skipped: BTreeSet<Vec<String>>) -> Result<(), ProbeError> {
        self.skipped = skipped;

        // A device may silently turn some kinds of session objects into token objects. If an earlier child
        // found that out, the question isn't asked again, so this child must learn it from the answers.
        if shows_stored_session_objects(&self.answers) {
            self.handle_unwanted_storage();
        }

        self.channel.send_step("the creation of a first object");
        self.health_check = Some(self.create_first_object()?);
        let keeps_labels = self.own_objects.iter().any(OwnObject::is_labeled);

        // Replacing the session closes the old one. The object that was just created survives that only if
        // the device stored it on the token.
        self.session = self.token.open().map_err(ProbeError::Unhealthy)?;
        let is_stored = self.delete_survivors(0)? > 0;

        if !keeps_labels && (is_stored || self.options.token_objects) {
            return Err(ProbeError::LosesLabels);
        }
        if is_stored {
            self.handle_unwanted_storage();
        }
        Ok(())
    }

    /// Asks a question unless its answer is already known, and returns whether the answer is [`Answer::Ok`].
    ///
    /// `find_answer` makes the calls. It returns `None` if the device can't provide what the question needs.
    pub(crate) fn ask(
        &mut self,
        subject: Subject,
        question: impl Into<Question>,
        find_answer: impl FnOnce(&mut Self) -> Option<Answer>,
    ) -> bool {
        let question = question.into();
        if self.answers.get(subject, question).is_none()
            && let Some(answer) = self.run_question(subject, question, find_answer)
        {
            self.channel.send_answer(subject, question, &answer);
            self.answers.insert(subject, question, answer);
        }

        self.answers.accepts(subject, question)
    }

    /// Makes the calls that belong to a question, and then deletes the objects that they created. Returns
    /// `None` without any call if the question made an earlier child fail.
    pub(crate) fn run_question<T>(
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

        // Report the question first, because the supervisor attributes a crash to the last reported question.
        self.channel.send(&Report::Asking(name.clone()));
        self.question_stack.push(name);

        let first_new_object = self.own_objects.len();
        let result = calls(self);
        self.check_login();
        self.delete_from(first_new_object);

        self.question_stack.pop();
        if let Some(outer_question) = self.question_stack.last() {
            self.channel.send(&Report::Asking(outer_question.clone()));
        }
        result
    }

    /// Makes a call in the current session. After an ambiguous error code, it checks that the device still
    /// works, and returns the result of a second attempt.
    pub(crate) fn call<T>(&mut self, mut call: impl FnMut(&Session<'m>) -> CkResult<T>) -> CkResult<T> {
        match call(&self.session) {
            Err(code) if AMBIGUOUS_CODES.contains(&code) => {
                self.check_health();
                call(&self.session)
            }
            result => result,
        }
    }

    /// Like [`Self::call`], but in a temporary session, so that no operation stays active afterward.
    pub(crate) fn call_in_new_session<T>(
        &mut self,
        mut call: impl FnMut(&Session<'m>) -> CkResult<T>,
    ) -> CkResult<T> {
        let token = self.token;
        let mut was_opened = false;
        let result = self.call(|_| {
            let session = token.open();
            was_opened = session.is_ok();
            call(&session?)
        });

        match result {
            // A failure to open the session must not be recorded as the call's answer, so the child stops.
            Err(code) if !was_opened => self.halt(ProbeError::Unhealthy(code)),
            result => result,
        }
    }

    /// Makes calls in a read-only session. Returns `None` if the device can't open one.
    pub(crate) fn in_read_only_session<T>(
        &mut self,
        calls: impl FnOnce(&mut Self) -> Option<T>,
    ) -> Option<T> {
        let read_only_session = self.token.open_read_only().ok()?;
        let group_session = mem::replace(&mut self.session, read_only_session);
        // The health check is suspended, because it creates an object, which a read-only session may forbid.
        let health_check = self.health_check.take();

        let first_new_object = self.own_objects.len();
        let result = calls(self);

        let read_only_session = mem::replace(&mut self.session, group_session);
        self.health_check = health_check;

        // The new objects are deleted first, because closing their session frees their handles for reuse.
        self.delete_from(first_new_object);
        drop(read_only_session);
        result
    }

    /// Runs `create` in a temporary session, and returns whether it succeeded and its objects disappeared
    /// with that session. If the device stored the objects, the probe stops unless the user allows token
    /// objects.
    pub(crate) fn vanishes_with_session(&mut self, create: impl FnOnce(&mut Self) -> bool) -> bool {
        let Ok(temporary_session) = self.token.open() else { return false };
        let group_session = mem::replace(&mut self.session, temporary_session);

        let first_new_object = self.own_objects.len();
        let is_created = create(self);
        // Restoring the group's session closes the temporary one.
        self.session = group_session;

        let survivors = self.delete_survivors(first_new_object).unwrap_or_else(|error| self.halt(error));
        let is_stored = survivors > 0;
        if is_stored {
            self.handle_unwanted_storage();
        }
        is_created && !is_stored
    }

    /// Stops the probe if one of its keys has disappeared, because the device may have reused the handle for
    /// another application's key.
    pub(crate) fn check_key(&mut self, handle: u64) {
        if let Some(key) = self.own_objects.iter().find(|object| object.handle == handle)
            && !key.still_exists(&self.session, &self.prefix)
        {
            self.halt(ProbeError::Unhealthy(ReturnCode::OBJECT_HANDLE_INVALID));
        }
    }

    /// Returns whether an object with this template would outlast its session.
    pub(crate) fn is_stored(&self, template: &Attributes) -> bool {
        self.stores_all_objects || template.bool(A::TOKEN) == Some(true)
    }

    /// Records that the device stored an object that should have been a session object. Stops the probe
    /// unless the user allows token objects.
    pub(crate) fn handle_unwanted_storage(&mut self) {
        self.stores_all_objects = true;
        if !self.options.token_objects {
            self.halt(ProbeError::StoresObjects);
        }
    }

    /// Returns this run's label with the given number.
    pub(crate) fn label(&self, number: usize) -> String {
        format!("{}-{number}", self.prefix)
    }

    /// Logs out. This child never logs in again.
    pub(crate) fn log_out(&mut self) -> CkResult<()> {
        // The health check is disabled, because it would fail without a login.
        self.health_check = None;
        self.expects_login = false;
        // A logout invalidates the handles of private objects. The device may then reuse them for the probe's
        // new objects, so they must no longer count as foreign.
        self.foreign_objects.clear();

        self.session.logout()
    }

    /// Reports `error`, deletes as many of the probe's objects as possible, and exits the process. The
    /// supervisor decides whether another child continues.
    pub(crate) fn halt(&mut self, error: ProbeError) -> ! {
        self.channel.send(&Report::End(Err(error)));
        self.health_check = None;

        // Unlabeled objects must be deleted now, because no later child could identify them.
        for object in &self.own_objects {
            if object.matches_fingerprint(&self.session, object.handle) {
                let _ = self.session.destroy(object.handle);
            }
        }

        // Errors are ignored, because the next child searches for these labels again and reports any
        // leftovers.
        for label_number in 0..self.used_label_count {
            let _ = self.delete_by_label(label_number);
        }

        self.token.module().finalize();
        process::exit(0)
    }

    /// Creates an object of the first common kind that the device supports, and returns the call that worked.
    fn create_first_object(&mut self) -> Result<(Creation, Vec<Attributes>), ProbeError> {
        let candidates = [
            (Origin::Generate, Kind::key(KeyType::Ec)),
            (Origin::Generate, Kind::key(KeyType::Aes)),
            (Origin::Generate, Kind::key(KeyType::Rsa)),
            (Origin::Create, Kind::DATA),
        ];

        let mut first_code = None;
        for (origin, kind) in candidates {
            let creation = self.creation(origin, kind).expect("these origins need no other key");
            match self.find_templates(&creation, origin, kind) {
                Ok(templates) => return Ok((creation, templates)),
                Err(code) => first_code = first_code.or(Some(code)),
            }
        }

        let code = first_code.expect("each kind was refused");
        let worked_before = self.answers.count() > 0;
        if worked_before && AMBIGUOUS_CODES.contains(&code) {
            Err(ProbeError::Unhealthy(code))
        } else if self.options.token_objects || CREATION_FORBIDDEN_CODES.contains(&code) {
            Err(ProbeError::NoObjects(code))
        } else {
            Err(ProbeError::NoSessionObjects(code))
        }
    }

    fn read_class(&self, handle: u64) -> Option<ObjectClass> {
        let bytes = self.session.get(handle, A::CLASS).ok()?;
        ObjectClass::from_ck(u64::from_ne_bytes(bytes.try_into().ok()?))
    }

    /// Stops the probe if the login or the session was lost. The last call's result could stem from that loss
    /// instead of the question, and the probe's handles would no longer be valid.
    fn check_login(&mut self) {
        if !self.expects_login {
            return;
        }

        match self.session.is_logged_in() {
            Ok(true) => {}
            Ok(false) => self.halt(ProbeError::Unhealthy(ReturnCode::USER_NOT_LOGGED_IN)),
            Err(code) => self.halt(ProbeError::Unhealthy(code)),
        }
    }

    /// Stops the probe if the device can no longer create the object that it created first.
    fn check_health(&mut self) {
        // While the check runs, `health_check` is `None`, so that an ambiguous code can't start another
        // check.
        let Some((creation, templates)) = self.health_check.take() else { return };

        let first_new_object = self.own_objects.len();
        if let Err(code) = self.create(&creation, &templates) {
            self.halt(ProbeError::Unhealthy(code));
        }
        self.delete_from(first_new_object);

        self.health_check = Some((creation, templates));
    }
}

/// Returns whether the answers show that a requested session object had `CKA_TOKEN` set to true.
fn shows_stored_session_objects(answers: &Answers) -> bool {
    answers.iter().any(|(subject, question, answer)| {
        matches!(subject, Subject::Default(Storage::Any, ..))
            && question == Question::Attribute(A::TOKEN)
            && *answer == Answer::Bool(true)
    })
}
