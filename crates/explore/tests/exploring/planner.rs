//! Which plans a recording gets.

use strongroom_explore::{FailureKind, History, Planner, Plans, Recording, Selection};

use crate::common::recording;

const SIGN: &str = "C_SignInit,key:tls,mechanism:CKM_ECDSA C_Sign,key:tls,mechanism:CKM_ECDSA ";

fn plans(selection: &Selection, baselines: &[&str]) -> Plans {
    let mut planner = Planner::new(selection);
    planner.add(&baselines.iter().map(|calls| recording(calls)).collect::<Vec<_>>(), None, 2);
    planner.finish()
}

fn only(failure: FailureKind) -> Selection {
    Selection { failures: vec![failure], ..Selection::default() }
}

fn calls(plans: &Plans) -> Vec<&str> {
    plans.required.iter().map(|plan| plan.call.as_str()).collect()
}

#[test]
fn planner_tries_one_call_per_group_and_each_function_first() {
    let program = format!("C_Login C_FindObjects {} C_CloseSession", SIGN.repeat(50));
    let expected = [
        "C_Sign #1",
        "C_FindObjects #1",
        "C_Login #1",
        "C_SignInit #1",
        "C_CloseSession #1",
        "C_SignInit #2",
    ];
    assert_eq!(calls(&plans(&only(FailureKind::Error), &[&program])), expected);
    let thorough = Selection { thorough: true, calls: vec!["c_sign".to_owned()], ..only(FailureKind::Error) };
    assert_eq!(plans(&thorough, &[&program]).required.len(), 50);
}

#[test]
fn every_plan_is_valid_and_the_rounds_are_in_order() {
    let program = format!(
        "C_Initialize C_GetSlotList C_OpenSession C_Login C_FindObjects,arguments.returned_count:2 \
         C_GenerateKey,mechanism:CKM_AES_KEY_GEN {SIGN} \
         kms:CreateKey,attempt:1,created:new kms:Sign,attempt:1,key:new C_DestroyObject,key:a\"\\"
    );
    let all = Selection { failures: FailureKind::ALL.to_vec(), has_server: true, ..Selection::default() };
    let plans = plans(&all, &[&program, &format!("C_GetInfo {program}")]).required;
    for plan in &plans {
        assert_eq!(strongroom_faults::Plan::parse(plan.text.as_bytes()).err(), None, "{}", plan.text);
    }
    // Within a round, the failures that mostly test the module come after the codes.
    assert!(plans.is_sorted_by_key(|plan| (plan.failure.round(), plan.failure > FailureKind::Code)));
    assert!(FailureKind::ALL.iter().all(|failure| plans.iter().any(|plan| plan.failure == *failure)));
}

#[test]
fn unusual_answer_has_a_plan_only_if_it_would_differ() {
    let names = |failure, program| {
        plans(&only(failure), &[program]).required.into_iter().map(|plan| plan.name).collect::<Vec<_>>()
    };
    let searches = "C_FindObjects,arguments.returned_count:1 C_FindObjects,arguments.returned_count:3";
    let signatures = "C_Sign,mechanism:CKM_RSA_PKCS C_Sign,mechanism:CKM_ECDSA";

    assert_eq!(names(FailureKind::ShortPage, searches), ["C_FindObjects #2: short-page"]);
    assert_eq!(
        names(FailureKind::LeadingZero, signatures),
        ["C_Sign #2: leading-zero", "C_Sign #2: leading-zero of s"]
    );
    assert_eq!(names(FailureKind::OtherSlot, "C_GetSlotList C_GetSlotList").len(), 1);
    assert_eq!(names(FailureKind::Parallel, "C_Sign C_Sign,process:8").len(), 0);
    assert_eq!(names(FailureKind::Parallel, "C_Sign C_Sign,thread:8"), ["threads: parallel"]);
}

#[test]
fn codes_are_tried_on_three_calls_first() {
    let plans = plans(&Selection::default(), &[&format!("C_OpenSession C_Login C_FindObjects {SIGN}")]);
    let mut probed: Vec<_> =
        plans.required.iter().filter(|plan| plan.code.is_some()).map(|plan| &plan.function).collect();
    probed.dedup();
    assert_eq!(probed, ["C_Sign", "C_FindObjects", "C_OpenSession"]);
    assert!(
        !plans.optional.is_empty() && plans.optional.iter().all(|plan| plan.failure == FailureKind::Code)
    );
}

#[test]
fn calls_that_change_their_order_are_named_by_more_conditions() {
    let (rsa, ec) = ("C_Sign,key:a,mechanism:CKM_RSA_PKCS", "C_Sign,key:b,mechanism:CKM_ECDSA");
    let text =
        |baselines: &[&str]| plans(&only(FailureKind::Error), baselines).required.pop().expect("a plan").text;
    let (one, other) = (format!("{rsa} {ec}"), format!("{ec} {rsa}"));
    assert!(text(&[&one, &one]).contains("\"C_Sign\"\nnth = 2\n"));
    assert!(text(&[&one, &other]).contains("\"C_Sign\"\nmechanism = \"CKM_ECDSA\"\nkey = \"b\"\nnth = 1\n"));
    let threads = format!("{rsa} {ec},thread:8,session_number:2");
    assert!(text(&[&threads, &threads]).contains("process = 1\nsession = 2\n"));
}

#[test]
fn plan_for_a_call_with_an_unknown_mechanism_loads() {
    let (unknown, known) = ("C_SignInit,mechanism:CKM_0x80001234", "C_SignInit,mechanism:CKM_ECDSA");
    let baselines = [format!("{known} {unknown}"), format!("{unknown} {known}")];

    let plans = plans(&only(FailureKind::Error), &[&baselines[0], &baselines[1]]);
    let texts: Vec<_> = plans.required.iter().chain(&plans.optional).map(|plan| &plan.text).collect();
    assert!(texts.iter().any(|text| text.contains("\"C_SignInit\"\nnth = 2\n")), "{texts:#?}");
    assert!(texts.iter().all(|text| !text.contains("mechanism = \"CKM_0x")), "{texts:#?}");
}

#[test]
fn only_tests_with_a_new_kind_of_call_are_required() {
    let call = |function: &str, process: u32| {
        let members = r#""time":"2026-01-01T00:00:00.0Z","duration_us":1,"thread":1,"result":"CKR_OK","nth":1,"plan":"explore-1""#;
        format!(r#"{{{members},"function":"{function}","process":{process}}}"#)
    };
    let test = |name: &str| format!(r#"{{"test":"{name}"}}"#);
    let lines = [
        test("a"),
        call("C_Sign", 1),
        test("b"),
        call("C_Sign", 2),
        test("c"),
        test("d"),
        call("C_Login", 3),
        "{\"ti".to_owned(),
    ];
    let recording = Recording::parse(lines.join("\n").as_bytes());
    let tests = Planner::new(&Selection::default()).tests(&recording);
    let tests: Vec<_> = tests.iter().map(|test| (&*test.name, test.is_required)).collect();
    assert_eq!(tests, [("a", true), ("d", true), ("b", false)]);
}

#[test]
fn each_call_site_is_required_and_its_other_calls_are_spare() {
    let program = "C_Login C_Sign,stack:a C_Login C_Sign,stack:a C_Login C_Sign,stack:b";
    let selection = Selection { calls: vec!["C_Sign".to_owned()], ..only(FailureKind::Error) };
    let of_command = plans(&selection, &[program]);
    assert_eq!(calls(&of_command), ["C_Sign #1", "C_Sign #3"]);
    assert_eq!(of_command.spare.iter().map(|plan| &plan.call).collect::<Vec<_>>(), ["C_Sign #2"]);
    assert_eq!(
        calls(&plans(&Selection { has_server: true, ..selection }, &[program])),
        ["C_Sign #2", "C_Sign #3"]
    );
}

#[test]
fn only_calls_that_name_something_new_can_be_stale() {
    let program = "kms:CreateKey,attempt:1,created:new kms:Sign,attempt:1,key:old kms:Sign,attempt:1,key:new";
    assert_eq!(calls(&plans(&only(FailureKind::Stale), &[program])), ["kms:Sign #2"]);
}

#[test]
fn server_gets_the_four_big_questions_first() {
    let selection = Selection { has_server: true, ..Selection::default() };
    let plans =
        plans(&selection, &[&format!("C_OpenSession C_Login C_FindObjects {SIGN} {SIGN} C_CloseSession")])
            .required;
    let mut order: Vec<_> = (0..plans.len()).collect();
    History::default().sort(&mut order, &plans, true);
    let first: Vec<_> = order[..4].iter().map(|index| &plans[*index].name).collect();
    assert_eq!(
        first,
        ["C_Sign #2: restart", "C_Sign #2: logout", "C_Sign #2: outage", "C_FindObjects #1: outage"]
    );
}
