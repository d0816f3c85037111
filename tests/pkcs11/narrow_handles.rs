//! Handles of 32 bits, which Linux has in portable mode.
//!
//! A cluster counts its token objects from 1, and a node its session objects. So the first keys of both
//! kinds, and the token keys after a logout, have handles that differ only above bit 32.

use std::collections::BTreeSet;
use std::{env, process};

use cryptoki_sys::*;
use strongroom_model::ReturnCode;
use strongroom_testkit::Cluster;
use strongroom_tests::alone;
use strongroom_tests::process::memory;
use strongroom_tests::programs::{build, play};
use strongroom_tests::raw::{Mechanism, Raw, Rv, Session, Template, Word, ZERO_PAD};

/// A key's handle, and the byte that its value repeats.
type Key = (CK_OBJECT_HANDLE, u8);

fn cluster() -> Cluster {
    // SAFETY: the test has a process of its own, in which no other thread runs.
    unsafe { env::set_var(strongroom_os::PORTABLE_VARIABLE, "1") };
    Cluster::builder().nodes(1).start()
}

fn readable(key_type: CK_KEY_TYPE) -> Template {
    let uses = [CKA_PRIVATE, CKA_EXTRACTABLE, CKA_DERIVE, CKA_ENCRYPT];
    Template::key(CKO_SECRET_KEY, key_type).may(&uses).flag(CKA_SENSITIVE, false)
}

#[track_caller]
fn narrow(handle: CK_OBJECT_HANDLE) -> CK_OBJECT_HANDLE {
    assert!((1..0xffff_ffff).contains(&handle), "{handle:#x} is no handle of 32 bits");
    handle
}

fn create(session: &Session<'_>, token: bool, byte: u8) -> Key {
    let template = readable(CKK_AES).placed(token, &byte.to_string()).bytes(CKA_VALUE, [byte; 16]);
    (narrow(session.create(&template).expect("C_CreateObject")), byte)
}

fn find(session: &Session<'_>, byte: u8) -> Key {
    let found = session.find(&Template::new().bytes(CKA_LABEL, byte.to_string())).expect("a search");
    assert_eq!(found.len(), 1);
    (narrow(found[0]), byte)
}

fn concatenate(
    session: &Session<'_>,
    base: CK_OBJECT_HANDLE,
    other: CK_OBJECT_HANDLE,
) -> Rv<CK_OBJECT_HANDLE> {
    let mechanism = Mechanism::structured(CKM_CONCATENATE_BASE_AND_KEY, &[Word::Number(other)]);
    session.derive(&mechanism, base, &readable(CKK_GENERIC_SECRET)).map(narrow)
}

fn encrypt(session: &Session<'_>, key: CK_OBJECT_HANDLE) -> Rv<Vec<u8>> {
    session.encrypt_init(&Mechanism::plain(CKM_AES_ECB), key)?;
    session.encrypt(&[0; 16])
}

/// Uses each key as an object, in an operation, as the base of a derivation, and in its parameters.
fn assert_distinct(session: &Session<'_>, keys: &[Key]) {
    let ciphertexts: BTreeSet<_> = keys.iter().map(|(key, _)| encrypt(session, *key).expect("AES")).collect();
    assert_eq!(ciphertexts.len(), keys.len());
    for &(base, first) in keys {
        assert_eq!(session.attribute(base, CKA_VALUE), Ok(vec![first; 16]));
        assert_eq!(find(session, first).0, base);
        for &(other, second) in keys {
            let derived = concatenate(session, base, other).expect("C_DeriveKey");
            assert_eq!(session.attribute(derived, CKA_VALUE), Ok([[first; 16], [second; 16]].concat()));
            session.destroy(derived).expect("C_DestroyObject");
        }
    }
}

fn assert_invalid(session: &Session<'_>, handle: CK_OBJECT_HANDLE, valid: CK_OBJECT_HANDLE) {
    assert_eq!(session.attribute(handle, CKA_VALUE), Err(ReturnCode::OBJECT_HANDLE_INVALID));
    assert_eq!(session.destroy(handle), Err(ReturnCode::OBJECT_HANDLE_INVALID));
    assert_eq!(encrypt(session, handle), Err(ReturnCode::KEY_HANDLE_INVALID));
    assert_eq!(concatenate(session, handle, valid), Err(ReturnCode::KEY_HANDLE_INVALID));
    assert_eq!(concatenate(session, valid, handle), Err(ReturnCode::KEY_HANDLE_INVALID));
}

#[test]
fn keys_that_differ_only_above_bit_32_are_never_confused() {
    alone(|| {
        let cluster = cluster();
        let raw = Raw::start(&cluster);
        let session = raw.logged_in(&cluster);
        let before = [create(&session, true, 1), create(&session, false, 2)];
        assert_eq!(before[0].0, 1, "a token key keeps its key reference");
        assert_distinct(&session, &before);
        // More token keys, so that the later session keys have one with the same lower half, too.
        let others: Vec<_> = (10..20).map(|byte| create(&session, true, byte).1).collect();

        let mut outdated = before.to_vec();
        for _ in 0..2 {
            session.logout().expect("C_Logout");
            session.login(cluster.pin()).expect("C_Login");
            let mut keys = vec![create(&session, false, 3), find(&session, 1)];
            keys.extend(others.iter().map(|byte| find(&session, *byte)));
            for (handle, _) in &outdated {
                assert_invalid(&session, *handle, keys[0].0);
            }
            assert_distinct(&session, &keys);
            outdated.extend(keys);
        }
    });
}

#[test]
fn further_keys_of_a_derivation_get_handles_of_their_own() {
    alone(|| {
        let cluster = cluster();
        let raw = Raw::start(&cluster);
        let session = raw.logged_in(&cluster);
        let (base, _) = create(&session, false, 1);
        session.logout().and_then(|()| session.login(cluster.pin())).expect("a new login");
        let outdated = base;
        let (base, _) = create(&session, true, 2);
        assert_invalid(&session, outdated, base);

        let template = |token, label| readable(CKK_AES).placed(token, label).number(CKA_VALUE_LEN, 16);
        let templates = [template(false, "4"), template(true, "5")];
        let mut attributes = templates.each_ref().map(Template::raw);
        let mut handles = [0; 2];
        let further = attributes.iter_mut().zip(&mut handles).map(|(attributes, handle)| CK_DERIVED_KEY {
            pTemplate: attributes.as_mut_ptr(),
            ulAttributeCount: attributes.len() as u64,
            phKey: handle,
        });
        let further: Vec<_> = further.collect();
        let mut counter = CK_SP800_108_COUNTER_FORMAT { bLittleEndian: CK_FALSE, ulWidthInBits: 32 };
        let field = CK_PRF_DATA_PARAM {
            type_: CK_SP800_108_ITERATION_VARIABLE,
            pValue: (&raw mut counter).cast(),
            ulValueLen: size_of_val(&counter) as u64,
        };
        let words = [CKM_AES_CMAC, 1, &raw const field as u64, 2, further.as_ptr() as u64];
        let mechanism = Mechanism::structured(CKM_SP800_108_COUNTER_KDF, &words.map(Word::Number));
        let first = session.derive(&mechanism, base, &template(false, "3")).expect("C_DeriveKey");
        assert_eq!([3, 4, 5].map(|label| find(&session, label).0), [first, handles[0], handles[1]]);
    });
}

#[test]
fn handles_of_all_kinds_fit_32_bits_and_end_with_their_session() {
    alone(|| {
        let cluster = cluster();
        let raw = Raw::start(&cluster);
        let session = raw.logged_in(&cluster);
        let (kept, _) = create(&session, false, 1);
        let other = raw.open().expect("C_OpenSession");
        let pair = other.p256(false, "pair").expect("a key pair");
        let template = Template::new().number(CKA_VALUE_LEN, 32).may(&[CKA_WRAP, CKA_UNWRAP]);
        let wrapping = other.generate(CKM_AES_KEY_GEN, &template).expect("C_GenerateKey");
        let kwp = Mechanism::plain(ZERO_PAD);
        let wrapped = other.wrap(&kwp, wrapping, kept).expect("C_WrapKey");
        let unwrapped = other.unwrap(&kwp, wrapping, &wrapped, &readable(CKK_AES)).expect("C_UnwrapKey");
        let copy = other.copy(kept, &Template::new()).expect("C_CopyObject");
        assert_eq!(
            [unwrapped, copy].map(|key| encrypt(&other, key)),
            [(); 2].map(|()| encrypt(&other, kept))
        );
        let ending = [pair.public, pair.private, wrapping, unwrapped, copy].map(narrow);

        let built_in = session.find(&Template::of(CKO_PROFILE)).expect("a search");
        assert!(!built_in.is_empty());
        for profile in built_in.into_iter().map(narrow) {
            assert_eq!(session.attribute(profile, CKA_CLASS), Ok(CKO_PROFILE.to_ne_bytes().to_vec()));
        }

        narrow(other.handle);
        other.close().expect("C_CloseSession");
        assert!(!ending.contains(&create(&session, false, 2).0));
        for handle in ending {
            assert_invalid(&session, handle, kept);
        }
        assert_eq!(session.wrap(&kwp, wrapping, kept), Err(ReturnCode::WRAPPING_KEY_HANDLE_INVALID));
        let read_only = raw.open_with(CKF_SERIAL_SESSION).expect("C_OpenSession");
        assert_eq!(read_only.destroy(copy), Err(ReturnCode::OBJECT_HANDLE_INVALID));

        raw.finalize().and_then(|()| raw.initialize()).expect("a new initialization");
        let session = raw.logged_in(&cluster);
        assert_invalid(&session, kept, create(&session, false, 3).0);
    });
}

#[test]
fn short_lived_session_keys_take_no_memory() {
    alone(|| {
        let cluster = cluster();
        let raw = Raw::start(&cluster);
        let session = raw.logged_in(&cluster);
        let churn = |rounds| {
            for _ in 0..rounds {
                let other = raw.open().expect("C_OpenSession");
                for _ in 0..50 {
                    session.destroy(create(&session, false, 1).0).expect("C_DestroyObject");
                    create(&other, false, 2);
                }
                other.close().expect("C_CloseSession");
            }
            memory(process::id())
        };
        let before = churn(20);
        let after = churn(200);
        // The entries of either half of these keys would take twice as much.
        assert!(after < before + 400 * 1024, "the process grew from {before} to {after} bytes");
    });
}

#[test]
fn forked_children_keep_their_parents_handles() {
    alone(|| {
        let cluster = cluster();
        let program = build("fork", cluster.folder());
        play(&cluster, &program, "grandchildren");
    });
}

#[test]
fn a_child_that_logs_out_and_closes_leaves_the_handles_valid() {
    alone(|| {
        let cluster = cluster();
        let program = build("fork", cluster.folder());
        play(&cluster, &program, "ending");
    });
}
