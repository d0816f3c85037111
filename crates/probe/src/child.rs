//! A child process: loads the module, finds the token, logs in once, and does its task.

use std::io::{self, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{process, thread};

use cryptoki_sys::{
    CK_TOKEN_INFO, CKF_LOGIN_REQUIRED, CKF_PROTECTED_AUTHENTICATION_PATH, CKF_TOKEN_INITIALIZED,
    CKF_USER_PIN_COUNT_LOW, CKF_USER_PIN_FINAL_TRY, CKF_USER_PIN_LOCKED,
};
use strongroom_model::{Blob, ReturnCode};
use strongroom_os::process::ParentChannel;
use strongroom_twin::{Answers, Subject};

use crate::ffi::{Module, Token};
use crate::prober::Prober;
use crate::protocol::{Order, Report, Task};
use crate::questions::{self, Group};
use crate::{ProbeError, TokenDescription, watchdog};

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
    if info.flags & (CKF_USER_PIN_COUNT_LOW | CKF_USER_PIN_FINAL_TRY | CKF_USER_PIN_LOCKED) != 0 {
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
    };
    if let Task::Inspect = order.task {
        channel.send(&Report::Token(description));
        return Ok(());
    }

    channel.step("C_Login");
    // This session stays open, so that the login outlasts all others.
    let session = token.open().map_err(ProbeError::call("C_OpenSession"))?;
    if description.has_pin_pad || !pin.is_empty() {
        match session.login(&pin) {
            Ok(()) | Err(ReturnCode::USER_ALREADY_LOGGED_IN) => {}
            Err(code) => return Err(ProbeError::Login(code)),
        }
    }
    drop(pin);
    channel.send(&Report::LoggedIn);

    let mut prober = Prober::new(channel, token, order.options, answers)?;
    let Task::Ask { first_group, skipped } = order.task else { return Ok(()) };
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
