//! The child process, which loads the module, finds the token, logs in at most once, and performs one task.
//!
//! Its parent is the [`Supervisor`](crate::Supervisor), which sends the task and receives [`Report`]s. The
//! supervisor never loads the module itself, so it survives if the module crashes or hangs.

use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{process, thread};

use cryptoki_sys::{
    CK_FLAGS, CK_TOKEN_INFO, CKF_LOGIN_REQUIRED, CKF_PROTECTED_AUTHENTICATION_PATH, CKF_TOKEN_INITIALIZED,
    CKF_USER_PIN_COUNT_LOW, CKF_USER_PIN_FINAL_TRY, CKF_USER_PIN_LOCKED, CKF_WRITE_PROTECTED,
};
use strongroom_model::{Blob, ReturnCode};
use strongroom_os::process::ParentChannel;
use strongroom_twin::{Answer, Answers, Question, Subject};

use crate::ffi::{Module, Session, Token, widen_value};
use crate::prober::Prober;
use crate::protocol::{Report, Request, Task};
use crate::questions::{self, Group};
use crate::{Options, ProbeError, TokenDescription, survey, watchdog};

/// The token flags that indicate earlier failed logins. One more wrong PIN could lock the user out.
const FAILED_LOGIN_FLAGS: CK_FLAGS = CKF_USER_PIN_COUNT_LOW | CKF_USER_PIN_FINAL_TRY | CKF_USER_PIN_LOCKED;

/// Set when the supervisor has closed the channel, either deliberately or because it died.
static MUST_STOP: AtomicBool = AtomicBool::new(false);

/// The child's end of the channel to the supervisor.
pub(crate) struct Channel(Arc<ParentChannel>);

/// Performs the task that the supervisor sends on standard input. This is the main function of a child.
///
/// # Errors
///
/// Fails if standard input isn't a supervisor's channel.
pub fn serve() -> io::Result<()> {
    let parent = Arc::new(ParentChannel::open()?);
    let (request, pin) = read_request(&parent)?;

    watch_supervisor(Arc::clone(&parent), request.options.timeout);
    let may_use_pin_pad = pin.is_empty();
    watch_calls(Channel(Arc::clone(&parent)), request.options.call_timeout, may_use_pin_pad);

    let channel = Channel(parent);
    match load_module(&channel, &request.options) {
        Ok(module) => {
            let result = run_task(&channel, &module, request, pin);
            channel.send(&Report::End(result));
            module.finalize();
        }
        Err(error) => channel.send(&Report::End(Err(error))),
    }
    Ok(())
}

impl Channel {
    pub(crate) fn send(&self, report: &Report) {
        let line = serde_json::to_string(report).expect("reports have only texts and numbers") + "\n";

        // A failed write is ignored. It means that the supervisor is gone, so `MUST_STOP` will stop the
        // child.
        let _ = (&*self.0).write_all(line.as_bytes());
    }

    pub(crate) fn send_answer(&self, subject: Subject, question: Question, answer: &Answer) {
        self.send(&Report::Answer([subject.to_string(), question.to_string(), answer.to_string()]));
    }

    /// Reports what the child does next, so that the supervisor can name the step at which a crash happened.
    pub(crate) fn send_step(&self, name: &str) {
        self.send(&Report::Step(name.to_owned()));
    }

    pub(crate) fn must_stop(&self) -> bool {
        MUST_STOP.load(Ordering::Relaxed)
    }
}

/// Reads the supervisor's request, and the PIN that follows it.
fn read_request(mut input: &ParentChannel) -> io::Result<(Request, Blob)> {
    let mut length = [0; size_of::<usize>()];
    input.read_exact(&mut length)?;
    let json = input.take(usize::from_ne_bytes(length) as u64);
    let request: Request = serde_json::from_reader(io::BufReader::new(json))?;

    let mut pin = Blob::zeroed(request.pin_length);
    input.read_exact(&mut pin)?;
    Ok((request, pin))
}

/// Starts a thread that sets [`MUST_STOP`] when the supervisor closes the channel, and aborts the process if
/// it's still running after twice the `timeout`.
fn watch_supervisor(parent: Arc<ParentChannel>, timeout: Duration) {
    thread::spawn(move || {
        // This blocks until the end of the input or an error. Both mean that the channel is closed.
        let _ = io::copy(&mut &*parent, &mut io::sink());
        MUST_STOP.store(true, Ordering::Relaxed);

        // The main thread now cleans up and exits. If the module hangs meanwhile, there may be no supervisor
        // left to kill this process, so it aborts itself.
        thread::sleep(timeout * 2);
        process::abort();
    });
}

/// Starts a thread that reports to the supervisor if a call of the module exceeds `call_timeout`.
fn watch_calls(channel: Channel, call_timeout: Duration, may_use_pin_pad: bool) {
    thread::spawn(move || {
        watchdog::wait_for_hang(call_timeout, may_use_pin_pad);
        channel.send(&Report::Hang);
    });
}

fn load_module(channel: &Channel, options: &Options) -> Result<Module, ProbeError> {
    channel.send_step("loading");
    let module = watchdog::watch("loading", || Module::load(&options.module))?;

    channel.send_step("C_Initialize");
    module.initialize(options.init_args.as_deref()).map_err(ProbeError::in_call("C_Initialize"))?;
    Ok(module)
}

fn run_task(channel: &Channel, module: &Module, request: Request, pin: Blob) -> Result<(), ProbeError> {
    let Request { options, task, answers, .. } = request;

    channel.send_step("the search for the token");
    let (token, info) = find_token(module, options.token.as_deref())?;

    // A read-only probe logs in only if the user has supplied a PIN.
    let may_log_in = !options.read_only || !pin.is_empty();
    if may_log_in && info.flags & FAILED_LOGIN_FLAGS != 0 {
        return Err(ProbeError::FailedLogins);
    }

    let answers: Answers = answers.parse().expect("the supervisor wrote it");
    if is_other_device(&answers, &info) {
        return Err(ProbeError::OtherDevice);
    }

    let description = describe_token(&info);
    if let Task::Inspect = task {
        channel.send(&Report::Token(description));
        return Ok(());
    }

    // This session stays open until the task ends, because closing a token's last session logs the user out.
    channel.send_step("C_Login");
    let login_session = open_login_session(token, options.read_only)?;
    let has_credentials = description.has_pin_pad || !pin.is_empty();
    let owns_login = may_log_in && has_credentials && log_in(&login_session, &pin)? == Login::New;
    drop(pin);
    channel.send(&Report::LoggedIn);

    if options.read_only {
        return survey::run(channel, token);
    }

    // Creating the prober deletes the objects that earlier children left, which completes `Task::CleanUp`.
    let mut prober = Prober::new(channel, token, options, answers, owns_login)?;
    match task {
        Task::Ask { first_group, skipped } => ask_questions(channel, &mut prober, first_group, skipped),
        Task::Inspect | Task::CleanUp => Ok(()),
    }
}

/// Asks all groups of questions from `first_group` on. If the token already has objects, this falls back to
/// the read-only probe, unless the user has passed `--allow-non-empty`.
fn ask_questions(
    channel: &Channel,
    prober: &mut Prober<'_>,
    first_group: usize,
    skipped: BTreeSet<Vec<String>>,
) -> Result<(), ProbeError> {
    // A smart card may store a new key in the place of an existing one, so by default the probe creates keys
    // only on an empty token.
    if !prober.options.allow_non_empty && !prober.is_token_empty() {
        let is_continuation = prober.answers.count() > 0;
        if is_continuation {
            return Err(ProbeError::NotEmpty);
        }

        channel.send(&Report::ReadsOnly);
        return survey::run(channel, prober.token);
    }

    prober.start(skipped)?;
    for (number, group) in Group::all(prober.options.quick).into_iter().enumerate().skip(first_group) {
        // The new group is reported before the previous group's keys are deleted. If the deletion fails, the
        // next child then resumes at the new group, instead of creating those keys again.
        channel.send(&Report::Group(number));
        prober.end_group()?;
        group.ask(prober);
    }

    prober.end_group()
}

/// Finds the initialized token with this label or serial number, or the only token if `name` is `None`.
fn find_token<'m>(module: &'m Module, name: Option<&str>) -> Result<(Token<'m>, CK_TOKEN_INFO), ProbeError> {
    let mut tokens = Vec::new();
    for token in module.tokens().map_err(ProbeError::in_call("C_GetSlotList"))? {
        if let Ok(info) = token.info()
            && info.flags & CKF_TOKEN_INITIALIZED != 0
        {
            tokens.push((token, info));
        }
    }
    if tokens.is_empty() {
        return Err(ProbeError::NoToken);
    }

    let mut matches = tokens.iter().filter(|(_, info)| name.is_none_or(|name| has_name(info, name)));
    if let Some(only_match) = matches.next()
        && matches.next().is_none()
    {
        return Ok(*only_match);
    }

    let choices: Vec<_> = tokens
        .iter()
        .map(|(_, info)| format!("{:?} ({})", unpad(&info.label), unpad(&info.serialNumber)))
        .collect();
    Err(ProbeError::AmbiguousToken(choices.join(", ")))
}

fn has_name(info: &CK_TOKEN_INFO, name: &str) -> bool {
    unpad(&info.label) == name || unpad(&info.serialNumber) == name
}

/// Returns whether the answers so far came from another manufacturer, model or firmware version.
fn is_other_device(answers: &Answers, info: &CK_TOKEN_INFO) -> bool {
    questions::identity(info).iter().any(|(keyword, actual)| {
        answers.get(Subject::Token, *keyword).is_some_and(|recorded| recorded != actual)
    })
}

fn describe_token(info: &CK_TOKEN_INFO) -> TokenDescription {
    let allows_only_one_session = [info.ulMaxSessionCount, info.ulMaxRwSessionCount].contains(&1);
    let pin_lengths = widen_value(info.ulMinPinLen)..=widen_value(info.ulMaxPinLen);
    let is_pin_range_valid = !pin_lengths.is_empty() && *pin_lengths.end() > 0;

    TokenDescription {
        label: unpad(&info.label),
        model: format!("{} {}", unpad(&info.manufacturerID), unpad(&info.model)),
        needs_login: info.flags & CKF_LOGIN_REQUIRED != 0,
        has_pin_pad: info.flags & CKF_PROTECTED_AUTHENTICATION_PATH != 0,
        is_read_only: info.flags & CKF_WRITE_PROTECTED != 0 || allows_only_one_session,
        pin_lengths: if is_pin_range_valid { Some(pin_lengths) } else { None },
    }
}

fn open_login_session(token: Token<'_>, read_only: bool) -> Result<Session<'_>, ProbeError> {
    let session = if read_only { token.open_read_only() } else { token.open() };

    // Some devices support only read-write sessions, so such a session is the fallback.
    session.or_else(|_| token.open()).map_err(ProbeError::in_call("C_OpenSession"))
}

/// How the user came to be logged in.
#[derive(PartialEq, Eq)]
enum Login {
    /// This child's `C_Login` logged the user in.
    New,
    /// Another application had already logged the user in.
    Shared,
}

fn log_in(session: &Session<'_>, pin: &[u8]) -> Result<Login, ProbeError> {
    match session.login(pin) {
        Ok(()) => Ok(Login::New),
        // Some devices share a login among applications, so that the PIN is entered only once on the PIN pad.
        Err(ReturnCode::USER_ALREADY_LOGGED_IN) => Ok(Login::Shared),
        Err(code) => Err(ProbeError::Login(code)),
    }
}

/// Converts a fixed-width text field of PKCS#11 to a string without its padding.
fn unpad(field: &[u8]) -> String {
    String::from_utf8_lossy(field).trim_end_matches([' ', '\0']).to_owned()
}
