//! `docs/reference/functions.md` says which functions each profile lacks, and that's so.

use std::collections::BTreeSet;

use strongroom_model::ReturnCode;
use strongroom_testkit::Cluster;
use strongroom_tests::alone;
use strongroom_tests::pages::page;
use strongroom_tests::raw::Raw;

use crate::bad_input::table::{Memory, functions};

/// The number of functions in PKCS#11 3.2.
const FUNCTIONS: usize = 104;

/// Returns the functions that `cloudhsm` lacks, according to the page.
fn lacking_under_cloudhsm() -> BTreeSet<String> {
    let page = page("docs/reference/functions.md");
    let (_, rest) =
        page.split_once("\n## Functions missing from the `cloudhsm` profile\n").expect("the heading");
    let section = rest.split("\n## ").next().unwrap_or_default();
    section.split('`').filter(|text| text.starts_with("C_")).map(str::to_owned).collect()
}

/// Asks every function whether it's there: with nonsense, which whatever is there refuses otherwise.
fn compare(profile: &str, promised: &BTreeSet<String>) {
    let mut builder = Cluster::builder().profile(profile);
    if profile == "cloudhsm" {
        // The test needs the interface of 3.2, and its arguments name slot 0.
        builder = builder.option("--quirk", "vendor-identity=off").option("--quirk", "vendor-slot-ids=off");
    }
    let cluster = builder.start();
    let raw = Raw::start(&cluster);
    let mut memory = Memory::new();
    let all = functions(raw.newest());
    assert_eq!(all.len(), FUNCTIONS);
    let mut lacking = BTreeSet::new();
    for function in all {
        if matches!(function.name, "C_Initialize" | "C_Finalize") {
            continue;
        }
        let session = raw.open().expect("C_OpenSession");
        let arguments = memory.arguments(&function, session.handle, 77, 0);
        if function.call(&arguments) == ReturnCode::FUNCTION_NOT_SUPPORTED {
            lacking.insert(function.name.to_owned());
        }
        // It may have been C_CloseSession.
        let _ = session.close();
    }
    assert_eq!(&lacking, promised, "under {profile}");
}

#[test]
fn standard_has_every_function() {
    alone(|| compare("standard", &BTreeSet::new()));
}

#[test]
fn strict_has_every_function() {
    alone(|| compare("strict", &BTreeSet::new()));
}

/// CloudHSM's library has 47 of the 68 functions of PKCS#11 2.40, and of the later ones only those that return interfaces.
#[test]
fn cloudhsm_has_what_its_vendor_says() {
    alone(|| compare("cloudhsm", &lacking_under_cloudhsm()));
}
