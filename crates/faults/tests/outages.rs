//! The numbers of calls, and the faults that name calls by them or that go on.

use std::time::Duration;

use strongroom_faults::{
    CallNumbers, Evaluator, Event, Forgotten, InterceptedCall, Nodes, Plan, Verdict, can_fail, parse_duration,
};
use strongroom_model::NodeId;

const ERROR: &str = "return = 'CKR_DEVICE_ERROR'";

fn judge(plan: &str) -> Evaluator {
    Evaluator::new(Plan::parse(plan.as_bytes()).unwrap())
}

fn call(function: &str, process: u8, session: u64) -> InterceptedCall<'_> {
    InterceptedCall {
        function,
        mechanism: None,
        user: None,
        key: None,
        key_names: &[],
        node: NodeId(0),
        process: [process; 16],
        session,
        idle: None,
    }
}

/// Two processes. The second begins before the first ends.
fn calls() -> [InterceptedCall<'static>; 8] {
    [
        call("C_Initialize", 9, 0),
        call("C_Sign", 9, 70),
        call("C_Sign", 9, 50),
        call("C_Initialize", 4, 0),
        call("C_GetSlotList", 4, 0),
        call("C_Login", 4, 70),
        call("C_Sign", 4, 70),
        call("C_Sign", 9, 70),
    ]
}

/// Returns for each call the line of its fault, or 0.
fn lines(plan: &str) -> [usize; 8] {
    let judge = judge(plan);
    calls().map(|call| judge.decide(&call, Duration::ZERO).line.unwrap_or(0))
}

#[test]
fn a_plan_with_the_numbers_of_a_call_meets_only_that_call() {
    let empty = judge("");
    let numbers = calls().map(|call| empty.decide(&call, Duration::ZERO).numbers);
    assert_eq!(numbers.map(|numbers| numbers.nth.unwrap()), [1, 1, 2, 2, 1, 1, 3, 4]);
    assert_eq!(numbers.map(|numbers| numbers.process.unwrap()), [1, 1, 1, 2, 2, 2, 2, 1]);
    assert_eq!(numbers.map(|numbers| numbers.session.unwrap_or(0)), [0, 1, 2, 0, 0, 1, 1, 1]);
    for (at, (call, numbers)) in calls().iter().zip(numbers).enumerate() {
        let plan =
            format!("[[fault]]\nfunction = '{}'\nnth = {}\n{ERROR}", call.function, numbers.nth.unwrap());
        assert_eq!(lines(&plan), std::array::from_fn(|other| usize::from(other == at)), "{plan}");
    }
    assert_eq!(lines(&format!("[[fault]]\nprocess = 1\nsession = 1\n{ERROR}")), [0, 1, 0, 0, 0, 0, 0, 1]);
}

#[test]
fn looking_up_counts_nothing() {
    let judge = Evaluator::default();
    assert_eq!(judge.decide_uncounted(&call("C_Sign", 1, 5), Duration::ZERO).numbers, CallNumbers::default());
    let first = judge.decide(&call("C_Sign", 2, 6), Duration::ZERO).numbers;
    assert_eq!(first, CallNumbers { nth: Some(1), process: Some(1), session: Some(1) });
    assert_eq!(
        judge.decide_uncounted(&call("C_Sign", 2, 6), Duration::ZERO).numbers,
        CallNumbers { nth: None, ..first }
    );
}

#[test]
fn a_call_that_is_repeated_after_busy_has_one_number() {
    let judge = judge("[[fault]]\nrate = 1");
    let decide = |seconds| judge.decide(&call("C_Sign", 1, 1), Duration::from_secs(seconds));
    let outcomes = [0, 0, 5].map(decide).map(|outcome| (outcome.verdict, outcome.numbers.nth));
    assert_eq!(outcomes, [(Verdict::Proceed, Some(1)), (Verdict::Busy, None), (Verdict::Proceed, Some(2))]);
}

#[test]
fn fault_without_function_ignores_local_calls() {
    assert_eq!(lines(&format!("[[fault]]\n{ERROR}")), [0, 1, 1, 0, 0, 1, 1, 1]);
    assert_eq!(lines(&format!("[[fault]]\nnth = 3\n{ERROR}")), [0, 0, 0, 0, 0, 1, 0, 0]);
}

#[test]
fn a_fault_with_onwards_meets_every_later_call_before_all_other_faults() {
    let onwards = format!("[[fault]]\nfunction = 'C_Sign'\nnth = 2\nonwards = true\n{ERROR}\n");
    assert_eq!(lines(&onwards), [0, 0, 1, 1, 1, 1, 1, 1]);
    assert_eq!(lines(&onwards.replace("true", "false")), [0, 0, 1, 0, 0, 0, 0, 0]);
    let other = "[[fault]]\nfunction = 'C_Login'\ndelay = '1s'\n";
    assert_eq!(lines(&format!("{other}{onwards}")), [0, 0, 4, 4, 4, 4, 4, 4]);
    assert_eq!(lines(&format!("{onwards}{other}[[fault]]\nrate = 2")), [0, 0, 1, 1, 1, 1, 1, 1]);
}

#[test]
fn an_event_names_one_node_a_list_or_all() {
    let event =
        |action: &str| judge(&format!("[[fault]]\n{action}")).take_due_events(Duration::ZERO).remove(0).event;
    assert_eq!(event("stop = 'all'"), Event::Stop(Nodes::All));
    assert_eq!(event("disconnect = [1, 0, 1]"), Event::Disconnect(Nodes::Listed(vec![NodeId(0), NodeId(1)])));
}

#[test]
fn members_that_do_not_fit_are_refused_in_their_line() {
    let cases = [
        ("stop = 0\nonwards = true", "lasts until the plan is cleared"),
        ("forget = 'login'\nonwards = true", "can apply to every call"),
        ("rate = 5\nonwards = true", "can apply to every call"),
        ("hang = '1s'\nonwards = 1", "true or false"),
        ("hang = '1s'\nonwards = true\ntimes = 2", "remove `times`"),
        ("hang = '1s'\nonwards = true\nevery = 2", "remove `every`"),
        ("hang = '1s'\nonwards = true\nuntil = '2s'", "remove `until`"),
        ("hang = '1s'\nonwards = true\nnth = [1, 2]", "only the first"),
        ("hang = '1s'\nprocess = 0", "an integer of at least 1"),
        ("hang = '1s'\nfunction = 'C_Initialize'\nsession = 1", "have no session"),
        ("stop = 'every'", "\"all\""),
        ("stop = []", "the list is empty"),
    ];
    for (fault, part) in cases {
        let problem = Plan::parse(format!("[[fault]]\n{fault}").as_bytes()).unwrap_err();
        assert_eq!(problem.place.line, fault.lines().count() + 1, "{fault}: {problem}");
        assert!(problem.message.contains(part), "{fault}: {problem}");
    }
}

#[test]
fn other_crates_read_functions_and_times_as_plans_do() {
    assert_eq!(["C_Sign", "C_Initialize", "C_Finalize", "C_Sing"].map(can_fail), [true, true, false, false]);
    assert_eq!(
        ["500ms", "2m", "2"].map(parse_duration),
        [Some(500), Some(120_000), None].map(|ms| ms.map(Duration::from_millis))
    );
}

#[test]
fn burst_hits_the_next_calls_of_any_function() {
    assert_eq!(
        lines(&format!("[[fault]]\nfunction = 'C_Sign'\nnth = 2\nburst = 3\n{ERROR}")),
        [0, 0, 1, 1, 1, 0, 0, 0]
    );
}

#[test]
fn each_earlier_process_notices_a_restart_once() {
    assert_eq!(lines("[[fault]]\nfunction = 'C_Login'\nforget = 'sessions'"), [0, 0, 0, 0, 0, 1, 0, 1]);
    assert_eq!(lines("[[fault]]\nnth = 1\nforget = 'sessions'"), [0, 1, 0, 0, 0, 0, 0, 0]);
}

#[test]
fn delay_keeps_no_process_from_noticing_a_restart() {
    let judge = judge(
        "[[fault]]\nfunction = 'C_Login'\nforget = 'sessions'\n[[fault]]\nfunction = 'C_Sign'\ndelay = '1ms'",
    );

    let [.., other_process] = calls().map(|call| judge.decide(&call, Duration::ZERO));

    assert_eq!(other_process.verdict, Verdict::Forget(Forgotten::Sessions));
    assert_eq!(other_process.delay, Duration::from_millis(1));
}

#[test]
fn forgotten_client_fails_until_it_initializes_again() {
    assert_eq!(lines("[[fault]]\nnth = 1\nforget = 'clients'"), [0, 1, 1, 0, 0, 0, 0, 1]);
}

#[test]
fn outage_stays_within_its_api() {
    let hit = |fault: &str| {
        let judge = judge(&format!("[[fault]]\nonwards = true\n{fault}"));
        ["kms:Sign", "C_Sign", "acm-pca:ListTags", "kms:Decrypt"]
            .map(|function| judge.decide(&call(function, 1, 1), Duration::ZERO).line.is_some())
    };
    assert_eq!(hit("function = 'KMS:sign'\nreturn = 'kmsinternalexception'"), [true, false, false, true]);
    assert_eq!(hit(ERROR), [false, true, false, false]);
}

#[test]
fn plan_that_mixes_aws_and_pkcs11_is_refused() {
    for (fault, expected) in [
        ("function = 'kms:Sign'\nreturn = 'CKR_DEVICE_ERROR'", "specify an exception"),
        ("return = 'ThrottlingException'", "only AWS calls"),
        ("function = 'kms:*'\nreturn = 'ThrotlingException'", "`ThrottlingException`"),
        ("function = 'kms:Encript'\ndelay = '1s'", "`kms:Encrypt`"),
        ("function = 'kms:Sign'\nnode = 0\ndelay = '1s'", "remove `node`"),
        ("function = 'kms:Sign'\nforget = 'login'", "only \"key\""),
    ] {
        let error = Plan::parse(format!("[[fault]]\n{fault}").as_bytes()).expect_err(fault);
        assert!(error.message.contains(expected), "{error}");
    }
}

/// Returns the number of the fault that hits each of four attempts of a KMS call, a second apart, or 0.
fn attempts(faults: &[&str]) -> Vec<usize> {
    let faults: Vec<_> = faults.iter().map(|fault| format!("{{ function = 'kms:Sign', {fault} }}")).collect();
    let judge = judge(&format!("fault = [{}]", faults.join(", ")));
    let call = InterceptedCall::for_aws("kms:Sign", None, &[]);
    let mut outcomes = vec![judge.decide(&call, Duration::from_secs(1))];
    for attempt in 2..=4 {
        let now = Duration::from_secs(attempt.into());
        outcomes.push(judge.decide_retry(&call, outcomes.last().unwrap(), attempt, now));
    }
    outcomes.iter().map(|outcome| outcome.fault.map_or(0, |at| at + 1)).collect()
}

#[test]
fn fault_hits_retries_until_its_attempts_or_its_time_end() {
    assert_eq!(attempts(&["drop = 'before', times = 1"]), [1, 1, 1, 1]);
    assert_eq!(attempts(&["drop = 'before', attempts = 2"]), [1, 1, 0, 0]);
    assert_eq!(attempts(&["drop = 'before', until = '4s'"]), [1, 1, 1, 0]);
    assert_eq!(attempts(&["drop = 'after'"]), [1, 0, 0, 0]);
    assert_eq!(attempts(&["drop = 'after', attempts = 3"]), [1, 1, 1, 0]);
    assert_eq!(attempts(&["drop = 'after', onwards = true"]), [1, 1, 1, 1]);
}

#[test]
fn retry_that_outlasts_a_fault_meets_the_next() {
    let throttled = "return = 'ThrottlingException', attempts = 2";
    assert_eq!(attempts(&[throttled, "return = 'AccessDeniedException'"]), [1, 1, 2, 2]);
    assert_eq!(attempts(&[throttled, "drop = 'before', attempts = 3"]), [1, 1, 2, 0]);
    assert_eq!(attempts(&[throttled, "drop = 'before', nth = 2"]), [1, 1, 0, 0]);
}

#[test]
fn attempts_are_refused_where_they_would_be_ignored() {
    for fault in ["drop = 'before'", "function = 'C_Sign'\nhang = '1s'", "function = 'kms:*'\nrate = 1"] {
        let error = Plan::parse(format!("[[fault]]\nattempts = 2\n{fault}").as_bytes()).unwrap_err();
        assert!(error.place.line == 2 && error.message.contains("attempts"), "{error}");
    }
}

#[test]
fn message_needs_an_aws_exception() {
    let parse = |fault: &str| Plan::parse(format!("fault = [{{ {fault}, message = 'no' }}]").as_bytes());

    assert!(parse("function = 'kms:*', rate = 1").is_ok());
    for fault in ["function = 'kms:*', hang = '1s'", "return = 'CKR_DEVICE_ERROR'", "rate = 1"] {
        assert!(parse(fault).unwrap_err().message.contains("only AWS exceptions"), "{fault}");
    }
}
