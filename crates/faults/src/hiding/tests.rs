use std::collections::BTreeSet;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use strongroom_model::{MechanismType, NodeId};

use super::*;
use crate::{Evaluator, InterceptedCall};

const ERROR: &str = "return = 'CKR_DEVICE_ERROR'";
const SIGN: InterceptedCall<'static> = InterceptedCall {
    function: "C_Sign",
    mechanism: Some(MechanismType::ECDSA),
    user: Some("app"),
    key: Some("tls"),
    key_names: &[],
    node: NodeId(0),
    process: [1; 16],
    session: 7,
    idle: None,
};

/// Returns a plan with each fault in a line of its own, beginning with line 1.
fn plan(faults: &[&str]) -> Option<Plan> {
    let faults: Vec<_> =
        faults.iter().map(|fault| format!("{{ {} }}", fault.replace("ERROR", ERROR))).collect();
    Plan::parse(format!("fault = [{}]", faults.join(",\n")).as_bytes()).ok()
}

fn judge(faults: &[&str]) -> Evaluator {
    Evaluator::new(plan(faults).expect("a valid plan"))
}

#[test]
fn warning_names_the_hiding_line_and_a_correction() {
    let plans: [&[&str]; _] = [
        &["function = 'C_Sign', delay = '1ms'", "function = 'C_Sign', probability = 0.1, ERROR"],
        &["function = 'C_Sign', delay = '1ms'", "function = 'C_Sign', ERROR"],
        &["function = 'C_Sign', ERROR", "function = 'C_Sign', delay = '1ms'"],
        &["function = 'C_Sign', ERROR", "delay = '1ms'"],
        &["delay = '1ms'", "function = 'C_Sign', nth = 5, stop = 0"],
        &["function = 'C_Sign', hang = '1s'", "function = 'C_Verify', hang = '1s'", "every = 3, ERROR"],
        &["function = 'C_Sign*', hang = '1s'", "times = 1, ERROR"],
        &["key = 'tls', nth = [1, 2], hang = '1s'", "key = 'tls', nth = 2, ERROR"],
        &["nth = 2, hang = '1s'", "nth = 2, ERROR"],
        &["function = 'kms:*', delay = '1ms'", "function = 'kms:Sign', attempts = 1, drop = 'before'"],
        &["hang = '1s' }, { nth = 2, ERROR"],
    ];

    let warnings = plans.map(|faults| format!("{faults:?}\n{}\n", judge(faults).problems().join("\n")));
    insta::assert_snapshot!(warnings.join("\n"));
}

#[test]
fn faults_that_can_both_fire_get_no_warning() {
    let plans: [&[&str]; _] = [
        &["probability = 0.1, delay = '1ms', ERROR", "delay = '1ms'"],
        &["key = 'health', delay = '1ms'", "ERROR"],
        &["until = '5s', delay = '1ms'", "ERROR"],
        &["idle = '5s', hang = '1s'", "idle = '1s', ERROR", "delay = '1ms'"],
        &["times = 1, hang = '1s'", "times = 1, ERROR"],
        &["rate = 5", "ERROR", "rate = 9"],
        &["stop = 0", "ERROR", "from = '1s', stop = 1"],
        &["function = 'C_Login', delay = '1ms'", "key = 'tls', ERROR"],
        &["full = 'keys'", "function = 'C_Sign', ERROR"],
        &["delay = '1ms'", "function = ['C_Initialize', 'kms:Sign'], hang = '1s'"],
        &["function = 'kms:Sign', attempts = 2, hang = '1s'", "function = 'kms:Sign', delay = '1ms'"],
    ];

    for faults in plans {
        assert_eq!(judge(faults).problems(), [""; 0], "{faults:?}");
    }
}

#[test]
fn unfired_fault_names_the_line_that_hit_its_calls() {
    let judge = judge(&["key = 'other', hang = '1s'", "key = 'tls', delay = '1ms'", "every = 2, ERROR"]);
    judge.decide(&SIGN, Duration::ZERO);
    assert_eq!(judge.problems(), [""; 0]);

    judge.decide(&SIGN, Duration::ZERO);
    let expected = "the fault in line 3 hasn't fired, because the fault in line 2 hit its calls first: swap them, \
                    unless you want that order";
    assert_eq!(judge.problems(), [expected]);

    for _ in 0..2 {
        judge.decide(&InterceptedCall { key: None, ..SIGN }, Duration::ZERO);
    }
    assert_eq!(judge.problems(), [""; 0]);
}

#[test]
fn outage_is_named_although_it_comes_later_in_the_plan() {
    let judge = judge(&["nth = 2, hang = '1s'", "onwards = true, ERROR"]);
    for _ in 0..2 {
        judge.decide(&SIGN, Duration::ZERO);
    }

    let expected = "the fault in line 1 hasn't fired, because the fault in line 2 hit its calls first";
    assert_eq!(judge.problems(), [expected]);
}

const FUNCTIONS: [&str; 5] = ["C_Sign", "C_Verify", "C_OpenSession", "C_Initialize", "kms:Sign"];

fn pick<T: Copy>(rng: &mut Xoshiro256PlusPlus, choices: &[T]) -> T {
    choices[rng.random_range(0..choices.len())]
}

/// Returns a fault, and whether it hits every call of its functions.
fn random_fault(rng: &mut Xoshiro256PlusPlus) -> (String, bool) {
    let functions = [
        "",
        "function = 'C_Sign'",
        "function = ['C_Sign', 'C_Verify']",
        "function = ['C_Initialize', 'kms:Sign']",
        "function = 'kms:*'",
    ];
    let conditions = ["key = 'tls'", "mechanism = 'CKM_ECDSA'", "node = 1", "from = '1s'", "until = '2s'"];
    let counts = ["nth = 2", "nth = [2, 4]", "every = 2", "every = 4", "times = 2", "probability = 0.5"];
    let plain_actions = ["delay = '1ms'", "hang = '1s'"];
    let other_actions = [
        "drop = 'after'",
        "forget = 'key'",
        "full = 'sessions'",
        "answer = 'leading-zero'",
        "stop = 0",
        "rate = 1000",
        "hang = '1s', attempts = 1",
    ];

    let mut members = Vec::new();
    for choices in [&conditions[..], &counts] {
        if rng.random_bool(0.4) {
            members.push(pick(rng, choices));
        }
    }
    let is_plain = rng.random_bool(0.6);
    let is_unconditional = is_plain && members.is_empty();

    members.push(pick(rng, if is_plain { &plain_actions } else { &other_actions }));
    members.push(pick(rng, &functions));
    members.retain(|member| !member.is_empty());
    (members.join(", "), is_unconditional)
}

/// Makes random calls, and returns the functions in which the fault at `at` has fired.
fn fired_functions(plan: Plan, at: usize, seed: u64) -> BTreeSet<&'static str> {
    let judge = Evaluator::new(plan);
    let rng = &mut Xoshiro256PlusPlus::seed_from_u64(seed);
    let mut fired = BTreeSet::new();

    for step in 0..60 {
        let now = Duration::from_millis(step * 50);
        let function = pick(rng, &FUNCTIONS);
        let mut call = InterceptedCall { function, mechanism: None, key: None, ..SIGN };
        call.node = NodeId(pick(rng, &[0, 1]));
        if !matches!(function, "C_OpenSession" | "C_Initialize") {
            call.key = pick(rng, &[None, Some("tls"), Some("other")]);
            call.mechanism = Some(pick(rng, &[MechanismType::ECDSA, MechanismType::RSA_PKCS]));
        }

        let mut outcome = judge.decide(&call, now);
        if call.service().is_some() && outcome.fault.is_some_and(|fault| fault != at) {
            outcome = judge.decide_retry(&call, &outcome, 2, now);
        }
        if outcome.fault == Some(at) {
            fired.insert(function);
        }
    }
    fired
}

#[test]
fn warnings_agree_with_the_judge_for_random_plans() {
    let rng = &mut Xoshiro256PlusPlus::seed_from_u64(0);
    let mut warned = 0;

    for seed in 0..1000 {
        let (first, is_unconditional) = random_fault(rng);
        let (second, _) = random_fault(rng);
        let Some(both) = plan(&[&first, &second]) else { continue };
        let hidden: BTreeSet<_> =
            both.hidden_faults().into_iter().flat_map(|hidden| hidden.functions).collect();
        let fired = fired_functions(both, 1, seed);
        warned += usize::from(!hidden.is_empty());

        assert!(hidden.is_disjoint(&fired), "false warning: {first} / {second}");
        if is_unconditional {
            let alone = fired_functions(plan(&[&second]).unwrap(), 0, seed);
            let of_first = fired_functions(plan(&[&first]).unwrap(), 0, seed);
            let mut lost = alone.difference(&fired).filter(|function| of_first.contains(*function));
            assert!(lost.all(|function| hidden.contains(function)), "missing warning: {first} / {second}");
        }
    }
    assert!(warned > 50, "only {warned} plans had a warning");
}
