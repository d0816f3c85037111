//! Exploring tests: which runs there are, what each begins with, and what a failure says.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::ptr::null_mut;

use cryptoki_sys::{CK_RV, CK_SESSION_HANDLE, CKF_SERIAL_SESSION, CKR_OK, CKU_USER};
use strongroom_testkit::{Cluster, Exploration, Module, explore};

/// A session that is never closed, in a module that is never finalised.
struct Careless {
    module: Module,
    session: CK_SESSION_HANDLE,
}

impl Careless {
    fn log_in(cluster: &Cluster) -> Self {
        let module = Module::load(cluster.module());
        let (f, mut session, mut pin) = (module.functions(), 0, cluster.pin().as_bytes().to_vec());
        // SAFETY: the pointers are null where that is allowed, or point to memory of the given length.
        unsafe {
            assert_eq!(f.C_Initialize.unwrap()(null_mut()), CKR_OK);
            assert_eq!(
                f.C_OpenSession.unwrap()(0, CKF_SERIAL_SESSION, null_mut(), None, &mut session),
                CKR_OK
            );
            assert_eq!(f.C_Login.unwrap()(session, CKU_USER, pin.as_mut_ptr(), pin.len() as _), CKR_OK);
        }
        Self { module, session }
    }

    fn random(&self) -> CK_RV {
        // SAFETY: the buffer has this length.
        unsafe { self.module.functions().C_GenerateRandom.unwrap()(self.session, [0; 8].as_mut_ptr(), 8) }
    }

    fn seed(&self) -> CK_RV {
        // SAFETY: the buffer has this length.
        unsafe { self.module.functions().C_SeedRandom.unwrap()(self.session, [0; 8].as_mut_ptr(), 8) }
    }
}

fn panic_of(exploration: impl FnOnce()) -> String {
    *catch_unwind(AssertUnwindSafe(exploration)).expect_err("a panic").downcast().expect("a text")
}

#[test]
fn each_failure_has_a_run_with_its_own_cluster_and_module() {
    let (mut homes, mut runs) = (BTreeSet::new(), Vec::new());
    let exploration = Exploration::new().cluster(Cluster::builder().nodes(1).name("explored"));
    let message = panic_of(|| {
        exploration.failures(&["error", "outage"]).run_with_setup(
            Careless::log_in,
            |cluster, failure, hsm| {
                assert!(homes.insert(cluster.home()) && cluster.token_label() == "explored");
                runs.push(failure.map(|failure| format!("{} {}", failure.function, failure.kind)));
                assert!(hsm.random() == CKR_OK || hsm.random() == CKR_OK, "two attempts failed");
                cluster.clear_plan();
                // No plan is made for this call.
                assert_eq!(hsm.seed(), CKR_OK);
            },
        );
    });
    assert_eq!(runs, [None, Some("C_GenerateRandom error".into()), Some("C_GenerateRandom outage".into())]);
    let expected =
        "the test fails with 1 of 2 failures:\n\n--- C_GenerateRandom #1: outage\ntwo attempts failed\n";
    assert!(message.starts_with(expected) && message.contains("onwards = true"), "{message}");
}

#[test]
fn a_test_fails_if_no_fault_happens() {
    let message = panic_of(|| {
        Exploration::new().failures(&["error"]).run_with_setup(Careless::log_in, |_, failure, hsm| {
            assert!(failure.is_some() || hsm.random() == CKR_OK);
        });
    });
    assert!(message.starts_with("none of 1 faults fired"), "{message}");
}

#[test]
fn nothing_follows_a_first_run_that_fails_or_makes_no_call() {
    let message =
        panic_of(|| explore(|cluster, _| assert!(Careless::log_in(cluster).random() != CKR_OK, "so")));
    assert_eq!(message, "the test fails even without an HSM failure, so no failure was tried: so");
    let message = panic_of(|| explore(|_, failure| assert_eq!(failure, None)));
    assert!(
        message.starts_with("no failure was tried, because `strongroom trace plans` failed"),
        "{message}"
    );
}
