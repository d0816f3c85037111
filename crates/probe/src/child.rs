//! A child process: loads the module, finds the token, logs in once, and does its task.

use std::io::{self, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{process, thread};

use cryptoki_sys::{
    CK_TOKEN_INFO, CKF_LOGIN_REQUIRED, CKF_PROTECTED_AUTHENTICATION_PATH, CKF_SERIAL_SESSION,
    CKF_TOKEN_INITIALIZED, CKF_USER_PIN_COUNT_LOW, CKF_USER_PIN_FINAL_TRY, CKF_USER_PIN_LOCKED,
    CKF_WRITE_PROTECTED,
};
use strongroom_model::{Blob, ReturnCode};
use strongroom_os::process::ParentChannel;
use strongroom_twin::{Answer, Answers, Question, Subject};

use crate::ffi::{Module, Token, widen_value};
use crate::prober::Prober;
use crate::protocol::{Order, Report, Task};
use crate::questions::{self, Group};
use crate::{ProbeError, TokenDescription, survey, watchdog};

/// Set when the supervisor has closed the channel, on purpose or by its death.
static MUST_STOP: AtomicBool = AtomicBool::new(false);

/// The child's end of the channel.
pub(crate) struct Channel(Arc<ParentChannel>);

/// Does the task that the supervisor sends on standard input.
///
/// # Errors
///
/// If standard input isn't a supervisor's channel.
pub fn serve() -> io::Result<()> {
    let parent = Arc::new(ParentChannel::open()?);
    let mut input = &*parent;
    let mut length = [0; size_of::<usize>()];
    input.read_exact(&mut length)?;
    let order: Order =
        serde_json::from_reader(io::BufReader::new(input.take(usize::from_ne_bytes(length) as u64)))?;
    let mut pin = Blob::zeroed(order.pin_length);
    input.read_exact(&mut pin)?;

    let watched = Arc::clone(&parent);
    let timeout = order.options.timeout;
    thread::spawn(move || {
        // An error also means that the supervisor is gone.
        let _ = io::copy(&mut &*watched, &mut io::sink());
        MUST_STOP.store(true, Ordering::Relaxed);
        // Nobody else may be left to end a child whose module hangs.
        thread::sleep(timeout * 2);
        process::abort();
    });
    let alarm = Channel(Arc::clone(&parent));
    let limit = order.options.call_timeout;
    let has_no_pin = pin.is_empty();
    thread::spawn(move || {
        watchdog::wait_for_hang(limit, has_no_pin);
        alarm.send(&Report::Hang);
    });
    let channel = Channel(parent);
    match initialize(&channel, &order) {
        Ok(module) => {
            channel.send(&Report::End(work(&channel, &module, order, pin)));
            module.finalize();
        }
        Err(error) => channel.send(&Report::End(Err(error))),
    }
    Ok(())
}

impl Channel {
    pub(crate) fn send(&self, report: &Report) {
        let line = serde_json::to_string(report).expect("reports have only texts and numbers") + "\n";
        // Without a supervisor, `MUST_STOP` ends the work.
        let _ = (&*self.0).write_all(line.as_bytes());
    }

    pub(crate) fn answer(&self, subject: Subject, question: Question, answer: &Answer) {
        self.send(&Report::Answer([subject.to_string(), question.to_string(), answer.to_string()]));
    }

    pub(crate) fn step(&self, name: &str) {
        self.send(&Report::Step(name.to_owned()));
    }

    pub(crate) fn must_stop(&self) -> bool {
        MUST_STOP.load(Ordering::Relaxed)
    }
}

fn initialize(channel: &Channel, order: &Order) -> Result<Module, ProbeError> {
    channel.step("loading");
    let module = watchdog::watch("loading", || Module::load(&order.options.module))?;
    channel.step("C_Initialize");
    module.initialize(order.options.init_args.as_deref()).map_err(ProbeError::call("C_Initialize"))?;
    Ok(module)
}

fn work(channel: &Channel, module: &Module, order: Order, pin: Blob) -> Result<(), ProbeError> {
    channel.step("the search for the token");
    let (token, info) = find_token(module, order.options.token.as_deref())?;
    let may_log_in = !order.options.read_only || !pin.is_empty();
    if may_log_in && info.flags & (CKF_USER_PIN_COUNT_LOW | CKF_USER_PIN_FINAL_TRY | CKF_USER_PIN_LOCKED) != 0
    {
        return Err(ProbeError::FailedLogins);
    }
    let answers: Answers = order.answers.parse().expect("the supervisor wrote it");
    let identity = questions::identity(&info);
    if identity
        .iter()
        .any(|(word, fact)| answers.get(Subject::Token, *word).is_some_and(|known| known != fact))
    {
        return Err(ProbeError::OtherDevice);
    }
    let description = TokenDescription {
        label: text(&info.label),
        model: format!("{} {}", text(&info.manufacturerID), text(&info.model)),
        needs_login: info.flags & CKF_LOGIN_REQUIRED != 0,
        has_pin_pad: info.flags & CKF_PROTECTED_AUTHENTICATION_PATH != 0,
        is_read_only: info.flags & CKF_WRITE_PROTECTED != 0
            || [info.ulMaxSessionCount, info.ulMaxRwSessionCount].contains(&1),
        pin_lengths: Some(widen_value(info.ulMinPinLen)..=widen_value(info.ulMaxPinLen))
            .filter(|lengths| !lengths.is_empty() && *lengths.end() > 0),
    };
    if let Task::Inspect = order.task {
        channel.send(&Report::Token(description));
        return Ok(());
    }

    channel.step("C_Login");
    // This session stays open, so that the login outlasts all others.
    let session =
        if order.options.read_only { token.open_with(CKF_SERIAL_SESSION, false) } else { token.open() };
    // Some devices have only read-write sessions.
    let session = session.or_else(|_| token.open()).map_err(ProbeError::call("C_OpenSession"))?;
    let owns_login =
        match (may_log_in && (description.has_pin_pad || !pin.is_empty())).then(|| session.login(&pin)) {
            Some(Ok(())) => true,
            // Applications can share a login, so that one entry on the PIN pad serves them all.
            None | Some(Err(ReturnCode::USER_ALREADY_LOGGED_IN)) => false,
            Some(Err(code)) => return Err(ProbeError::Login(code)),
        };
    drop(pin);
    channel.send(&Report::LoggedIn);
    if order.options.read_only {
        return survey::run(channel, token);
    }

    let is_continued = answers.count() > 0;
    let mut prober = Prober::new(channel, token, order.options, answers, owns_login)?;
    let Task::Ask { first_group, skipped } = order.task else { return Ok(()) };
    // Nobody knows what a new key does to the others. A card can have one place for both.
    if !prober.options.allow_non_empty && !prober.is_token_empty() {
        if is_continued {
            return Err(ProbeError::NotEmpty);
        }
        channel.send(&Report::ReadsOnly);
        return survey::run(channel, token);
    }
    prober.begin(skipped)?;
    for (number, group) in Group::all(prober.options.quick).into_iter().enumerate().skip(first_group) {
        channel.send(&Report::Group(number));
        // If only a new process can delete the last group's keys, that one mustn't create them again.
        prober.end_group()?;
        group.ask(&mut prober);
    }
    prober.end_group()
}

fn find_token<'m>(
    module: &'m Module,
    wanted: Option<&str>,
) -> Result<(Token<'m>, CK_TOKEN_INFO), ProbeError> {
    let tokens = module.tokens().map_err(ProbeError::call("C_GetSlotList"))?;
    let tokens = tokens.into_iter().filter_map(|token| Some((token, token.info().ok()?)));
    let tokens: Vec<_> = tokens.filter(|(_, info)| info.flags & CKF_TOKEN_INITIALIZED != 0).collect();
    let names = |info: &CK_TOKEN_INFO| [text(&info.label), text(&info.serialNumber)];
    let mut matches = tokens
        .iter()
        .filter(|(_, info)| wanted.is_none_or(|wanted| names(info).iter().any(|name| name == wanted)));
    match (matches.next(), matches.next()) {
        (Some(only), None) => Ok(*only),
        _ if tokens.is_empty() => Err(ProbeError::NoToken),
        _ => {
            let listed = tokens
                .iter()
                .map(|(_, info)| names(info))
                .map(|[label, serial]| format!("{label:?} ({serial})"));
            Err(ProbeError::AmbiguousToken(listed.collect::<Vec<_>>().join(", ")))
        }
    }
}

fn text(field: &[u8]) -> String {
    String::from_utf8_lossy(field).trim_end_matches([' ', '\0']).to_owned()
}
