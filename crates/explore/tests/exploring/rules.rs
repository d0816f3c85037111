//! PKCS#11's rules for callers.

use strongroom_explore::{Baseline, Rule};

use crate::common::run;

const WITHOUT_LOCKING: &str = "C_Initialize,arguments.flags:0,arguments.mutex_functions:0";
/// It lasts until the next call has begun.
const LONG: &str = "C_Sign,duration_us:150000";

fn broken(calls: &str) -> Vec<Rule> {
    Baseline::new(&run(0, calls)).broken_rules.iter().map(|broken| broken.rule).collect()
}

#[test]
fn overlapping_calls_need_locking() {
    let after = |initialize: &str| broken(&format!("{initialize} {LONG} C_Sign,thread:8,session_number:2"));

    assert_eq!(after(WITHOUT_LOCKING), [Rule::Locking]);
    assert_eq!(
        after(&format!("{WITHOUT_LOCKING} C_Initialize=CRYPTOKI_ALREADY_INITIALIZED,arguments.flags:2")),
        [Rule::Locking]
    );
    for allowed in [
        "C_Initialize,arguments.flags:2,arguments.mutex_functions:0",
        "C_Initialize,arguments.flags:0,arguments.mutex_functions:4",
        "C_Initialize",
        &format!("{WITHOUT_LOCKING},process:9"),
    ] {
        assert_eq!(after(allowed), [], "{allowed}");
    }
}

#[test]
fn threads_may_take_turns_in_a_session() {
    assert_eq!(broken(&format!("{WITHOUT_LOCKING} C_Sign C_Sign,thread:8 C_Sign")), []);
    assert_eq!(broken(&format!("{LONG} C_Sign,thread:8")), [Rule::SharedSession]);
    assert_eq!(broken(&format!("{LONG} C_Sign,thread:8,process:8")), []);
}

#[test]
fn child_may_only_get_functions_and_finalize_before_it_initializes() {
    for function in ["C_GetFunctionList", "C_GetInterfaceList", "C_GetInterface", "C_Finalize"] {
        assert_eq!(broken(&format!("{function},inherited:true C_Initialize C_Sign")), [], "{function}");
    }
    assert_eq!(broken("C_GetSlotList,inherited:true"), [Rule::Fork]);
    assert_eq!(broken("C_SignInit,inherited:true C_Sign,inherited:true"), [Rule::Fork]);
}

#[test]
fn code_blames_the_caller_only_without_a_fault() {
    assert_eq!(broken("C_SignInit=OPERATION_ACTIVE C_SignInit=KEY_HANDLE_INVALID"), [Rule::CallerError; 2]);
    for calls in
        ["!C_Sign C_SignInit=SESSION_HANDLE_INVALID", "C_Sign=DEVICE_ERROR C_SignInit=KEY_HANDLE_INVALID"]
    {
        assert_eq!(broken(calls), [], "{calls}");
    }
}

#[test]
fn wait_that_c_finalize_ends_is_no_caller_error() {
    assert_eq!(broken("C_Finalize C_WaitForSlotEvent=CRYPTOKI_NOT_INITIALIZED,thread:8"), []);
    assert_eq!(broken("C_Finalize C_GetSlotList=CRYPTOKI_NOT_INITIALIZED,thread:8"), [Rule::CallerError]);
}

#[test]
fn found_object_that_vanishes_is_no_caller_error() {
    const FIND: &str = "C_FindObjects,handles:[5],arguments.returned_count:1 C_FindObjectsFinal";
    const READ: &str = "C_GetAttributeValue=OBJECT_HANDLE_INVALID,arguments.object:5";

    for calls in [
        format!("{FIND} {READ}"),
        format!("{FIND} C_SignInit=KEY_HANDLE_INVALID,arguments.key:5"),
        format!("{FIND} C_DestroyObject,arguments.object:6 {READ}"),
        format!("{FIND} C_DestroyObject,arguments.object:5,process:8 {READ}"),
        format!("C_FindObjects,handles:[4],arguments.returned_count:17 {READ}"),
    ] {
        assert_eq!(broken(&calls), [], "{calls}");
    }

    for calls in [
        format!("C_FindObjects,handles:[4],arguments.returned_count:1 {READ}"),
        format!("{FIND} {READ},process:8"),
        format!("{FIND} C_DestroyObject,arguments.object:5 {READ}"),
        format!("{FIND} C_Logout {READ}"),
        format!("{FIND} C_CloseSession {READ}"),
        format!("{FIND} C_SignInit=OPERATION_ACTIVE,arguments.key:5"),
    ] {
        assert_eq!(broken(&calls), [Rule::CallerError], "{calls}");
    }
}
