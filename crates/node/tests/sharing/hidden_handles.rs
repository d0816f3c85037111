//! The handle of a key that a user may not see is like one without an object.

use std::time::Instant;

use strongroom_wire::Extras;

use super::*;

/// All requests about a key with this handle.
fn requests(key: Handle, own: Handle) -> Vec<Request> {
    let mechanism = Mechanism::plain(KWP);
    let plain = |kind| operation(kind, key, &[1; 16]);
    let public = Blob::from([4; 65]);
    let params = Params::Ecdh { kdf: None, shared: Blob::new(), public };
    vec![
        Request::Object { handle: key },
        Request::GetAttributes { handle: key, types: vec![A::CLASS, A::VALUE] },
        Request::SetAttributes { handle: key, template: named("x") },
        Request::ObjectSize { handle: key },
        Request::Copy { handle: key, template: Attributes::new() },
        Request::Destroy { handle: key },
        Request::Ownership { handle: key },
        Request::Persist { handle: key },
        share(key, "ben", true),
        share(key, "ben", false),
        encrypt(key),
        sign(key),
        Request::Decrypt(plain(MechanismType::AES_ECB)),
        Request::Verify {
            operation: plain(MechanismType::ECDSA),
            digested: false,
            signature: Blob::from([1; 64]),
        },
        Request::Open { kind: StreamKind::Encrypt, operation: plain(MechanismType::AES_ECB) },
        Request::Open { kind: StreamKind::Sign, operation: plain(MechanismType::SHA256_HMAC) },
        wrap(key, own),
        wrap(own, key),
        Request::Unwrap {
            mechanism,
            unwrapping: key,
            wrapped: Blob::from([1; 40]),
            template: Attributes::new(),
        },
        Request::Derive {
            mechanism: Mechanism { kind: MechanismType::ECDH1_DERIVE, params },
            base: key,
            template: Attributes::new(),
        },
    ]
}

/// The code and the message are those for a handle without an object (docs/reference/attacks.md, A28).
#[test]
fn hidden_handle_looks_invalid() {
    for profile in PROFILES {
        let world = world_of_people(profile);
        let (mut ann, mut ben) = (world.person("ann"), world.person("ben"));
        let hidden_public = on_token().with(A::EC_PARAMS, P256).with(A::PRIVATE, true);
        let mechanism = Mechanism::plain(MechanismType::EC_KEY_PAIR_GEN);
        let (public, private) = ann.pair(mechanism, hidden_public, on_token().with(A::SIGN, true));
        let mut hidden = vec![ann.aes(on_token()), private];
        // Under these profiles all users can see public keys.
        hidden.extend((profile != Profile::CloudHsm).then_some(public));
        let own = ben.aes(Attributes::new().with(A::WRAP, true));
        for key in hidden {
            for (request, twin) in requests(key, own).into_iter().zip(requests(Handle(987_654_321), own)) {
                let refusal = ben.ask(request.clone()).unwrap_err();
                let codes = [
                    ReturnCode::OBJECT_HANDLE_INVALID,
                    ReturnCode::KEY_HANDLE_INVALID,
                    ReturnCode::WRAPPING_KEY_HANDLE_INVALID,
                    ReturnCode::UNWRAPPING_KEY_HANDLE_INVALID,
                ];
                assert!(codes.contains(&refusal.code), "{request:?}: {refusal}");
                assert_eq!(Err(refusal), ben.ask(twin).map(drop), "{request:?}");
            }
        }
        let taken = ann.find(Attributes::new());
        assert_eq!(taken.len(), 3);
        for attempt in 1..=100_000 {
            let code = ben.code(Request::Object { handle: Handle(attempt) });
            let seen = profile == Profile::CloudHsm && attempt == public.0;
            let expected = if seen { ReturnCode::OK } else { ReturnCode::OBJECT_HANDLE_INVALID };
            assert_eq!(code, expected, "{attempt}");
        }
    }
}

/// A rehearsal runs under `cloudhsm`, which shows more public keys and has other defaults.
#[test]
fn rehearsal_reveals_and_changes_nothing() {
    let rehearsal = || Extras { is_dry_run: true, ..Extras::default() };
    let world = world_of_people(Profile::Standard);
    let (mut ann, mut ben) = (world.person("ann"), world.person("ben"));
    let hidden_public = on_token().with(A::EC_PARAMS, P256).with(A::PRIVATE, true);
    let (public, private) =
        ann.pair(Mechanism::plain(MechanismType::EC_KEY_PAIR_GEN), hidden_public, on_token());
    let own = ben.aes(on_token().with(A::WRAP, true).with(A::SENSITIVE, false));

    for key in [public, private, ann.aes(on_token())] {
        for (hidden, absent) in requests(key, own).into_iter().zip(requests(Handle(987_654_321), own)) {
            let [hidden, absent] = [hidden, absent].map(|request| ben.ask_with(rehearsal(), request));
            assert_eq!(format!("{hidden:?}"), format!("{absent:?}"));
        }
    }

    // On CloudHSM, this key would be extractable.
    assert_eq!(ben.attribute(own, A::VALUE), AttributeResult::Sensitive);
    for request in requests(own, own) {
        let result = ben.ask_with(rehearsal(), request);
        assert!(matches!(result, Ok(Response::Done | Response::Object(_)) | Err(_)), "{result:?}");
    }
    assert_eq!(ben.attribute(own, A::VALUE), AttributeResult::Sensitive);
    assert_eq!(ben.find(Attributes::new()), [own]);
    assert_eq!(ben.find(named("x")), []);
}

/// It takes the same time, however many users the key is shared with (docs/reference/attacks.md, A28).
#[test]
fn hidden_handle_takes_as_long_as_invalid_one() {
    let world = world_of_people(Profile::Standard);
    let (mut ann, mut ben) = (world.person("ann"), world.person("ben"));
    let hidden = ann.aes(on_token());
    for name in ["cyd", "dan", "app", "other"] {
        ann.ask(share(hidden, name, true)).unwrap();
    }
    let mut times = [Vec::new(), Vec::new()];
    // Measured in turn, so that other load on the machine affects both.
    for _ in 0..20_000 {
        for (key, times) in [hidden, Handle(hidden.0 + 1_000_000)].into_iter().zip(&mut times) {
            let request = sign(key);
            let begun = Instant::now();
            let reply = ben.reply(request);
            times.push(begun.elapsed());
            assert!(reply.result.is_err());
        }
    }
    let [hidden, absent] = times.map(|mut times| {
        times.sort_unstable();
        times[times.len() / 2].as_nanos()
    });
    // Tens of nanoseconds for a comparison of names; a request's way to the node takes microseconds.
    assert!(hidden.abs_diff(absent) <= absent.max(200), "hidden {hidden} ns, absent {absent} ns");
}
