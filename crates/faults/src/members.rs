//! The names of the members (TOML keys) that a plan and its faults can have.

/// The members that are allowed at the top level of a plan.
pub(crate) const PLAN_MEMBERS: [&str; 2] = ["seed", "fault"];

/// The members that restrict which calls a fault hits.
const CONDITIONS: [&str; 14] = [
    "function",
    "mechanism",
    "user",
    "key",
    "node",
    "process",
    "session",
    "idle",
    "nth",
    "every",
    "probability",
    "times",
    "from",
    "until",
];

/// The conditions that only PKCS#11 calls can meet, because AWS calls don't have these properties.
pub(crate) const PKCS11_CONDITIONS: [&str; 6] = ["mechanism", "user", "node", "process", "session", "idle"];

/// The members that define the effect of a fault. A fault has exactly one of them, except that `delay` can
/// accompany another.
pub const ACTIONS: [&str; 13] = [
    "return",
    "hang",
    "drop",
    "rate",
    "forget",
    "full",
    "answer",
    "stop",
    "disconnect",
    "clock",
    "remove_token",
    "damage",
    "delay",
];

/// The member that sets how long an event lasts.
pub(crate) const DURATION: &str = "for";
/// The member that makes a fault also hit all later calls.
pub(crate) const ONWARDS: &str = "onwards";
/// The member that makes a fault hit several consecutive calls.
pub(crate) const BURST: &str = "burst";
/// The member that limits a fault to the first attempts of an AWS call.
pub(crate) const ATTEMPTS: &str = "attempts";
/// The member that sets the message of an AWS exception.
pub(crate) const MESSAGE: &str = "message";

/// Returns all members that are allowed in a `[[fault]]` table.
pub(crate) fn fault_members() -> impl Iterator<Item = &'static str> {
    CONDITIONS.into_iter().chain(ACTIONS).chain([DURATION, ONWARDS, BURST, ATTEMPTS, MESSAGE])
}
