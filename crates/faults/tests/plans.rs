//! Plans, as people write them, and what they do to calls.

use std::time::Duration;

use strongroom_faults::{
    ClusterResources, DropPoint, DueEvent, Evaluator, Event, InterceptedCall, Nodes, Plan, Verdict,
};
use strongroom_model::{IDLE_SESSION_ENDED, MechanismType, NodeId, ReturnCode, UnusualAnswer};

const CALL: InterceptedCall<'static> = InterceptedCall {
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

fn judge(plan: &str) -> Evaluator {
    Evaluator::new(Plan::parse(plan.as_bytes()).unwrap())
}

/// Returns the numbers of the calls that fail, of 20.
fn failing(plan: &str) -> Vec<usize> {
    let judge = judge(plan);
    (1..=20).filter(|_| !matches!(judge.decide(&CALL, Duration::ZERO).verdict, Verdict::Proceed)).collect()
}

#[test]
fn conditions_choose_the_calls() {
    let of = |conditions: &str| failing(&format!("[[fault]]\n{conditions}\nreturn = \"CKR_DEVICE_ERROR\"\n"));
    assert_eq!(of("nth = 3"), [3]);
    assert_eq!(of("nth = [2, 5]"), [2, 5]);
    assert_eq!(of("every = 7"), [7, 14]);
    assert_eq!(of("every = 2\ntimes = 3"), [2, 4, 6]);
    assert_eq!(of("function = [\"c_sign\", \"C_Verify\"]\nmechanism = \"CKM_ECDSA\"\ntimes = 1"), [1]);
    for other in [
        "function = \"C_SignInit\"",
        "mechanism = \"CKM_RSA_PKCS\"",
        "user = \"web\"",
        "key = \"x\"",
        "node = 1",
    ] {
        assert_eq!(of(other), [0_usize; 0], "{other}");
    }
    for same in ["user = \"APP\"", "key = \"tls\"", "node = 0", "session = 1"] {
        assert_eq!(of(same).len(), 20, "{same}");
    }
    assert_eq!(of("session = 2"), [0_usize; 0]);
    // One of the functions has a key.
    assert_eq!(of("function = [\"C_Sign\", \"C_Login\"]\nkey = \"tls\"").len(), 20);
    assert_eq!(of("from = \"1s\""), [0_usize; 0]);
    assert_eq!(of("until = \"1s\"").len(), 20);
}

#[test]
fn the_same_seed_gives_the_same_calls() {
    let of = |seed: u64| {
        failing(&format!("seed = {seed}\n[[fault]]\nprobability = 0.3\nreturn = \"CKR_DEVICE_ERROR\"\n"))
    };
    let first = of(1);
    assert!((2..12).contains(&first.len()), "{first:?}");
    assert!((0..1000).all(|_| of(1) == first));
    assert_ne!(of(2), first);
}

#[test]
fn the_first_fault_that_applies_happens_and_all_count() {
    let judge = judge(
        "[[fault]]\nnth = 1\ndrop = \"after\"\n[[fault]]\nnth = 2\ndelay = \"2s\"\nreturn = 0x80000001\n\
         [[fault]]\nfunction = \"C_Login\"\nforget = \"user\"\n",
    );
    let decide = |call| judge.decide(&call, Duration::ZERO);
    assert_eq!(decide(CALL).verdict, Verdict::Drop(DropPoint::After));
    let second = decide(CALL);
    assert_eq!(second.delay, Duration::from_secs(2));
    assert!(matches!(second.verdict, Verdict::Fail(error) if error.code == ReturnCode(0x8000_0001)));
    assert_eq!(decide(CALL).verdict, Verdict::Proceed);
    let login = decide(InterceptedCall { function: "C_Login", ..CALL }).verdict;
    assert!(matches!(login, Verdict::Fail(error) if error.code == ReturnCode::PIN_INCORRECT));
    let status = judge.status();
    assert_eq!(
        status.iter().map(|fault| (fault.matched, fault.happened)).collect::<Vec<_>>(),
        [(4, 1), (4, 1), (1, 1)]
    );
    assert_eq!(
        (status[1].line, status[1].text.as_str()),
        (4, "nth = 2, delay = \"2s\", return = 0x80000001")
    );
}

#[test]
fn delays_have_the_distribution_that_the_plan_asks_for() {
    let judge = judge("[[fault]]\ndelay = { median = \"20ms\", p99 = \"500ms\" }\n");
    let mut delays: Vec<_> =
        (0..10_000).map(|_| judge.decide(&CALL, Duration::ZERO).delay.as_millis()).collect();
    delays.sort_unstable();
    assert!(
        (18..=22).contains(&delays[5000]) && (400..=620).contains(&delays[9900]),
        "{} {}",
        delays[5000],
        delays[9900]
    );
}

#[test]
fn events_happen_at_their_time_or_with_a_call() {
    let judge =
        judge("[[fault]]\nfrom = \"5s\"\nstop = 1\nfor = \"2s\"\n[[fault]]\nnth = 2\nremove_token = true\n");
    assert_eq!(judge.next_event_time(), Some(Duration::from_secs(5)));
    assert_eq!(judge.take_due_events(Duration::from_secs(4)), []);
    let stop = DueEvent {
        event: Event::Stop(Nodes::Listed(vec![NodeId(1)])),
        lasts: Some(Duration::from_secs(2)),
        fault: 0,
    };
    assert_eq!(judge.take_due_events(Duration::from_secs(6)), [stop]);
    assert_eq!((judge.take_due_events(Duration::from_secs(7)), judge.next_event_time()), (vec![], None));
    assert_eq!(judge.decide(&CALL, Duration::ZERO).verdict, Verdict::Proceed);
    let removal = DueEvent { event: Event::RemoveToken, lasts: None, fault: 1 };
    assert_eq!(judge.decide(&CALL, Duration::ZERO).verdict, Verdict::Event(removal));
}

#[test]
fn an_impossible_event_counts_when_it_has_happened() {
    let judge = judge("[[fault]]\nfrom = \"5s\"\ndamage = \"backup\"\n[[fault]]\ntimes = 1\nstop = 1\n");
    let happened = || judge.status().iter().map(|fault| fault.happened).collect::<Vec<_>>();
    let seconds = Duration::from_secs;
    let due = judge.take_due_events(seconds(5));
    assert_eq!((due.len(), happened()), (1, vec![1, 0]));
    assert!(judge.record_impossible(&due[0], "there is no backup".to_owned(), seconds(5)));
    assert_eq!((happened(), judge.take_due_events(seconds(5)).len()), (vec![0, 0], 0));
    assert_eq!(judge.problems(), ["the fault in line 1 hasn't fired: there is no backup"]);
    // It's tried again, and only a new problem is worth a line in the log.
    let again = judge.take_due_events(judge.next_event_time().unwrap());
    assert!(!judge.record_impossible(&again[0], "there is no backup".to_owned(), seconds(6)));
    assert_eq!(judge.take_due_events(seconds(60)), due);
    assert_eq!((judge.problems().len(), judge.next_event_time()), (0, None));

    // With a condition, the next call that meets it tries again.
    for _ in 0..2 {
        let Verdict::Event(stop) = judge.decide(&CALL, seconds(1)).verdict else { panic!("no event") };
        assert_eq!(happened(), [1, 1]);
        judge.record_impossible(&stop, "there is no node 1".to_owned(), seconds(1));
    }
    assert_eq!((happened(), judge.problems().len()), (vec![1, 0], 1));
}

#[test]
fn a_fault_that_cannot_happen_to_the_cluster_is_named_with_its_place() {
    let inventory = ClusterResources {
        cluster: "test".to_owned(),
        nodes: vec![NodeId(0), NodeId(1)],
        has_backup: false,
        uses_disk: false,
    };
    let check = |fault: &str, inventory: &ClusterResources| {
        Plan::parse(format!("[[fault]]\n{fault}\n").as_bytes()).unwrap().check(inventory)
    };
    let cases = [
        ("stop = 2", 8, "cluster test has no node 2; its nodes are 0, 1"),
        ("stop = [0, 2]", 8, "no node 2"),
        ("disconnect = 7", 14, "no node 7"),
        ("from = \"1h\"\nstop = 2", 8, "no node 2"),
        ("function = \"C_Sign\"\nstop = 2", 8, "no node 2"),
        ("node = 2\nhang = \"1s\"", 8, "no node 2"),
        ("node = 2\nrate = 5", 8, "no node 2"),
        ("damage = \"backup\"", 10, "`strongroom backup create`"),
        ("from = \"0s\"\ndamage = \"backup\"", 10, "no backup"),
        ("full = \"disk\"", 8, "in etcd"),
    ];
    for (fault, column, part) in cases {
        let problem = check(fault, &inventory).unwrap_err();
        assert_eq!(problem.place.column, column, "{fault}: {problem}");
        assert!(problem.message.contains(part), "{fault}: {problem}");
    }
    let empty = ClusterResources { nodes: Vec::new(), ..inventory.clone() };
    assert!(check("stop = 0", &empty).unwrap_err().message.contains("no nodes yet"));

    // What can still happen is accepted.
    for fault in
        ["stop = 1", "node = 0\ndisconnect = 1", "from = \"1s\"\ndamage = \"backup\"", "full = \"audit-log\""]
    {
        assert_eq!(check(fault, &inventory), Ok(()), "{fault}");
    }
    let full = ClusterResources { has_backup: true, uses_disk: true, ..inventory };
    for fault in ["damage = \"backup\"", "full = \"disk\""] {
        assert_eq!(check(fault, &full), Ok(()), "{fault}");
    }
}

#[test]
fn a_rate_is_for_each_node() {
    let judge = judge("[[fault]]\nfunction = \"C_Sign\"\nrate = 10\n");
    let busy = |node| {
        let call = InterceptedCall { node: NodeId(node), ..CALL };
        (0..15).filter(|_| judge.decide(&call, Duration::ZERO).verdict == Verdict::Busy).count()
    };
    assert_eq!((busy(0), busy(1)), (5, 5));
}

#[test]
fn a_mistake_is_named_with_its_place_and_the_nearest_word() {
    let cases = [
        ("[[fault]]\nfunction = \"C_Sing\"\nreturn = \"CKR_DEVICE_ERROR\"\n", (2, 12)),
        ("[[fault]]\nreturn = \"CKR_DEVICE_EROR\"\n", (2, 10)),
        ("[[fault]]\nmechanism = \"CKM_RSA_PKCS_PS\"\nhang = \"1s\"\n", (2, 13)),
        ("[[fault]]\nfuncton = \"C_Sign\"\n", (2, 1)),
        ("[[fault]]\n  from = \"5s\"\n  until = \"2s\"\n  return = \"CKR_DEVICE_ERROR\"", (3, 11)),
        ("[[fault]]\nnth = 0\nhang = \"1s\"\n", (2, 7)),
        ("[[fault]]\nprobability = 1.5\nhang = \"1s\"\n", (2, 15)),
        ("[[fault]]\ndelay = 50\n", (2, 9)),
        ("[[fault]]\nfunction = \"C_Finalize\"\nhang = \"1s\"\n", (2, 12)),
        ("[[fault]]\nfunction = \"C_Sign\"\nfull = \"sessions\"\n", (2, 12)),
        ("[[fault]]\nreturn = \"CKR_DEVICE_ERROR\"\nhang = \"1s\"\n", (3, 8)),
        ("[[fault]]\nfunction = \"C_Sign\"\n", (1, 1)),
        ("[fault]\nhang = \"1s\"\n", (1, 1)),
        ("seed = 1\nfunction = \"C_Sign\"\n", (2, 1)),
        ("for = \"5s\"\nstop = 1\n", (1, 1)),
        ("[[fault]]\nclock = \"8 days\"\n", (2, 9)),
        ("[[fault]]\nfunction = \"C_OpenSession\"\nsession = 1\nhang = \"1s\"\n", (3, 11)),
        ("[[fault]]\nfunction = \"C_GenerateKey\"\nkey = \"x\"\nhang = \"1s\"\n", (3, 7)),
        ("[[fault]]\nfunction = \"C_Digest\"\nforget = \"key\"\n", (3, 10)),
        (
            "[[fault]]\nfunction = [\"C_Login\", \"C_DestroyObject\"]\nmechanism = \"CKM_ECDSA\"\nhang = \"1s\"\n",
            (3, 13),
        ),
        ("[[fault]]\nfunction = C_Sign\n", (2, 12)),
    ];
    let errors = cases.map(|(plan, place)| {
        let error = Plan::parse(plan.as_bytes()).unwrap_err();
        assert_eq!((error.place.line, error.place.column), place, "{plan}: {error}");
        format!("{plan:?}\n=> {}\n", error.message)
    });
    insta::assert_snapshot!("errors", errors.join("\n"));
}

#[test]
fn a_clock_moves_by_any_unit() {
    let moved = |by: &str| {
        let due = judge(&format!("[[fault]]\nclock = \"{by}\"\n")).take_due_events(Duration::ZERO);
        due.into_iter().map(|due| due.event).collect::<Vec<_>>()
    };
    assert_eq!(moved("+8d"), [Event::Clock(8 * 86_400)]);
    assert_eq!(moved("+192h"), moved("+8d"));
    assert_eq!(moved("-10m"), [Event::Clock(-600)]);
}

#[test]
fn a_plan_may_be_saved_by_any_editor() {
    let plan = "seed = 1\r\n[[fault]]\r\nfunction = \"C_Sign\"\r\nreturn = \"CKR_DEVICE_ERROR\"\r\n";
    let expected = Plan::parse(plan.as_bytes()).unwrap();
    let utf16: Vec<u8> =
        "\u{feff}".encode_utf16().chain(plan.encode_utf16()).flat_map(u16::to_le_bytes).collect();
    assert_eq!(Plan::parse(&utf16).unwrap(), expected);
    assert_eq!(Plan::parse(format!("\u{feff}{plan}").as_bytes()).unwrap(), expected);
    assert_eq!(Plan::parse(plan.replace("\r\n", "\n").as_bytes()).unwrap(), expected);
    assert!(Plan::parse(&vec![b'#'; 2 << 20]).unwrap_err().message.contains("the limit is"));
}

#[test]
fn answer_hits_only_the_calls_that_can_give_it() {
    let verdict =
        |fault: &str, call| judge(&format!("[[fault]]\n{fault}")).decide(&call, Duration::ZERO).verdict;
    let rsa = InterceptedCall { mechanism: Some(MechanismType::RSA_PKCS), ..CALL };
    let list = InterceptedCall::for_aws("kms:ListKeys", None, &[]);

    assert_eq!(verdict("answer = 'leading-zero'", CALL), Verdict::Answer(UnusualAnswer::LeadingZeroR));
    assert_eq!(verdict("answer = 'leading-zero'", rsa), Verdict::Proceed);
    assert_eq!(verdict("answer = 'short-page'", CALL), Verdict::Proceed);
    for fault in ["answer = 'short-page'", "answer = 'short-page'\nfunction = 'kms:*'"] {
        assert_eq!(verdict(fault, list), Verdict::Answer(UnusualAnswer::ShortPage));
    }
    assert_eq!(verdict("answer = 'short-page'\nuser = 'app'", list), Verdict::Proceed);
}

#[test]
fn function_can_be_a_pattern() {
    let plan = |pattern| Plan::parse(format!("[[fault]]\nfunction = '{pattern}'\ndelay = '1ms'").as_bytes());

    let functions = plan("c_sign*").unwrap().faults.remove(0).when.functions;
    assert!(functions.contains(&"C_Sign") && functions.contains(&"C_SignInit"), "{functions:?}");
    assert!(functions.iter().all(|function| function.starts_with("C_Sign")), "{functions:?}");
    assert!(plan("C_Sing*").unwrap_err().message.contains("there is no function"));
}

#[test]
fn answer_that_cannot_happen_is_refused() {
    for (fault, reason) in [
        ("answer = 'leading-zero'\nfunction = 'C_Login'", "only C_Sign,"),
        ("answer = 'leading-zero'\nmechanism = 'CKM_RSA_PKCS'", "is for ECDSA"),
        ("answer = 'other-slot'\nnth = 2", "remove `nth`"),
        ("answer = 'short-page'\nonwards = true", "`onwards` needs"),
        ("answer = 'short'", "one of \"leading-zero\""),
    ] {
        let message = Plan::parse(format!("[[fault]]\n{fault}").as_bytes()).unwrap_err().message;
        assert!(message.contains(reason), "{message}");
    }
}

#[test]
fn key_is_matched_by_its_label_or_its_id() {
    let key_names = ["tls".to_owned(), "id:01ab".to_owned()];
    let call = InterceptedCall { key_names: &key_names, ..CALL };
    let fires = |key| {
        let judge = judge(&format!("[[fault]]\nkey = '{key}'\ndelay = '1ms'"));
        judge.decide(&call, Duration::ZERO).line.is_some()
    };

    assert_eq!(["tls", "id:01ab", "id:01AB", "id:0x01ab"].map(fires), [true; 4]);
    assert_eq!(["TLS", "01ab", "id:01", "id:"].map(fires), [false; 4]);
}

#[test]
fn idle_time_counts_from_the_loading_of_the_plan() {
    let judge = judge("[[fault]]\nidle = '30s'\nforget = 'sessions'");
    let verdict = |idle: Option<u64>, now| {
        let call = InterceptedCall { idle: idle.map(Duration::from_secs), ..CALL };
        judge.decide(&call, Duration::from_secs(now)).verdict
    };

    assert_eq!(verdict(Some(100), 29), Verdict::Proceed);
    assert!(matches!(verdict(Some(30), 30), Verdict::Fail(error) if error.message == IDLE_SESSION_ENDED));
    // The process keeps its other sessions.
    assert_eq!(verdict(Some(29), 100), Verdict::Proceed);
    assert_eq!(verdict(None, 100), Verdict::Proceed);
}

#[test]
fn idle_is_refused_for_calls_without_a_session() {
    for function in ["C_OpenSession", "kms:Sign"] {
        let plan = format!("[[fault]]\nfunction = '{function}'\nidle = '1s'\ndelay = '1ms'");
        let message = Plan::parse(plan.as_bytes()).unwrap_err().message;
        assert!(message.contains("have no session that a plan can refer to: remove `idle`"), "{message}");
    }
}
