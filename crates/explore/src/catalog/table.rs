//! The properties of each kind of failure. [`FailureSpec`] describes the fields.
//!
//! The strings in the `pkcs11` and `aws` fields are lines of a fault plan, which
//! `docs/reference/fault-plans.md` describes.

use std::time::Duration;

use strongroom_model::UnusualAnswer::{self, LeadingZeroR, LeadingZeroS, OtherSlot, ShortPage};
use strongroom_model::{AWS_THROTTLING, Function};

use super::actions::{
    always, does_work, lose_reply, needs_login, never, other_codes, returns, unusual_responses, when,
};
use super::{CleanError, Effect, FailureSpec, Load, Loss, Span, Targets, Tried};

/// How long the token is absent in the failure `removed`.
const REMOVAL_TIME: Duration = Duration::from_millis(500);
/// The delay that the failure `slow` adds to a call.
const SLOW_DELAY: Duration = Duration::from_secs(3);
const HANG_ACTION: &str = "hang = \"120s\"";
const RESTORES_SESSIONS: &str = "restores sessions and logins automatically";
/// An ECDSA signature consists of the numbers `r` and `s`, and each gets a plan of its own.
const LEADING_ZEROS: [(UnusualAnswer, Option<&str>); 2] =
    [(LeadingZeroR, None), (LeadingZeroS, Some("of s"))];

pub(super) const ERROR: FailureSpec = FailureSpec {
    name: "error",
    round: 1,
    meaning: "this one call fails with CKR_DEVICE_ERROR, or on AWS with status 500",
    tried: Tried::ByAll,
    targets: Targets::EachGroup,
    effect: Effect::ReturnCode,
    span: Span::Call,
    loss: None,
    clean_error: CleanError::Allowed,
    hidden_by: None,
    pkcs11: |_, _| always(returns("CKR_DEVICE_ERROR")),
    aws: |_, service| always(returns(service.internal)),
};

pub(super) const OUTAGE: FailureSpec = FailureSpec {
    name: "outage",
    round: 1,
    meaning: "the HSM is unreachable, so this call and all later ones fail",
    tried: Tried::ByAll,
    targets: Targets::EachGroup,
    effect: Effect::Unreachable,
    span: Span::Run,
    loss: None,
    clean_error: CleanError::Unavoidable,
    hidden_by: None,
    pkcs11: |_, _| always(returns("CKR_DEVICE_ERROR") + "\nonwards = true"),
    aws: |_, service| always(returns(service.internal) + "\nonwards = true"),
};

pub(super) const LOST_REPLY: FailureSpec = FailureSpec {
    name: "lost-reply",
    round: 1,
    meaning: "the HSM does the work, but its response is lost",
    tried: Tried::ByAll,
    targets: Targets::EachGroup,
    effect: Effect::LostReply,
    span: Span::Call,
    loss: None,
    clean_error: CleanError::Allowed,
    hidden_by: None,
    pkcs11: |call, _| lose_reply(call),
    aws: |call, _| lose_reply(call),
};

pub(super) const LOGOUT: FailureSpec = FailureSpec {
    name: "logout",
    round: 1,
    meaning: "the user is logged out before this call",
    tried: Tried::ByAll,
    targets: Targets::EachGroup,
    effect: Effect::Rejection,
    span: Span::UntilRestored,
    loss: Some(Loss::Login),
    clean_error: CleanError::Allowed,
    hidden_by: Some(RESTORES_SESSIONS),
    pkcs11: |call, _| when(needs_login(call), "forget = \"login\""),
    aws: never,
};

pub(super) const RESTART: FailureSpec = FailureSpec {
    name: "restart",
    round: 1,
    meaning: "the HSM restarts before this call, which closes all sessions and logs the user out",
    tried: Tried::ByExplore,
    targets: Targets::EachGroup,
    effect: Effect::Rejection,
    span: Span::UntilRestored,
    loss: Some(Loss::Sessions),
    clean_error: CleanError::Allowed,
    hidden_by: Some(RESTORES_SESSIONS),
    pkcs11: |call, _| when(does_work(call), "forget = \"sessions\""),
    aws: never,
};

pub(super) const THROTTLED: FailureSpec = FailureSpec {
    name: "throttled",
    round: 1,
    meaning: "every attempt of this call fails with ThrottlingException",
    tried: Tried::ByAll,
    targets: Targets::EachGroup,
    effect: Effect::Rejection,
    span: Span::Call,
    loss: None,
    clean_error: CleanError::Allowed,
    hidden_by: None,
    pkcs11: never,
    aws: |_, _| always(returns(AWS_THROTTLING)),
};

pub(super) const STALE: FailureSpec = FailureSpec {
    name: "stale",
    round: 1,
    meaning: "this call doesn't yet see what the command has just created",
    tried: Tried::ByAll,
    targets: Targets::EachGroup,
    effect: Effect::NotVisible,
    span: Span::Call,
    loss: None,
    clean_error: CleanError::Suspicious(
        "The program gives up if a new AWS resource isn't visible yet, although that delay is normal. Retry \
         for a few seconds",
    ),
    hidden_by: None,
    pkcs11: never,
    aws: |call, _| call.stale_exception.map_or_else(Vec::new, |exception| always(returns(exception))),
};

pub(super) const LEADING_ZERO: FailureSpec = FailureSpec {
    name: "leading-zero",
    round: 1,
    meaning: "r or s of this ECDSA signature begins with a zero byte, which sometimes happens by chance",
    tried: Tried::ByExplore,
    targets: Targets::EachGroup,
    // This also stands for `LeadingZeroS`, which the evaluator treats the same way.
    effect: Effect::UnusualResponse(LeadingZeroR),
    span: Span::Call,
    loss: None,
    clean_error: CleanError::Finding,
    hidden_by: None,
    pkcs11: |call, _| unusual_responses(call, &LEADING_ZEROS),
    aws: |call, _| unusual_responses(call, &LEADING_ZEROS),
};

pub(super) const SHORT_PAGE: FailureSpec = FailureSpec {
    name: "short-page",
    round: 1,
    meaning: "this call returns only one item, although more follow",
    tried: Tried::ByExplore,
    targets: Targets::EachGroup,
    effect: Effect::UnusualResponse(ShortPage),
    span: Span::Call,
    loss: None,
    clean_error: CleanError::Finding,
    hidden_by: Some("always fills the array of C_FindObjects"),
    pkcs11: |call, _| unusual_responses(call, &[(ShortPage, None)]),
    aws: |call, _| unusual_responses(call, &[(ShortPage, None)]),
};

pub(super) const OTHER_SLOT: FailureSpec = FailureSpec {
    name: "other-slot",
    round: 1,
    meaning: "slots that the program can't use come first in the list",
    tried: Tried::ByExplore,
    targets: Targets::AllCalls,
    effect: Effect::UnusualResponse(OtherSlot),
    span: Span::UntilRestored,
    loss: None,
    clean_error: CleanError::DesignChoice(
        "The program fails or behaves differently if other slots come first. Choose the token by its label",
    ),
    hidden_by: None,
    pkcs11: |call, _| unusual_responses(call, &[(OtherSlot, None)]),
    aws: never,
};

pub(super) const REPEATED: FailureSpec = FailureSpec {
    name: "repeated",
    round: 1,
    meaning: "the server receives many requests in a row, and no call fails",
    tried: Tried::OnServers,
    targets: Targets::WholeRun,
    effect: Effect::Load(Load::Repeated),
    span: Span::Run,
    loss: None,
    clean_error: CleanError::Finding,
    hidden_by: None,
    pkcs11: never,
    aws: never,
};

pub(super) const PARALLEL: FailureSpec = FailureSpec {
    name: "parallel",
    round: 1,
    meaning: "calls take longer, so that requests or threads overlap, and no call fails",
    tried: Tried::ByExplore,
    targets: Targets::WholeRun,
    effect: Effect::Load(Load::Parallel),
    span: Span::Run,
    loss: None,
    // Although a clean error is allowed, the evaluator reports a finding if the calls show a race.
    clean_error: CleanError::Allowed,
    hidden_by: None,
    pkcs11: never,
    aws: never,
};

pub(super) const REMOVED: FailureSpec = FailureSpec {
    name: "removed",
    round: 2,
    meaning: "the token is removed for half a second, which closes all sessions",
    tried: Tried::ByExplore,
    targets: Targets::EachGroup,
    effect: Effect::Unreachable,
    span: Span::Time(REMOVAL_TIME),
    loss: Some(Loss::Sessions),
    clean_error: CleanError::Allowed,
    hidden_by: Some(RESTORES_SESSIONS),
    pkcs11: |call, _| {
        when(needs_login(call), format!("remove_token = true\nfor = \"{}ms\"", REMOVAL_TIME.as_millis()))
    },
    aws: never,
};

pub(super) const NO_SESSION_KEYS: FailureSpec = FailureSpec {
    name: "no-session-keys",
    round: 2,
    meaning: "the HSM loses its session keys and unfinished operations",
    tried: Tried::ByExplore,
    targets: Targets::EachGroup,
    effect: Effect::Rejection,
    span: Span::UntilRestored,
    loss: Some(Loss::SessionKeys),
    clean_error: CleanError::Allowed,
    hidden_by: None,
    pkcs11: |call, _| when(call.uses_key(), "forget = \"session-keys\""),
    aws: never,
};

pub(super) const NO_KEY: FailureSpec = FailureSpec {
    name: "no-key",
    round: 2,
    meaning: "the HSM that receives this call doesn't have the key",
    tried: Tried::ByExplore,
    targets: Targets::EachGroup,
    effect: Effect::Rejection,
    span: Span::Call,
    loss: None,
    clean_error: CleanError::Allowed,
    hidden_by: None,
    pkcs11: |call, _| when(call.uses_key(), "forget = \"key\""),
    aws: never,
};

pub(super) const SLOW: FailureSpec = FailureSpec {
    name: "slow",
    round: 2,
    meaning: "this call takes three seconds",
    tried: Tried::ByExplore,
    targets: Targets::EachFunction,
    effect: Effect::Delay(SLOW_DELAY),
    span: Span::Call,
    loss: None,
    clean_error: CleanError::Allowed,
    hidden_by: None,
    pkcs11: |_, _| always(format!("delay = \"{}s\"", SLOW_DELAY.as_secs())),
    aws: |_, _| always(format!("delay = \"{}s\"", SLOW_DELAY.as_secs())),
};

pub(super) const REINITIALIZE: FailureSpec = FailureSpec {
    name: "reinitialize",
    round: 2,
    meaning: "all calls fail until the program calls C_Finalize and C_Initialize",
    // By default, this is only tried on servers. A command recovers anyway, because its next run initializes
    // the module again.
    tried: Tried::OnServers,
    targets: Targets::EachGroup,
    effect: Effect::Rejection,
    span: Span::UntilRestored,
    loss: Some(Loss::Connection),
    clean_error: CleanError::Allowed,
    hidden_by: Some("reconnects without C_Initialize"),
    // Calls without a session get no plan. They come from Strongroom's libraries for OpenSSL and Java, which
    // have no `C_Finalize` to recover with.
    pkcs11: |call, _| when(does_work(call) && call.arguments.session.is_some(), "forget = \"clients\""),
    aws: never,
};

pub(super) const BUSY: FailureSpec = FailureSpec {
    name: "busy",
    round: 2,
    meaning: "this call and the next two return CKR_FUNCTION_FAILED",
    tried: Tried::ByExplore,
    targets: Targets::EachGroup,
    effect: Effect::Rejection,
    span: Span::Burst,
    loss: None,
    clean_error: CleanError::Allowed,
    hidden_by: None,
    pkcs11: |call, _| when(does_work(call), returns("CKR_FUNCTION_FAILED") + "\nburst = 3"),
    aws: never,
};

pub(super) const FULL: FailureSpec = FailureSpec {
    name: "full",
    round: 2,
    meaning: "the HSM has no session left for this call",
    tried: Tried::ByExplore,
    targets: Targets::EachGroup,
    effect: Effect::Rejection,
    span: Span::Call,
    loss: None,
    clean_error: CleanError::Allowed,
    hidden_by: None,
    pkcs11: |call, _| when(call.is(Function::C_OpenSession), "full = \"sessions\""),
    aws: never,
};

pub(super) const DENIED: FailureSpec = FailureSpec {
    name: "denied",
    round: 3,
    meaning: "this one call is denied",
    tried: Tried::ByExplore,
    targets: Targets::EachGroup,
    effect: Effect::Rejection,
    span: Span::Call,
    loss: None,
    clean_error: CleanError::Unavoidable,
    hidden_by: None,
    pkcs11: never,
    aws: |_, service| always(returns(service.denied)),
};

pub(super) const CODE: FailureSpec = FailureSpec {
    name: "code",
    round: 3,
    meaning: "this one call returns another error code",
    tried: Tried::ByExplore,
    targets: Targets::Samples,
    effect: Effect::ReturnCode,
    span: Span::Call,
    loss: None,
    clean_error: CleanError::Allowed,
    hidden_by: Some("never returns these codes for a session that still works"),
    pkcs11: |call, _| other_codes(call),
    aws: never,
};

pub(super) const NODE: FailureSpec = FailureSpec {
    name: "node",
    round: 3,
    meaning: "one HSM of the cluster crashes",
    tried: Tried::ByExplore,
    targets: Targets::EachFunction,
    effect: Effect::Failover,
    span: Span::Run,
    loss: None,
    clean_error: CleanError::Allowed,
    hidden_by: None,
    // A call without a node gets no plan. The module handled it alone, so stopping a node wouldn't affect it.
    pkcs11: |call, node_count| {
        call.node.map_or_else(Vec::new, |node| when(node_count > 1, format!("stop = {node}")))
    },
    aws: never,
};

pub(super) const BROKEN: FailureSpec = FailureSpec {
    name: "broken",
    round: 3,
    meaning: "the connection breaks before the HSM receives this call",
    tried: Tried::ByExplore,
    targets: Targets::EachFunction,
    effect: Effect::Failover,
    span: Span::Call,
    loss: None,
    clean_error: CleanError::Allowed,
    hidden_by: None,
    pkcs11: |call, _| when(call.node.is_some(), "drop = \"before\"\ntimes = 1"),
    aws: never,
};

pub(super) const HANG: FailureSpec = FailureSpec {
    name: "hang",
    round: 3,
    meaning: "this call gets no response for two minutes",
    // This failure isn't tried by default, because every program without its own timeout would hang.
    tried: Tried::OnlyIfNamed,
    targets: Targets::EachFunction,
    effect: Effect::Block,
    span: Span::Run,
    loss: None,
    clean_error: CleanError::Allowed,
    hidden_by: None,
    pkcs11: |_, _| always(HANG_ACTION),
    aws: |_, _| always(HANG_ACTION),
};
