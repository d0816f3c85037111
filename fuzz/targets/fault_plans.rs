//! Reads any bytes as a fault plan, and applies it to calls. `tests/workspace/fuzz.rs` runs this without a
//! fuzzer.

use std::time::Duration;

use strongroom_faults::{ClusterResources, Evaluator, InterceptedCall, MAX_DELAY, MAX_FAULTS, Plan, Verdict};
use strongroom_model::{MechanismType, NodeId};

/// The calls that meet a plan. Each sixth has no session, user, key and mechanism.
const CALLS: u16 = 24;

/// Reads a plan. If it's right, applies it.
///
/// # Panics
///
/// If a mistake has no place or no message of one line, or if what happens to calls contradicts the plan.
pub(crate) fn plan(input: &[u8]) {
    let plan = match Plan::parse(input) {
        Ok(plan) => plan,
        Err(problem) => {
            assert!(problem.place.line > 0 && problem.place.column > 0 && !problem.message.is_empty());
            assert!(!problem.to_string().contains('\n'), "{problem}");
            return;
        }
    };
    assert!(plan.faults.len() <= MAX_FAULTS);
    let nodes = vec![NodeId(0), NodeId(1)];
    let inventory =
        ClusterResources { cluster: "fuzz".to_owned(), nodes, has_backup: false, uses_disk: false };
    if let Err(problem) = plan.check(&inventory) {
        assert!(problem.place.line > 0, "{problem} has no place");
    }
    let limits: Vec<_> = plan.faults.iter().map(|fault| fault.when.times.unwrap_or(u64::MAX)).collect();
    let judge = Evaluator::new(plan);
    for at in 0..CALLS {
        let now = Duration::from_millis(500) * u32::from(at);
        for due in judge.take_due_events(now) {
            judge.record_impossible(&due, "it's impossible".to_owned(), now);
        }
        let is_bare = at % 6 == 5;
        let outcome = judge.decide(
            &InterceptedCall {
                function: ["C_Sign", "C_Login", "C_GenerateKey", "C_OpenSession"][usize::from(at % 4)],
                mechanism: (!is_bare).then_some(MechanismType::ECDSA),
                user: (!is_bare).then_some("app"),
                key: (!is_bare).then_some("tls"),
                key_names: &[],
                node: NodeId(at % 2),
                process: [0; 16],
                session: if is_bare { 0 } else { u64::from(at % 3) + 1 },
                idle: (!is_bare).then_some(now / 2),
            },
            now,
        );
        assert!(outcome.delay <= MAX_DELAY, "{outcome:?}");
        if let Verdict::Hang(limit) = outcome.verdict {
            assert!(limit <= MAX_DELAY);
        }
    }
    for (fault, limit) in judge.status().iter().zip(limits) {
        assert!(fault.happened <= fault.matched.max(1) && fault.happened <= limit, "{fault:?}");
    }
}
